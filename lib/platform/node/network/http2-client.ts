/**
 * Multiplexes requests over one HTTP/2 connection per server. A controller-manager opens a hundred watches
 * when it becomes leader; with a TLS handshake for each, its Lease would expire behind them on a busy
 * machine.
 *
 * A connection is closed when a request on it was aborted without a response and a ping then times out.
 */
import { isIP } from 'node:net'
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from 'node:tls'
import { messageOf } from '../../assert.ts'
import type { Clock } from '../../clock.ts'
import { Http2Connection } from '../../connections/http2/connection.ts'
import { type HttpCall, sendHttpCall } from '../../connections/http2/http-call.ts'
import { type HttpClientResponse, NetworkError } from '../../network.ts'
import { Semaphore } from '../../async/semaphore.ts'
import { untilAborted } from '../../async/signals.ts'
import { stretchMs } from '../../timeouts/slowdown.ts'
import { socketErrorCodeOf } from './bytes.ts'
import { pingTimeoutMs, watchPeer } from './silent-peers.ts'
import { forwardEvents, transportOver } from './transport.ts'

/**
 * The minimum stream limit that a server should allow (RFC 9113 6.5.2). Further requests open another
 * connection.
 */
const streamsMax = 100
/**
 * After one timeout, the connect timeout is this many times longer until a handshake succeeds. The first
 * timeout is short, so that the client soon leaves a frozen server. But a server that is slow, or has many
 * reconnecting clients, must not be kept busy with handshakes that their clients have already abandoned.
 */
const connectTimeoutBackoff = 8

/**
 * A process may hold hundreds of clients, such as fake nodes. If all of them reconnected at once, their
 * handshakes would block its event loop and time out together.
 */
const handshakesPerOriginMax = 8

/** The handshakes in progress of all clients in this process. An origin without any has no entry. */
const handshakes = new Map<string, { readonly permits: Semaphore; users: number }>()

interface Connection {
  readonly origin: string
  readonly socket: TLSSocket
  readonly handshake: Promise<void>
  /** Undefined during the handshake, and if the server does not support HTTP/2. */
  session: Http2Connection | undefined
  streamCount: number
  isPinging: boolean
}

export class Http2Pool {
  readonly #tls: ConnectionOptions
  readonly #clock: Clock
  readonly #connectTimeoutMs: number
  readonly #connections = new Set<Connection>()
  readonly #http1Origins = new Set<string>()
  #connectTimeoutFactor = 1
  #closings = 0

  constructor(tls: ConnectionOptions, clock: Clock, connectTimeoutMs: number) {
    this.#clock = clock
    this.#tls = tls
    this.#connectTimeoutMs = connectTimeoutMs
  }

  /**
   * Like `HttpClient.request`. Returns undefined, with nothing sent, if the server supports only HTTP/1.1.
   */
  async request(call: HttpCall): Promise<HttpClientResponse | undefined> {
    const url = new URL(call.url)
    if (url.protocol !== 'https:' || this.#http1Origins.has(url.origin)) return undefined
    call.signal?.throwIfAborted()
    const connection = this.#take(url) ?? (await this.#connect(url, call.signal))
    const session = connection.session ?? (await established(connection, call))
    if (session === undefined) return undefined
    try {
      return await sendHttpCall(session, url, call, () => release(connection))
    } catch (error) {
      if (!call.signal?.aborted) throw error
      checkAlive(connection, session, stretchMs(pingTimeoutMs, this.#clock.slowdown()))
      throw call.signal.reason
    }
  }

  close(): void {
    this.#closings += 1
    for (const { socket } of this.#connections) socket.destroy(new Error('the client was closed'))
  }

  /** Reserves a stream on an existing connection. */
  #take(url: URL): Connection | undefined {
    const hasRoom = ({ origin, streamCount, session, socket }: Connection): boolean =>
      origin === url.origin && streamCount < streamsMax && session?.hasRoom !== false && socket.writable
    const connection = [...this.#connections].find(hasRoom)
    return connection && reserve(connection)
  }

  /** Waits for a turn to dial, and reserves a stream. The turn lasts until the handshake ends. */
  #connect(url: URL, signal: AbortSignal | undefined): Promise<Connection> {
    const closings = this.#closings
    const limit = handshakes.get(url.origin) ?? { permits: new Semaphore(handshakesPerOriginMax), users: 0 }
    handshakes.set(url.origin, limit)
    limit.users += 1
    return new Promise((resolve, reject) => {
      const dial = async (): Promise<void> => {
        if (closings !== this.#closings)
          throw new NetworkError({
            code: 'ECANCELED',
            message: 'the client was closed',
            maybeDelivered: false,
          })
        const existing = this.#take(url)
        const connection = existing ?? reserve(this.#dial(url))
        resolve(connection)
        if (!existing) await connection.handshake
      }
      // A failed handshake is reported by `established`.
      void limit.permits
        .run(dial, signal)
        .catch(reject)
        .finally(() => {
          limit.users -= 1
          if (limit.users === 0) handshakes.delete(url.origin)
        })
    })
  }

  #dial({ origin, hostname, port }: URL): Connection {
    const host = hostname.replace(/^\[|\]$/g, '')
    const socket = connectTls({
      ...this.#tls,
      host,
      port: Number(port || 443),
      ...(isIP(host) ? {} : { servername: host }),
      ALPNProtocols: ['h2', 'http/1.1'],
    }).setNoDelay(true)
    const handshake = this.#secure(socket).then(() => {
      this.#connectTimeoutFactor = 1
      if (socket.alpnProtocol !== 'h2') {
        this.#http1Origins.add(origin)
        socket.destroy()
        return
      }
      const transport = transportOver(socket)
      connection.session = new Http2Connection({ role: { kind: 'client' }, transport, onClose: () => {} })
      forwardEvents(socket, connection.session)
      watchPeer(socket, () => connection.session?.ping())
    })
    const connection: Connection = {
      origin,
      socket,
      handshake,
      session: undefined,
      streamCount: 0,
      isPinging: false,
    }
    this.#connections.add(connection)
    socket.once('close', () => this.#connections.delete(connection))
    return connection
  }

  #secure(socket: TLSSocket): Promise<void> {
    const timeoutMs = this.#connectTimeoutMs * this.#connectTimeoutFactor
    const timer = this.#clock.setTimer(timeoutMs, () => {
      this.#connectTimeoutFactor = connectTimeoutBackoff
      socket.destroy(Object.assign(new Error(`no connection within ${timeoutMs} ms`), { code: 'ETIMEDOUT' }))
    })
    return new Promise<void>((resolve, reject) => {
      socket.once('secureConnect', resolve).on('error', reject)
    }).finally(() => timer.cancel())
  }
}

/** Waits for the handshake. @throws NetworkError; the signal's reason */
async function established(
  connection: Connection,
  { method, signal }: HttpCall,
): Promise<Http2Connection | undefined> {
  try {
    await untilAborted(connection.handshake, signal)
    signal?.throwIfAborted()
    return connection.session
  } catch (error) {
    release(connection)
    signal?.throwIfAborted()
    const message = `${method} ${connection.origin}: ${messageOf(error)}`
    throw new NetworkError({ code: socketErrorCodeOf(error), message, maybeDelivered: false, cause: error })
  }
}

function reserve(connection: Connection): Connection {
  if (connection.streamCount === 0) connection.socket.ref()
  connection.streamCount += 1
  return connection
}

/** An idle connection does not keep the process alive. */
function release(connection: Connection): void {
  connection.streamCount -= 1
  if (connection.streamCount === 0) connection.socket.unref()
}

function checkAlive(connection: Connection, session: Http2Connection, timeoutMs: number): void {
  const { socket } = connection
  if (connection.isPinging || socket.destroyed) return
  connection.isPinging = true
  const timer = setTimeout(() => socket.destroy(new Error('the HTTP/2 ping timed out')), timeoutMs).unref()
  socket.once('data', () => {
    connection.isPinging = false
    clearTimeout(timer)
  })
  session.ping()
}
