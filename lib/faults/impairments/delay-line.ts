/** Delays actions and preserves their order, even if the delay changes. */
import type { Clock } from '../../platform/clock.ts'

export class DelayLine {
  readonly #clock: Clock
  readonly #waiting: (() => void)[] = []
  #lastDueMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Without a delay, and with nothing waiting, `action` runs within this call. */
  run(delayMs: number, action: () => void): void {
    if (delayMs === 0 && this.#waiting.length === 0) {
      action()
      return
    }
    const nowMs = this.#clock.monotonicMs()
    this.#lastDueMs = Math.max(this.#lastDueMs, nowMs + delayMs)
    this.#waiting.push(action)
    this.#clock.setTimer(this.#lastDueMs - nowMs, () => this.#waiting.shift()?.())
  }
}
