/**
 * A layer is one part of the system under simulation, with its workload, faults and oracles. The driver knows
 * layers only through this interface and `layers/catalog.ts`.
 */
import type { Run } from '../../checkers/run.ts'
import type { Schedule } from '../../../lib/faults/fault.ts'

/** What the scenarios of all layers have in common. A scenario is plain JSON and determines a run. */
export interface BaseScenario {
  /** The layer's name in the catalog. */
  readonly scope: string
  /** The seed, as a decimal integer. */
  readonly seed: string
  readonly schedule: Schedule
}

export interface LayerRunOptions {
  /**
   * Called at the start with a function that fails this run. The caller uses it to report unhandled
   * rejections.
   */
  readonly onStart?: ((fail: (error: unknown) => void) => void) | undefined
  /** Stops the run at this time and checks what has happened so far. */
  readonly untilMs?: number | undefined
  /** Stops the run when the signal aborts, and checks what has happened so far. */
  readonly signal?: AbortSignal | undefined
  /** Records every turn of every Raft member for the report. That is slower, and changes nothing else. */
  readonly isRecorded?: boolean | undefined
}

export interface SimResult<S extends BaseScenario = BaseScenario> {
  readonly run: Run & { readonly scenario: S }
  /** A digest of all events and all bytes sent: equal for two runs of one scenario. */
  readonly traceHash: string
  readonly events: number
  readonly virtualMs: number
}

export interface Layer<S extends BaseScenario = BaseScenario> {
  /**
   * Generates a seed's scenario. `workload` is one of `workloads`, and replaces those that the seed would
   * choose.
   */
  scenarioOf(seed: bigint, workload?: string): S
  readonly workloads?: readonly string[]
  /** Validates a saved scenario for replay. @throws RangeError that names the first invalid field */
  parse(value: unknown): S
  /** Deterministic. A failure of the system under test is a violation in the result, never a rejection. */
  run(scenario: S, options: LayerRunOptions): Promise<SimResult<S>>
  /**
   * Scenarios that are one step simpler, the largest step first. The driver continues from the first one that
   * fails the same checker. The driver shrinks `schedule` itself, so this method shrinks everything else.
   */
  simplerThan(scenario: S, failedAtMs: number): Iterable<S>
  /** Bounds shrinking by runs instead of time, so that it gives the same result on every machine. */
  readonly shrinkRunsMax: number
  /**
   * Gives a target state to a scenario that came close to a coverage counter, so that it has a better chance
   * of reaching the counter. Returns undefined to give up. `runs` is the number of runs that have reached the
   * counter so far.
   */
  withTargetState?(scenario: S, counter: string, runs: number): S | undefined
  /** Lines that describe a failing scenario apart from its schedule, such as the user's actions. */
  describe(scenario: S): readonly string[]
}
