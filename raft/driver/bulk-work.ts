/**
 * Stretches a member's timeouts while it processes a large amount of data. Such work yields between slices,
 * but any slice may wait a second for a saturated disk or for a full garbage collection. Heartbeats carry the
 * slowdown, so the peers stretch their timeouts before the first long pause.
 */
import type { Clock } from '../../lib/platform/clock.ts'

/** The slowdown during bulk work. It makes the shortest election timeout about 2 s. */
const bulkSlowdown = 8
/** The work fills a leaky bucket, and counts as bulk above this level. */
const bulkBytes = 16_000_000
const leakBytesPerMs = 1000
/** The slowdown outlasts the work by up to this long, as the disk stays busy, for example with a sync. */
const lingerMs = 10_000

export class BulkWork {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #emptyAtMs = Number.NEGATIVE_INFINITY

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** Counts one slice of an operation that has several. */
  add(bytes: number): void {
    const levelMs = Math.min(
      (this.#levelBytes() + bytes) / leakBytesPerMs,
      bulkBytes / leakBytesPerMs + lingerMs,
    )
    this.#emptyAtMs = this.#clock.monotonicMs() + levelMs
  }

  get slowdown(): number {
    return this.#levelBytes() > bulkBytes ? bulkSlowdown : 1
  }

  #levelBytes(): number {
    return Math.max(0, this.#emptyAtMs - this.#clock.monotonicMs()) * leakBytesPerMs
  }
}
