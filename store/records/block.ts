/**
 * A block: neighbouring records as one entry of the backend. LevelDB's work goes by the entry as well as by
 * the byte (a call, a memtable node, a table entry), so sixteen small records in one cost it a fraction.
 *
 *   offset 0   u32  CRC32C of the header after this field, continued from the first record's sub-revision
 *          4   u8   format (high nibble, 2) and flag: within one revision
 *          5   u8   positions, 1 to 32
 *          6   f64  log index of the entry that was applied when it was written
 *         14   f64  revision of its first position
 *         22   u32  per position: the record's length, 0 where there is none
 *              …    the records, back to back, each with its own checksum
 *
 * A block covers either so many revisions of one record each, or so many sub-revisions of one revision. So
 * where a record lies in it follows from its id alone, also after others have been taken out.
 */
import { crc32c } from '../../platform/crc32c.ts'
import { isLastOfRevision, type RecordWithId, type RecordId } from '../mvcc/record.ts'

const format = 2
const flagWithin = 1
const headerBytes = 22
/** As many as a 32-bit mask has bits. */
const positionsMax = 32
/** A record is read with its whole block. */
const recordsBytesMax = 16 * 1024

export interface BlockSpan {
  readonly first: RecordId
  /** Whether it covers sub-revisions of one revision, rather than revisions. */
  readonly isWithinRevision: boolean
  readonly count: number
}

export interface Block extends BlockSpan {
  readonly logIndex: number
  /** By position; a hole where nothing lies (any more). */
  readonly records: readonly (Uint8Array | undefined)[]
}

/** Where `recordId` lies in a block; outside [0, count) when it does not. */
export function positionIn(span: BlockSpan, { main, sub }: RecordId): number {
  const { first, isWithinRevision } = span
  if (isWithinRevision) return main === first.main ? sub - first.sub : -1
  return sub === 0 ? main - first.main : -1
}

/** Whether a value of the backend is a block. */
export function isBlock(value: Uint8Array): boolean {
  return (value[4] ?? 0) >> 4 === format
}

/** Packs records, which come in the order of their ids. */
export function packBlocks(records: Iterable<RecordWithId>, logIndex: number): readonly Block[] {
  const blocks: Block[] = []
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
    if (position < 0 || position >= positionsMax || bytes + record.length > recordsBytesMax) {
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

export function encodeBlock({ first, isWithinRevision, logIndex, records }: Block): Uint8Array {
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

/** The block that lies at `first`, its records as views; or what is wrong with it, in words. */
export function decodeBlock(bytes: Uint8Array, first: RecordId): Block | string {
  const count = bytes[5] ?? 0
  const recordsAt = headerBytes + 4 * count
  if (count < 1 || count > positionsMax || bytes.length < recordsAt) return 'its block has no whole header'
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  if (view.getUint32(0) !== headerChecksum(bytes, count, first.sub)) {
    return 'the checksum of its block’s header does not match'
  }
  if (view.getFloat64(14) !== first.main) return `its block is that of revision ${view.getFloat64(14)}`
  const records: (Uint8Array | undefined)[] = []
  let at = recordsAt
  for (let i = 0; i < count; i += 1) {
    const length = view.getUint32(headerBytes + 4 * i)
    records.push(length === 0 ? undefined : bytes.subarray(at, at + length))
    at += length
  }
  if (at !== bytes.length) return `its block has ${bytes.length} bytes, not the ${at} that its header tells`
  const isWithinRevision = ((bytes[4] ?? 0) & flagWithin) !== 0
  return { first, isWithinRevision, count, logIndex: view.getFloat64(6), records }
}
