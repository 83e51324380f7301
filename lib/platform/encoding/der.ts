/**
 * Parses ASN.1 DER (X.690), the encoding of keys and certificate requests. The input is untrusted, so every
 * length is checked.
 */

/** `contents` excludes the tag and length. `bytes` is the whole encoding. */
export interface DerElement {
  readonly tag: number
  readonly contents: Uint8Array
  readonly bytes: Uint8Array
}

export const derTags = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectId: 0x06,
  sequence: 0x30,
  set: 0x31,
} as const

/** The input is not valid DER of the expected type. */
export class DerError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'DerError'
  }
}

/** Parses consecutive elements. @throws DerError */
export function derElements(bytes: Uint8Array): readonly DerElement[] {
  const elements: DerElement[] = []
  for (let at = 0; at < bytes.length;) {
    const element = elementAt(bytes, at)
    elements.push(element)
    at += element.bytes.length
  }
  return elements
}

/** Checks an element's tag and returns its children. @throws DerError */
export function derInside(element: DerElement | undefined, tag: number): readonly DerElement[] {
  return derElements(derContents(element, tag))
}

/** Checks an element's tag and returns its contents. @throws DerError */
export function derContents(element: DerElement | undefined, tag: number): Uint8Array {
  if (!element) throw new DerError('an element is missing')
  if (element.tag !== tag)
    throw new DerError(`found tag 0x${element.tag.toString(16)} where 0x${tag.toString(16)} belongs`)
  return element.contents
}

/** Decodes an object identifier to dotted form, such as `2.5.4.3`. */
export function objectIdText(element: DerElement | undefined): string {
  const parts: number[] = []
  let value = 0
  for (const byte of derContents(element, derTags.objectId)) {
    value = value * 128 + (byte & 0x7f)
    if (byte >= 0x80) continue
    if (parts.length === 0) {
      const first = Math.min(2, Math.floor(value / 40))
      parts.push(first, value - first * 40)
    } else {
      parts.push(value)
    }
    value = 0
  }
  return parts.join('.')
}

function elementAt(bytes: Uint8Array, at: number): DerElement {
  const tag = bytes[at]
  const first = bytes[at + 1]
  if (tag === undefined || first === undefined) throw new DerError('truncated element')
  if ((tag & 0x1f) === 0x1f) throw new DerError('multi-byte tags are not supported')
  const { length, start } = first < 0x80 ? { length: first, start: at + 2 } : longLength(bytes, at + 2, first)
  if (start + length > bytes.length) throw new DerError('an element is longer than its container')
  const end = start + length
  return { tag, contents: bytes.subarray(start, end), bytes: bytes.subarray(at, end) }
}

/** The long form, for lengths from 128: a byte count, then the bytes. DER requires the shortest encoding. */
function longLength(bytes: Uint8Array, at: number, first: number): { length: number; start: number } {
  const count = first & 0x7f
  if (count === 0 || count > 4) throw new DerError('a length is not in the distinguished form')
  let length = 0
  for (let i = 0; i < count; i += 1) length = length * 256 + (bytes[at + i] ?? 0)
  if (length < 0x80 || bytes[at] === 0) throw new DerError('a length is not in the distinguished form')
  return { length, start: at + count }
}
