/**
 * Chooses `Retry-After`: one second, and longer while many requests are rejected, to spread out the retries.
 */

/** Seconds. */
export const retryAfterMax = 8

export class RetryAdvice {
  #seconds = 1
  #sinceMs = Number.NEGATIVE_INFINITY
  #refused = 0

  /**
   * Records a rejection. The delay doubles if rejections during the last delay exceeded the level's seats.
   */
  refused(nowMs: number, seats: number): number {
    const isOver = nowMs - this.#sinceMs >= this.#seconds * 1000
    if (isOver) {
      const isOverloaded = this.#refused > seats
      this.#seconds = isOverloaded
        ? Math.min(retryAfterMax, this.#seconds * 2)
        : Math.max(1, this.#seconds - 1)
      this.#sinceMs = nowMs
      this.#refused = 0
    }
    this.#refused += 1
    return this.#seconds
  }
}
