/**
 * Bounds the log by checkpointing the state machine periodically and releasing old entries. Crash recovery
 * needs every entry after the state machine's *durable* index, so those are never released (etcd #10219). Up
 * to `catchUpEntries` older entries, limited to `catchUpBytes`, are kept for slow peers.
 */
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { LogIndex } from '../types.ts'
import { toLogIndex } from '../types.ts'
import type { Wal } from '../wal/wal.ts'

export interface CheckpointOptions {
  readonly snapshotEntries: number
  readonly snapshotBytes: number
  readonly catchUpEntries: number
  readonly catchUpBytes: number
  readonly log: Pick<Wal, 'writtenBytes' | 'indexBefore'>
  readonly durableIndex: () => LogIndex
  /** Entries after this index are needed by a peer that is receiving a snapshot. */
  readonly oldestStreamIndex: () => LogIndex
  readonly checkpoint: (done: (error: Error | undefined) => void) => void
  readonly release: (index: LogIndex) => void
  readonly onError: (error: Error) => void
}

export class Checkpoints {
  readonly #options: CheckpointOptions
  #isRunning = false
  #requestedIndex: number
  /** The WAL's `writtenBytes` at the last checkpoint request. */
  #requestedBytes = 0
  #releasedTo = 0

  constructor(options: CheckpointOptions) {
    this.#options = options
    this.#requestedIndex = options.durableIndex()
  }

  /** Starts a checkpoint if one is due. */
  applied(appliedIndex: LogIndex): void {
    const { snapshotEntries, snapshotBytes, log, checkpoint, onError } = this.#options
    const isDue =
      appliedIndex - this.#requestedIndex >= snapshotEntries ||
      log.writtenBytes - this.#requestedBytes >= snapshotBytes
    if (this.#isRunning || !isDue) return
    this.#isRunning = true
    this.#requestedIndex = appliedIndex
    this.#requestedBytes = log.writtenBytes
    checkpoint((error) => {
      this.#isRunning = false
      sometimes('raft: a checkpoint fails', error !== undefined)
      if (error) onError(error)
      else this.release()
    })
  }

  /** Releases entries that are no longer needed. */
  release(): void {
    const { durableIndex, catchUpEntries, catchUpBytes, oldestStreamIndex, log, release } = this.#options
    const durable = durableIndex()
    const spare = Math.max(durable - catchUpEntries, log.indexBefore(catchUpBytes))
    const index = Math.min(spare, durable, oldestStreamIndex())
    if (index <= this.#releasedTo) return
    this.#releasedTo = index
    release(toLogIndex(index))
  }
}
