/**
 * Records in the backend: written in blocks, found by their places, taken out one by one.
 *
 *   r‹place of its first record›     a block
 *   r‹place of its first record›0    which of the block's records are still wanted: u32 mask, u32 CRC32C
 *
 * Taking a record out of a block costs a mark beside it. A block of which half is gone is written again without that
 * half, so what nobody wants takes at most as much room as what somebody does, and is moved at most once on average.
 *
 * Removals gather (`remove`) and are written rarely (`nextRemovals`): they lie far from the newest records, and each of
 * LevelDB's tables that holds both spans all others and is merged with them. Until then more is stored than is wanted,
 * which harms nobody: a start finds the same garbage again.
 *
 *   remove ─┬─▶ blocks that are empty now ───────────────────────┬─▶ removals gather ─ nextRemovals ─▶ batches
 *           └─▶ touched blocks ─ fetch, settle, a few at a time ─┘
 *
 * Batches that no checkpoint covers may be lost in any combination (`state-machine`). So a start takes what lies
 * behind its checkpoint out of the backend: the replay of the log writes the same records again, but in other blocks.
 */
import { crc32c } from '../../platform/crc32c.ts'
import { type Backend, type BackendEntry, type BackendWrite, weightOf } from '../backend/backend.ts'
import { type PlacedRecord, placeKey, placeOf, type RecordPlace } from '../mvcc/record.ts'
import { corruptRecord, type RecordReader, type RecordSnapshot } from '../record-source.ts'
import { type Block, decodeBlock, encodeBlock, packBlocks, positionIn } from './block.ts'
import { BlockDirectory } from './block-directory.ts'

/** Blocks kept as last read: who lists keys reads neighbours. */
const cachedBlocksMax = 32

/** Blocks that are read by another thread at once, to be written again. */
const fetchedBlocksMax = 16

/**
 * Blocks that have lost records wait for the rest to go, so many at most: what was written together mostly goes soon after
 * each other, and an empty block is removed unread. A checkpoint has to mark each that waits.
 */
const waitingBlocksMax = 4096

/** Removals gather until they are more batches than so many. */
const gatheredBatchesMax = 4

/** A batch of removals begins no other block beyond: to copy one of several megabytes, LevelDB asks for fresh memory. */
const batchBytesMax = 512 * 1024

export interface StoredRecordsOptions {
  readonly backend: Backend
  /** Where the backend lies, for messages. */
  readonly path: string
}

export class StoredRecords implements RecordReader {
  readonly #backend: Backend
  readonly #path: string
  readonly #blocks = new BlockDirectory()
  readonly #reader: BlockReader
  /** Rows of blocks that have lost records, but not all, and of which nothing is written yet. */
  #touched = new Set<number>()
  #isMoreToCome = false
  #removals: BackendWrite[][] = []
  #batchBytes = 0
  #isHandingOver = false

  constructor({ backend, path }: StoredRecordsOptions) {
    this.#backend = backend
    this.#path = path
    this.#reader = new BlockReader({ from: backend, blocks: this.#blocks, path })
  }

  read(place: RecordPlace): Uint8Array | undefined {
    return this.#reader.read(place)
  }

  /** What to write for records that follow all others; `logIndex`: of the last entry applied. */
  additions(records: readonly PlacedRecord[], logIndex: number): readonly BackendWrite[] {
    return packBlocks(records, logIndex).map((block) => {
      this.#blocks.add(block, maskOf(block))
      return { key: placeKey(block.first), value: encodeBlock(block) }
    })
  }

  /**
   * These records are not wanted any more. What to write for a block that keeps others is decided by `settle`;
   * `isMoreToCome`: it may wait, since further records are removed soon.
   */
  remove(places: readonly RecordPlace[], isMoreToCome = false): void {
    const blocks = this.#blocks
    for (const place of places) {
      const row = blocks.find(place)
      if (row < 0) {
        this.#beginEntry()
        this.#gather(placeKey(place), undefined)
        continue
      }
      blocks.drop(row, place)
      if (blocks.wanted(row) !== 0) {
        this.#touched.add(row)
      } else {
        this.#touched.delete(row)
        this.#hide(row)
      }
    }
    this.#isMoreToCome = isMoreToCome
  }

  /** Whether no block waits that has lost records. */
  get isSettled(): boolean {
    return this.#touched.size === 0
  }

  /** How many blocks `settle` should go on with; the others may lose more records first. */
  get dueCount(): number {
    return Math.max(0, this.#touched.size - (this.#isMoreToCome ? waitingBlocksMax : 0))
  }

  /** Their rows, the longest waiting first; each may be taken out of `#touched` on the way. */
  *#due(): Generator<number> {
    let left = this.dueCount
    for (const row of this.#touched) {
      if (left === 0) return
      left -= 1
      yield row
    }
  }

  /** Gets from the disk, off the event loop, what the next `settle` will need of it. */
  fetch(done: () => void): void {
    const blocks: { readonly first: RecordPlace; readonly wanted: number }[] = []
    for (const row of this.#due()) {
      if (this.#blocks.isWorthRewriting(row))
        blocks.push({ first: this.#blocks.spanOf(row).first, wanted: this.#blocks.wanted(row) })
      if (blocks.length === fetchedBlocksMax) break
    }
    if (blocks.length === 0) {
      done()
      return
    }
    this.#backend.fetch(
      blocks.map(({ first }) => placeKey(first)),
      (values) => {
        blocks.forEach(({ first, wanted }, i) => this.#reader.hold(first, { bytes: values[i], wanted }))
        done()
      },
    )
  }

  /**
   * Goes on with the blocks that are due, one at least, until `isOver` or beyond what `fetch` got. To write one again takes
   * new buffers, and at each of them the collector may do a part of its work.
   * @throws BackendError when a block is missing or harmed
   */
  settle(isOver: () => boolean): void {
    let rewritten = 0
    for (const row of this.#due()) {
      this.#touched.delete(row)
      if (this.#blocks.isWorthRewriting(row)) {
        this.#rewrite(row)
        rewritten += 1
      } else {
        this.#hide(row)
      }
      if (rewritten === fetchedBlocksMax || isOver()) break
    }
    this.#touched = this.#blocks.tidy(this.#touched)
  }

  /** Marks what is gone of the blocks that wait: whoever makes a checkpoint needs all that `remove` was told to be covered. */
  markTouched(): void {
    for (const row of this.#touched) {
      // To write a block again, it has to be read first: that is left to `settle`.
      if (!this.#blocks.isWorthRewriting(row)) this.#touched.delete(row)
      this.#hide(row)
    }
  }

  /** All batches that have gathered, to write in this order. */
  takeRemovals(): readonly (readonly BackendWrite[])[] {
    const removals = this.#removals
    this.#removals = []
    this.#isHandingOver = false
    return removals
  }

  /** Whether `nextRemovals` has more. */
  get isHandingOver(): boolean {
    return this.#isHandingOver
  }

  /**
   * The next batch to write, once many have gathered or `isLast`: then one after the other until none is left. Who reads
   * meanwhile has to know all that the backend was given and has not written, so that should never be much.
   */
  nextRemovals(isLast: boolean): readonly BackendWrite[] | undefined {
    if (isLast || this.#removals.length > gatheredBatchesMax) this.#isHandingOver = true
    const batch = this.#isHandingOver ? this.#removals.shift() : undefined
    this.#isHandingOver &&= this.#removals.length > 0
    return batch
  }

  /** What is gathered next has to be in one batch: without its mark, a block has again what was removed before. */
  #beginEntry(): void {
    if (this.#removals.length > 0 && this.#batchBytes < batchBytesMax) return
    this.#removals.push([])
    this.#batchBytes = 0
  }

  #gather(key: Uint8Array, value: Uint8Array | undefined): void {
    const write = { key, value }
    this.#removals.at(-1)?.push(write)
    this.#batchBytes += weightOf(write)
  }

  /** Marks what is not wanted of a block, or removes it if nothing is. */
  #hide(row: number): void {
    this.#beginEntry()
    const blocks = this.#blocks
    const { first } = blocks.spanOf(row)
    const wanted = blocks.wanted(row)
    if (wanted !== 0) {
      this.#gather(markKey(first), encodeMark(wanted, first))
      blocks.marked(row)
      return
    }
    if (blocks.isMarked(row)) this.#gather(markKey(first), undefined)
    this.#gather(placeKey(first), undefined)
  }

  /** Writes a block again with what is wanted of it. */
  #rewrite(row: number): void {
    this.#beginEntry()
    const blocks = this.#blocks
    const { first } = blocks.spanOf(row)
    const wanted = blocks.wanted(row)
    if (blocks.isMarked(row)) this.#gather(markKey(first), undefined)
    const block = this.#reader.block(first)
    const records = block.records.map((record, i) => (((wanted >>> i) & 1) === 1 ? record : undefined))
    this.#gather(placeKey(first), encodeBlock({ ...block, records }))
    blocks.rewritten(row)
  }

  openSnapshot(): RecordSnapshot {
    const snapshot = this.#backend.openSnapshot()
    const reader = new BlockReader({ from: snapshot, blocks: this.#blocks.copy(), path: this.#path })
    return { read: (place) => reader.read(place), close: () => snapshot.close() }
  }

  /**
   * Finds the records up to a checkpoint's revision, at the start, and gives them in order. `logIndex`: the highest
   * that a block tells, 0 when none does. `later`: what to write so that nothing lies behind. @throws BackendError
   */
  async load(
    scan: AsyncIterable<readonly BackendEntry[]>,
    revision: number,
    visit: (found: PlacedRecord) => void,
  ): Promise<{ readonly logIndex: number; readonly later: readonly BackendWrite[] }> {
    const later: BackendWrite[] = []
    let logIndex = 0
    let held: Block | undefined
    for await (const entries of scan) {
      for (const [key, value] of entries) {
        const place = placeOf(key)
        if (place === undefined) {
          // A mark lies right behind its block. One without is left over: its own removal was lost, its block's was not.
          if (held && isSame(key, markKey(held.first)))
            this.#found(held, visit, this.#wantedBy(value, held.first))
          else {
            this.#found(held, visit)
            later.push({ key, value: undefined })
          }
          held = undefined
          continue
        }
        this.#found(held, visit)
        held = undefined
        const block = this.#reader.decoded(value, place)
        logIndex = Math.max(logIndex, block.logIndex)
        if (place.main > revision) later.push({ key, value: undefined })
        else held = block
      }
    }
    this.#found(held, visit)
    return { logIndex, later }
  }

  #wantedBy(mark: Uint8Array, first: RecordPlace): number {
    const wanted = decodeMark(mark, first)
    if (wanted !== undefined) return wanted
    throw corruptRecord(first, this.#path, 'the mark behind its block is harmed')
  }

  #found(block: Block | undefined, visit: (found: PlacedRecord) => void, wanted?: number): void {
    if (!block) return
    const held = maskOf(block)
    this.#blocks.add(block, held, wanted)
    block.records.forEach((record, position) => {
      if (!record || (((wanted ?? held) >>> position) & 1) === 0) return
      const { main, sub } = placeAt(block, position)
      visit({ main, sub, record })
    })
  }
}

/** Reads records out of their blocks, by a directory that goes with what is read. */
class BlockReader implements RecordReader {
  readonly #from: Pick<Backend, 'get'>
  readonly #blocks: BlockDirectory
  readonly #path: string
  /** The blocks last read, and which of them is the next to go. */
  readonly #cached: Block[] = []
  #next = 0

  constructor(options: {
    readonly from: Pick<Backend, 'get'>
    readonly blocks: BlockDirectory
    readonly path: string
  }) {
    this.#from = options.from
    this.#blocks = options.blocks
    this.#path = options.path
  }

  read(place: RecordPlace): Uint8Array | undefined {
    const row = this.#blocks.find(place)
    if (row < 0) return undefined
    const block = this.block(this.#blocks.spanOf(row).first)
    return block.records[positionIn(block, place)]
  }

  /** @throws BackendError when it is missing or harmed */
  block(first: RecordPlace): Block {
    const cached = this.#cached.find(
      (block) => block.first.main === first.main && block.first.sub === first.sub,
    )
    if (cached) return cached
    const bytes = this.#from.get(placeKey(first))
    if (bytes === undefined) throw corruptRecord(first, this.#path, 'its block is missing')
    return this.#cache(this.decoded(bytes, first))
  }

  /**
   * Keeps a block that was fetched, if it has all that is wanted: before a crash, another may have begun at the same place.
   * One that is missing or harmed will be read, and complained of, by who needs it.
   */
  hold(
    first: RecordPlace,
    fetched: { readonly bytes: Uint8Array | undefined; readonly wanted: number },
  ): void {
    const block = fetched.bytes && decodeBlock(fetched.bytes, first)
    if (typeof block === 'object' && (fetched.wanted & ~maskOf(block)) === 0) this.#cache(block)
  }

  #cache(block: Block): Block {
    this.#cached[this.#next] = block
    this.#next = (this.#next + 1) % cachedBlocksMax
    return block
  }

  /** @throws BackendError when it is harmed */
  decoded(bytes: Uint8Array, first: RecordPlace): Block {
    const block = decodeBlock(bytes, first)
    if (typeof block === 'string') throw corruptRecord(first, this.#path, block)
    return block
  }
}

function placeAt({ first, isWithinRevision }: Block, position: number): RecordPlace {
  return isWithinRevision
    ? { main: first.main, sub: first.sub + position }
    : { main: first.main + position, sub: 0 }
}

/** A bit per position that holds a record. */
function maskOf({ records }: Block): number {
  let mask = 0
  for (let i = 0; i < records.length; i += 1) if (records[i] !== undefined) mask |= 1 << i
  return mask >>> 0
}

/** Right behind the block's own key, before the next block's. */
function markKey(first: RecordPlace): Uint8Array {
  const key = placeKey(first)
  const marked = Buffer.allocUnsafe(key.length + 1)
  marked.set(key)
  marked[key.length] = 0
  return marked
}

function encodeMark(wanted: number, first: RecordPlace): Uint8Array {
  const bytes = Buffer.allocUnsafe(8)
  bytes.writeUInt32BE(wanted, 0)
  bytes.writeUInt32BE(crc32c(bytes.subarray(0, 4), first.sub), 4)
  return bytes
}

function decodeMark(bytes: Uint8Array, first: RecordPlace): number | undefined {
  if (bytes.length !== 8) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  return view.getUint32(4) === crc32c(bytes.subarray(0, 4), first.sub) ? view.getUint32(0) : undefined
}

function isSame(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, i) => byte === b[i])
}
