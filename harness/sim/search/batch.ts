/** Runs a batch of scenarios in a worker process and collects their outcomes. */
import type { Processes, ProcessExit } from '../../../lib/platform/processes.ts'
import type { Verdict } from '../../checkers/verdict.ts'
import type { BaseScenario, Layer, SimResult } from '../layers/layer.ts'

/** A seed of a layer, or a given scenario. */
export type BatchItem =
  | { readonly layer: string; readonly seed: string }
  | { readonly scenario: BaseScenario; readonly untilMs?: number }

/** Runs seeds of several layers, dividing CPU time by their shares, until a budget is spent. */
export interface SeedSearch {
  /** Each layer runs the seeds `base`, `base + stride` and so on. */
  readonly layers: readonly { readonly name: string; readonly base: string; readonly stride: number }[]
  /** Replaces the workloads that the seeds would choose; see `Layer.scenarioOf`. */
  readonly workload?: string | undefined
  /**
   * The budgets of wall time and CPU time, counted from the start of the process. No seed starts after either
   * is spent.
   */
  readonly wallMs?: number
  readonly cpuMs?: number
  /** At least this many items run, even beyond the budgets, so that a slow machine does not run fewer. */
  readonly itemsMin?: number
  /**
   * Divides the time by the hits of probes instead of the layers' shares. The worker must come from
   * `buildFocused`.
   */
  readonly focus?: Focus
}

export interface Focus {
  /** For each probe, `1` if it is on a changed line, and otherwise `0`. */
  readonly changed: string
  /** The coverage counters in the files that have probes. */
  readonly counters: readonly string[]
}

/** Chooses the items of a search. */
export interface Strategy {
  next(): Promise<BatchItem>
  /** Whether the current run, which has used this much time, should end early. */
  isFruitless?(cpuMs: number): boolean
  /** Call after the run of each item. Returns `SeedResult.probes`. */
  learn(layer: Layer, scenario: BaseScenario, cpuMs: number): readonly number[]
}

export interface SearchBatch {
  readonly work: { readonly items: readonly BatchItem[] } | SeedSearch
  /** Whether to shrink the first failing scenario. */
  readonly shrinks: boolean
  /**
   * Whether to shrink the first failing scenario of each cause, and not only the first of all. The shrunk
   * scenario must fail with the same cause.
   */
  readonly groupsByCause?: boolean
  /** Whether the batch ends at the first violation. */
  readonly bails?: boolean
  /** Whether failing runs are returned with a record of their steps. */
  readonly records?: boolean
  /** Whether passing runs are returned too. */
  readonly keepsRuns?: boolean
}

/**
 * The result of one item. The statistics describe the original scenario, and `run` describes the shrunk one.
 */
export interface SeedResult extends Omit<SimResult, 'run'> {
  readonly layer: string
  readonly seed: string
  readonly result: Verdict['result']
  /** The survey of a focused search ended the run early, so `result` covers only its beginning. */
  readonly isCutShort: boolean
  readonly cpuMs: number
  /** The CPU time of the worker at the end of the seed, including its start. */
  readonly workerCpuMs: number
  readonly faults: number
  readonly operations: number
  /** For a given, not generated, scenario: warnings about the faults and fields that had no effect. */
  readonly warnings: string
  /** The coverage counters that this seed declared or reached first in its worker. True if reached. */
  readonly counters: Readonly<Record<string, boolean>>
  /** The probes that this seed hit first in its worker. */
  readonly probes: readonly number[]
  readonly run: SimResult['run'] | undefined
  /** The layer's description of the scenario of `run`. */
  readonly description: readonly string[]
}

export interface Worker {
  readonly processes: Processes
  /** Paths of Node and of the built `worker.ts`. */
  readonly node: string
  readonly script: string
  /** Kills the worker, which is then not an error. */
  readonly signal?: AbortSignal
}

export class SearchWorkerError extends Error {
  readonly exitCode: number | undefined
  readonly signal: ProcessExit['signal']

  constructor({ code, signal }: ProcessExit, output: string) {
    super(`a simulation worker exited with ${code ?? signal}:\n${output}`)
    this.exitCode = code
    this.signal = signal
  }
}

const workerFlags = [
  '--max-old-space-size=2048',
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--single-threaded-gc',
  // The worker has no hot spot, so inlining costs the compiler more time than it saves.
  '--no-turbo-inlining',
]

/** @throws WorkerError */
export async function runBatch(
  { processes, node, script, signal }: Worker,
  batch: SearchBatch,
  onOutcome: (outcome: SeedResult) => void,
): Promise<void> {
  if (signal?.aborted) return
  const child = await processes.spawn({ command: node, args: [...workerFlags, script] })
  child.send?.(`${JSON.stringify(batch)}\n`)
  const kill = (): void => {
    child.kill('SIGKILL')
  }
  if (signal?.aborted) kill()
  signal?.addEventListener('abort', kill)
  let errors = ''
  child.onLine = (line, stream) => {
    if (signal?.aborted) return
    if (stream === 'stdout')
      onOutcome(JSON.parse(line) as SeedResult) // unsafe: the worker's own line
    else errors += `${line}\n`
  }
  const exit = await child.exited
  signal?.removeEventListener('abort', kill)
  if (exit.code !== 0 && !signal?.aborted) throw new SearchWorkerError(exit, errors)
}
