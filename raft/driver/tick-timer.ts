/** The one timer behind Raft's heartbeats and timeouts. It is set again after each turn of the driver. */
import type { Clock, Timer } from '../../lib/platform/clock.ts'

export class TickTimer {
  readonly #clock: Clock
  readonly #slackMs: number
  readonly #onTick: () => void
  #pending: { readonly timer: Timer; readonly dueMs: number } | undefined

  /**
   * A pending timer is kept if it would fire less than `slackMs` too early, because keeping it costs less
   * than setting a new one.
   */
  constructor(clock: Clock, slackMs: number, onTick: () => void) {
    this.#clock = clock
    this.#slackMs = slackMs
    this.#onTick = onTick
  }

  set(dueMs: number, nowMs: number): void {
    const pending = this.#pending
    if (pending && dueMs >= pending.dueMs && dueMs < pending.dueMs + this.#slackMs) return
    pending?.timer.cancel()
    const timer = this.#clock.setTimer(dueMs - nowMs, () => {
      this.#pending = undefined
      this.#onTick()
    })
    this.#pending = { timer, dueMs }
  }

  cancel(): void {
    this.#pending?.timer.cancel()
  }
}
