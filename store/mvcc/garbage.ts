/**
 * Tracks the records that compaction makes unreachable, and removes them from the index for
 * `compaction/collector.ts`. A put is garbage if it was superseded at or before the compact revision. A
 * tombstone is garbage only if it is strictly before that revision, because a watch may start at the compact
 * revision and must see the delete (etcd 18089, 19179).
 *
 * A record leaves the key space hash when it becomes garbage, not when it is removed. Members remove records
 * at different times, but their hashes must agree.
 */
import { GarbageQueue } from './garbage-queue.ts'
import type { OrderedIndex } from './ordered-index.ts'
import type { RecordId } from './record.ts'
import type { RevisionTable } from './revision-table.ts'
import type { SpaceHash } from './space-hash.ts'

export type GarbageKind = 'puts' | 'tombstones'

export class Garbage {
  readonly #index: OrderedIndex
  readonly #table: RevisionTable
  readonly #hash: SpaceHash
  readonly #queues = { puts: new GarbageQueue(), tombstones: new GarbageQueue() }
  #removedBytes = 0

  constructor(state: { index: OrderedIndex; table: RevisionTable; hash: SpaceHash }) {
    this.#index = state.index
    this.#table = state.table
    this.#hash = state.hash
  }

  /** Records that are or will become garbage. */
  get pendingCount(): number {
    return this.#queues.puts.length + this.#queues.tombstones.length
  }

  /** The total size of the records removed so far. */
  get removedBytes(): number {
    return this.#removedBytes
  }

  /** Queues a slot's newest record, a put that is about to be superseded. */
  addPut(slot: number, supersededAt: number): void {
    this.#push(this.#queues.puts, slot, supersededAt)
  }

  /** Queues a slot's newest record, a tombstone. */
  addTombstone(slot: number): void {
    this.#push(this.#queues.tombstones, slot, this.#table.main(slot) + 1)
  }

  #push(queue: GarbageQueue, slot: number, dueRevision: number): void {
    const table = this.#table
    const record = { main: table.main(slot), sub: table.sub(slot), slot, sizeBytes: table.sizeBytes(slot) }
    queue.push(dueRevision, record, table.hash(slot))
  }

  /** Subtracts the records that are garbage at `revision` from the hash. */
  compactTo(revision: number): void {
    for (const queue of Object.values(this.#queues)) this.#hash.remove(queue.countUpTo(revision))
  }

  /** Whether garbage of this kind remains from the compaction at `revision`. */
  has(kind: GarbageKind, revision: number): boolean {
    return this.#queues[kind].isDue(revision)
  }

  /** Removes one record from the index. A compaction's puts must all be removed before its tombstones. */
  take(kind: GarbageKind): RecordId {
    const { main, sub, slot, sizeBytes } = this.#queues[kind].shift()
    this.#removedBytes += sizeBytes
    if (kind === 'tombstones' && this.#table.main(slot) === main) {
      this.#index.remove(this.#table.keyOf(slot))
      this.#table.release(slot)
    } else {
      this.#table.forget(slot, main)
    }
    return { main, sub }
  }
}
