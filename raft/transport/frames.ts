/** The frame size limit, and a helper to await a single frame. */
import type { FrameConnection } from '../../lib/platform/network.ts'
import { NetworkError } from '../../lib/platform/network.ts'

/** A larger frame closes the connection. The largest valid append is much smaller. */
export const frameBytesMax = 64 * 1024 * 1024

/** Awaits the next frame. @throws NetworkError if the connection closes, or the signal's reason */
export function nextFrame(connection: FrameConnection, signal: AbortSignal): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    connection.onFrame = (frame) => {
      connection.onFrame = () => {}
      resolve(frame)
    }
    connection.onClose = (reason) =>
      reject(
        new NetworkError({
          code: 'ECONNRESET',
          message: `closed during the handshake: ${reason}`,
          maybeDelivered: true,
        }),
      )
    signal.addEventListener('abort', () => reject(signal.reason), { once: true })
  })
}
