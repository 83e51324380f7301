/** The last result for each planted bug, kept in `results.json`, and the page that is generated from them. */
import { readFileSync, writeFileSync } from 'node:fs'
import type { Scope } from '../sim/scenario.ts'
import { bugs } from './bugs.ts'
import { survivors } from './survivors.ts'

const resultsPath = 'harness/planted/results.json'

export interface Result {
  readonly seeds: number
  readonly seconds: number
  /** Both are absent for a bug that survived; `faults` also when the schedule was not shrunk. */
  readonly detector?: string | undefined
  readonly faults?: number | undefined
}

type Results = Readonly<Record<string, Result | undefined>>

/** By name. */
export function readResults(): Results {
  return JSON.parse(readFileSync(resultsPath, 'utf8')) as Results // unsafe: written by `recordResults`
}

/** Updates the results of these bugs and regenerates docs/evidence.md. */
export function recordResults(fresh: Results): void {
  const all = { ...readResults(), ...fresh }
  const results = Object.fromEntries(bugs.map(({ name }) => [name, all[name]]))
  writeFileSync(resultsPath, `${JSON.stringify(results, undefined, 2)}\n`)
  writeFileSync('docs/evidence.md', pageOf(results))
}

function pageOf(results: Results): string {
  const explained = Object.entries(survivors).filter(([name]) => results[name]?.detector === undefined)
  return `# Evidence that the simulation finds bugs

Each bug below is a small patch in [\`harness/planted\`](../harness/planted). It is built into a temporary copy, and the
[simulation](../harness/README.md) runs seeds 1, 2, 3 … on it until one fails. Unit tests and saved schedules
are not used. \`npm run planted -- --write\` generates this page.

*Seconds* is the CPU time of those seeds in a fresh process, on two shared cores of an AMD EPYC that ran other work
too. *Faults* is the length of the schedule after shrinking; 0 means that no fault is needed, and an empty cell that it was not shrunk.
The detector \`crash\` is a failed assertion or startup check in Skedia itself.
The language model that wrote the oracles also chose the bugs, so expect a lower
detection rate for unanticipated bugs.

## Consensus and store

${tableOf('store', results)}

## Control plane

${tableOf('plane', results)}

## Survivors

Each was run only with the number of seeds in its row. The reasons come from reading the code.

${explained.map(([name, why]) => `- **${sentenceOf(name)}**: ${why}`).join('\n') || 'There are none.'}
`
}

function tableOf(scope: Scope, results: Results): string {
  const planted = bugs.filter((bug) => bug.scope === scope)
  const caught = planted.filter(({ name }) => results[name]?.detector !== undefined)
  const rows = planted.map(({ name, file }) => {
    const {
      seeds = '',
      seconds = '',
      faults = '',
      detector = results[name] ? '**survived**' : '**not run**',
    } = results[name] ?? {}
    return `| ${sentenceOf(name)} | \`${file}\` | ${detector} | ${seeds} | ${seconds} | ${faults} |`
  })
  return [
    `${caught.length} of ${planted.length} were caught.\n`,
    '| bug | file | detector | seeds | seconds | faults |',
    '| --- | --- | --- | ---: | ---: | ---: |',
    ...rows,
  ].join('\n')
}

function sentenceOf(name: string): string {
  return name.replaceAll('-', ' ')
}
