/**
 * An in-memory index of the stored blocks and their live records. It is stored as sorted columns, at 19 bytes
 * per block, so a million blocks need only five buffers. Blocks are added in order, and empty rows remain
 * until `closeGaps`.
 */
import { assert } from '../../lib/platform/assert.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { RecordId } from '../mvcc/record.ts'
import { type BlockSpan, positionIn } from './block.ts'

const initialRows = tunable('block directory rows', 256, [2])
const countMask = 0x3f
const withinBit = 0x40
const markedBit = 0x80
const dirtyBit = 0x100

interface Columns {
  readonly main: Float64Array
  readonly sub: Uint32Array
  /** A bit mask of the positions with live records. */
  readonly live: Uint32Array
  /** The span's count, and flags: single revision, has a stored mark, dirty. */
  readonly shape: Uint16Array
  /** The number of records in the stored block, live or not. */
  readonly stored: Uint8Array
}

function newColumns(rows: number): Columns {
  return {
    main: new Float64Array(rows),
    sub: new Uint32Array(rows),
    live: new Uint32Array(rows),
    shape: new Uint16Array(rows),
    stored: new Uint8Array(rows),
  }
}

export class BlockDirectory {
  #columns: Columns
  #length: number
  #empty = 0

  constructor(from?: { readonly columns: Columns; readonly length: number }) {
    this.#columns = from?.columns ?? newColumns(initialRows())
    this.#length = from?.length ?? 0
  }

  /** Returns a point-in-time copy for snapshot readers. */
  copy(): BlockDirectory {
    const { main, sub, live, shape, stored } = this.#columns
    const columns = {
      main: main.slice(0, this.#length),
      sub: sub.slice(0, this.#length),
      live: live.slice(0, this.#length),
      shape: shape.slice(0, this.#length),
      stored: stored.slice(0, this.#length),
    }
    return new BlockDirectory({ columns, length: this.#length })
  }

  /** Appends a block. `held` has a bit for each stored record, and `mark` is the stored live mask, if any. */
  add({ first, isWithinRevision, count }: BlockSpan, held: number, mark?: number): void {
    const row = this.#length
    const isLater = row === 0 || compare(this.#columns, row - 1, first) < 0
    assert(isLater, () => `block ${first.main}/${first.sub} comes after a later one`)
    if (row === this.#columns.main.length) this.#resize(row * 2)
    const { main, sub, live, shape, stored } = this.#columns
    main[row] = first.main
    sub[row] = first.sub
    // After power loss, a mark may be older than its block.
    live[row] = held & (mark ?? held)
    shape[row] = count | (isWithinRevision ? withinBit : 0) | (mark === undefined ? 0 : markedBit)
    stored[row] = bitCount(held)
    this.#length = row + 1
  }

  /** Returns the row of the block with this live record, or -1. `closeGaps` invalidates row numbers. */
  find(recordId: RecordId): number {
    let low = 0
    let high = this.#length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (compare(this.#columns, middle, recordId) <= 0) low = middle + 1
      else high = middle
    }
    const row = low - 1
    if (row < 0) return -1
    const span = this.spanOf(row)
    const position = positionIn(span, recordId)
    if (position < 0 || position >= span.count) return -1
    return ((this.live(row) >>> position) & 1) === 1 ? row : -1
  }

  spanOf(row: number): BlockSpan {
    const { main, sub, shape } = this.#columns
    const cell = shape[row] ?? 0
    return {
      first: { main: main[row] ?? 0, sub: sub[row] ?? 0 },
      isWithinRevision: (cell & withinBit) !== 0,
      count: cell & countMask,
    }
  }

  live(row: number): number {
    return this.#columns.live[row] ?? 0
  }

  isMarked(row: number): boolean {
    return ((this.#columns.shape[row] ?? 0) & markedBit) !== 0
  }

  /** Whether at least half of the block's stored records are dead. */
  isWorthRewriting(row: number): boolean {
    return 2 * bitCount(this.live(row)) <= (this.#columns.stored[row] ?? 0)
  }

  /** Marks a record as dead. */
  drop(row: number, recordId: RecordId): void {
    const bit = 1 << positionIn(this.spanOf(row), recordId)
    const left = (this.live(row) & ~bit) >>> 0
    this.#columns.live[row] = left
    this.#columns.shape[row] = (this.#columns.shape[row] ?? 0) | dirtyBit
    if (left === 0) this.#empty += 1
  }

  /** The first row from `from` on that has lost records since it was written, or -1. */
  nextDirty(from: number): number {
    const { shape } = this.#columns
    for (let row = from; row < this.#length; row += 1) if (((shape[row] ?? 0) & dirtyBit) !== 0) return row
    return -1
  }

  /** Records that a mark with the live mask was written for the block. */
  marked(row: number): void {
    this.#columns.shape[row] = ((this.#columns.shape[row] ?? 0) & ~dirtyBit) | markedBit
  }

  /** Records that the block was rewritten with only its live records, or deleted. It no longer has a mark. */
  rewritten(row: number): void {
    this.#columns.shape[row] = (this.#columns.shape[row] ?? 0) & ~(markedBit | dirtyBit)
    this.#columns.stored[row] = bitCount(this.live(row))
  }

  /** Removes empty rows once they make up half of the directory. No row may be dirty. */
  closeGaps(): void {
    if (this.#empty * 2 <= this.#length || this.#length <= initialRows()) return
    const columns = Object.values(this.#columns)
    let to = 0
    for (let from = this.#firstFilled(0); from < this.#length;) {
      const end = this.#firstEmpty(from)
      for (const column of columns) column.copyWithin(to, from, end)
      to += end - from
      from = this.#firstFilled(end)
    }
    this.#length = to
    this.#empty = 0
    if (this.#columns.main.length > Math.max(initialRows(), 4 * to))
      this.#resize(Math.max(initialRows(), 2 * to))
  }

  #firstFilled(from: number): number {
    const { live } = this.#columns
    let row = from
    while (row < this.#length && live[row] === 0) row += 1
    return row
  }

  #firstEmpty(from: number): number {
    const row = this.#columns.live.indexOf(0, from)
    return row < 0 ? this.#length : Math.min(row, this.#length)
  }

  #resize(rows: number): void {
    const from = this.#columns
    const to = newColumns(rows)
    to.main.set(from.main.subarray(0, this.#length))
    to.sub.set(from.sub.subarray(0, this.#length))
    to.live.set(from.live.subarray(0, this.#length))
    to.shape.set(from.shape.subarray(0, this.#length))
    to.stored.set(from.stored.subarray(0, this.#length))
    this.#columns = to
  }
}

function compare({ main, sub }: Columns, row: number, recordId: RecordId): number {
  return (main[row] ?? 0) - recordId.main || (sub[row] ?? 0) - recordId.sub
}

function bitCount(mask: number): number {
  let count = 0
  for (let rest = mask; rest !== 0; rest &= rest - 1) count += 1
  return count
}
