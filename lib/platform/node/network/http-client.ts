/** The HTTP/1.1 client, built on `node:http(s)` with its own connection pool. */
import {
  Agent as PlainAgent,
  type ClientRequest,
  type IncomingMessage,
  request as plainRequest,
} from 'node:http'
import { Agent as TlsAgent, request as tlsRequest } from 'node:https'
import { isIP, type Socket } from 'node:net'
import type { ConnectionOptions } from 'node:tls'
import { HttpsProxyAgent } from 'hpagent'
import { messageOf } from '../../assert.ts'
import type { Clock } from '../../clock.ts'
import { type HttpClient, type HttpClientResponse, type Network, NetworkError } from '../../network.ts'
import { stretched } from '../../timeouts/slowdown.ts'
import { createNodeClock } from '../clock.ts'
import { requireRealNextTick } from '../mocks.ts'
import { socketErrorCodeOf, wrapSocket } from './bytes.ts'
import { allowEarlyHandshakes } from './early-handshake.ts'
import { handshakePings } from './handshake-ping.ts'
import { bodyOf, joinHeaders } from './http-server.ts'
import { Http2Pool } from './http2-client.ts'
import { followingContext } from './live-identity.ts'
import { type Ping, idleBeforePingMs, watchPeer } from './silent-peers.ts'
import { useSourcePorts } from './source-ports.ts'

/** Idle connections are closed after this time, which is shorter than the server's keep-alive timeout. */
const idleMs = 60_000

interface Pool {
  readonly clock: Clock
  readonly connectTimeoutMs: number
  readonly parsing: { readonly insecureHTTPParser?: boolean; readonly maxHeaderSize?: number }
  readonly plain: PlainAgent
  readonly secure: TlsAgent
  readonly pingOf: (url: URL) => Ping
  readonly proxyFor: ((url: URL) => URL | undefined) | undefined
  /** Returns the agent that tunnels through a proxy with CONNECT. */
  readonly tunnel: (proxy: URL) => TlsAgent
  readonly tunnels: ReadonlyMap<string, TlsAgent>
}

interface Call {
  readonly method: string
  readonly url: string
  readonly headers?: Readonly<Record<string, string | readonly string[]>>
  readonly body?: Uint8Array | string
  readonly signal?: AbortSignal | undefined
}

type Reply =
  | { readonly response: IncomingMessage }
  | { readonly upgraded: IncomingMessage; readonly socket: Socket; readonly head: Uint8Array }

/** Fails the request when its socket is not connected (and secure) in time. */
function watchConnect(
  request: ClientRequest,
  { clock, connectTimeoutMs: timeoutMs }: Pool,
  onConnected: (socket: Socket) => void,
): void {
  request.on('socket', (socket) => {
    // A socket from a tunnel is already connected.
    if (!socket.connecting && (request.reusedSocket || !('encrypted' in socket))) {
      onConnected(socket)
      return
    }
    const timer = clock.setTimer(timeoutMs, () => {
      const error = Object.assign(new Error(`no connection within ${timeoutMs} ms`), { code: 'ETIMEDOUT' })
      request.destroy(error)
    })
    const event = 'encrypted' in socket ? 'secureConnect' : 'connect'
    socket.once(event, () => {
      timer.cancel()
      onConnected(socket)
    })
    socket.once('close', () => timer.cancel())
  })
}

function openRequest(pool: Pool, call: Call, url: URL, proxy: URL | undefined): ClientRequest {
  const { method, body } = call
  const headers = {
    ...call.headers,
    ...(body === undefined ? {} : { 'content-length': String(Buffer.byteLength(body)) }),
  }
  if (url.protocol === 'https:')
    return tlsRequest(url, {
      ...pool.parsing,
      method,
      headers,
      agent: proxy ? pool.tunnel(proxy) : pool.secure,
    })
  if (proxy === undefined) return plainRequest(url, { ...pool.parsing, method, headers, agent: pool.plain })
  // Proxies often allow CONNECT only to port 443, so plain HTTP uses an absolute URL (RFC 9112, 3.2.2).
  const login = Buffer.from(decodeURIComponent(`${proxy.username}:${proxy.password}`)).toString('base64')
  const isSecure = proxy.protocol === 'https:'
  return (isSecure ? tlsRequest : plainRequest)(proxy.origin, {
    method,
    path: url.href,
    servername: isIP(proxy.hostname) ? '' : proxy.hostname,
    headers: {
      ...headers,
      host: url.host,
      ...(proxy.username && { 'proxy-authorization': `Basic ${login}` }),
    },
    agent: isSecure ? pool.secure : pool.plain,
  })
}

/** When every address of a host fails, Node reports an AggregateError with an empty message. */
function causeOf(error: Error): string {
  return error instanceof AggregateError ? error.errors.map(messageOf).join(', ') : error.message
}

function send(pool: Pool, call: Call): Promise<Reply> {
  const url = new URL(call.url)
  const proxy = pool.proxyFor?.(url)
  return new Promise((resolve, reject) => {
    if (call.signal?.aborted) {
      reject(call.signal.reason as Error)
      return
    }
    let isConnected = false
    const request = openRequest(pool, call, url, proxy)
    watchConnect(request, pool, (socket) => {
      isConnected = true
      watchPeer(socket, url.protocol === 'https:' && !proxy ? pool.pingOf(url) : undefined)
    })
    const onAbort = () => request.destroy(call.signal?.reason as Error)
    call.signal?.addEventListener('abort', onAbort, { once: true })
    request.on('close', () => call.signal?.removeEventListener('abort', onAbort))
    request.on('error', (error) => {
      if (call.signal?.aborted) reject(call.signal.reason as Error)
      else
        reject(
          new NetworkError({
            code: socketErrorCodeOf(error),
            message: `${call.method} ${url.origin}${proxy ? ` via proxy ${proxy.origin}` : ''}: ${causeOf(error)}`,
            maybeDelivered: isConnected,
            cause: error,
          }),
        )
    })
    request.on('response', (response) => resolve({ response }))
    request.on('upgrade', (upgraded, socket, head) => resolve({ upgraded, socket, head }))
    request.end(call.body)
  })
}

/** Retries a GET once after a reset, because the server may just have closed the pooled connection. */
async function sendWithOneRetry(pool: Pool, call: Call): Promise<Reply> {
  try {
    return await send(pool, call)
  } catch (error) {
    const isStale = error instanceof NetworkError && error.code === 'ECONNRESET' && call.method === 'GET'
    if (!isStale || call.signal?.aborted) throw error
    return send(pool, call)
  }
}

function toResponse(response: IncomingMessage): HttpClientResponse {
  return { status: response.statusCode ?? 0, headers: joinHeaders(response.headers), body: bodyOf(response) }
}

function createPool(
  options: Parameters<Network['httpClient']>[0],
  trust: Pick<ConnectionOptions, 'secureContext' | 'rejectUnauthorized'>,
  clock: Clock,
): Pool {
  // Node's default abandons all but a name's last address after 250 ms, too soon for a distant host.
  const patience = { autoSelectFamilyAttemptTimeout: Math.max(250, Math.ceil(options.connectTimeoutMs / 2)) }
  const tunnels = new Map<string, TlsAgent>()
  const reuse = { keepAlive: true, keepAliveMsecs: idleBeforePingMs }
  const direct = { ...reuse, ...patience, timeout: idleMs, noDelay: true }
  const secure = new TlsAgent({ ...direct, ...trust })
  // No request waits on a connection that has returned to the pool, so remove its ping.
  secure.on('free', (socket: Socket) => watchPeer(socket))
  return {
    tunnels,
    clock,
    parsing: options.isLenient ? { insecureHTTPParser: true, maxHeaderSize: 1 << 20 } : {},
    proxyFor: options.proxyFor,
    tunnel: (proxy) => {
      const settings = {
        ...trust,
        proxy,
        proxyRequestOptions: { ...trust, ...patience },
        ...reuse,
        timeout: options.connectTimeoutMs,
      }
      const agent = tunnels.get(proxy.href) ?? allowEarlyHandshakes(new HttpsProxyAgent(settings))
      tunnels.set(proxy.href, agent)
      return agent
    },
    connectTimeoutMs: options.connectTimeoutMs,
    plain: new PlainAgent(direct),
    secure,
    pingOf: handshakePings(secure),
  }
}

export function createHttpClient(
  options: Parameters<Network['httpClient']>[0],
  configureAgent?: (agent: PlainAgent) => void,
): HttpClient {
  const { tls } = options
  const clock = stretched(createNodeClock())
  const currentContext = tls && followingContext(tls)
  const trust = {
    ...(currentContext && { secureContext: currentContext() }),
    rejectUnauthorized: tls?.isUnverified !== true,
  }
  const http2 =
    options.prefersHttp2 && !options.proxyFor
      ? new Http2Pool(trust, clock, options.connectTimeoutMs)
      : undefined
  const pool = createPool(options, trust, clock)
  for (const agent of [pool.plain, pool.secure]) {
    if (options.sourcePorts) useSourcePorts(agent, options.sourcePorts)
    configureAgent?.(agent)
  }
  allowEarlyHandshakes(pool.secure)
  const followTls = (): void => {
    if (currentContext) trust.secureContext = pool.secure.options.secureContext = currentContext()
  }
  return {
    request: async (call) => {
      requireRealNextTick()
      followTls()
      const response = http2 && (await http2.request(call))
      if (response) return response
      const reply = await sendWithOneRetry(pool, call)
      if ('response' in reply) return toResponse(reply.response)
      reply.socket.destroy()
      throw new NetworkError({
        code: 'EPROTO',
        message: `${call.url}: the server upgraded a plain request`,
        maybeDelivered: true,
      })
    },
    upgrade: async (call) => {
      followTls()
      const reply = await send(pool, call)
      if ('response' in reply) return toResponse(reply.response)
      return {
        status: 101,
        headers: joinHeaders(reply.upgraded.headers),
        connection: wrapSocket(reply.socket, reply.head),
      }
    },
    close: () => {
      http2?.close()
      pool.plain.destroy()
      pool.secure.destroy()
      for (const agent of pool.tunnels.values()) agent.destroy()
    },
  }
}
