/**
 * Records in the order in which they become garbage. Items are numbers in typed arrays, so that millions of
 * them cost V8's collector nothing. The queue has no bound of its own: compaction bounds it.
 *
 * Each item carries the sum of all hashes up to its own. What a compaction takes from the key space's hash is
 * then one difference, however many records it covers.
 */
import { assert, defined } from '../../platform/assert.ts'
import type { RecordId } from './record.ts'

export interface QueuedRecord extends RecordId {
  /** Of its key, in the revision table. */
  readonly slot: number
  readonly sizeBytes: number
}

const column = { dueRevision: 0, main: 1, sub: 2, slot: 3, sizeBytes: 4, hashSum: 5 } as const
const columnCount = 6
const itemsPerChunk = 4096

export class GarbageQueue {
  readonly #chunks: Float64Array[] = []
  /** The position of the first item in the first chunk. */
  #head = 0
  #length = 0
  /** Sums modulo 2^32: of all hashes ever pushed, and of those that `countUpTo` has given. */
  #pushedSum = 0
  #countedSum = 0

  get length(): number {
    return this.#length
  }

  /** Queues a record that a compaction at `dueRevision` makes garbage. `dueRevision` never decreases. */
  push(dueRevision: number, record: QueuedRecord, hash: number): void {
    const position = (this.#head + this.#length) % itemsPerChunk
    if (position === 0) this.#chunks.push(new Float64Array(columnCount * itemsPerChunk))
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

  /** The sum of the hashes, modulo 2^32, of what is garbage at `revision` and was not counted before. */
  countUpTo(revision: number): number {
    let [from, to] = [0, this.#length]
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
    assert(this.#length > 0, 'no garbage is left to take')
    const record = {
      main: this.#cell(0, column.main),
      sub: this.#cell(0, column.sub),
      slot: this.#cell(0, column.slot),
      sizeBytes: this.#cell(0, column.sizeBytes),
    }
    this.#length -= 1
    this.#head = (this.#head + 1) % itemsPerChunk
    if (this.#head === 0) this.#chunks.shift()
    return record
  }

  #cell(item: number, offset: number): number {
    const position = this.#head + item
    const chunk = defined(this.#chunks[Math.floor(position / itemsPerChunk)], 'chunk of item', item)
    return chunk[(position % itemsPerChunk) * columnCount + offset] ?? 0
  }
}
