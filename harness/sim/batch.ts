/** Runs a batch of scenarios in a worker process and collects their outcomes. */
import type { Processes } from '../../platform/processes.ts'
import type { Verdict } from '../checkers/verdict.ts'
import type { BaseScenario, SimResult } from './layer.ts'

export interface Batch {
  /** Applies to items that are given as seeds. */
  readonly scope: string
  readonly items: readonly (string | { readonly scenario: BaseScenario; readonly untilMs?: number })[]
  /** Whether to shrink the first failing schedule. */
  readonly shrinks: boolean
  /** Whether passing runs are returned too. */
  readonly keepsRuns?: boolean
  /** If set, the batch ends at the first violation or after this much CPU time. */
  readonly huntMs?: number
}

/** The statistics describe the original scenario, and `run` the shrunk one. */
export interface Outcome extends Omit<SimResult, 'run'> {
  readonly seed: string
  readonly result: Verdict['result']
  readonly cpuMs: number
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
  if (code !== 0) throw new Error(`a simulation worker exited with ${code ?? signal}:\n${errors}`)
}
