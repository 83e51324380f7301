/**
 * A block stores consecutive records as one backend entry. This amortizes LevelDB's per-entry cost (a call, a
 * memtable node and a table entry), which dominates for small records.
 *
 *   offset 0   u32  CRC32C of the header after this field, seeded with the first record's sub-revision
 *          4   u8   format (high nibble, 2) and flag: within one revision
 *          5   u8   number of positions, 1 to 32
 *          6   f64  applied log index when the block was written
 *         14   f64  revision of the first position
 *         22   u32  per position: the record's length, or 0 if absent
 *              …    the records, back to back, each with its own checksum
 *
 * A block covers either consecutive single-record revisions or consecutive sub-revisions of one revision. A
 * record's position therefore follows from its id, even after other records have been removed.
 */
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import { isLastOfRevision, type RecordWithId, type RecordId } from '../mvcc/record.ts'

const format = 2
const flagWithin = 1
const headerBytes = 22
/** Limited by the 32-bit live mask. */
const positionsMax = 32
/** Kept small, because reading a record reads its whole block. */
const recordsBytesMax = tunable('block bytes', 16 * 1024, [1, 200])

export interface BlockSpan {
  readonly first: RecordId
  /** Whether it covers sub-revisions of one revision, rather than revisions. */
  readonly isWithinRevision: boolean
  readonly count: number
}

export interface RecordBlock extends BlockSpan {
  readonly logIndex: number
  /** Indexed by position. Absent and removed records are undefined. */
  readonly records: readonly (Uint8Array | undefined)[]
}

/** Returns the record's position, which is outside [0, count) if the block does not cover it. */
export function positionIn(span: BlockSpan, { main, sub }: RecordId): number {
  const { first, isWithinRevision } = span
  if (isWithinRevision) return main === first.main ? sub - first.sub : -1
  return sub === 0 ? main - first.main : -1
}

/** Whether a value of the backend is a block. */
export function isBlock(value: Uint8Array): boolean {
  return (value[4] ?? 0) >> 4 === format
}

/** Packs records into blocks. They must be sorted by id. */
export function packBlocks(records: Iterable<RecordWithId>, logIndex: number): readonly RecordBlock[] {
  const blocks: RecordBlock[] = []
  let bytes = 0
  let span: BlockSpan | undefined
  let held: (Uint8Array | undefined)[] = []
  const close = () => {
    if (!span) return
    const { first, isWithinRevision } = span
    blocks.push({ first, isWithinRevision, count: held.length, logIndex, records: held })
  }
  for (const stored of records) {
    const { main, sub, record } = stored
    const isWithinRevision = sub > 0 || !isLastOfRevision(record)
    let position = span?.isWithinRevision === isWithinRevision ? positionIn(span, stored) : -1
    if (position < 0 || position >= positionsMax || bytes + record.length > recordsBytesMax()) {
      close()
      span = { first: { main, sub }, isWithinRevision, count: 0 }
      held = []
      bytes = 0
      position = 0
    }
    while (held.length < position) held.push(undefined)
    held.push(record)
    bytes += record.length
  }
  close()
  return blocks
}

export function encodeBlock({ first, isWithinRevision, logIndex, records }: RecordBlock): Uint8Array {
  const recordsAt = headerBytes + 4 * records.length
  let length = recordsAt
  for (const record of records) length += record?.length ?? 0
  const bytes = Buffer.allocUnsafe(length)
  bytes[4] = (format << 4) | (isWithinRevision ? flagWithin : 0)
  bytes[5] = records.length
  bytes.writeDoubleBE(logIndex, 6)
  bytes.writeDoubleBE(first.main, 14)
  let at = recordsAt
  for (let i = 0; i < records.length; i += 1) {
    const record = records[i]
    bytes.writeUInt32BE(record?.length ?? 0, headerBytes + 4 * i)
    if (record === undefined) continue
    bytes.set(record, at)
    at += record.length
  }
  bytes.writeUInt32BE(headerChecksum(bytes, records.length, first.sub), 0)
  return bytes
}

function headerChecksum(bytes: Uint8Array, count: number, sub: number): number {
  return crc32c(bytes.subarray(4, headerBytes + 4 * count), sub)
}

/**
 * Decodes the block stored at `first` without copying its records. Returns a description if it is corrupt.
 */
export function decodeBlock(bytes: Uint8Array, first: RecordId): RecordBlock | string {
  const count = bytes[5] ?? 0
  const recordsAt = headerBytes + 4 * count
  if (count < 1 || count > positionsMax || bytes.length < recordsAt) return 'its block header is truncated'
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  if (view.getUint32(0) !== headerChecksum(bytes, count, first.sub)) {
    return 'its block header checksum does not match'
  }
  if (view.getFloat64(14) !== first.main) return `its block belongs to revision ${view.getFloat64(14)}`
  const records: (Uint8Array | undefined)[] = []
  let at = recordsAt
  for (let i = 0; i < count; i += 1) {
    const length = view.getUint32(headerBytes + 4 * i)
    records.push(length === 0 ? undefined : bytes.subarray(at, at + length))
    at += length
  }
  if (at !== bytes.length) return `its block has ${bytes.length} bytes, but the header declares ${at}`
  const isWithinRevision = ((bytes[4] ?? 0) & flagWithin) !== 0
  return { first, isWithinRevision, count, logIndex: view.getFloat64(6), records }
}
