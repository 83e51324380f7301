/** Estimates the round-trip time to a peer, so that timeouts can suit a distant one. */
import { toSlowdown } from './slowdown.ts'

/** The estimate is the least of these many samples, so that a pause or a partition does not count. */
const samplesMax = 5
/** TCP needs about this many round trips to repair several losses in a row. */
const roundTripsPerTimeout = 8

export class RoundTrip {
  readonly #samplesMs: number[] = []

  record(durationMs: number): void {
    if (this.#samplesMs.push(durationMs) > samplesMax) this.#samplesMs.shift()
  }

  /** The slowdown that makes `timeoutMs` long enough for this peer. It is 1 without samples. */
  slowdownFor(timeoutMs: number): number {
    if (this.#samplesMs.length === 0) return 1
    return toSlowdown((Math.min(...this.#samplesMs) * roundTripsPerTimeout) / timeoutMs)
  }
}
