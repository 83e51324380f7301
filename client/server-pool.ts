/**
 * Chooses an apiserver and detects unresponsive ones.
 *
 * A partition causes no error on an idle connection. So a server with open watches that has sent nothing for
 * `silenceMs` is probed with `/livez`, much as client-go uses HTTP/2 pings. If the probe gets no response,
 * all its streams fail and the next server is preferred. Behind a load balancer the probe may reach a
 * different apiserver than the watch; there the watch's `timeoutSeconds` is the bound.
 */
import type { Clock, Timer } from '../platform/clock.ts'
import { NetworkError } from '../platform/network.ts'

const silenceMsDefault = 5000

/** The servers of one client, the preferred one, and the streams that are open to each. */
export class ServerPool {
  readonly servers: readonly string[]
  readonly #clock: Clock
  readonly #silenceMs: number
  readonly #probe: (server: string) => Promise<void>
  readonly #streams = new Map<string, Set<(error: NetworkError) => void>>()
  readonly #lastActivityMs = new Map<string, number>()
  readonly #timers = new Map<string, Timer>()
  #preferred: number
  #isClosed = false

  /** `probe` rejects if the server does not respond at all. */
  constructor(options: {
    servers: readonly string[]
    first: number
    clock: Clock
    probe: (server: string) => Promise<void>
    silenceMs?: number | undefined
  }) {
    if (options.servers.length === 0) throw new Error('an API client needs at least one server address')
    this.servers = options.servers.map((server) => server.replace(/\/+$/, ''))
    this.#preferred = options.first % this.servers.length
    this.#clock = options.clock
    this.#probe = options.probe
    this.#silenceMs = options.silenceMs ?? silenceMsDefault
  }

  /** The server to try next. */
  current(): string {
    return this.servers[this.#preferred] ?? ''
  }

  /** Records that data arrived from `server`. */
  noteActivity(server: string): void {
    this.#lastActivityMs.set(server, this.#clock.monotonicMs())
  }

  /** Records a connection failure: fails the server's streams and moves on to the next server. */
  failed(server: string, error: NetworkError): void {
    if (server === this.current()) this.#preferred = (this.#preferred + 1) % this.servers.length
    const streams = this.#streams.get(server)
    this.#streams.delete(server)
    for (const fail of streams ?? []) fail(error)
  }

  /** Registers an open stream. `fail` is called at most once. Returns a function that unregisters it. */
  addStream(server: string, fail: (error: NetworkError) => void): () => void {
    const streams = this.#streams.get(server) ?? new Set()
    this.#streams.set(server, streams)
    streams.add(fail)
    this.noteActivity(server)
    this.#watchSilence(server)
    return () => {
      streams.delete(fail)
      if (streams.size === 0 && this.#streams.get(server) === streams) this.#streams.delete(server)
    }
  }

  close(): void {
    this.#isClosed = true
    for (const timer of this.#timers.values()) timer.cancel()
    this.#timers.clear()
    for (const server of [...this.#streams.keys()]) {
      this.failed(
        server,
        new NetworkError({ code: 'ECANCELED', message: 'the API client was closed', maybeDelivered: true }),
      )
    }
  }

  #watchSilence(server: string): void {
    if (this.#timers.has(server) || this.#isClosed) return
    const quietMs = this.#clock.monotonicMs() - (this.#lastActivityMs.get(server) ?? 0)
    const timer = this.#clock.setTimer(Math.max(this.#silenceMs - quietMs, 1), () => {
      this.#timers.delete(server)
      this.#checkSilence(server)
    })
    this.#timers.set(server, timer)
  }

  #checkSilence(server: string): void {
    if (this.#isClosed || !this.#streams.has(server)) return
    const quietMs = this.#clock.monotonicMs() - (this.#lastActivityMs.get(server) ?? 0)
    if (quietMs < this.#silenceMs) {
      this.#watchSilence(server)
      return
    }
    this.#probe(server).then(
      () => {
        this.noteActivity(server)
        if (this.#streams.has(server)) this.#watchSilence(server)
      },
      (error: unknown) => this.failed(server, asNetworkError(error, `probe ${server}`)),
    )
  }
}

/** Converts to a NetworkError. After a timeout or an unknown error, the request may have been delivered. */
export function asNetworkError(error: unknown, attempted: string): NetworkError {
  if (error instanceof NetworkError) return error
  const message = error instanceof Error ? error.message : String(error)
  const isDeadline = error instanceof Error && 'code' in error && error.code === 'E_DEADLINE_EXCEEDED'
  return new NetworkError({
    code: isDeadline ? 'ETIMEDOUT' : 'ECONNRESET',
    message: isDeadline ? message : `${attempted}: ${message}`,
    maybeDelivered: true,
    cause: error,
  })
}
