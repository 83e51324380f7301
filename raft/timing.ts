/**
 * Adapts Raft's timing to the machines and the network. It cannot affect safety, because Raft's safety does
 * not depend on timing.
 *
 * Timeouts are stretched by a *slowdown* (`lib/platform/timeouts/slowdown.ts`), which is the largest of
 * three:
 * - That of this member's own machine.
 * - The one in the leader's last heartbeat. It covers the leader's machine, and the round trip between them.
 * - A backoff that doubles while terms pass without a heartbeat, as they do if nothing is measured yet.
 *
 * A leader without traffic sends a heartbeat only every `idleHeartbeatMs`. Each announces the pause before
 * the next, and followers begin their timeout after it. So nobody needs to be woken if the leader fails.
 *
 * Releases before 0.4.0 ignore these announcements, and their responses carry no timing. While such a member
 * is present, the leader keeps the configured interval.
 */
import { RoundTrip } from '../lib/platform/timeouts/round-trip.ts'
import { stretchMs, toSlowdown } from '../lib/platform/timeouts/slowdown.ts'
import { TrafficGauge } from '../lib/platform/timeouts/traffic-gauge.ts'
import type { HeartbeatResponse } from './message.ts'

/** The configured times, which apply on a healthy machine. */
export interface TimingOptions {
  readonly heartbeatMs: number
  /** The heartbeat interval without traffic. Defaults to `heartbeatMs`. */
  readonly idleHeartbeatMs?: number
  /** The minimum election timeout E. The actual timeout is random in [E, 1.5 E). */
  readonly electionTimeoutMs: number
}

/**
 * The number of terms without a heartbeat after which the backoff starts. A split vote can use up two terms
 * even on a healthy network.
 */
const termsBeforeBackoff = 2
const backoffMax = 8
/**
 * The number of long round trips in a row that show a slow network. Until they have passed, a lost packet can
 * cause an election.
 */
const slowSamplesMin = 2

export class Timing {
  readonly traffic = new TrafficGauge()
  /** The slowdown of this member's machine. */
  local = 1
  readonly #options: TimingOptions
  #measured = 1
  #unmeasuredTerms = 0

  constructor(options: TimingOptions) {
    this.#options = options
  }

  get slowdown(): number {
    const backoff = Math.min(backoffMax, 2 ** Math.max(0, this.#unmeasuredTerms - termsBeforeBackoff))
    return toSlowdown(Math.max(this.local, this.#measured, backoff))
  }

  /** The minimum election timeout E. */
  get electionTimeoutMs(): number {
    return stretchMs(this.#options.electionTimeoutMs, this.slowdown)
  }

  /** The unit of short waits, such as the one before a request is repeated. */
  get retryMs(): number {
    return stretchMs(this.#options.heartbeatMs, this.slowdown)
  }

  /** The interval of heartbeats and ticks under traffic. A slow network does not stretch it. */
  get heartbeatMs(): number {
    const { heartbeatMs, idleHeartbeatMs = heartbeatMs } = this.#options
    return Math.min(stretchMs(heartbeatMs, this.local), idleHeartbeatMs)
  }

  termBegan(): void {
    this.#unmeasuredTerms += 1
  }

  /** Records the slowdown between this member and a leader, or between this leader and its nearest peer. */
  measured(slowdown: number): void {
    this.#measured = slowdown
    this.#unmeasuredTerms = 0
  }
}

/** What a leader has learned from one peer's responses to heartbeats. */
export class PeerTiming {
  /** Covers the peer's machine and the round trip. Undefined until the round trip is known. */
  slowdown: number | undefined
  /** Whether the peer ignores the timing in heartbeats. */
  isOlderRelease = false
  readonly #roundTrip = new RoundTrip(slowSamplesMin)
  #sampleCount = 0
  #sampledMs = Number.NEGATIVE_INFINITY

  /**
   * A peer that resumes after a pause answers many old heartbeats at once, which must not pass for a slow
   * network. So, as in TCP, each round trip gives only one sample, and a single long sample proves nothing.
   */
  record({ timing }: HeartbeatResponse, nowMs: number, options: TimingOptions): void {
    this.isOlderRelease = timing === undefined
    if (timing && timing.sentMs >= this.#sampledMs) {
      this.#roundTrip.record(nowMs - timing.sentMs)
      this.#sampleCount += 1
      this.#sampledMs = nowMs
    }
    const network = this.#roundTrip.slowdownFor(options.electionTimeoutMs)
    if (network > 1 && this.#sampleCount < slowSamplesMin) return
    this.slowdown = Math.max(timing?.slowdown ?? 1, network)
  }
}
