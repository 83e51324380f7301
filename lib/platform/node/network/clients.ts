/**
 * Serves all client protocols on one port. ALPN selects the protocol if available. Otherwise HTTP/2 is
 * detected by its connection preface.
 */
import { readFileSync } from 'node:fs'
import { createServer as createTcpServer, type Server, type Socket } from 'node:net'
import { createServer as createTlsServer, TLSSocket } from 'node:tls'
import type { Http2Connection } from '../../connections/http2/connection.ts'
import { preface } from '../../connections/http2/protocol.ts'
import type { ClientListenOptions, Listener } from '../../network.ts'
import { socketsAllowed } from '../../connections/open-files.ts'
import { closeServer, listen, trackSockets } from './bytes.ts'
import { createFrameUpgrader } from './frames.ts'
import { createHttp1Server } from './http-server.ts'
import { followIdentity, serverOptions } from './live-identity.ts'
import { serveHttp2Socket } from './serve-http2.ts'

/** A client whose protocol is still unknown after this long is disconnected. */
const sniffTimeoutMs = 30_000
/** The grace period for open calls when the listener closes. */
const shutdownGraceMs = 500
/** The first byte that a TLS client sends (RFC 8446, 5.1). */
const handshakeRecord = 22

type Options = ClientListenOptions & { readonly onError: (error: unknown) => void }

export async function listenClients(options: Options): Promise<Listener> {
  const connections = new Set<Http2Connection>()
  let onIdle = (): void => {}
  const http1 = createHttp1Server({
    handler: options.http,
    onError: options.onError,
    onWebSocket: createFrameUpgrader({
      frameBytesMax: options.frameBytesMax,
      onConnection: options.onFrames,
    }),
  })
  // Node enforces the header timeout only after `listening`, and this server never listens itself.
  http1.emit('listening')
  const http2 = (socket: Socket, head: Buffer | undefined) => {
    const onClose = () => {
      connections.delete(connection)
      if (connections.size === 0) onIdle()
    }
    const connection = serveHttp2Socket(socket, { ...options, onClose })
    connections.add(connection)
    // Do this last, because invalid data may close the connection.
    if (head !== undefined) connection.receive(head)
  }
  const detectProtocol = (socket: Socket) => {
    if (socket.destroyed) return // rejected by the TLS rules
    socket.on('error', () => socket.destroy())
    const protocol = socket instanceof TLSSocket ? socket.alpnProtocol : false
    if (protocol === 'h2') http2(socket, undefined)
    else if (protocol === 'http/1.1') http1.emit('connection', socket)
    else sniff(socket, { http1: () => http1.emit('connection', socket), http2 })
  }
  const server = createServer(options, detectProtocol)
  const sockets = trackSockets(server) // the TCP sockets, including those still in the handshake
  // Further connections are closed immediately.
  server.maxConnections = socketsAllowed((path) => readFileSync(path, 'utf8'))
  const address = await listen(server, options.address)
  return {
    address,
    close: async () => {
      const closed = closeServer(server, new Set())
      for (const connection of [...connections]) connection.shutDown()
      if (connections.size > 0) {
        await new Promise<void>((resolve) => {
          const timer = setTimeout(resolve, shutdownGraceMs)
          onIdle = () => {
            clearTimeout(timer)
            resolve()
          }
        })
      }
      for (const socket of sockets) socket.destroy()
      http1.close()
      await closed
    },
  }
}

function createServer({ tls, isTlsOptional, onError }: Options, serve: (socket: Socket) => void): Server {
  if (tls === undefined) return createTcpServer({ noDelay: true }, serve)
  const secure = createTlsServer({ ...serverOptions(tls), ALPNProtocols: ['h2', 'http/1.1'] }, serve)
  followIdentity(secure, tls, onError)
  if (!isTlsOptional) return secure
  return createTcpServer({ noDelay: true }, (socket) => {
    socket.on('error', () => socket.destroy())
    socket.setTimeout(sniffTimeoutMs, () => socket.destroy())
    socket.once('data', (head: Buffer) => {
      socket.setTimeout(0).pause().unshift(head)
      if (head[0] === handshakeRecord) secure.emit('connection', socket)
      else serve(socket.resume())
    })
  })
}

/** Reads enough bytes to distinguish the HTTP/2 preface from an HTTP/1.1 request. */
function sniff(
  socket: Socket,
  then: { readonly http1: () => void; readonly http2: (socket: Socket, head: Buffer) => void },
): void {
  let head: Buffer = Buffer.alloc(0)
  const timer = setTimeout(() => socket.destroy(), sniffTimeoutMs)
  const done = () => {
    clearTimeout(timer)
    socket.off('data', onData)
    socket.off('close', done)
  }
  const onData = (chunk: Buffer) => {
    head = head.length === 0 ? chunk : Buffer.concat([head, chunk])
    const length = Math.min(head.length, preface.length)
    const isHttp2 = head.toString('latin1', 0, length) === preface.slice(0, length)
    if (isHttp2 && length < preface.length) return
    done()
    if (isHttp2) {
      then.http2(socket, head)
      return
    }
    socket.pause()
    socket.unshift(head)
    then.http1()
    socket.resume()
  }
  socket.on('data', onData)
  socket.on('close', done)
}
