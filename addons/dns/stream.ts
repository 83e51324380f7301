/** DNS over TCP: each message has a two-byte length prefix. Source: RFC 1035 4.2.2, RFC 7766. */
import type { ByteSource } from '../../lib/platform/network.ts'

export function framed(message: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(2 + message.length)
  bytes.set([message.length >> 8, message.length & 255])
  bytes.set(message, 2)
  return bytes
}

/**
 * Yields messages until the stream ends. A trailing partial message is dropped.
 * @throws NetworkError
 */
export async function* readFrames(source: ByteSource): AsyncGenerator<Uint8Array> {
  let held = new Uint8Array()
  for (let chunk = await source.read(); chunk !== undefined; chunk = await source.read()) {
    const joined = new Uint8Array(held.length + chunk.length)
    joined.set(held)
    joined.set(chunk, held.length)
    held = joined
    for (;;) {
      const [high, low] = held
      if (high === undefined || low === undefined) break
      const end = 2 + high * 256 + low
      if (held.length < end) break
      yield held.slice(2, end)
      held = held.slice(end)
    }
  }
}
