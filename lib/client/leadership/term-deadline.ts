/**
 * Ends a term whose holder cannot renew its Lease in time.
 *
 * A machine that is suddenly starved can need longer for one renewal than the renew deadline allows, because
 * the Lease was written before the starvation. Ending the term would then discard its caches at the worst
 * moment. A fenced term therefore gets a grace period on such a machine. The grace period is safe for fenced
 * writes, but not for work that cannot be fenced. So there is no grace period while such work runs, and no
 * such work starts during a grace period.
 *
 *     last renewal ─────────► renew deadline ─── grace period ───► the term ends
 *     ◄──────── exclusive ───►
 */
import { type Clock, sleep, type Timer } from '../../platform/clock.ts'
import { stretchMs } from '../../platform/timeouts/slowdown.ts'
import type { CandidacyRole } from './candidate.ts'
import type { LeaderElectionTimings } from './lease-timing.ts'

export interface TermDeadlineConfig extends LeaderElectionTimings {
  /** If false, the user has chosen the timings, and there is no grace period. */
  readonly takesOverEarly: boolean
}

export class TermDeadline {
  readonly #expiry = new AbortController()
  /** Aborts when the term must end. */
  readonly signal: AbortSignal = this.#expiry.signal
  readonly #clock: Clock
  readonly #config: TermDeadlineConfig
  #expiresMs = Number.NEGATIVE_INFINITY
  #isFenced = false
  #exclusiveCount = 0
  #timer: Timer | undefined

  constructor(clock: Clock, config: TermDeadlineConfig) {
    this.#clock = clock
    this.#config = config
  }

  /** Call this after each step of the candidate. */
  follow(role: CandidacyRole): void {
    if (role.kind !== 'holder') return this.#timer?.cancel()
    this.#isFenced = role.term.mode.kind === 'fenced'
    // Keep the existing timer. If the process was paused beyond the deadline, a new timer would fire only
    // after the overdue work of the expired term had run.
    if (role.expiresMs === this.#expiresMs) return
    this.#expiresMs = role.expiresMs
    this.#check()
  }

  /** `LeaderTerm.exclusively`. `signal` is that of the term's work. */
  async exclusively<T>(work: () => Promise<T>, signal: AbortSignal): Promise<T> {
    while (this.#clock.monotonicMs() >= this.#expiresMs)
      await sleep(this.#clock, this.#config.retryPeriodMs, signal)
    this.#exclusiveCount += 1
    try {
      return await work()
    } finally {
      this.#exclusiveCount -= 1
    }
  }

  #check(): void {
    this.#timer?.cancel()
    const leftMs = this.#expiresMs - this.#clock.monotonicMs()
    const waitMs = leftMs > 0 ? leftMs : Math.min(leftMs + this.#graceMs(), this.#config.retryPeriodMs)
    if (waitMs > 0) this.#timer = this.#clock.setTimer(waitMs, () => this.#check())
    else this.#expiry.abort(new Error('the renew deadline has passed'))
  }

  #graceMs(): number {
    const { renewDeadlineMs, takesOverEarly } = this.#config
    if (!takesOverEarly || !this.#isFenced || this.#exclusiveCount > 0) return 0
    return stretchMs(renewDeadlineMs, this.#clock.slowdown()) - renewDeadlineMs
  }
}
