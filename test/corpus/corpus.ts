/** The scenarios that once found a bug, real or planted: one JSON file each, named after the bug. */
import { defined } from '../../lib/platform/assert.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { BaseScenario, SimResult } from '../../harness/sim/layers/layer.ts'
import { loadScenario } from '../../harness/sim/layers/catalog.ts'

/** Relative to the project root. */
const directory = 'test/corpus'

interface CorpusEntry {
  readonly name: string
  /** The time of the original violation. */
  readonly atMs: number
  readonly scenario: BaseScenario
}

export function readCorpus(files: Files): Promise<readonly CorpusEntry[]> {
  const names = files.list(directory).filter((name) => name.endsWith('.json'))
  return Promise.all(
    names.map(async (name) => {
      const { atMs, scenario } = JSON.parse(files.readText(`${directory}/${name}`))
      return {
        name,
        atMs: Number(defined(atMs, `atMs in ${name}`)),
        scenario: (await loadScenario(scenario)).scenario,
      }
    }),
  )
}

export function addToCorpus(files: Files, name: string, { scenario, verdict }: SimResult['run']): void {
  const { checker, message, atMs } = defined(verdict.violations[0], 'the violation of a run for the corpus')
  const entry = { found: `${checker}: ${message.split('\n')[0]}`, atMs: Math.ceil(atMs), scenario }
  files.write(`${directory}/${name}.json`, `${JSON.stringify(entry, undefined, 2)}\n`)
}
