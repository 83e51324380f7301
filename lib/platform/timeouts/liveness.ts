/**
 * Failure detection, deadlines and backoff for the control plane's connections.
 *
 * A process that dies closes its connections. One that is frozen or cut off gives no sign, so whoever depends
 * on it sends a ping after a short silence, and suspects it if that goes unanswered. All of these times are
 * for a healthy machine, and are stretched on a slow one; see `slowdown.ts`.
 */
import type { Clock, Timer } from '../clock.ts'
import type { Random } from '../random.ts'
import { stretchMs } from './slowdown.ts'

/** Deadlines in milliseconds, by what is awaited. */
export const deadlinesMs = {
  /** Something that costs a healthy peer next to nothing: a ping, a TCP connect, a sync. */
  ping: 1000,
  /** A new connection, with its TLS handshake. */
  handshake: 3000,
  /** Work that has failed for this long is reported, because a failover would have ended by then. */
  stall: 3000,
  /** One call to the store. */
  call: 5000,
  /** One API request, which may have to repeat a call. */
  request: 10_000,
} as const

/**
 * How long a peer may be silent before it is pinged, depending on whether requests, only watches or nothing
 * is waiting for that peer.
 */
export const silencesMs = { requests: 300, watches: 1000, nothing: 5000 } as const

export interface BackoffPolicy {
  readonly baseMs: number
  readonly maxMs: number
}

/** Backoff policies, by what a retry costs the other side. */
export const backoffs = {
  /** A request on an open connection, or a connection that a quorum may depend on. */
  urgent: { baseMs: 5, maxMs: 200 },
  /** A new connection. */
  reconnect: { baseMs: 50, maxMs: 1000 },
  /** A list, or other work that many clients would repeat together. */
  costly: { baseMs: 100, maxMs: 3000 },
} as const satisfies Record<string, BackoffPolicy>

/** The delay that follows `retries` earlier ones: each is twice the last, up to the maximum. */
export function backoffMs({ baseMs, maxMs }: BackoffPolicy, retries: number): number {
  return Math.min(baseMs * 2 ** Math.min(retries, 40), maxMs)
}

/** The delays of one retry loop. */
export class Backoff {
  readonly #policy: BackoffPolicy
  readonly #random: Random | undefined
  #retries = 0

  /** With `random`, each delay d is spread over [d, 2d), so that clients do not retry together. */
  constructor(policy: BackoffPolicy, random?: Random) {
    this.#policy = policy
    this.#random = random
  }

  nextMs(): number {
    this.#retries += 1
    return backoffMs(this.#policy, this.#retries - 1) * (1 + (this.#random?.float() ?? 0))
  }

  reset(): void {
    this.#retries = 0
  }
}

export interface MonitoredPeer {
  /**
   * How long the peer may be silent before a ping; see `silencesMs`. Undefined suspends the detector until
   * the next call of `expect`.
   */
  silenceMs(): number | undefined
  slowdown(): number
  ping(): void
  /** Called for each ping after which the peer has stayed silent for too long. */
  onSuspect(silentMs: number): void
}

/** Watches one peer. Any response counts as the response to a ping, so a busy connection needs no pings. */
export class FailureDetector {
  readonly #clock: Clock
  readonly #peer: MonitoredPeer
  #heardMs = 0
  /** Set while a ping is unanswered. */
  #pingedMs: number | undefined
  #timer: Timer | undefined
  #dueMs = Number.POSITIVE_INFINITY

  constructor(clock: Clock, peer: MonitoredPeer) {
    this.#clock = clock
    this.#peer = peer
  }

  heard(): void {
    this.#heardMs = this.#clock.monotonicMs()
    const wasWaiting = this.#pingedMs !== undefined
    this.#pingedMs = undefined
    if (wasWaiting) this.#check()
  }

  /** Call this when `silenceMs` may have become shorter, such as when a request is sent. */
  expect(): void {
    const silenceMs = this.#peer.silenceMs()
    if (silenceMs === undefined || this.#pingedMs !== undefined) return
    const nowMs = this.#clock.monotonicMs()
    if (this.#timer === undefined) this.#heardMs = nowMs
    if (nowMs + silenceMs < this.#dueMs) this.#checkAfter(silenceMs)
  }

  /** Suspends the detector until `expect`. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#pingedMs = undefined
    this.#dueMs = Number.POSITIVE_INFINITY
  }

  #checkAfter(delayMs: number): void {
    this.#timer?.cancel()
    this.#dueMs = this.#clock.monotonicMs() + delayMs
    this.#timer = this.#clock.setTimer(delayMs, () => this.#check())
  }

  #check(isConfirmed = false): void {
    const silenceMs = this.#peer.silenceMs()
    if (silenceMs === undefined) return this.stop()
    const nowMs = this.#clock.monotonicMs()
    const slowdown = this.#peer.slowdown()
    if (this.#pingedMs === undefined) {
      const leftMs = this.#heardMs + stretchMs(silenceMs, slowdown) - nowMs
      if (leftMs >= 1) return this.#checkAfter(leftMs)
      this.#pingedMs = nowMs
      this.#checkAfter(deadlinesMs.ping)
      return this.#peer.ping()
    }
    // Restart the wait if this process was paused or busy, because the ping may not even have been sent.
    if (nowMs - this.#dueMs > stretchMs(silencesMs.requests, slowdown)) this.#pingedMs = nowMs
    const leftMs = this.#pingedMs + stretchMs(deadlinesMs.ping, slowdown) - nowMs
    if (leftMs >= 1) return this.#checkAfter(leftMs)
    // Check once more after this turn: timers run before sockets are read, so the response may be waiting.
    if (!isConfirmed) {
      this.#timer = this.#clock.setTimer(0, () => this.#check(true))
      return
    }
    this.#pingedMs = undefined
    this.#checkAfter(0)
    this.#peer.onSuspect(nowMs - this.#heardMs)
  }
}

/** Distinguishes work that has been failing for a long time from work that has only needed a few retries. */
export class StallRecord {
  readonly #clock: Clock
  #failure: { readonly sinceMs: number; readonly reason: string; readonly count: number } | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  succeeded(): void {
    this.#failure = undefined
  }

  failed(reason: string): void {
    const sinceMs = this.#failure?.sinceMs ?? this.#clock.monotonicMs()
    this.#failure = { sinceMs, reason, count: this.failureCount + 1 }
  }

  /** The number of failures since the last success. */
  get failureCount(): number {
    return this.#failure?.count ?? 0
  }

  get isFailing(): boolean {
    return this.#failure !== undefined
  }

  /** The last failure, if nothing has succeeded for `deadlinesMs.stall` since the first. */
  get reason(): string | undefined {
    if (this.#failure === undefined) return undefined
    const failingMs = this.#clock.monotonicMs() - this.#failure.sinceMs
    return failingMs >= stretchMs(deadlinesMs.stall, this.#clock.slowdown())
      ? this.#failure.reason
      : undefined
  }
}

/**
 * Returns a function that gives the log level for an unavailable peer. A process starts at the same time as
 * the peers that it depends on, so an unavailable peer is no cause for a warning at first.
 */
export function absenceLevel(clock: Clock): () => 'info' | 'warn' {
  const startMs = clock.monotonicMs()
  return () =>
    clock.monotonicMs() - startMs < stretchMs(deadlinesMs.request, clock.slowdown()) ? 'info' : 'warn'
}
