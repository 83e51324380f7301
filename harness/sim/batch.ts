/** Scenarios that run in a worker process, and what comes back of each. */
import type { Processes } from '../../platform/processes.ts'
import type { Verdict } from '../checkers/verdict.ts'
import type { SimResult } from './run-scenario.ts'
import type { Scenario, Scope } from './scenario.ts'

export interface Batch {
  /** Of the items that are seeds. */
  readonly scope: Scope
  readonly items: readonly (string | { readonly scenario: Scenario; readonly untilMs?: number })[]
  /** Whether the first violated schedule is shrunk. */
  readonly shrinks: boolean
  /** Whether runs that held are sent back too. */
  readonly keepsRuns?: boolean
  /** With this, the batch ends at the first violation, or with the run that passes so much processor time. */
  readonly huntMs?: number
}

/** The figures are those of the scenario as it was given; `run` is that of the shrunk one. */
export interface Outcome extends Omit<SimResult, 'run'> {
  readonly seed: string
  readonly result: Verdict['result']
  readonly processorMs: number
  readonly faults: number
  readonly operations: number
  readonly run: SimResult['run'] | undefined
}

interface Worker {
  readonly processes: Processes
  /** Paths of Node and of the built `worker.ts`. */
  readonly node: string
  readonly script: string
}

/** @throws when the worker process fails */
export async function runBatch(
  { processes, node, script }: Worker,
  batch: Batch,
  onOutcome: (outcome: Outcome) => void,
): Promise<void> {
  const args = ['--max-old-space-size=2048', '--single-threaded-gc', script, JSON.stringify(batch)]
  const child = await processes.spawn({ command: node, args })
  let errors = ''
  child.onLine = (line, stream) => {
    if (stream === 'stdout')
      onOutcome(JSON.parse(line) as Outcome) // unsafe: the worker's own line
    else errors += `${line}\n`
  }
  const { code, signal } = await child.exited
  if (code !== 0) throw new Error(`a worker of the simulation ended with ${code ?? signal}:\n${errors}`)
}
