/** Reads input whose size is not known beforehand, such as a pipe or a compressed file, in bounded memory. */
import fs from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { codeOf, messageOf } from '../assert.ts'
import { closing, guarded } from './file-calls.ts'

/**
 * Reads a file or pipe, following symbolic links.
 * @returns undefined as soon as there is more than `sizeBytesMax`
 * @throws FilesError
 */
export function readAtMost(path: string, sizeBytesMax: number): Uint8Array | undefined {
  const read = (fd: number): Uint8Array | undefined => {
    const stat = fs.fstatSync(fd)
    if (stat.isFile() && stat.size > sizeBytesMax) return undefined
    // A page of the buffer takes memory only once it has been written.
    const bytes = Buffer.allocUnsafeSlow(stat.isFile() ? stat.size : sizeBytesMax + 1)
    let length = 0
    for (let count = 1; count > 0 && length < bytes.length; length += count)
      count = fs.readSync(fd, bytes, length, bytes.length - length, null)
    return length > sizeBytesMax ? undefined : bytes.subarray(0, length)
  }
  return guarded('read', path, () => closing(fs.openSync(path, 'r'), read))
}

export function isGzip(bytes: Uint8Array): boolean {
  return bytes[0] === 0x1f && bytes[1] === 0x8b
}

/** @returns undefined as soon as there is more than `sizeBytesMax` @throws RangeError for damaged data */
export function gunzipAtMost(bytes: Uint8Array, sizeBytesMax: number): Uint8Array | undefined {
  try {
    // With a single chunk, zlib does not copy its output.
    const chunkSize = Math.min(sizeBytesMax + 1, 64 * bytes.length + 64)
    return gunzipSync(bytes, { maxOutputLength: sizeBytesMax, chunkSize })
  } catch (cause) {
    if (codeOf(cause) === 'ERR_BUFFER_TOO_LARGE') return undefined
    throw new RangeError(`the gzip data is damaged: ${messageOf(cause)}`, { cause })
  }
}
