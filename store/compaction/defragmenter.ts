/**
 * Gives room back to the disk while the member serves. LevelDB frees what was removed only when it rewrites
 * the tables that hold it, and has no reason of its own to rewrite old ones. So it is asked to, a range of
 * revisions at a time: for all records on request, and for the range of removed ones when they are many. One
 * run at a time; requests that come during a run share the next.
 */
import type { Clock } from '../../platform/clock.ts'
import type { Log } from '../../platform/log.ts'
import { StoreError } from '../client/store-client.ts'
import type { BackendError } from '../errors.ts'
import type { StoreMachine } from '../machine/state-machine.ts'
import { backendKeyOf } from '../mvcc/record.ts'

/** Files of about so many bytes are rewritten in one step. */
const stepBytes = 16 * 1024 * 1024
const stepsMax = 256
const stepPauseMs = 20
/** Records removed before their range is tidied. */
const tidyAfterRemovals = 20_000

export interface Defragmented {
  readonly sizeBytesBefore: number
  readonly sizeBytesAfter: number
}

export interface DefragmentOptions {
  readonly clock: Clock
  readonly log: Log
  readonly machine: Pick<StoreMachine, 'state' | 'backend' | 'isClosed'>
}

type Done = (result: Defragmented | StoreError) => void

/** Both ends belong to it. */
interface RevisionSpan {
  readonly low: number
  readonly high: number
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

  /** Of all records; answers when done, which may take minutes. */
  defragment(answer: Done): void {
    this.#waiting.push(answer)
    if (!this.#isRunning) this.#all()
  }

  #all(): void {
    const { machine } = this.#options
    const answers = this.#waiting
    this.#waiting = []
    const sizeBytesBefore = machine.backend.status().sizeBytes
    this.#run({ low: 1, high: machine.state.mvcc.revision }, sizeBytesBefore, (error) => {
      const sizeBytesAfter = machine.backend.status().sizeBytes
      const result = error
        ? new StoreError('unavailable', `cannot defragment: ${error.message}`, { cause: error })
        : { sizeBytesBefore, sizeBytesAfter }
      for (const answer of answers) answer(result)
    })
  }

  /** A record of this revision was removed. */
  noteRemoved(revision: number): void {
    this.#removed ??= { low: revision, high: revision, count: 0 }
    this.#removed.low = Math.min(this.#removed.low, revision)
    this.#removed.high = Math.max(this.#removed.high, revision)
    this.#removed.count += 1
  }

  /** Rewrites the range of the removed records, if they are many. */
  tidy(): void {
    if (this.#isRunning || !this.#removed || this.#removed.count < tidyAfterRemovals) return
    const { low, high, count } = this.#removed
    this.#removed = undefined
    // The size only decides the number of steps, so a kilobyte a record is exact enough.
    this.#run({ low, high }, count * 1_000, () => {})
  }

  /** One step after the other, with room for other events between. */
  #run(
    { low, high }: RevisionSpan,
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
      log.info('gave room back to the disk', { steps, tookMs, error: error?.message })
      this.#isRunning = false
      done(error)
      if (this.#waiting.length > 0) this.#all()
    }
    const step = (at: number) => {
      // A snapshot has taken the state's place, in files of its own.
      if (at === steps || machine.isClosed || machine.backend !== backend) {
        end(undefined)
        return
      }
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
