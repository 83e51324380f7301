/**
 * How records lie in the backend:
 *
 *   r‹id of its first record›     a block
 *   r‹id of its first record›0    its mark, which says what is still wanted of it: u32 mask, u32 CRC32C
 *
 * A block that loses a few records gets a mark. One that has lost half of them is written again without them.
 * So garbage takes at most as much room as the rest, and a record is moved at most once on average.
 *
 * Batches that no checkpoint covers may be lost in any combination. A lost removal is harmless: the next
 * start finds the same garbage again. That start also removes the blocks after its checkpoint, because the
 * replay of the log may pack the same records into other blocks.
 */
import { assert } from '../../platform/assert.ts'
import { crc32c } from '../../platform/crc32c.ts'
import type { Backend, BackendEntry, BackendWrite } from '../backend/backend.ts'
import { type RecordWithId, backendKeyOf, recordIdOf, type RecordId } from '../mvcc/record.ts'
import { type Block, decodeBlock, encodeBlock, packBlocks, positionIn } from './block.ts'
import { BlockDirectory } from './block-directory.ts'
import { corruptRecord, type RecordReader, type RecordSnapshot } from './record-source.ts'

/** The blocks read last are kept, because a list reads neighbouring records. */
const cachedBlocksMax = 32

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

  constructor({ backend, path }: StoredRecordsOptions) {
    this.#backend = backend
    this.#path = path
    this.#reader = new BlockReader({ from: backend, blocks: this.#blocks, path })
  }

  read(recordId: RecordId): Uint8Array | undefined {
    return this.#reader.read(recordId)
  }

  /**
   * Takes records that follow all others, and gives their blocks to write. `logIndex` is the applied index.
   */
  append(records: readonly RecordWithId[], logIndex: number): readonly BackendWrite[] {
    return packBlocks(records, logIndex).map((block) => {
      this.#blocks.add(block, maskOf(block))
      return { key: backendKeyOf(block.first), value: encodeBlock(block) }
    })
  }

  /** Forgets a record. The backend holds it until the next `sweep`. */
  drop(recordId: RecordId): void {
    const row = this.#blocks.find(recordId)
    assert(row >= 0, () => `record ${recordId.main}/${recordId.sub} is dropped, and no block holds it`)
    this.#blocks.drop(row, recordId)
  }

  /**
   * One batch for each block that has lost records, in key order. Records may be added meanwhile, but not
   * dropped.
   * @throws BackendError when a block is missing or damaged
   */
  *sweep(): Generator<readonly BackendWrite[]> {
    const blocks = this.#blocks
    for (let row = blocks.nextDirty(0); row >= 0; row = blocks.nextDirty(row + 1)) {
      yield blocks.isWorthRewriting(row) ? this.#rewrite(row) : this.#mark(row)
    }
    blocks.closeGaps()
  }

  #mark(row: number): readonly BackendWrite[] {
    const { first } = this.#blocks.spanOf(row)
    this.#blocks.marked(row)
    return [{ key: markKey(first), value: encodeMark(this.#blocks.wanted(row), first) }]
  }

  /** Mark and block change in one batch: without its mark, the old block would show removed records again. */
  #rewrite(row: number): readonly BackendWrite[] {
    const blocks = this.#blocks
    const { first } = blocks.spanOf(row)
    const wanted = blocks.wanted(row)
    const value = wanted === 0 ? undefined : encodeBlock(withOnly(this.#reader.block(first), wanted))
    const mark = blocks.isMarked(row) ? [{ key: markKey(first), value: undefined }] : []
    blocks.rewritten(row)
    return [...mark, { key: backendKeyOf(first), value }]
  }

  openSnapshot(): RecordSnapshot {
    const snapshot = this.#backend.openSnapshot()
    const reader = new BlockReader({ from: snapshot, blocks: this.#blocks.copy(), path: this.#path })
    return { read: (recordId) => reader.read(recordId), close: () => snapshot.close() }
  }

  /**
   * Finds the records up to a checkpoint's revision, at the start, and gives them in order. `logIndex`: the
   * highest that a block tells, 0 when none does. `later`: what to write so that nothing lies behind. @throws
   * BackendError
   */
  async load(
    scan: AsyncIterable<readonly BackendEntry[]>,
    revision: number,
    visit: (found: RecordWithId) => void,
  ): Promise<{ readonly logIndex: number; readonly later: readonly BackendWrite[] }> {
    const later: BackendWrite[] = []
    let logIndex = 0
    let held: Block | undefined
    for await (const entries of scan) {
      for (const [key, value] of entries) {
        const recordId = recordIdOf(key)
        if (recordId === undefined) {
          // A mark lies right behind its block. One without is left over: its own removal was lost, its
          // block's was not.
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
        const block = this.#reader.decoded(value, recordId)
        logIndex = Math.max(logIndex, block.logIndex)
        if (recordId.main > revision) later.push({ key, value: undefined })
        else held = block
      }
    }
    this.#found(held, visit)
    return { logIndex, later }
  }

  #wantedBy(mark: Uint8Array, first: RecordId): number {
    const wanted = decodeMark(mark, first)
    if (wanted !== undefined) return wanted
    throw corruptRecord(first, this.#path, 'the mark behind its block is damaged')
  }

  #found(block: Block | undefined, visit: (found: RecordWithId) => void, wanted?: number): void {
    if (!block) return
    const held = maskOf(block)
    this.#blocks.add(block, held, wanted)
    block.records.forEach((record, position) => {
      if (!record || (((wanted ?? held) >>> position) & 1) === 0) return
      const { main, sub } = recordIdAt(block, position)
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

  read(recordId: RecordId): Uint8Array | undefined {
    const row = this.#blocks.find(recordId)
    if (row < 0) return undefined
    const block = this.block(this.#blocks.spanOf(row).first)
    return block.records[positionIn(block, recordId)]
  }

  /** @throws BackendError when it is missing or damaged */
  block(first: RecordId): Block {
    const cached = this.#cached.find(
      (block) => block.first.main === first.main && block.first.sub === first.sub,
    )
    if (cached) return cached
    const bytes = this.#from.get(backendKeyOf(first))
    if (bytes === undefined) throw corruptRecord(first, this.#path, 'its block is missing')
    return this.#cache(this.decoded(bytes, first))
  }

  #cache(block: Block): Block {
    this.#cached[this.#next] = block
    this.#next = (this.#next + 1) % cachedBlocksMax
    return block
  }

  /** @throws BackendError when it is damaged */
  decoded(bytes: Uint8Array, first: RecordId): Block {
    const block = decodeBlock(bytes, first)
    if (typeof block === 'string') throw corruptRecord(first, this.#path, block)
    return block
  }
}

function recordIdAt({ first, isWithinRevision }: Block, position: number): RecordId {
  return isWithinRevision
    ? { main: first.main, sub: first.sub + position }
    : { main: first.main + position, sub: 0 }
}

function withOnly(block: Block, wanted: number): Block {
  return {
    ...block,
    records: block.records.map((record, i) => (((wanted >>> i) & 1) === 1 ? record : undefined)),
  }
}

/** A bit per position that holds a record. */
function maskOf({ records }: Block): number {
  let mask = 0
  for (let i = 0; i < records.length; i += 1) if (records[i] !== undefined) mask |= 1 << i
  return mask >>> 0
}

/** Right behind the block's own key, before the next block's. */
function markKey(first: RecordId): Uint8Array {
  const key = backendKeyOf(first)
  const marked = Buffer.allocUnsafe(key.length + 1)
  marked.set(key)
  marked[key.length] = 0
  return marked
}

function encodeMark(wanted: number, first: RecordId): Uint8Array {
  const bytes = Buffer.allocUnsafe(8)
  bytes.writeUInt32BE(wanted, 0)
  bytes.writeUInt32BE(crc32c(bytes.subarray(0, 4), first.sub), 4)
  return bytes
}

function decodeMark(bytes: Uint8Array, first: RecordId): number | undefined {
  if (bytes.length !== 8) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  return view.getUint32(4) === crc32c(bytes.subarray(0, 4), first.sub) ? view.getUint32(0) : undefined
}

function isSame(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, i) => byte === b[i])
}
