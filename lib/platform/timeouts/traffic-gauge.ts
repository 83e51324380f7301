/**
 * Distinguishes real traffic from the background load of an idle cluster, which renews a few Leases every
 * second. Failure detectors check often while there is traffic, and rarely otherwise.
 */

/** More than one request in this time, sustained, is traffic. */
const requestEveryMs = 200
/** A burst of up to this many requests is not traffic. */
const burstMax = 5
/** Traffic counts for at most this long after it ends. */
const lingerMs = 1000

/** A leaky bucket. */
export class TrafficGauge {
  #emptyAtMs = 0

  /** Counts one request. */
  add(nowMs: number): void {
    const fullMs = nowMs + burstMax * requestEveryMs + lingerMs
    this.#emptyAtMs = Math.min(Math.max(this.#emptyAtMs, nowMs) + requestEveryMs, fullMs)
  }

  isBusy(nowMs: number): boolean {
    return this.#emptyAtMs - nowMs > burstMax * requestEveryMs
  }
}
