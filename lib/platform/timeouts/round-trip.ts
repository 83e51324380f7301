/** Estimates the round-trip time to a peer, so that timeouts can suit a distant one. */
import { toSlowdown } from './slowdown.ts'

/** TCP needs about this many round trips to repair several losses in a row. */
const roundTripsPerTimeout = 8

export class RoundTrip {
  readonly #samplesMs: number[] = []
  readonly #samplesMax: number

  /** The estimate is based on the last `samplesMax` samples. */
  constructor(samplesMax = 5) {
    this.#samplesMax = samplesMax
  }

  record(durationMs: number): void {
    if (this.#samplesMs.push(durationMs) > this.#samplesMax) this.#samplesMs.shift()
  }

  /**
   * The slowdown that makes `timeoutMs` long enough for this peer, or 1 without samples. The shortest recent
   * sample is the usual estimate, because a pause or a partition does not affect it.
   */
  slowdownFor(timeoutMs: number, sample: 'shortest' | 'longest' = 'shortest'): number {
    if (this.#samplesMs.length === 0) return 1
    const estimateMs = sample === 'shortest' ? Math.min(...this.#samplesMs) : Math.max(...this.#samplesMs)
    return toSlowdown((estimateMs * roundTripsPerTimeout) / timeoutMs)
  }
}
