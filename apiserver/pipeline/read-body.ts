/** Request bodies, bounded. */
import { requestEntityTooLarge } from '../../api/meta/status.ts'
import type { ByteSource } from '../../platform/network.ts'

/** Upstream's limit of a request body. */
const bodyBytesMax = 3 * 1024 * 1024

/** A body beyond the limit is still read and thrown away up to here, so that its client hears the 413. */
const drainBytesMax = 64 * 1024 * 1024

/** The whole body. @throws ApiError 413 beyond `bytesMax`; NetworkError when it was cut off */
export async function readBody(body: ByteSource, bytesMax = bodyBytesMax): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  let length = 0
  for (;;) {
    const chunk = await body.read()
    if (!chunk) break
    length += chunk.length
    if (length <= bytesMax) chunks.push(chunk)
    else chunks.length = 0
    if (length > drainBytesMax) body.cancel()
  }
  if (length > bytesMax) throw requestEntityTooLarge(bytesMax)
  return concatBytes(chunks)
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

/** One array of all chunks in order. A single chunk is not copied. */
export function concatBytes(chunks: readonly Uint8Array[]): Uint8Array {
  const [first] = chunks
  return chunks.length === 1 && first ? first : Buffer.concat(chunks)
}
