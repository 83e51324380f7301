/** Serves one client's HTTP/2 connection on a socket. */
import type { Socket } from 'node:net'
import type { Http2Connection, Http2Limits } from '../../connections/http2/connection.ts'
import { serveHttp2 } from '../../connections/http2/grpc-server.ts'
import type { GrpcHandler, GrpcObserver } from '../../grpc.ts'
import type { HttpHandler } from '../../network.ts'
import { remoteOf } from './bytes.ts'
import { peerOf } from './identity.ts'
import { promptPeer } from './silent-peers.ts'
import { forwardEvents, transportOver } from './transport.ts'

export function serveHttp2Socket(
  socket: Socket,
  options: {
    readonly http: HttpHandler
    readonly grpc: GrpcHandler
    readonly messageBytesMax: number
    readonly limits?: Http2Limits
    readonly observer?: GrpcObserver | undefined
    readonly onError: (error: unknown) => void
    readonly onClose: () => void
  },
): Http2Connection {
  const peer = peerOf(socket)
  const connection = serveHttp2({
    ...options,
    transport: transportOver(socket),
    peer: peer.identity,
    peerError: peer.error,
    remote: remoteOf(socket),
  })
  forwardEvents(socket, connection)
  promptPeer(socket, () => connection.ping())
  return connection
}
