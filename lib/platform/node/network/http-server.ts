/** The HTTP server: passes requests to a handler and streams its responses. */
import {
  createServer as createPlainServer,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http'
import { createServer as createTcpServer, type Server as TcpServer, type Socket } from 'node:net'
import type { Readable } from 'node:stream'
import { createServer as createTlsServer } from 'node:tls'
import { grpcCodes } from '../../grpc.ts'
import {
  type Address,
  type ByteSource,
  type HttpHandler,
  type HttpRequest,
  type HttpResponse,
  type Listener,
  NetworkError,
  type TlsIdentity,
} from '../../network.ts'
import { closeServer, socketErrorCodeOf, listen, remoteOf, trackSockets, wrapSocket } from './bytes.ts'
import { compressing } from './compress.ts'
import { HandshakeQueue } from './handshake-queue.ts'
import { peerOf } from './identity.ts'
import { followIdentity } from './live-identity.ts'
import { serveHttp2Socket } from './serve-http2.ts'

/**
 * The keep-alive timeout. It is longer than the client's, so that the client closes idle connections first.
 */
const keepAliveMs = 120_000

/**
 * Headers may be as large as Go's servers allow. The stream limit bounds the burst that one read can bring.
 */
const limits = { streamsMax: 1_000, headerBytesMax: 1024 * 1024 } as const

export function joinHeaders(headers: IncomingMessage['headers']): Record<string, string> {
  const joined: Record<string, string> = {}
  for (const [name, value] of Object.entries(headers)) {
    if (value !== undefined) joined[name] = typeof value === 'string' ? value : value.join(', ')
  }
  return joined
}

/** The body of an incoming message, pulled chunk by chunk. */
export function bodyOf(message: Readable): ByteSource {
  const iterator = message[Symbol.asyncIterator]() as AsyncIterator<Uint8Array> // unsafe: without an encoding, chunks are bytes
  return {
    read: async () => {
      try {
        const next = await iterator.next()
        return next.done ? undefined : next.value
      } catch (error) {
        throw new NetworkError({
          code: socketErrorCodeOf(error),
          message: `the body was truncated: ${error instanceof Error ? error.message : String(error)}`,
          maybeDelivered: true,
          cause: error,
        })
      }
    },
    cancel: () => {
      message.destroy()
    },
  }
}

/**
 * Returns the separate values of repeated headers. Most requests have none, which a comparison of the header
 * counts detects cheaply.
 */
function repeatedOf(
  message: IncomingMessage,
  headers: Readonly<Record<string, string>>,
): HttpRequest['repeated'] {
  if (message.rawHeaders.length === 2 * Object.keys(headers).length) return undefined
  const repeated: Record<string, readonly string[]> = {}
  for (const [name, values = []] of Object.entries(message.headersDistinct))
    if (values.length > 1) repeated[name] = values
  return repeated
}

function requestOf(message: IncomingMessage, signal: AbortSignal): HttpRequest {
  const peer = peerOf(message.socket)
  const headers = joinHeaders(message.headers)
  return {
    method: message.method ?? 'GET',
    url: message.url ?? '/',
    headers,
    repeated: repeatedOf(message, headers),
    body: bodyOf(message),
    peer: peer.identity,
    peerError: peer.error,
    remote: remoteOf(message.socket),
    signal,
  }
}

function headersOf(response: HttpResponse): Record<string, string | string[]> {
  const headers: Record<string, string | string[]> = {}
  for (const [name, value] of Object.entries(response.headers)) {
    headers[name] = typeof value === 'string' ? value : [...value]
  }
  return headers
}

function drained(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      response.off('drain', done)
      response.off('close', done)
      resolve()
    }
    response.on('drain', done)
    response.on('close', done)
  })
}

async function streamBody(body: ByteSource, response: ServerResponse): Promise<void> {
  const onClose = () => body.cancel()
  response.on('close', onClose)
  try {
    response.flushHeaders()
    while (!response.destroyed) {
      const chunk = await body.read()
      if (chunk === undefined) break
      if (!response.write(chunk)) await drained(response)
    }
    response.end()
  } catch (error) {
    // A body may fail because it was cancelled when the client left.
    if (!response.destroyed) throw error
  } finally {
    response.off('close', onClose)
    body.cancel()
  }
}

function clientDisconnected(): NetworkError {
  return new NetworkError({ code: 'ECONNRESET', message: 'the client disconnected', maybeDelivered: true })
}

async function respond(
  handler: HttpHandler,
  message: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const controller = new AbortController()
  response.on('close', () => {
    if (!response.writableEnded) controller.abort(clientDisconnected())
  })
  const result = await handler.request(requestOf(message, controller.signal))
  if (response.destroyed) {
    if (typeof result.body === 'object' && 'cancel' in result.body) result.body.cancel()
    return
  }
  const { body } = result
  const headers = headersOf(result)
  if (typeof body === 'object' && 'read' in body) {
    response.writeHead(result.status, headers)
    await streamBody(body, response)
    return
  }
  if (body !== undefined) headers['content-length'] ??= String(Buffer.byteLength(body))
  response.writeHead(result.status, headers)
  response.end(body)
}

function canUpgrade(handler: HttpHandler): handler is Required<HttpHandler> {
  return handler.upgrade !== undefined
}

async function upgrade(
  handler: Required<HttpHandler>,
  message: IncomingMessage,
  socket: Socket,
  head: Uint8Array,
): Promise<void> {
  const controller = new AbortController()
  socket.on('error', () => socket.destroy())
  socket.on('close', () => controller.abort(clientDisconnected()))
  const result = await handler.upgrade(requestOf(message, controller.signal))
  const lines = Object.entries(result.headers).map(([name, value]) => `${name}: ${String(value)}\r\n`)
  if ('serve' in result) {
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('')}\r\n`)
    await result.serve(wrapSocket(socket, head))
    return
  }
  const body =
    typeof result.body === 'string'
      ? Buffer.from(result.body)
      : result.body instanceof Uint8Array
        ? result.body
        : new Uint8Array()
  socket.write(
    `HTTP/1.1 ${result.status} Refused\r\n${lines.join('')}content-length: ${body.length}\r\nconnection: close\r\n\r\n`,
  )
  socket.end(body)
}

/** Routes requests to `handler`, and WebSocket upgrades to `onWebSocket` if given. */
export function createHttp1Server(options: {
  readonly handler: HttpHandler
  readonly onError: (error: unknown) => void
  readonly onWebSocket?: (message: IncomingMessage, socket: Socket, head: Buffer) => void
  readonly headerBytesMax?: number
}): Server {
  const { handler, onError, onWebSocket } = options
  const upgraderOf = ({ headers }: IncomingMessage): typeof onWebSocket => {
    const protocol = headers.upgrade?.toLowerCase()
    if (onWebSocket !== undefined && protocol === 'websocket') return onWebSocket
    if (protocol === 'h2c' || !canUpgrade(handler)) return undefined
    return (message, socket, head) => {
      void upgrade(handler, message, socket, head).catch((error: unknown) => {
        onError(error)
        socket.destroy()
      })
    }
  }
  const settings = {
    noDelay: true,
    maxHeaderSize: options.headerBytesMax,
    // Any other Upgrade header is ignored (RFC 9110, 7.8).
    shouldUpgradeCallback: (message: IncomingMessage) => upgraderOf(message) !== undefined,
  }
  const server = createPlainServer(settings)
  server.keepAliveTimeout = keepAliveMs
  server.requestTimeout = 0 // watches and exec sessions live as long as their client
  server.on('request', (message, response) => {
    respond(handler, message, response).catch((error: unknown) => {
      onError(error)
      if (!response.headersSent) response.writeHead(500).end('internal error\n')
      else response.destroy()
    })
  })
  server.on('upgrade', (message, socket: Socket, head) => upgraderOf(message)?.(message, socket, head))
  return server
}

/** Serves HTTP/1.1 and, over TLS, HTTP/2 as negotiated by ALPN. */
export async function listenHttp(options: {
  readonly address: Address
  readonly tls: TlsIdentity | undefined
  readonly handler: HttpHandler
  readonly gzipAboveBytes?: number | undefined
  readonly onConnection?: () => void
  readonly onError: (error: unknown) => void
}): Promise<Listener> {
  const { tls, gzipAboveBytes, onError } = options
  const handler =
    gzipAboveBytes === undefined ? options.handler : compressing(options.handler, gzipAboveBytes)
  const http1 = createHttp1Server({ handler, onError, headerBytesMax: limits.headerBytesMax })
  const server = tls === undefined ? http1 : createSecureServer(tls, { http1, handler, onError })
  if (options.onConnection) server.on('connection', options.onConnection)
  const sockets = trackSockets(server)
  const address = await listen(server, options.address)
  return { address, close: () => closeServer(server, sockets) }
}

function createSecureServer(
  tls: TlsIdentity,
  {
    http1,
    handler,
    onError,
  }: {
    readonly http1: Server
    readonly handler: HttpHandler
    readonly onError: (error: unknown) => void
  },
): TcpServer {
  // Node enforces the header timeout only after `listening`, and this server never listens itself.
  http1.emit('listening')
  const tlsOptions = {
    ca: tls.certificateAuthority,
    cert: tls.certificate,
    key: tls.privateKey,
    requestCert: true,
    rejectUnauthorized: false,
    ALPNProtocols: ['h2', 'http/1.1'],
  }
  const server = createTlsServer(tlsOptions, (socket) => {
    socket.on('error', () => socket.destroy())
    if (socket.alpnProtocol !== 'h2') http1.emit('connection', socket)
    else
      serveHttp2Socket(socket, {
        http: handler,
        grpc: (call) =>
          call.finish({ code: grpcCodes.unimplemented, message: 'this server does not support gRPC' }),
        messageBytesMax: 0,
        limits,
        onError,
        onClose: () => {},
      })
  })
  followIdentity(server, tls, onError)
  const handshakes = new HandshakeQueue((socket) => server.emit('connection', socket))
  return createTcpServer({ noDelay: true }, (socket) => handshakes.add(socket)).on('close', () =>
    http1.close(),
  )
}
