/**
 * The health check timeout. It follows the recent latency of all backends, because on a loaded machine all of
 * them are slow.
 */

/** On an idle machine. */
export const timeoutMsMin = 600
export const timeoutMsMax = 10_000
/** The timeout as a multiple of the latency estimate. */
const latencyFactor = 8
/** The weight of a faster sample. A slower sample replaces the estimate. */
const decay = 0.1

export class AdaptiveTimeout {
  #responseMs = 0

  get ms(): number {
    return Math.min(timeoutMsMax, Math.max(timeoutMsMin, this.#responseMs * latencyFactor))
  }

  record(tookMs: number): void {
    this.#responseMs =
      tookMs > this.#responseMs ? tookMs : this.#responseMs + (tookMs - this.#responseMs) * decay
  }
}
