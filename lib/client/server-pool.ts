/**
 * Chooses an apiserver, and detects one that has stopped working.
 *
 * A freeze or a partition causes no error on a connection. So the pool probes a server that stays silent
 * while a request or watch waits for it, much as client-go sends HTTP/2 pings. If the probe times out, the
 * server's watches fail and the next server is preferred. Behind a load balancer, the probe may reach a
 * different apiserver than the watch, and then only the watch's `timeoutSeconds` ends the wait.
 *
 * An *eager* pool with several servers probes `/readyz` instead of `/livez`, and does so much sooner: soonest
 * while a request waits, and latest when its watches have had little traffic. It leaves a server that is
 * unready or late only if another server has just responded promptly, so no client moves when the whole
 * cluster is slow. The watches move first, because they resume without loss. Later the pool also abandons the
 * requests in flight on that server, which suits only callers that retry.
 *
 * If one of its servers is *local*, an eager pool starts with that server, and moves its requests and watches
 * back when the server recovers. The loss of another machine then does not interrupt this process.
 *
 * An eager pool without a local server spreads a *backlog* of requests over the servers that are known to be
 * ready. An apiserver uses one core, and most writes of a busy cluster come from just two clients.
 */
import { codeOf, messageOf } from '../platform/assert.ts'
import { sometimes } from '../platform/instrumentation/coverage.ts'
import {
  absenceLevel,
  deadlinesMs,
  FailureDetector,
  StallRecord,
  silencesMs,
} from '../platform/timeouts/liveness.ts'
import { NetworkError } from '../platform/network.ts'
import type { Platform } from '../platform/platform.ts'
import { stretched, toSlowdown } from '../platform/timeouts/slowdown.ts'
import { TrafficGauge } from '../platform/timeouts/traffic-gauge.ts'

/** A probe may take this many times as long as the server's slowest recent one. */
const probeTolerance = 3
const halfLifeMs = 5000
/**
 * The silence after which an eager pool probes an idle server. It exceeds the period of a leader's renewals,
 * so that neither the leader nor its standby sends probes.
 */
const idleSilenceMs = 2500
const busySilenceMs = 500
/**
 * Watches leave a server whose probe takes longer than this plus `watchTolerance` times its slowest recent
 * probe.
 */
const watchPatienceMs = 500
const watchTolerance = 5

/**
 * The pool returns to the local server after this many consecutive good probes, so that a flapping server
 * does not move clients back and forth.
 */
const passesBeforeReturn = 2

/** With this many requests in flight on the preferred server, further ones may go to the others. */
const backlogMin = 4
/** A server gets a share of the backlog for this long after it has last proved healthy. */
const trustedMs = 5000

interface Fail {
  (error: NetworkError): void
  /**
   * A pinned stream does not move with the other watches. It stays until its server is considered to have
   * failed.
   */
  readonly isPinned?: boolean
}

interface Server {
  readonly url: string
  readonly requests: Set<Fail>
  readonly streams: Set<Fail>
  readonly detector: FailureDetector
  /** The probe in flight. It resolves with whether the server is healthy. */
  probe: Promise<boolean> | undefined
  isSuspected: boolean
  /** How many responses and events have shown the server to be healthy. */
  heardCount: number
  /** When the server last proved healthy, or minus infinity if it has failed since. */
  healthyAtMs: number
  /** When the server was last probed in order to give it a share of the backlog. */
  invitedAtMs: number
  /** The slowest recent probe. A frozen server answers none, so only a slow server raises this. */
  slowestProbe: { readonly durationMs: number; readonly atMs: number }
}

export interface ServerPoolOptions extends Pick<Platform, 'clock' | 'log'> {
  readonly servers: readonly string[]
  readonly first: number
  readonly local?: string | undefined
  /** Resolves with the HTTP status. Rejects if the server does not respond at all. */
  readonly probe: (url: string) => Promise<number>
  readonly isEager?: boolean | undefined
  readonly silenceMs?: number | undefined
}

/**
 * The apiservers that one process knows, which of them it prefers, and the requests and watches that wait for
 * each.
 */
export class ServerPool {
  readonly servers: readonly string[]
  readonly #options: ServerPoolOptions
  readonly #level: () => 'info' | 'warn'
  readonly #isEager: boolean
  readonly #byUrl: ReadonlyMap<string, Server>
  readonly #contact: StallRecord
  readonly #traffic = new TrafficGauge()
  /** Whether traffic was heavy at the time of the last response or event. */
  #wasBusy = false
  #preferred: number
  readonly #local: Server | undefined
  /**
   * The consecutive good probes of the local server, and the time of the last probe, while the pool waits to
   * return to it.
   */
  readonly #absence = { passes: 0, probedMs: Number.NEGATIVE_INFINITY }
  #isClosed = false

  constructor(options: ServerPoolOptions) {
    if (options.servers.length === 0) throw new Error('an API client needs at least one server address')
    this.servers = options.servers.map((server) => server.replace(/\/+$/, ''))
    this.#options = options
    this.#level = absenceLevel(options.clock)
    this.#isEager = options.isEager === true && this.servers.length > 1
    this.#contact = new StallRecord(options.clock)
    this.#byUrl = new Map(this.servers.map((url) => [url, this.#newServer(url)]))
    this.#local = this.#isEager ? this.#byUrl.get(options.local ?? '') : undefined
    this.#preferred = this.#local
      ? this.servers.indexOf(this.#local.url)
      : options.first % this.servers.length
  }

  /** The server to try next. */
  current(): string {
    return this.servers[this.#preferred] ?? ''
  }

  /** The server for a request that any server may handle: the preferred one, unless that has a backlog. */
  leastBusy(): string {
    let best = this.#byUrl.get(this.current())
    if (!this.#isEager || this.#local || !best || best.requests.size < backlogMin) return this.current()
    const nowMs = this.#options.clock.monotonicMs()
    for (const other of this.#byUrl.values()) {
      if (other.requests.size >= best.requests.size) continue
      if (nowMs - other.healthyAtMs < trustedMs) {
        best = other
      } else if (nowMs - other.invitedAtMs >= trustedMs) {
        other.invitedAtMs = nowMs
        void this.#probe(other)
      }
    }
    return best.url
  }

  /** Another server, if the pool is eager. */
  alternative(): string | undefined {
    return this.#isEager ? this.servers[(this.#preferred + 1) % this.servers.length] : undefined
  }

  /** The last failure, if no server has responded for a while. */
  get outage(): string | undefined {
    const { reason } = this.#contact
    return reason && `no apiserver responds: ${reason}`
  }

  /** Records that a response arrived from `url`. A server error is no sign of health. */
  noteActivity(url: string, isHealthy = true): void {
    this.#contact.succeeded()
    const server = this.#byUrl.get(url)
    if (server === undefined) return
    const nowMs = this.#options.clock.monotonicMs()
    server.healthyAtMs = isHealthy ? nowMs : Number.NEGATIVE_INFINITY
    if (!isHealthy) return
    server.isSuspected = false
    server.heardCount += 1
    this.#traffic.add(nowMs)
    this.#wasBusy = this.#traffic.isBusy(nowMs)
    server.detector.heard()
    if (this.#wasBusy) server.detector.expect()
    if (this.#local && server !== this.#local) this.#tryReturn(this.#local, nowMs)
  }

  /**
   * Records that watch events arrived from `url`. While a request waits, an eager pool does not take them as
   * a sign of health, because the link may be cut in one direction only.
   */
  noteEvents(url: string): void {
    if (!this.#isEager || this.#byUrl.get(url)?.requests.size === 0) this.noteActivity(url)
  }

  /** Records a connection failure: fails the server's streams and moves on to the next server. */
  failed(url: string, error: NetworkError): void {
    // A failure of the local server does not count as an outage while another server is in use.
    if (url !== this.#local?.url || url === this.current()) this.#contact.failed(error.message)
    if (url === this.current()) this.#preferred = (this.#preferred + 1) % this.servers.length
    const server = this.#byUrl.get(url)
    if (server) server.healthyAtMs = Number.NEGATIVE_INFINITY
    failAll(server?.streams, error)
  }

  /** Registers a request or stream. `fail` is called at most once. Returns a function that unregisters it. */
  add(url: string, kind: 'requests' | 'streams', fail: Fail): () => void {
    const server = this.#byUrl.get(url)
    server?.[kind].add(fail)
    server?.detector.expect()
    return () => {
      server?.[kind].delete(fail)
    }
  }

  close(): void {
    this.#isClosed = true
    const message = 'the API client was closed'
    for (const { detector, streams } of this.#byUrl.values()) {
      detector.stop()
      failAll(streams, new NetworkError({ code: 'ECANCELED', message, maybeDelivered: true }))
    }
  }

  #newServer(url: string): Server {
    const { clock, silenceMs } = this.#options
    const detector = new FailureDetector(clock, {
      silenceMs: () => {
        if (this.#isClosed) return undefined
        if (this.#isEager && server.requests.size > 0) return silencesMs.requests
        if (server.streams.size === 0) return undefined
        if (!this.#isEager) return silenceMs ?? silencesMs.nothing
        return silenceMs ?? (this.#wasBusy ? busySilenceMs : idleSilenceMs)
      },
      slowdown: () =>
        Math.max(
          clock.slowdown(),
          toSlowdown((probeTolerance * this.#recentProbeMs(server)) / deadlinesMs.ping),
        ),
      ping: () => this.#ping(server),
      onSuspect: (silentMs) => {
        const reason = `has been silent for ${Math.round(silentMs)} ms`
        if (server.probe) this.#contact.failed(`${url} ${reason}`)
        this.#suspect(server, reason, 'everything')
      },
    })
    const server: Server = {
      url,
      requests: new Set(),
      streams: new Set(),
      detector,
      probe: undefined,
      isSuspected: false,
      heardCount: 0,
      healthyAtMs: Number.NEGATIVE_INFINITY,
      invitedAtMs: Number.NEGATIVE_INFINITY,
      slowestProbe: { durationMs: 0, atMs: 0 },
    }
    return server
  }

  #ping(server: Server): void {
    const patienceMs = watchPatienceMs + watchTolerance * this.#recentProbeMs(server)
    const heardCount = server.heardCount
    const late = stretched(this.#options.clock).setTimer(patienceMs, () => {
      if (server.heardCount === heardCount)
        this.#suspect(server, 'is late with its readiness probe', 'watches')
    })
    void this.#probe(server).then((isHealthy) => {
      late.cancel()
      if (!isHealthy) this.#suspect(server, 'has failed its readiness probe', 'everything')
    })
  }

  /** Returns to the local server once it is healthy. Responses trigger this, so it needs no timer. */
  #tryReturn(local: Server, nowMs: number): void {
    const absence = this.#absence
    const isDue = nowMs - absence.probedMs >= silencesMs.watches
    if (!isDue || local.probe || this.#isClosed) return
    absence.probedMs = nowMs
    const strays = () =>
      [...this.#byUrl.values()]
        .filter(({ url }) => url !== local.url)
        .flatMap(({ streams }) =>
          [...streams].filter((fail) => !fail.isPinned).map((fail) => ({ streams, fail })),
        )
    if (this.current() === local.url && strays().length === 0) return
    void this.#probe(local).then((isHealthy) => {
      const isPrompt = this.#options.clock.monotonicMs() - nowMs < deadlinesMs.ping / 2
      absence.passes = isHealthy && isPrompt ? absence.passes + 1 : 0
      if (absence.passes < passesBeforeReturn) return
      absence.passes = 0
      this.#preferred = this.servers.indexOf(local.url)
      const message = `returning to the local apiserver at ${local.url}`
      this.#options.log.info(message)
      const error = new NetworkError({ code: 'ECANCELED', message, maybeDelivered: true })
      for (const { streams, fail } of strays()) if (streams.delete(fail)) fail(error)
    })
  }

  #recentProbeMs({ slowestProbe: { durationMs, atMs } }: Server): number {
    return durationMs * 0.5 ** ((this.#options.clock.monotonicMs() - atMs) / halfLifeMs)
  }

  #probe(server: Server): Promise<boolean> {
    const { clock, probe } = this.#options
    const startMs = clock.monotonicMs()
    server.probe ??= probe(`${server.url}/${this.#isEager ? 'readyz' : 'livez'}`).then(
      (status) => {
        server.probe = undefined
        this.#contact.succeeded()
        if (this.#isEager && status >= 500) return false
        const atMs = clock.monotonicMs()
        server.slowestProbe = { durationMs: Math.max(atMs - startMs, this.#recentProbeMs(server)), atMs }
        this.noteActivity(server.url)
        return true
      },
      (error: unknown) => {
        server.probe = undefined
        this.failed(server.url, asNetworkError(error, `probe of ${server.url}`))
        return false
      },
    )
    return server.probe
  }

  /**
   * Moves away from `server` if another server responds promptly to a probe. Requests and pinned streams move
   * only if `moved` is `everything`.
   */
  #suspect(server: Server, reason: string, moved: 'watches' | 'everything'): void {
    if (!this.#isEager || this.#isClosed || server.requests.size + server.streams.size === 0) return
    const { clock, log } = this.#options
    const startMs = clock.monotonicMs()
    server.isSuspected = true
    server.healthyAtMs = Number.NEGATIVE_INFINITY
    for (const other of this.#byUrl.values()) {
      if (other === server || other.probe) continue
      void this.#probe(other).then((isHealthy) => {
        const isPrompt = clock.monotonicMs() - startMs < deadlinesMs.ping / 2
        if (!isHealthy || !isPrompt || !server.isSuspected) return
        sometimes('client: an apiserver is left for one that works')
        const message = `the apiserver at ${server.url} ${reason}`
        log[this.#level()](message, { next: other.url })
        server.isSuspected = false
        if (server === this.#local || this.current() !== this.#local?.url)
          this.#preferred = this.servers.indexOf(other.url)
        const error = new NetworkError({ code: 'ETIMEDOUT', message, maybeDelivered: true })
        failAll(server.streams, error, (fail) => moved === 'everything' || !fail.isPinned)
        if (moved === 'everything') failAll(server.requests, error)
      })
    }
  }
}

function failAll(
  waiting: Set<Fail> | undefined,
  error: NetworkError,
  isChosen: (fail: Fail) => boolean = () => true,
): void {
  for (const fail of [...(waiting ?? [])].filter(isChosen)) if (waiting?.delete(fail)) fail(error)
}

/** Converts to a NetworkError. After a timeout or an unknown error, the request may have been delivered. */
export function asNetworkError(error: unknown, attempted: string): NetworkError {
  if (error instanceof NetworkError) return error
  const message = messageOf(error)
  const isDeadline = codeOf(error) === 'E_DEADLINE_EXCEEDED'
  return new NetworkError({
    code: isDeadline ? 'ETIMEDOUT' : 'ECONNRESET',
    message: isDeadline ? message : `${attempted}: ${message}`,
    maybeDelivered: true,
    cause: error,
  })
}
