/**
 * Reclaims disk space while the member keeps serving. LevelDB frees deleted data only when it rewrites the
 * tables that contain it, and nothing makes it rewrite old tables. This forces a rewrite, one range of
 * revisions at a time: of all records on request, and of the affected range after many removals. Only one run
 * is active; requests that arrive during it share the next run.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import { StoreError } from '../client/store-client.ts'
import type { BackendError } from '../errors.ts'
import type { StoreMachine } from '../machine/state-machine.ts'
import { backendKeyOf } from '../mvcc/record.ts'

/** Approximate number of bytes rewritten per step. */
const stepBytes = 16 * 1024 * 1024
const stepsMax = 256
const stepPauseMs = 20
/** Number of removals that triggers an automatic rewrite. */
const tidyAfterRemovals = 20_000

export interface Defragmented {
  readonly sizeBytesBefore: number
  readonly sizeBytesAfter: number
}

export interface DefragmentOptions {
  readonly clock: Clock
  readonly log: Log
  readonly machine: Pick<StoreMachine, 'state' | 'backend' | 'isClosed'>
  /** Called before each step of `defragment`, but not of `tidy`. */
  readonly onRequestedStep: (bytes: number) => void
}

type Done = (result: Defragmented | StoreError) => void

/** Covers an inclusive range of revisions. */
interface Rewrite {
  readonly low: number
  readonly high: number
  readonly onStep?: (bytes: number) => void
}

export class Defragmenter {
  readonly #options: DefragmentOptions
  #waiting: Done[] = []
  #isRunning = false
  /** The records that were removed since the last `tidy`. */
  #removed: { low: number; high: number; count: number } | undefined

  constructor(options: DefragmentOptions) {
    this.#options = options
  }

  /** Rewrites all records and responds when done, which may take minutes. */
  defragment(respond: Done): void {
    this.#waiting.push(respond)
    if (!this.#isRunning) this.#all()
  }

  #all(): void {
    const { machine, onRequestedStep: onStep } = this.#options
    const responders = this.#waiting
    this.#waiting = []
    const sizeBytesBefore = machine.backend.status().sizeBytes
    this.#run({ low: 1, high: machine.state.mvcc.revision, onStep }, sizeBytesBefore, (error) => {
      const sizeBytesAfter = machine.backend.status().sizeBytes
      const result = error
        ? new StoreError('unavailable', `cannot defragment: ${error.message}`, { cause: error })
        : { sizeBytesBefore, sizeBytesAfter }
      for (const respond of responders) respond(result)
    })
  }

  /** Records the removal of a record at this revision. */
  noteRemoved(revision: number): void {
    this.#removed ??= { low: revision, high: revision, count: 0 }
    this.#removed.low = Math.min(this.#removed.low, revision)
    this.#removed.high = Math.max(this.#removed.high, revision)
    this.#removed.count += 1
  }

  /** Rewrites the range of removed records if enough have accumulated. */
  tidy(): void {
    if (this.#isRunning || !this.#removed || this.#removed.count < tidyAfterRemovals) return
    const { low, high, count } = this.#removed
    this.#removed = undefined
    // The size only determines the number of steps, so 1 kB per record is a good enough estimate.
    this.#run({ low, high }, count * 1_000, () => {})
  }

  /** Runs the steps in sequence, pausing between them. */
  #run(
    { low, high, onStep }: Rewrite,
    sizeBytes: number,
    done: (error: BackendError | undefined) => void,
  ): void {
    const { clock, log, machine } = this.#options
    const steps = Math.min(stepsMax, Math.max(1, Math.ceil(sizeBytes / stepBytes)))
    const startedMs = clock.monotonicMs()
    const { backend } = machine
    this.#isRunning = true
    const end = (error: BackendError | undefined) => {
      const tookMs = Math.round(clock.monotonicMs() - startedMs)
      if (error) log.warn('cannot reclaim disk space', { tookMs, error: error.message })
      else log.info('reclaimed disk space', { steps, tookMs })
      this.#isRunning = false
      done(error)
      if (this.#waiting.length > 0) this.#all()
    }
    const step = (at: number) => {
      // Stop early if a snapshot install has replaced the backend.
      if (at === steps || machine.isClosed || machine.backend !== backend) {
        end(undefined)
        return
      }
      onStep?.(sizeBytes / steps)
      const revisionAt = (share: number) => low + Math.floor(((high + 1 - low) * share) / steps)
      const start = backendKeyOf({ main: revisionAt(at), sub: 0 })
      backend.compactRange({ start, end: backendKeyOf({ main: revisionAt(at + 1), sub: 0 }) }, (error) => {
        if (error) end(error)
        else clock.setTimer(stepPauseMs, () => step(at + 1))
      })
    }
    step(0)
  }
}
