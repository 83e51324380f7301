/**
 * Linearizable reads. Each waits for a quorum-confirmed read index, and then for this member to apply that
 * index. Reads from one event-loop turn share a request, and Raft batches requests that arrive during a round
 * into the next one.
 *
 *   requested ─▶ round confirmed ─▶ index applied ─▶ served, in time slices of `sliceMs`
 *
 * Yielding between slices keeps a burst of large lists from delaying the leader's heartbeats.
 */
import type { Clock, Timer } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { RaftNode, ReadIndexResult } from '../../raft/raft-node.ts'
import { StoreError } from '../client/store-client.ts'

interface Ready {
  readonly run: () => void
  readonly fail: (error: StoreError) => void
}

interface PendingRead extends Ready {
  readonly sinceMs: number
}

export interface ReadsOptions {
  readonly clock: Clock
  readonly raft: Pick<RaftNode, 'readIndex' | 'beforeTurn'>
  /** The applied index, or a negative number while the state must not be read at all. */
  readonly appliedIndex: () => number
}

interface Waiting extends PendingRead {
  readonly index: number
}

/** Maximum number of reads waiting for a quorum or for apply. */
const readsMax = tunable('pending reads', 10_000, [6])
/** A slice ends after the first read that exceeds this budget. */
const sliceMs = 5

export class LinearizableReads {
  readonly #clock: Clock
  readonly #raft: ReadsOptions['raft']
  readonly #appliedIndex: () => number
  #waiting: Waiting[] = []
  #batch: PendingRead[] = []
  #unconfirmed = 0
  /** Reads that can be served, oldest first. They no longer time out. */
  readonly #ready: Ready[] = []
  /**
   * The next pages of large reads. They are served in a separate slice, so that a new read does not wait for
   * all of them.
   */
  readonly #pages: Ready[] = []
  /** Schedules the next slice. */
  #timer: Timer | undefined

  constructor(options: ReadsOptions) {
    this.#clock = options.clock
    this.#raft = options.raft
    this.#appliedIndex = options.appliedIndex
  }

  /** Calls `run` once a local read is linearizable, or `fail` if that cannot be confirmed. */
  linearizable(sinceMs: number, run: () => void, fail: (error: StoreError) => void): void {
    if (this.#unconfirmed + this.#waiting.length + this.#servableCount >= readsMax()) {
      sometimes('store: too many reads are waiting')
      fail(new StoreError('too-many-requests', `${readsMax()} reads are already waiting; try again later`))
      return
    }
    this.#unconfirmed += 1
    if (this.#batch.length === 0) this.#raft.beforeTurn(() => this.#requestReadIndex())
    this.#batch.push({ sinceMs, run, fail })
  }

  #requestReadIndex(): void {
    const unconfirmed = this.#batch
    this.#batch = []
    this.#raft.readIndex((result) => {
      this.#unconfirmed -= unconfirmed.length
      if (!result.ok) for (const { fail } of unconfirmed) fail(readError(result.reason))
      else if (this.#appliedIndex() >= result.index) this.#ready.push(...unconfirmed)
      else this.#waiting.push(...unconfirmed.map((each) => ({ ...each, index: result.index })))
      this.#serveReady()
    })
  }

  /** Serves ready reads, unless a slice is already scheduled. */
  #serveReady(): void {
    if (this.#timer !== undefined || this.#appliedIndex() < 0) return
    this.#serveSlice(this.#pages)
    this.#serveSlice(this.#ready)
    if (this.#servableCount > 0) this.#serveLater()
  }

  get #servableCount(): number {
    return this.#ready.length + this.#pages.length
  }

  /** Serves reads for one slice. A read that is queued meanwhile waits for the next slice. */
  #serveSlice(queue: Ready[]): void {
    if (queue.length === 0) return
    const ready = queue.splice(0)
    const endMs = this.#clock.monotonicMs() + sliceMs
    let count = 0
    for (const { run } of ready) {
      run()
      count += 1
      if (this.#clock.monotonicMs() >= endMs) break
    }
    queue.unshift(...ready.slice(count))
  }

  #serveLater(): void {
    this.#timer ??= this.#clock.setTimer(0, () => {
      this.#timer = undefined
      this.#serveReady()
    })
  }

  /** Queues the next page of a large read for a later turn. */
  later(page: Ready): void {
    this.#pages.push(page)
    this.#serveLater()
  }

  /** Calls `run` once `index` has been applied. */
  atIndex(waiting: Waiting): void {
    if (this.#appliedIndex() >= waiting.index) waiting.run()
    else this.#waiting.push(waiting)
  }

  /** Call after applying entries. */
  applied(): void {
    if (this.#waiting.length + this.#servableCount === 0) return
    const index = this.#appliedIndex()
    this.#ready.push(...this.#waiting.filter((each) => each.index <= index))
    this.#waiting = this.#waiting.filter((each) => each.index > index)
    sometimes('store: a read has waited for an entry to be applied', this.#ready.length > 0)
    this.#serveReady()
  }

  /** Fails reads that have waited since `cutoffMs` or longer. */
  expire(cutoffMs: number): void {
    const expired = this.#waiting.filter((each) => each.sinceMs <= cutoffMs)
    this.#waiting = this.#waiting.filter((each) => each.sinceMs > cutoffMs)
    for (const { fail } of expired) fail(new StoreError('timeout', 'the member did not catch up in time'))
  }

  close(): void {
    this.#timer?.cancel()
    const left = [this.#pages, this.#ready, this.#waiting].flatMap((queue) => queue.splice(0))
    for (const { fail } of left) fail(new StoreError('closed', 'the member is closing'))
  }
}

function readError(reason: Extract<ReadIndexResult, { ok: false }>['reason']): StoreError {
  switch (reason) {
    case 'timeout':
      return new StoreError('timeout', 'no quorum confirmed the read in time')
    case 'closing':
      return new StoreError('closed', 'the member is closing')
    case 'no-leader':
    case 'leader-changed':
      return new StoreError('no-leader', `the read could not be confirmed: ${reason}; try again`)
  }
}
