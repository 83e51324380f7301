/**
 * The layout of records in the backend:
 *
 *   r‹id of first record›     a block
 *   r‹id of first record›0    the block's *mark*: u32 mask of its live records, u32 CRC32C
 *
 * Removing a few records from a block only writes a mark. Once half are dead, the block is rewritten without
 * them. Garbage therefore takes no more space than live data, and a record is moved at most once on average.
 *
 * Any batch since the last checkpoint may be lost. A lost removal is harmless, because the next start finds
 * the same garbage again. Startup also deletes all blocks after the checkpoint, because replay may pack the
 * same records into different blocks.
 */
import { assert } from '../../lib/platform/assert.ts'
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { Backend, BackendEntry, BackendWrite } from '../backend/backend.ts'
import { type RecordWithId, backendKeyOf, recordIdOf, type RecordId } from '../mvcc/record.ts'
import { type RecordBlock, decodeBlock, encodeBlock, packBlocks, positionIn } from './block.ts'
import { BlockDirectory } from './block-directory.ts'
import { corruptRecord, type RecordReader, type RecordSnapshot } from './record-source.ts'

/** Recently read blocks are cached, because a list often reads adjacent records. */
const cachedBlocksMax = tunable('cached blocks', 32, [1, 2])

export interface StoredRecordsOptions {
  readonly backend: Backend
  /** The backend's path, for error messages. */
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

  /** Appends records and returns the block writes. `logIndex` is the applied index. */
  append(records: readonly RecordWithId[], logIndex: number): readonly BackendWrite[] {
    return packBlocks(records, logIndex).map((block) => {
      this.#blocks.add(block, maskOf(block))
      return { key: backendKeyOf(block.first), value: encodeBlock(block) }
    })
  }

  /** Marks a record as dead. It stays in the backend until the next `sweep`. */
  drop(recordId: RecordId): void {
    const row = this.#blocks.find(recordId)
    assert(row >= 0, () => `cannot drop record ${recordId.main}/${recordId.sub}: no block contains it`)
    this.#blocks.drop(row, recordId)
  }

  /**
   * Yields one batch per block with dropped records, in key order. During a sweep, records may be appended
   * but not dropped.
   * @throws BackendError if a block is missing or corrupt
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
    return [{ key: markKey(first), value: encodeMark(this.#blocks.live(row), first) }]
  }

  /**
   * Updates the block and its mark atomically. Without its mark, the old block would revive removed records.
   */
  #rewrite(row: number): readonly BackendWrite[] {
    const blocks = this.#blocks
    const { first } = blocks.spanOf(row)
    const live = blocks.live(row)
    const value = live === 0 ? undefined : encodeBlock(withOnly(this.#reader.block(first), live))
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
   * Loads the records up to the checkpoint's revision, in order. Returns `logIndex`, the highest index in any
   * block (0 if none), and `later`, the writes that delete everything after the checkpoint.
   * @throws BackendError
   */
  async load(
    scan: AsyncIterable<readonly BackendEntry[]>,
    revision: number,
    visit: (found: RecordWithId) => void,
  ): Promise<{ readonly logIndex: number; readonly later: readonly BackendWrite[] }> {
    const later: BackendWrite[] = []
    let logIndex = 0
    let held: RecordBlock | undefined
    for await (const entries of scan) {
      for (const [key, value] of entries) {
        const recordId = recordIdOf(key)
        if (recordId === undefined) {
          // A mark directly follows its block. An orphaned mark means that a crash lost the mark's deletion
          // but kept the block's.
          if (held && isSame(key, markKey(held.first))) {
            this.#found(held, visit, this.#liveIn(value, held.first))
          } else {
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

  #liveIn(mark: Uint8Array, first: RecordId): number {
    const live = decodeMark(mark, first)
    if (live !== undefined) return live
    throw corruptRecord(first, this.#path, 'the mark of its block is damaged')
  }

  #found(block: RecordBlock | undefined, visit: (found: RecordWithId) => void, live?: number): void {
    if (!block) return
    const held = maskOf(block)
    this.#blocks.add(block, held, live)
    block.records.forEach((record, position) => {
      if (!record || (((live ?? held) >>> position) & 1) === 0) return
      const { main, sub } = recordIdAt(block, position)
      visit({ main, sub, record })
    })
  }
}

/** Reads records from blocks. The directory must match the backend or snapshot being read. */
class BlockReader implements RecordReader {
  readonly #from: Pick<Backend, 'get'>
  readonly #blocks: BlockDirectory
  readonly #path: string
  /** Recently read blocks, replaced round-robin. */
  readonly #cached: RecordBlock[] = []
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
  block(first: RecordId): RecordBlock {
    const cached = this.#cached.find(
      (block) => block.first.main === first.main && block.first.sub === first.sub,
    )
    if (cached) return cached
    const bytes = this.#from.get(backendKeyOf(first))
    if (bytes === undefined) throw corruptRecord(first, this.#path, 'its block is missing')
    return this.#cache(this.decoded(bytes, first))
  }

  #cache(block: RecordBlock): RecordBlock {
    this.#cached[this.#next] = block
    this.#next = (this.#next + 1) % cachedBlocksMax()
    return block
  }

  /** @throws BackendError when it is damaged */
  decoded(bytes: Uint8Array, first: RecordId): RecordBlock {
    const block = decodeBlock(bytes, first)
    if (typeof block === 'string') throw corruptRecord(first, this.#path, block)
    return block
  }
}

function recordIdAt({ first, isWithinRevision }: RecordBlock, position: number): RecordId {
  return isWithinRevision
    ? { main: first.main, sub: first.sub + position }
    : { main: first.main + position, sub: 0 }
}

function withOnly(block: RecordBlock, live: number): RecordBlock {
  return {
    ...block,
    records: block.records.map((record, i) => (((live >>> i) & 1) === 1 ? record : undefined)),
  }
}

/** A bit per position that holds a record. */
function maskOf({ records }: RecordBlock): number {
  let mask = 0
  for (let i = 0; i < records.length; i += 1) if (records[i] !== undefined) mask |= 1 << i
  return mask >>> 0
}

/** Sorts directly after the block's key and before the next block's. */
function markKey(first: RecordId): Uint8Array {
  const key = backendKeyOf(first)
  const marked = Buffer.allocUnsafe(key.length + 1)
  marked.set(key)
  marked[key.length] = 0
  return marked
}

function encodeMark(live: number, first: RecordId): Uint8Array {
  const bytes = Buffer.allocUnsafe(8)
  bytes.writeUInt32BE(live, 0)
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
