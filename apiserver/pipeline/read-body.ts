/** Reads request bodies within a size limit. */
import { requestEntityTooLarge } from '../../lib/api/meta/status.ts'
import type { ByteSource } from '../../lib/platform/network.ts'
import { readAll } from '../../lib/platform/async/read-all.ts'

/** Upstream's limit of a request body. */
export const bodyBytesMax = 3 * 1024 * 1024

/** An oversized body is discarded up to this size, so that the client receives the 413. */
const drainBytesMax = 64 * 1024 * 1024

/** @throws ApiError 413 if the body is too large; NetworkError if it is truncated */
export function readBody(body: ByteSource, sizeBytesMax: number = bodyBytesMax): Promise<Uint8Array> {
  return readAll(body, { sizeBytesMax, drainBytesMax, tooLarge: () => requestEntityTooLarge(sizeBytesMax) })
}

/** Wraps a buffer as a stream. */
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
