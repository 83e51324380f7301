/**
 * The health check timeout. It follows the recent latency of all backends, because on a loaded machine all of
 * them are slow.
 */
import { deadlinesMs } from '../../../lib/platform/timeouts/liveness.ts'

/** The timeout as a multiple of the latency estimate. */
const latencyFactor = 4
/** The weight of a sample that is faster than the estimate. A slower sample replaces the estimate. */
const decay = 0.25

export class AdaptiveTimeout {
  #responseMs = 0

  get ms(): number {
    return Math.min(deadlinesMs.request, Math.max(deadlinesMs.ping, this.#responseMs * latencyFactor))
  }

  record(tookMs: number): void {
    this.#responseMs =
      tookMs > this.#responseMs ? tookMs : this.#responseMs + (tookMs - this.#responseMs) * decay
  }
}
