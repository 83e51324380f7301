/**
 * What `Retry-After` says to whom there is no room for: one second, and more while many are refused, so that
 * they do not all come back at once. Pure but for its own state.
 */

/** Seconds. */
export const retryAfterMax = 8

export class RetryAdvice {
  #seconds = 1
  #sinceMs = Number.NEGATIVE_INFINITY
  #refused = 0

  /** Notes one refusal. Doubles when more were refused in the time of one advice than the level has seats. */
  refused(nowMs: number, seats: number): number {
    const isOver = nowMs - this.#sinceMs >= this.#seconds * 1000
    if (isOver) {
      const isCrowded = this.#refused > seats
      this.#seconds = isCrowded ? Math.min(retryAfterMax, this.#seconds * 2) : Math.max(1, this.#seconds - 1)
      this.#sinceMs = nowMs
      this.#refused = 0
    }
    this.#refused += 1
    return this.#seconds
  }
}
