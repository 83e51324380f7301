/**
 * Sends requests to a set of servers, with deadlines, retries and failover.
 *
 *   attempt ── response ── 2xx ───────────────► the body
 *      │           ├────── 429 + Retry-After ─► wait with jitter, then retry
 *      │           └────── other ─────────────► ApiError
 *      └─ NetworkError or timeout ──┬ not delivered, or a read ──► next server after a short pause
 *                                   └ a possibly delivered write ► NetworkError to the caller
 *
 * Source: client-go `rest/with_retry.go`; Kubernetes API conventions (Status).
 */
import { AdmissionFailed, admissionFailureHeader } from '../api/admissionregistration/admission-failure.ts'
import { fencedPath, fencingHeader, type TermId } from '../api/coordination/leader-term.ts'
import { parseJsonText, stringifyJson } from '../api/meta/json-text.ts'
import { fieldOf, trusted } from '../api/meta/json.ts'
import type { Status } from '../api/types.ts'
import {
  ApiError,
  internalError,
  isStatus,
  serviceUnavailable,
  statusToError,
  tooManyRequests,
} from '../api/meta/status.ts'
import { type Clock, livenessClock, sleep, withDeadline } from '../platform/clock.ts'
import { sometimes } from '../platform/instrumentation/coverage.ts'
import { backoffMs, backoffs, deadlinesMs, silencesMs } from '../platform/timeouts/liveness.ts'
import {
  type ByteSource,
  type HttpClient,
  type HttpClientResponse,
  NetworkError,
} from '../platform/network.ts'
import type { Random } from '../platform/random.ts'
import { readAllText } from '../platform/async/read-all.ts'
import { Semaphore } from '../platform/async/semaphore.ts'
import { stretched, stretchMs } from '../platform/timeouts/slowdown.ts'
import type { ApiClientConfig, CallOptions, ClientPlatform, RawRequest, RawResponse } from './api-client.ts'
import { asNetworkError, ServerPool } from './server-pool.ts'
import { TokenBucket } from './token-bucket.ts'

/** A body beyond this is refused; see `pages.ts`. */
export const responseBytesMax = 256 * 1024 * 1024

/** client-go's limit. */
const tooManyRequestsRetriesMax = 10

/** Leases bypass the client's own limits: a leader must not lose its Lease behind its own backlog. */
const leasePath = /^\/apis\/coordination\.k8s\.io\/v1\/namespaces\/[^/]+\/leases(?:$|[/?])/
/** The event recorder writes one Event at a time, and decides itself what to do after a 429. */
const eventPath = /^\/api\/v1\/namespaces\/[^/]+\/events(?:$|[/?])/

export interface TransportRequest extends CallOptions {
  readonly method: string
  readonly path: string
  readonly body?: unknown
  readonly contentType?: string | undefined
  readonly accept?: string | undefined
  /** Overrides the pool's choice. */
  readonly server?: string | undefined
  /** Set for a write that the apiserver begins with a list, such as the deletion of a collection. */
  readonly needsList?: boolean | undefined
}

export interface TransportStream {
  readonly body: ByteSource
  /** Cancels and unregisters the stream. Idempotent. */
  close(): void
}

export class ApiTransport {
  readonly platform: ClientPlatform
  readonly pool: ServerPool
  /** The clock for the timeouts that the caller has not chosen. */
  readonly #stretched: Clock
  readonly #http: HttpClient
  readonly #ownsPool: boolean
  readonly #config: ApiClientConfig
  readonly #bucket: TokenBucket | undefined
  readonly #inFlight: Semaphore
  readonly #jitter: Random
  readonly #closed = new AbortController()
  readonly #count
  readonly #seconds

  constructor(platform: ClientPlatform, config: ApiClientConfig, pool?: ServerPool) {
    this.platform = platform
    this.#config = config
    this.#stretched = stretched(platform.clock)
    this.#http =
      config.http ??
      platform.network.httpClient({
        tls: config.tls,
        connectTimeoutMs: deadlinesMs.handshake,
        prefersHttp2: true,
      })
    this.#bucket = config.rateLimit && new TokenBucket(platform.clock, config.rateLimit)
    this.#inFlight = new Semaphore(config.inFlightMax ?? Infinity)
    this.#jitter = platform.random.fork('api-client/retry')
    this.#count = platform.metrics.counter({
      name: 'rest_client_requests_total',
      help: 'HTTP requests by status code, method and host.',
      labels: ['code', 'method', 'host'],
    })
    this.#seconds = platform.metrics.histogram({
      name: 'rest_client_request_duration_seconds',
      help: 'Time until the response headers, by verb and host.',
      labels: ['verb', 'host'],
      buckets: [0.005, 0.025, 0.1, 0.25, 0.5, 1, 2, 4, 8, 15, 30, 60],
    })
    this.#ownsPool = pool === undefined
    this.pool =
      pool ??
      new ServerPool({
        servers: config.servers,
        first: platform.random.fork('api-client/server').int(Math.max(config.servers.length, 1)),
        clock: livenessClock(platform.clock),
        log: platform.log,
        local: config.localServer,
        isEager: config.isEager,
        silenceMs: config.probeAfterMs,
        probe: (url) => this.#probe(url),
      })
  }

  /** Sends a request and parses the JSON response. @throws ApiError, NetworkError, the signal's reason */
  async json(request: TransportRequest): Promise<unknown> {
    const { method, path, signal } = request
    if (request.isHedged && this.pool.alternative()) return await this.#hedged(request)
    if (leasePath.test(path)) return await this.#json(request, tooManyRequestsRetriesMax)
    const { sharedInFlight } = this.#config
    const send = (retriesMax: number): Promise<unknown> =>
      sharedInFlight?.run(() => this.#json(request, retriesMax), signal) ?? this.#json(request, retriesMax)
    if ((method === 'POST' || method === 'PATCH') && eventPath.test(path)) {
      if (sharedInFlight?.hasWaiters && fieldOf(request.body, 'type') === 'Normal')
        throw tooManyRequests(1, 'the Event was not sent, because other requests are waiting')
      return await send(0)
    }
    await this.#bucket?.take(signal)
    // The permit is held during backoff too, so a client that gets 429s slows down as a whole.
    return await this.#inFlight.run(() => send(tooManyRequestsRetriesMax), signal)
  }

  /**
   * Sends a request, and sends it to a second server too if the response is late. The second server's
   * response counts only if it is a success. The first request stays open, so that the pool notices a silent
   * server.
   */
  #hedged(request: TransportRequest): Promise<unknown> {
    return new Promise((resolve, reject) => {
      // Choose the second server now. If the pool fails over meanwhile, its alternative may be the server of
      // the first request.
      const server = this.pool.alternative()
      let second: AbortController | undefined
      const timer = stretched(livenessClock(this.platform.clock)).setTimer(silencesMs.requests, () => {
        second = new AbortController()
        const hedge = { ...request, server, signal: second.signal }
        this.#json(hedge, 0).then(resolve, () => {})
      })
      void this.#json(request, tooManyRequestsRetriesMax)
        .then(resolve, reject)
        .finally(() => {
          timer.cancel()
          second?.abort(new Error('the first request has ended'))
        })
    })
  }

  async #json(request: TransportRequest, retriesMax: number): Promise<unknown> {
    const attempted = `${request.method} ${request.path}`
    const timeoutMs = request.timeoutMs ?? stretchMs(deadlinesMs.request, this.platform.clock.slowdown())
    const sent = { ...request, path: withTimeout(request.path, timeoutMs) }
    for (let retries = 0; ; retries += 1) {
      const { status, retryAfter, failure, text } = await this.#attempts(sent, async (response, signal) => ({
        status: response.status,
        retryAfter: response.headers['retry-after'],
        failure: response.headers[admissionFailureHeader],
        text: await readAllText(response.body, { sizeBytesMax: responseBytesMax, signal }),
      }))
      if (status < 400) return parseJson(text, attempted)
      if (status === 409 && isAboutLease(text, request.fence?.term))
        request.fence?.settled?.('refused', request)
      if (failure)
        throw new AdmissionFailed(errorOf(status, text, attempted), trusted(parseJson(failure, attempted)))
      const waitMs = Number(retryAfter ?? Number.NaN) * 1000
      if (status !== 429 || !(waitMs >= 0) || retries >= retriesMax) throw errorOf(status, text, attempted)
      sometimes('client: a request is repeated after 429')
      await this.#pause(waitMs, request.signal)
    }
  }

  /**
   * Waits between one and two times `delayMs`, so that clients that failed together do not retry together.
   */
  #pause(delayMs: number, signal: AbortSignal | undefined): Promise<void> {
    return sleep(this.platform.clock, delayMs * (1 + this.#jitter.float()), signal)
  }

  /** Sends a request and returns the unread response, whatever its status. */
  async raw(request: RawRequest): Promise<RawResponse> {
    await this.#bucket?.take(request.signal)
    return this.#attempts(request, (response) => Promise.resolve(response))
  }

  /** Opens a watch stream. @throws ApiError, NetworkError */
  async stream(request: TransportRequest, onFail: (error: NetworkError) => void): Promise<TransportStream> {
    const opened = await this.#attempts(request, async (response, signal, server) => {
      if (response.status < 400) return { response, server }
      const text = await readAllText(response.body, { sizeBytesMax: responseBytesMax, signal })
      return { error: errorOf(response.status, text, `${request.method} ${request.path}`) }
    })
    if ('error' in opened) throw opened.error
    const { response, server } = opened
    const fail = (error: NetworkError): void => {
      response.body.cancel()
      onFail(error)
    }
    // Pin a leader's watch of its Lease to its server, because the standbys suspect the leader when that
    // watch ends.
    const isPinned = request.fence !== undefined && leasePath.test(request.path)
    const forget = this.pool.add(server, 'streams', Object.assign(fail, { isPinned }))
    return {
      body: {
        read: async () => {
          const chunk = await response.body.read()
          if (chunk) this.pool.noteEvents(server)
          return chunk
        },
        cancel: () => response.body.cancel(),
      },
      close: () => {
        forget()
        response.body.cancel()
      },
    }
  }

  close(): void {
    this.#closed.abort(asNetworkError(new Error('closed'), 'the API client'))
    if (this.#ownsPool) this.pool.close()
    if (this.#config.http === undefined) this.#http.close()
  }

  /** Tries the servers in turn until one responds. `use` runs within the attempt's deadline. */
  async #attempts<R>(
    request: TransportRequest,
    use: (response: HttpClientResponse, signal: AbortSignal, server: string) => Promise<R>,
  ): Promise<R> {
    const attemptsMax = this.pool.servers.length + 1
    const token = this.#config.bearerToken && (await this.#config.bearerToken(request.signal, request.fence))
    for (let attempt = 1; ; attempt += 1) {
      if (this.#closed.signal.aborted) throw this.#closed.signal.reason
      if (request.signal?.aborted) throw request.signal.reason
      const server = request.server ?? (isSpread(request) ? this.pool.leastBusy() : this.pool.current())
      try {
        return await this.#attempt(server, { ...request, token }, use)
      } catch (error) {
        if (request.signal?.aborted) throw request.signal.reason
        // These errors do not show that the connection has failed, so try no other server.
        if (error instanceof ApiError || isTooLarge(error)) throw error
        const networkError = asNetworkError(error, `${request.method} ${server}${request.path}`)
        this.#count.add(1, { code: '<error>', method: request.method, host: server })
        this.pool.failed(server, networkError)
        if (!networkError.maybeDelivered && request.method !== 'GET') request.fence?.report('undelivered')
        const mayRepeat = request.method === 'GET' || !networkError.maybeDelivered
        sometimes('client: a write that may have been delivered is not repeated', !mayRepeat)
        if (!mayRepeat || attempt >= attemptsMax) throw networkError
        sometimes('client: a request fails over to the next server')
        await this.#pause(backoffMs(backoffs.reconnect, attempt - 1), request.signal)
      }
    }
  }

  #attempt<R>(
    server: string,
    request: TransportRequest & { readonly token: string | undefined },
    use: (response: HttpClientResponse, signal: AbortSignal, server: string) => Promise<R>,
  ): Promise<R> {
    const attempted = `${request.method} ${server}${request.path}`
    const timeoutMs = request.timeoutMs ?? deadlinesMs.request
    const clock = request.timeoutMs === undefined ? this.#stretched : this.platform.clock
    return withDeadline({ clock, timeoutMs, attempted, parent: request.signal }, async (signal, abort) => {
      const forget = this.pool.add(server, 'requests', abort)
      try {
        return await use(await this.#send(server, request, signal), signal, server)
      } finally {
        forget()
      }
    })
  }

  async #send(
    server: string,
    request: TransportRequest & { readonly token: string | undefined },
    signal: AbortSignal,
  ): Promise<HttpClientResponse> {
    const { method, path, fence } = request
    // Every write names the term. The only read that does is the leader's watch of its Lease, so that the
    // apiserver can tell the standbys when that watch breaks.
    const term =
      method !== 'GET' || (leasePath.test(path) && path.includes('watch=true')) ? fence?.term : undefined
    const startMs = this.platform.clock.monotonicMs()
    const response = await this.#http.request({
      method,
      url: `${server}${term ? fencedPath(term, path) : path}`,
      headers: this.#headers(request, request.token),
      ...bodyOf(request.body),
      signal,
    })
    const { status, headers } = response
    this.pool.noteActivity(server, status < 500)
    if (status === 401) this.#config.onUnauthorized?.()
    request.onHeaders?.(headers)
    const seconds = (this.platform.clock.monotonicMs() - startMs) / 1000
    this.#seconds.observe(seconds, { verb: method, host: server })
    this.#count.add(1, { code: String(status), method, host: server })
    const isUnsupported = term && (status === 403 || status === 404) && headers[fencingHeader] === undefined
    if (method !== 'GET') fence?.report(isUnsupported ? 'unsupported' : 'delivered')
    if (term && method !== 'GET' && status < 300) fence?.settled?.('applied', request)
    if (!isUnsupported) return response
    response.body.cancel()
    // Do not pass on the 403 or 404, from which the caller might conclude that its object is gone.
    throw serviceUnavailable(`the apiserver at ${server} cannot fence a leader's writes; nothing was written`)
  }

  #headers(request: TransportRequest, token?: string): Record<string, string> {
    const headers: Record<string, string> = {
      accept: request.accept ?? 'application/json',
      'user-agent': this.#config.userAgent,
    }
    if (request.body !== undefined) headers['content-type'] = request.contentType ?? 'application/json'
    if (token !== undefined) headers.authorization = `Bearer ${token}`
    return headers
  }

  #probe(url: string): Promise<number> {
    const timeoutMs = deadlinesMs.handshake + deadlinesMs.ping
    return withDeadline({ clock: this.#stretched, timeoutMs, attempted: `GET ${url}` }, async (signal) => {
      const headers = { accept: '*/*', 'user-agent': this.#config.userAgent }
      const response = await this.#http.request({ method: 'GET', url, headers, signal })
      await readAllText(response.body, { sizeBytesMax: responseBytesMax, signal })
      return response.status
    })
  }
}

/** Whether a response has exceeded `responseBytesMax`. */
export function isTooLarge(error: unknown): boolean {
  return error instanceof NetworkError && error.code === 'EMSGSIZE'
}

/**
 * Tells the server the request's deadline, so that it can reject a queued request with 429 in time. Otherwise
 * the client would time out without knowing the outcome, and move all its watches to another server.
 */
function withTimeout(path: string, timeoutMs: number): string {
  return `${path}${path.includes('?') ? '&' : '?'}timeout=${Math.floor(timeoutMs / 1000) + 1}s`
}

function bodyOf(body: unknown): { body?: Uint8Array | string } {
  if (body === undefined) return {}
  return { body: typeof body === 'string' || body instanceof Uint8Array ? body : stringifyJson(body) }
}

function parseJson(text: string, attempted: string): unknown {
  if (text === '') return undefined
  try {
    return parseJsonText(text)
  } catch {
    throw internalError(`${attempted}: the response is not JSON: "${text.slice(0, 80)}"`)
  }
}

/** Uses the Status in the body, or derives one from the HTTP code. */
function errorOf(code: number, text: string, attempted: string): ApiError {
  const status = statusIn(text)
  if (status) return statusToError({ ...status, code: status.code ?? code })
  return statusToError({
    apiVersion: 'v1',
    kind: 'Status',
    metadata: {},
    status: 'Failure',
    code,
    reason: reasonByCode.get(code) ?? 'InternalError',
    message: `${attempted}: the server responded with ${code}: ${text.slice(0, 200)}`,
  })
}

const reasonByCode: ReadonlyMap<number, string> = new Map([
  [400, 'BadRequest'],
  [401, 'Unauthorized'],
  [403, 'Forbidden'],
  [404, 'NotFound'],
  [409, 'Conflict'],
  [410, 'Gone'],
  [429, 'TooManyRequests'],
  [503, 'ServiceUnavailable'],
  [504, 'Timeout'],
])

/**
 * Whether a conflict is about the leader's Lease and not about the written object. That is how the apiserver
 * refuses the write of a term that has ended.
 */
function isAboutLease(text: string, term: TermId | undefined): boolean {
  const details = term && statusIn(text)?.details
  return details?.kind === 'leases' && details.name === term?.leaseName
}

function statusIn(text: string): Status | undefined {
  try {
    const value: unknown = parseJsonText(text)
    return isStatus(value) ? value : undefined
  } catch {
    return undefined
  }
}

/**
 * Reads and the renewals of a Lease stay with the preferred server. So does a write that needs a list,
 * because another server might have to load the kind's watch cache for it. Other writes may go to any.
 */
function isSpread({ method, path, needsList }: TransportRequest): boolean {
  return method !== 'GET' && !needsList && !leasePath.test(path)
}
