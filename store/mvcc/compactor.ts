/**
 * Removes what compaction has made unreachable, a few records at a time. A record becomes garbage when it
 * is superseded at or before the compact revision; a tombstone when it lies before it (a watch may start at
 * the compact revision itself and must see the delete: etcd 18089, 19179).
 *
 * Two rules make a crash harmless, whatever subset of the removals LevelDB has kept:
 *
 *  - nothing is removed before the compaction's own log entry is covered by a checkpoint (the caller's
 *    part), so a replay never misses a record that it reads;
 *  - a tombstone is removed only after a checkpoint that covers the removal of what it hides. Were the
 *    tombstone gone and the put before it still there, the key would rise from the dead.
 *
 *   supersede → superseded (by revision) ────────────────────────────▶ removed
 *   bury      → buried (by revision) → tombstones (by checkpoint) ───▶ removed
 *
 * A record leaves the key space's hash at the moment it becomes garbage, not when it is removed.
 */
import { GarbageQueue } from './garbage-queue.ts'
import { NumberQueue } from './number-queue.ts'
import type { OrderedIndex } from './ordered-index.ts'
import type { RecordPlace } from './record.ts'
import type { RevisionTable } from './revision-table.ts'
import type { SpaceHash } from './space-hash.ts'

export class Compactor {
  readonly #index: OrderedIndex
  readonly #table: RevisionTable
  readonly #hash: SpaceHash
  readonly #superseded: GarbageQueue
  readonly #buried: GarbageQueue
  /** [checkpoints begun when it was queued, main, sub, slot, size in bytes]. */
  readonly #tombstones = new NumberQueue(5)
  #compactRevision = 0
  #checkpointsBegun = 0
  #checkpointsDone = 0
  #removedBytes = 0

  constructor(state: { index: OrderedIndex; table: RevisionTable; hash: SpaceHash }) {
    this.#index = state.index
    this.#table = state.table
    this.#hash = state.hash
    this.#superseded = new GarbageQueue(state.table)
    this.#buried = new GarbageQueue(state.table)
  }

  /** Records that are or will become garbage. */
  get pendingCount(): number {
    return this.#superseded.length + this.#buried.length + this.#tombstones.length
  }

  /** Bytes of all records removed so far. */
  get removedBytes(): number {
    return this.#removedBytes
  }

  /** What is garbage at `revision` leaves the hash now and the records step by step. */
  compactTo(revision: number): void {
    this.#compactRevision = revision
    this.#hash.remove(this.#superseded.countUpTo(revision))
    this.#hash.remove(this.#buried.countUpTo(revision))
  }

  /** The newest record of a slot, a put, is about to be superseded by a put or a tombstone. */
  supersede(slot: number, byRevision: number): void {
    this.#superseded.push(byRevision, slot)
  }

  /** A tombstone has been laid: the newest record of a slot. */
  bury(slot: number): void {
    this.#buried.push(this.#table.main(slot) + 1, slot)
  }

  /** A checkpoint begins: removals issued before are covered once the checkpoint has succeeded. */
  checkpointBegun(): number {
    this.#checkpointsBegun += 1
    return this.#checkpointsBegun
  }

  checkpointDone(checkpoint: number): void {
    this.#checkpointsDone = Math.max(this.#checkpointsDone, checkpoint)
  }

  /** Whether `step` would do something now. */
  get hasWork(): boolean {
    return this.#hasGarbage || this.#hasTombstone
  }

  /** Whether a checkpoint is what removal waits for. */
  get wantsCheckpoint(): boolean {
    return this.#tombstones.length > 0
  }

  get #hasGarbage(): boolean {
    return this.#superseded.isDue(this.#compactRevision) || this.#buried.isDue(this.#compactRevision)
  }

  get #hasTombstone(): boolean {
    return this.#tombstones.length > 0 && this.#tombstones.first(0) < this.#checkpointsDone
  }

  /** Whether nothing that became garbage at or before `revision` is left; tombstones may be (see above). */
  isRemovedUpTo(revision: number): boolean {
    return !this.#superseded.isDue(revision) && !this.#buried.isDue(revision)
  }

  /** Forgets at most `countMax` records; the places are to be removed from the backend. */
  step(countMax: number): readonly RecordPlace[] {
    const places: RecordPlace[] = []
    for (let left = countMax; left > 0 && this.hasWork; left -= 1) {
      if (this.#hasTombstone) places.push(this.#dropTombstone())
      else if (this.#superseded.isDue(this.#compactRevision)) places.push(this.#dropSuperseded())
      else this.#queueTombstone()
    }
    return places
  }

  #dropSuperseded(): RecordPlace {
    const { place, slot, sizeBytes } = this.#superseded.take(this.#compactRevision)
    this.#table.forget(slot, place.main)
    this.#removedBytes += sizeBytes
    return place
  }

  #queueTombstone(): void {
    const { place, slot, sizeBytes } = this.#buried.take(this.#compactRevision)
    const tombstone = this.#tombstones.append()
    const columns = [this.#checkpointsBegun, place.main, place.sub, slot, sizeBytes]
    columns.forEach((number, column) => this.#tombstones.set(tombstone, column, number))
  }

  #dropTombstone(): RecordPlace {
    const place = { main: this.#tombstones.first(1), sub: this.#tombstones.first(2) }
    const slot = this.#tombstones.first(3)
    this.#removedBytes += this.#tombstones.first(4)
    this.#tombstones.drop()
    if (this.#table.main(slot) !== place.main) {
      this.#table.forget(slot, place.main)
      return place
    }
    this.#index.remove(this.#table.keyOf(slot))
    this.#table.release(slot)
    return place
  }
}
