/** The public types of `recorder`. See `docs/tutorials/applications.md`. */
import type { Injection, Schedule, WrittenSchedule } from '../../../lib/faults/fault.ts'
import type { SearchLimits } from '../../checkers/engine/budget.ts'
import type { Model } from '../../checkers/models/model.ts'
import type { Run } from '../../checkers/run.ts'
import type { ModelOperation } from '../../history/model-operation.ts'

/** The part of a `Cluster` that a recorder uses. */
export interface RecordedCluster {
  nowMs(): number
  sleep(durationMs: number): Promise<void>
  status?(): Promise<readonly { readonly name: string }[]>
  readonly kubeconfigPath?: string
  readonly faults: {
    run(
      schedule: Schedule,
      options?: { onInjection(injection: Injection): void },
    ): Promise<readonly Injection[]>
  }
}

export interface RecorderOptions {
  /** The heading of the report. */
  readonly title?: string
  /** After this time, a `write` or `call` is aborted and its outcome is unknown. Default 1,000. */
  readonly timeoutMs?: number
  /** The pause of each client of `run` between two turns. Default 50. */
  readonly intervalMs?: number
  /** Where a run that does not hold is saved. Default `runs`. */
  readonly runsDir?: string
  /**
   * Syncs the disks of all claims before the clients begin, so that a power cut does not also drop what the
   * application wrote when it was installed. It needs `volumeType: 'disk'`. Default false.
   */
  readonly syncDisks?: boolean
}

export interface Recorder<Input = unknown, Output = unknown> {
  /**
   * Calls each client again and again, until a second after the schedule has ended. If no write has succeeded
   * since that end, the clients go on until one does, for at most the cluster's `timeoutMs`.
   * @throws the first error of a client or of the schedule, once no fault is active
   */
  run(schedule: WrittenSchedule, clients: readonly (() => unknown)[]): Promise<void>
  /**
   * `perform` must store `value`, a whole number in decimal below 2³¹ that no other write gets. The write
   * has failed if `perform` returns `false`, and its outcome is unknown if `perform` throws, times out, or
   * returns a failure such as a `Response` that is not ok.
   * @returns whether the write was acknowledged
   * @throws RangeError if `perform` returns before its request has finished
   */
  write(client: string, perform: (value: string, signal: AbortSignal) => unknown): Promise<boolean>
  /**
   * `perform` must return all stored values. Only the last read counts.
   * `perform` is called again if it throws while the kubelet delays the restart of a pod that a fault has
   * killed.
   * @throws the error of `perform`. After faults, the result is then that the application did not recover.
   */
  read(perform: () => Promise<Iterable<string | number>>): Promise<void>
  /** Checks for lost writes, and with a model the operations of `call`. Saves a run that does not hold. */
  result<State>(model?: Model<State, Input, Output>, limits?: SearchLimits): Run
  /** Records an operation of a model on the object `key`. @returns undefined if its outcome is unknown */
  call(
    client: string,
    input: Input,
    perform: (signal: AbortSignal) => Promise<Output>,
    key?: string,
  ): Promise<Output | undefined>
  /** The operations that `call` has recorded, for `linearizable(operations, model)`. */
  readonly operations: readonly ModelOperation<Input, Output>[]
}
