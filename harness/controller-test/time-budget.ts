/** The time limit of a test, and an estimate of the time that a crash after each write will have taken. */
import type { Clock } from '../../lib/platform/clock.ts'

/** The part of a time limit that is kept for shrinking, once there is a finding. */
const shrinkingShare = 0.25
/** An estimate is rough, so a test gives up only if it has less than this part of the time. */
const hopelessShare = 0.25
const margin = 1.25

/** The rest of the time cannot lead to a verdict. */
export class TimeShortage extends Error {}

export class TimeBudget {
  readonly #clock: Clock
  readonly #startMs: number
  readonly #limitMs: number
  /**
   * Until the first run has ended, it is only known that the limit is far too short if that takes all of it.
   */
  #neededMs: number

  constructor(clock: Clock, limitMs = Infinity) {
    this.#clock = clock
    this.#startMs = clock.monotonicMs()
    this.#limitMs = limitMs
    this.#neededMs = 8 * limitMs
  }

  get elapsedMs(): number {
    return this.#clock.monotonicMs() - this.#startMs
  }

  get isShrinkingDue(): boolean {
    return this.elapsedMs >= (1 - shrinkingShare) * this.#limitMs
  }

  get advice(): string {
    const minutes = Math.ceil((margin * Math.max(this.#neededMs, margin * this.#limitMs)) / 60_000)
    return `a crash after each write needs about --time ${minutes}m`
  }

  /**
   * Notes how long the crashes will still take, of which `nextMs` are needed for any result.
   * @throws TimeShortage
   */
  expect(remainingMs: number, nextMs = remainingMs): void {
    this.#neededMs = this.elapsedMs + remainingMs
    if (this.#limitMs - this.elapsedMs < hopelessShare * nextMs) throw new TimeShortage()
  }
}
