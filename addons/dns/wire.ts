/**
 * Locates the records in a DNS message, so that it can be forwarded, cached and truncated without decoding
 * them. Pure. Source: RFC 1035 4.1, RFC 2181 9, RFC 6891 6.1.
 *
 *     header 12 │ question │ answers │ authorities │ additionals (including the OPT record)
 */

export const headerBytes = 12
const optType = 41
const soaType = 6
const truncatedBit = 0x02

interface RecordOffset {
  /** 0: answers, 1: authorities, 2: additionals. */
  readonly section: number
  readonly type: number
  readonly start: number
  readonly end: number
  /** The offset of the four-byte TTL. */
  readonly ttlAt: number
}

/** A malformed message. */
export class DnsFormatError extends Error {
  readonly code = 'E_MALFORMED'
  constructor(found: string) {
    super(`malformed DNS message: ${found}`)
    this.name = 'WireError'
  }
}

export function packetViewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/**
 * Returns the offset after the name at `start`, without following compression pointers.
 * @throws WireError
 */
export function endOfName(bytes: Uint8Array, start: number): number {
  let at = start
  for (;;) {
    const length = bytes[at]
    if (length === undefined) throw new DnsFormatError('truncated name')
    if (length >= 0xc0) return at + 2
    at += 1 + length
    if (length === 0) return at
  }
}

/** Returns the offset after the question. @throws WireError unless there is exactly one */
export function endOfQuestion(bytes: Uint8Array): number {
  if (bytes.length < headerBytes) throw new DnsFormatError(`truncated header of ${bytes.length} bytes`)
  const count = packetViewOf(bytes).getUint16(4)
  if (count !== 1) throw new DnsFormatError(`${count} questions`)
  const end = endOfName(bytes, headerBytes) + 4
  if (end > bytes.length) throw new DnsFormatError('truncated question')
  return end
}

/** All records, in order. @throws WireError */
function recordOffsets(bytes: Uint8Array): readonly RecordOffset[] {
  const view = packetViewOf(bytes)
  const offsets: RecordOffset[] = []
  let at = endOfQuestion(bytes)
  for (let section = 0; section < 3; section += 1) {
    for (let left = view.getUint16(6 + 2 * section); left > 0; left -= 1) {
      const fixed = endOfName(bytes, at)
      if (fixed + 10 > bytes.length) throw new DnsFormatError('truncated record')
      const end = fixed + 10 + view.getUint16(fixed + 8)
      if (end > bytes.length) throw new DnsFormatError('truncated record')
      offsets.push({ section, type: view.getUint16(fixed), start: at, end, ttlAt: fixed + 4 })
      at = end
    }
  }
  return offsets
}

/**
 * Shortens a message to `sizeMax`. Dropping answers sets the TC bit, so that the client retries over TCP.
 * Other records are dropped silently.
 */
export function truncatedTo(bytes: Uint8Array, sizeMax: number): Uint8Array {
  if (bytes.length <= sizeMax) return bytes
  const offsets = recordOffsets(bytes)
  const opt = offsets.find(({ type, section }) => type === optType && section === 2)
  const spaceBytes = sizeMax - (opt ? opt.end - opt.start : 0)
  const answers = offsets.filter(({ section }) => section === 0)
  const kept = answers.filter(({ end }) => end <= spaceBytes)
  const end = kept.at(-1)?.end ?? endOfQuestion(bytes)
  const tail = opt ? bytes.subarray(opt.start, opt.end) : new Uint8Array()
  const short = new Uint8Array(end + tail.length)
  short.set(bytes.subarray(0, end))
  short.set(tail, end)
  const view = packetViewOf(short)
  if (kept.length < answers.length) view.setUint8(2, view.getUint8(2) | truncatedBit)
  view.setUint16(6, kept.length)
  view.setUint16(8, 0)
  view.setUint16(10, opt ? 1 : 0)
  return short
}

/** The lowest TTL of the answers, or the negative TTL of RFC 2308. */
export function lifetimeSeconds(bytes: Uint8Array): number {
  const view = packetViewOf(bytes)
  const offsets = recordOffsets(bytes).filter(({ type }) => type !== optType)
  const answers = offsets.filter(({ section }) => section === 0)
  if (answers.length > 0) return Math.min(...answers.map(({ ttlAt }) => view.getUint32(ttlAt)))
  const authority = offsets.find(({ type, section }) => type === soaType && section === 1)
  // The last field of an SOA record is the negative TTL.
  return authority ? Math.min(view.getUint32(authority.ttlAt), view.getUint32(authority.end - 4)) : 0
}

/** Returns a copy with each TTL reduced by `seconds`. */
export function withReducedTtls(bytes: Uint8Array, seconds: number): Uint8Array {
  const copy = bytes.slice()
  const view = packetViewOf(copy)
  for (const { type, ttlAt } of recordOffsets(copy))
    if (type !== optType) view.setUint32(ttlAt, Math.max(0, view.getUint32(ttlAt) - seconds))
  return copy
}
