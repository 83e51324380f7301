/**
 * Requests as streams of one HTTP/2 connection for each server. A controller-manager opens a hundred watches
 * when it takes the lead; with a TLS handshake for each, its Lease would run out behind them on a busy
 * machine.
 *
 * A connection is given up when a request on it was aborted unanswered and a ping then gets no answer either.
 */
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from 'node:http2'
import { isIP } from 'node:net'
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from 'node:tls'
import { messageOf } from '../../assert.ts'
import { type HttpClient, type HttpClientResponse, NetworkError } from '../../network.ts'
import { codeOf } from './bytes.ts'
import { bodyOf, joinHeaders } from './http-server.ts'

type Call = Parameters<HttpClient['request']>[0]

/** No server allows fewer (RFC 9113 6.5.2); further requests get a further connection. */
const streamsMax = 100
/** Of a stream and of the connection: the default of 64 KiB would cost a large list a round trip for each. */
const windowBytes = 4 * 1024 * 1024
/** client-go's value. */
const pingTimeoutMs = 15_000

interface Connection {
  readonly origin: string
  readonly socket: TLSSocket
  /** Undefined when the server does not speak HTTP/2. */
  readonly session: Promise<ClientHttp2Session | undefined>
  streamCount: number
  /** It takes no new streams. */
  isDraining: boolean
  isPinging: boolean
}

export class Http2Pool {
  readonly #tls: ConnectionOptions
  readonly #connectTimeoutMs: number
  readonly #connections = new Set<Connection>()
  readonly #http1Origins = new Set<string>()

  constructor(tls: ConnectionOptions, connectTimeoutMs: number) {
    this.#tls = tls
    this.#connectTimeoutMs = connectTimeoutMs
  }

  /** As `HttpClient.request`; undefined, with nothing sent, when the server speaks HTTP/1.1 only. */
  async request(call: Call): Promise<HttpClientResponse | undefined> {
    const url = new URL(call.url)
    if (url.protocol !== 'https:' || this.#http1Origins.has(url.origin)) return undefined
    call.signal?.throwIfAborted()
    const connection = this.#take(url)
    let stream: ClientHttp2Stream | undefined
    try {
      const session = await unlessAborted(connection.session, call.signal)
      if (session === undefined) return undefined
      stream = open(session, url, call)
      stream.once('close', () => release(connection))
      return await responseOf(stream, call.signal).catch((error: unknown) => {
        if (call.signal?.aborted) checkAlive(connection, session)
        throw error
      })
    } catch (error) {
      call.signal?.throwIfAborted()
      throw new NetworkError({
        code: stream === undefined ? codeOf(error) : 'ECONNRESET',
        message: `${call.method} ${url.origin}: ${messageOf(error)}`,
        maybeDelivered: stream !== undefined && stream.rstCode !== constants.NGHTTP2_REFUSED_STREAM,
        cause: error,
      })
    } finally {
      if (stream === undefined) release(connection)
    }
  }

  close(): void {
    for (const { socket } of this.#connections) socket.destroy(new Error('the client was closed'))
  }

  #take(url: URL): Connection {
    const hasRoom = (one: Connection): boolean =>
      one.origin === url.origin && one.streamCount < streamsMax && !one.isDraining && one.socket.writable
    const connection = [...this.#connections].find(hasRoom) ?? this.#dial(url)
    connection.streamCount += 1
    connection.socket.ref()
    return connection
  }

  #dial({ origin, hostname, port }: URL): Connection {
    const host = hostname.replace(/^\[|\]$/g, '')
    const socket = connectTls({
      ...this.#tls,
      host,
      port: Number(port || 443),
      ...(isIP(host) ? {} : { servername: host }),
      ALPNProtocols: ['h2', 'http/1.1'],
    })
    const drain = (): void => {
      connection.isDraining = true
    }
    const session = secured(socket, this.#connectTimeoutMs).then(() => {
      if (socket.alpnProtocol === 'h2')
        return sessionOver(socket, origin).on('goaway', drain).on('error', drain)
      this.#http1Origins.add(origin)
      socket.destroy()
      return undefined
    })
    const connection: Connection = {
      origin,
      socket,
      session,
      streamCount: 0,
      isDraining: false,
      isPinging: false,
    }
    this.#connections.add(connection)
    socket.once('close', () => this.#connections.delete(connection))
    return connection
  }
}

/** An idle connection does not keep the process alive. */
function release(connection: Connection): void {
  connection.streamCount -= 1
  if (connection.streamCount === 0) connection.socket.unref()
}

function secured(socket: TLSSocket, timeoutMs: number): Promise<void> {
  const timer = setTimeout(() => {
    socket.destroy(Object.assign(new Error(`no connection within ${timeoutMs} ms`), { code: 'ETIMEDOUT' }))
  }, timeoutMs)
  return new Promise<void>((resolve, reject) => {
    socket.once('secureConnect', resolve).on('error', reject)
  }).finally(() => clearTimeout(timer))
}

function sessionOver(socket: TLSSocket, origin: string): ClientHttp2Session {
  const session = connect(origin, {
    createConnection: () => socket,
    settings: { enablePush: false, initialWindowSize: windowBytes },
    // Megabytes of requests and answers under way; beyond the default of 10 Node resets streams.
    maxSessionMemory: 512,
  })
  session.setLocalWindowSize(windowBytes)
  return session
}

function open(session: ClientHttp2Session, url: URL, { method, headers, body }: Call): ClientHttp2Stream {
  const stream = session.request(
    {
      ...headers,
      ':method': method,
      ':path': `${url.pathname}${url.search}`,
      ...(body === undefined ? {} : { 'content-length': Buffer.byteLength(body) }),
    },
    { endStream: body === undefined },
  )
  if (body !== undefined) stream.end(body)
  return stream
}

function responseOf(stream: ClientHttp2Stream, signal: AbortSignal | undefined): Promise<HttpClientResponse> {
  const onAbort = (): void => void stream.destroy(new Error('aborted'))
  signal?.addEventListener('abort', onAbort, { once: true })
  return new Promise((resolve, reject) => {
    let isAnswered = false
    stream.on('error', reject)
    stream.once('close', () => {
      signal?.removeEventListener('abort', onAbort)
      if (!isAnswered) reject(new Error('the stream ended without an answer'))
    })
    stream.once('response', ({ ':status': status = 0, ...headers }) => {
      isAnswered = true
      resolve({ status, headers: joinHeaders(headers), body: wholeBodyOf(stream) })
    })
  })
}

/** Node ends a stream whose connection was lost like one that is complete; only its code tells them apart. */
function wholeBodyOf(stream: ClientHttp2Stream): HttpClientResponse['body'] {
  const { read, cancel } = bodyOf(stream)
  return {
    cancel,
    read: async () => {
      const chunk = await read()
      if (chunk !== undefined || stream.rstCode === constants.NGHTTP2_NO_ERROR) return chunk
      throw new NetworkError({ code: 'ECONNRESET', message: 'the body was cut off', maybeDelivered: true })
    },
  }
}

function checkAlive(connection: Connection, session: ClientHttp2Session): void {
  if (connection.isPinging || session.destroyed) return
  connection.isPinging = true
  const giveUp = (): void => void connection.socket.destroy(new Error('the server answers no ping'))
  const timer = setTimeout(giveUp, pingTimeoutMs).unref()
  session.ping(() => {
    connection.isPinging = false
    clearTimeout(timer)
  })
}

function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal?.reason)
    signal?.addEventListener('abort', onAbort, { once: true })
    void promise.then(resolve, reject).finally(() => signal?.removeEventListener('abort', onAbort))
  })
}
