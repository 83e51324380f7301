/**
 * DNS messages as bytes: where their records lie, so that an answer can be passed on, remembered and
 * shortened without being understood. Pure. Source: RFC 1035 4.1, RFC 2181 9, RFC 6891 6.1.
 *
 *     header 12 │ question │ answers │ authorities │ additionals (the OPT record among them)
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
  /** Of its time to live, four bytes. */
  readonly ttlAt: number
}

/** A message that is not what RFC 1035 says. */
export class WireError extends Error {
  readonly code = 'E_MALFORMED'
  constructor(found: string) {
    super(`malformed DNS message: ${found}`)
    this.name = 'WireError'
  }
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/**
 * Where the name at `start` ends in the message; what a pointer refers to lies elsewhere.
 * @throws WireError
 */
export function endOfName(bytes: Uint8Array, start: number): number {
  let at = start
  for (;;) {
    const length = bytes[at]
    if (length === undefined) throw new WireError('a name runs out of it')
    if (length >= 0xc0) return at + 2
    at += 1 + length
    if (length === 0) return at
  }
}

/** Where the only question ends. @throws WireError when there is not exactly one */
export function endOfQuestion(bytes: Uint8Array): number {
  if (bytes.length < headerBytes) throw new WireError(`${bytes.length} bytes are no header`)
  const count = viewOf(bytes).getUint16(4)
  if (count !== 1) throw new WireError(`${count} questions`)
  const end = endOfName(bytes, headerBytes) + 4
  if (end > bytes.length) throw new WireError('the question runs out of it')
  return end
}

/** All records, in order. @throws WireError */
function recordOffsets(bytes: Uint8Array): readonly RecordOffset[] {
  const view = viewOf(bytes)
  const places: RecordOffset[] = []
  let at = endOfQuestion(bytes)
  for (let section = 0; section < 3; section += 1) {
    for (let left = view.getUint16(6 + 2 * section); left > 0; left -= 1) {
      const fixed = endOfName(bytes, at)
      if (fixed + 10 > bytes.length) throw new WireError('a record runs out of it')
      const end = fixed + 10 + view.getUint16(fixed + 8)
      if (end > bytes.length) throw new WireError('a record runs out of it')
      places.push({ section, type: view.getUint16(fixed), start: at, end, ttlAt: fixed + 4 })
      at = end
    }
  }
  return places
}

/**
 * The message, or as many of its answers as there is room for. Without all answers it is marked as truncated,
 * and who asked comes again over TCP; records that only come along may be missing without a word.
 */
export function fitted(bytes: Uint8Array, sizeMax: number): Uint8Array {
  if (bytes.length <= sizeMax) return bytes
  const places = recordOffsets(bytes)
  const opt = places.find(({ type, section }) => type === optType && section === 2)
  const room = sizeMax - (opt ? opt.end - opt.start : 0)
  const answers = places.filter(({ section }) => section === 0)
  const kept = answers.filter(({ end }) => end <= room)
  const end = kept.at(-1)?.end ?? endOfQuestion(bytes)
  const tail = opt ? bytes.subarray(opt.start, opt.end) : new Uint8Array()
  const short = new Uint8Array(end + tail.length)
  short.set(bytes.subarray(0, end))
  short.set(tail, end)
  const view = viewOf(short)
  if (kept.length < answers.length) view.setUint8(2, view.getUint8(2) | truncatedBit)
  view.setUint16(6, kept.length)
  view.setUint16(8, 0)
  view.setUint16(10, opt ? 1 : 0)
  return short
}

/** For how many seconds the answer holds: that of its shortest record; for "no", as RFC 2308 says. */
export function lifetimeSeconds(bytes: Uint8Array): number {
  const view = viewOf(bytes)
  const places = recordOffsets(bytes).filter(({ type }) => type !== optType)
  const answers = places.filter(({ section }) => section === 0)
  if (answers.length > 0) return Math.min(...answers.map(({ ttlAt }) => view.getUint32(ttlAt)))
  const authority = places.find(({ type, section }) => type === soaType && section === 1)
  // The last field of an SOA record is the lifetime of a "no".
  return authority ? Math.min(view.getUint32(authority.ttlAt), view.getUint32(authority.end - 4)) : 0
}

/** A copy whose records have `seconds` less to live. */
export function aged(bytes: Uint8Array, seconds: number): Uint8Array {
  const copy = bytes.slice()
  const view = viewOf(copy)
  for (const { type, ttlAt } of recordOffsets(copy))
    if (type !== optType) view.setUint32(ttlAt, Math.max(0, view.getUint32(ttlAt) - seconds))
  return copy
}
