/** A socket as the byte stream beneath an HTTP/2 connection. */
import type { Socket } from 'node:net'
import type { ByteTransport } from '../../connections/http2/sender.ts'
import type { TransportEvents } from '../../connections/http2/grpc-channel.ts'

/** After `end`, the socket is destroyed if the peer reads nothing for this long. */
const endGraceMs = 1000

export function transportOver(socket: Socket): ByteTransport {
  return {
    write: (bytes) => {
      if (socket.writable) socket.write(bytes)
    },
    bufferedBytes: () => socket.writableLength,
    end: () => {
      socket.end()
      socket.setTimeout(endGraceMs, () => socket.destroy()) // restarts whenever data is flushed
    },
    destroy: () => {
      socket.destroy()
    },
  }
}

/** Forwards the socket's events to `user`. */
export function forwardEvents(socket: Socket, user: TransportEvents): void {
  let reason = 'the peer closed the connection'
  socket.on('data', (chunk: Buffer) => user.receive(chunk))
  socket.on('drain', () => user.transportDrained())
  socket.on('error', (error) => {
    reason = error.message
    socket.destroy()
  })
  // HTTP/2 has no half-open connections.
  socket.on('end', () => socket.end())
  socket.on('close', () => user.transportClosed(reason))
}
