/**
 * A queue of records in the order in which they become garbage. Items are stored in typed arrays, so millions
 * of them add no work for V8's garbage collector. Only compaction bounds the queue.
 *
 * Each item carries a prefix sum of the hashes, so a compaction can update the key space hash with one
 * subtraction, however many records it covers.
 */
import { assert, defined } from '../../lib/platform/assert.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { RecordId } from './record.ts'

export interface QueuedRecord extends RecordId {
  /** The key's slot in the revision table. */
  readonly slot: number
  readonly sizeBytes: number
}

const column = { dueRevision: 0, main: 1, sub: 2, slot: 3, sizeBytes: 4, hashSum: 5 } as const
const columnCount = 6
const itemsPerChunk = tunable('garbage chunk items', 4096, [2, 16])

export class GarbageQueue {
  readonly #chunks: Float64Array[] = []
  /** The position of the first item in the first chunk. */
  #head = 0
  #length = 0
  /** Sums modulo 2^32 of all hashes pushed, and of those already returned by `countUpTo`. */
  #pushedSum = 0
  #countedSum = 0

  get length(): number {
    return this.#length
  }

  /** Queues a record that a compaction at `dueRevision` makes garbage. `dueRevision` never decreases. */
  push(dueRevision: number, record: QueuedRecord, hash: number): void {
    const position = (this.#head + this.#length) % itemsPerChunk()
    if (position === 0) this.#chunks.push(new Float64Array(columnCount * itemsPerChunk()))
    const chunk = defined(this.#chunks.at(-1), 'last chunk')
    const at = position * columnCount
    this.#pushedSum = (this.#pushedSum + hash) >>> 0
    chunk[at + column.dueRevision] = dueRevision
    chunk[at + column.main] = record.main
    chunk[at + column.sub] = record.sub
    chunk[at + column.slot] = record.slot
    chunk[at + column.sizeBytes] = record.sizeBytes
    chunk[at + column.hashSum] = this.#pushedSum
    this.#length += 1
  }

  /** Returns the sum, modulo 2^32, of the hashes that are garbage at `revision` and were not yet counted. */
  countUpTo(revision: number): number {
    let from = 0
    let to = this.#length
    while (from < to) {
      const middle = (from + to) >>> 1
      if (this.#cell(middle, column.dueRevision) <= revision) from = middle + 1
      else to = middle
    }
    if (from === 0) return 0
    const before = this.#countedSum
    this.#countedSum = this.#cell(from - 1, column.hashSum)
    return (this.#countedSum - before) >>> 0
  }

  /** Whether the first item is garbage at `revision`. */
  isDue(revision: number): boolean {
    return this.#length > 0 && this.#cell(0, column.dueRevision) <= revision
  }

  /** Takes the first item, which must have been counted. */
  shift(): QueuedRecord {
    assert(this.#length > 0, 'the garbage queue is empty')
    const record = {
      main: this.#cell(0, column.main),
      sub: this.#cell(0, column.sub),
      slot: this.#cell(0, column.slot),
      sizeBytes: this.#cell(0, column.sizeBytes),
    }
    this.#length -= 1
    this.#head = (this.#head + 1) % itemsPerChunk()
    if (this.#head === 0) this.#chunks.shift()
    return record
  }

  #cell(item: number, offset: number): number {
    const position = this.#head + item
    const chunk = defined(this.#chunks[Math.floor(position / itemsPerChunk())], 'chunk of item', item)
    return chunk[(position % itemsPerChunk()) * columnCount + offset] ?? 0
  }
}
