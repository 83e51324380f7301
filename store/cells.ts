/** The store's frames, commands and states are msgpack lists, whose elements are called cells. */
import { messageOf } from '../lib/platform/assert.ts'
import { createPackr } from '../lib/platform/encoding/msgpack.ts'
import { StoreRefusal } from './errors.ts'
import { parseList } from './parse.ts'

const packr = createPackr()

/** The size of the buffer that small lists share. */
const sharedBytes = 8 * 1024

/**
 * Encodes a list. `sizeBytes` is an estimate of its size. Without one, msgpackr grows its buffer fourfold and
 * copies whenever the buffer is full.
 */
export function packCells(cells: readonly unknown[], sizeBytes = 0): Uint8Array {
  if (sizeBytes < sharedBytes) return packr.pack(cells)
  // Add an eighth for the values' headers.
  packr.useBuffer(Buffer.allocUnsafeSlow(Math.ceil(sizeBytes * 1.125) + sharedBytes))
  const bytes = packr.pack(cells)
  packr.useBuffer(Buffer.allocUnsafeSlow(sharedBytes))
  return bytes
}

/** Decodes a list in place: its byte strings are views of `bytes`. @throws Refusal `invalid-argument` */
export function unpackCells(bytes: Uint8Array, what: string): readonly unknown[] {
  let decoded: unknown
  try {
    decoded = packr.unpack(bytes)
  } catch (error) {
    throw new StoreRefusal(
      'invalid-argument',
      `${what} of ${bytes.length} bytes is not valid msgpack: ${messageOf(error)}`,
    )
  }
  return parseList(decoded, what)
}
