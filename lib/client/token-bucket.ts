/**
 * A token bucket that allows bursts of `burst` and a sustained rate of `perSecond` (client-go's flowcontrol).
 */
import { type Clock, sleep } from '../platform/clock.ts'

export interface RateLimit {
  readonly perSecond: number
  readonly burst: number
}

/** Waiters are served in order of arrival. */
export class TokenBucket {
  readonly #clock: Clock
  readonly #limit: RateLimit
  #tokens: number
  #filledMs: number

  constructor(clock: Clock, limit: RateLimit) {
    this.#clock = clock
    this.#limit = limit
    this.#tokens = limit.burst
    this.#filledMs = clock.monotonicMs()
  }

  /** Takes a token if there is one. */
  tryTake(): boolean {
    this.#fill()
    if (this.#tokens < 1) return false
    this.#tokens -= 1
    return true
  }

  /** Reserves a token and waits until it is available. @throws the signal's reason */
  async take(signal?: AbortSignal): Promise<void> {
    this.#fill()
    this.#tokens -= 1
    if (this.#tokens < 0) await sleep(this.#clock, (-this.#tokens / this.#limit.perSecond) * 1000, signal)
  }

  #fill(): void {
    const nowMs = this.#clock.monotonicMs()
    const refilled = ((nowMs - this.#filledMs) / 1000) * this.#limit.perSecond
    this.#tokens = Math.min(this.#limit.burst, this.#tokens + refilled)
    this.#filledMs = nowMs
  }
}
