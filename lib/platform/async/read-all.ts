/** Reads a byte stream to its end, within a size limit. */
import { type ByteSource, NetworkError } from '../network.ts'
import { untilAborted } from './signals.ts'

export interface ReadAllOptions {
  readonly sizeBytesMax: number
  /**
   * An oversized stream is still read and discarded up to this size, so that its sender receives the
   * response.
   */
  readonly drainBytesMax?: number
  /** The error for an oversized stream. Default: NetworkError EMSGSIZE. */
  readonly tooLarge?: () => Error
  readonly signal?: AbortSignal | undefined
}

const decoder = new TextDecoder()

/** @throws if the stream is too large or fails, or the signal aborts. The rest of it is then cancelled. */
export async function readAll(source: ByteSource, options: ReadAllOptions): Promise<Uint8Array> {
  try {
    return await untilAborted(collect(source, options), options.signal)
  } catch (error) {
    if (options.signal?.aborted) source.cancel()
    throw error
  }
}

/** `readAll`, decoded as UTF-8. */
export async function readAllText(source: ByteSource, options: ReadAllOptions): Promise<string> {
  return decoder.decode(await readAll(source, options))
}

/** Joins chunks. A single chunk is not copied. */
export function concatBytes(chunks: readonly Uint8Array[]): Uint8Array {
  const [first] = chunks
  return chunks.length === 1 && first ? first : Buffer.concat(chunks)
}

async function collect(source: ByteSource, options: ReadAllOptions): Promise<Uint8Array> {
  const { sizeBytesMax, drainBytesMax = 0, tooLarge } = options
  const chunks: Uint8Array[] = []
  let sizeBytes = 0
  for (let chunk = await source.read(); chunk !== undefined; chunk = await source.read()) {
    sizeBytes += chunk.length
    if (sizeBytes <= sizeBytesMax) {
      chunks.push(chunk)
    } else if (sizeBytes > drainBytesMax) {
      source.cancel()
      break
    }
  }
  if (sizeBytes <= sizeBytesMax) return concatBytes(chunks)
  const message = `the body is larger than ${sizeBytesMax} bytes`
  throw tooLarge?.() ?? new NetworkError({ code: 'EMSGSIZE', message, maybeDelivered: true })
}
