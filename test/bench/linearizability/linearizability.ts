/**
 * The CPU time of the linearizability checker, without reading the histories. A wrong verdict fails the run.
 *
 * The program of `--porcupine` is called with the name of a model, its initial value as JSON, and one file
 * for each history. A line of a file is an operation as `readHistory` returns it. The program prints a
 * `Measurement`.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { fileURLToPath } from 'node:url'
import { printHeading, printRow } from '../driver.ts'
import { type HistorySet, historySets } from './history-sets.ts'
import { benchReplay } from './replay.ts'

export interface LinearizabilityBenchOptions {
  readonly histories?: string
  readonly porcupine?: string
  readonly only: string
  readonly rounds: number
}

interface Measurement {
  readonly results: readonly ('held' | 'violated' | 'unknown')[]
  readonly cpuMs: number
  readonly warmMs?: number
  readonly peakMiB?: number
}

const timeoutMs = 120_000

export function benchLinearizability(options: LinearizabilityBenchOptions): void {
  const directory = mkdtempSync(`${tmpdir()}/skedia-histories-`)
  try {
    printHeading(['median CPU time', 'catalogue', 'only init and step', 'Porcupine'])
    for (const set of historySets(options.histories))
      if (new RegExp(options.only).test(set.label)) benchSet(set, directory, options)
    benchReplay(directory, new RegExp(options.only))
  } finally {
    rmSync(directory, { recursive: true })
  }
}

function benchSet(
  set: HistorySet,
  directory: string,
  { histories, porcupine, rounds }: LinearizabilityBenchOptions,
): void {
  const cases = set.load()
  const measure = (program: string, args: readonly string[]): string => {
    const all = Array.from({ length: rounds }, (): Measurement => {
      const { status, stdout, stderr, error } = spawnSync(program, args, {
        encoding: 'utf8',
        timeout: timeoutMs,
      })
      if (status !== 0) throw new Error(`${program} failed on ${set.label}: ${error?.message ?? stderr}`)
      return JSON.parse(stdout)
    })
    const {
      results = [],
      cpuMs = NaN,
      warmMs,
      peakMiB,
    } = all.sort((a, b) => a.cpuMs - b.cpuMs)[rounds >> 1] ?? {}
    const missed = cases.filter(({ isValid }, at) => results[at] !== (isValid ? 'held' : 'violated')).length
    const detail = warmMs ? `, warm ${Math.round(warmMs)} ms` : peakMiB ? `, ${Math.round(peakMiB)} MiB` : ''
    if (missed === 0) return `${Math.round(cpuMs)} ms${detail}`
    process.exitCode = 1
    return `${missed} wrong or undecided`
  }
  const script = fileURLToPath(new URL('./measure.js', import.meta.url))
  const own = (variant: string) =>
    measure(process.execPath, [script, set.label, variant, ...(histories ? [histories] : [])])
  const save = () =>
    cases.map(({ history }, at) => {
      writeFileSync(`${directory}/${at}.jsonl`, history.map((each) => `${JSON.stringify(each)}\n`).join(''))
      return `${directory}/${at}.jsonl`
    })
  printRow([
    `${set.label} (${cases.length})`,
    own('whole'),
    set.isSearchable ? own('plain') : '',
    set.isSearchable && porcupine ? measure(porcupine, [set.model, `${set.initial ?? null}`, ...save()]) : '',
  ])
}
