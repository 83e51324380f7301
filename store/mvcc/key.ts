/**
 * Keys are represented as latin1 strings, with one character per byte. Such strings sort in unsigned byte
 * order, are stored compactly by V8, and preserve keys that are not valid UTF-8.
 */

/** A half-open key range. An undefined `end` means no upper bound. */
export interface KeyRange {
  readonly start: string
  readonly end: string | undefined
}

export function toKeyText(key: Uint8Array): string {
  return asBuffer(key).toString('latin1')
}

/** Returns a Buffer view without copying. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** Returns the key's bytes in a new buffer. */
export function fromKeyText(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i += 1) bytes[i] = text.charCodeAt(i)
  return bytes
}

/**
 * Converts a request's range using etcd's conventions. No `rangeEnd` means the single key, `[key, key +
 * "\0")`. A `rangeEnd` of one zero byte means all keys from `key` on.
 */
export function toKeyRange(key: Uint8Array, rangeEnd: Uint8Array | undefined): KeyRange {
  const start = toKeyText(key)
  if (rangeEnd === undefined) return { start, end: `${start}\0` }
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) return { start, end: undefined }
  return { start, end: toKeyText(rangeEnd) }
}

export function isInRange(range: KeyRange, key: string): boolean {
  return key >= range.start && (range.end === undefined || key < range.end)
}
