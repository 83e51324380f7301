/** Request bodies, bounded. */
import { requestEntityTooLarge } from '../../api/meta/status.ts'
import type { ByteSource } from '../../platform/network.ts'
import { readAll } from '../../platform/read-all.ts'

/** Upstream's limit of a request body. */
export const bodyBytesMax = 3 * 1024 * 1024

/** A body beyond the limit is still read and thrown away up to here, so that its client hears the 413. */
const drainBytesMax = 64 * 1024 * 1024

/** The whole body. @throws ApiError 413 beyond `bytesMax`; NetworkError when it was cut off */
export function readBody(body: ByteSource, sizeBytesMax: number = bodyBytesMax): Promise<Uint8Array> {
  return readAll(body, { sizeBytesMax, drainBytesMax, tooLarge: () => requestEntityTooLarge(sizeBytesMax) })
}

/** A body that is here already, as a source. */
export function sourceOf(bytes: Uint8Array): ByteSource {
  let rest: Uint8Array | undefined = bytes.length > 0 ? bytes : undefined
  return {
    read: () => {
      const chunk = rest
      rest = undefined
      return Promise.resolve(chunk)
    },
    cancel: () => {
      rest = undefined
    },
  }
}
