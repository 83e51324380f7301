/**
 * Slows down the reconciles of a key that keeps changing. Without a limit, two controllers that undo each
 * other's writes run as fast as the API responds: for example, one that has not seen an owner's deletion yet,
 * and the garbage collector. Kubernetes limits each controller's requests, which also slows useful work.
 */
import { TokenBucket } from '../../lib/client/index.ts'
import type { Clock } from '../../lib/platform/clock.ts'

const limit = { perSecond: 20, burst: 30 }
/** All buckets are dropped this often, so that the buckets of deleted keys do not pile up. */
const windowMs = 1000

export class KeyRateLimiter {
  readonly #clock: Clock
  readonly #buckets = new Map<string, TokenBucket>()
  #windowEndMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Counts a reconcile of `key` and returns 0, or returns how long it must wait. */
  admit(key: string): number {
    if (this.#clock.monotonicMs() >= this.#windowEndMs) {
      this.#buckets.clear()
      this.#windowEndMs = this.#clock.monotonicMs() + windowMs
    }
    const bucket = this.#buckets.get(key) ?? new TokenBucket(this.#clock, limit)
    this.#buckets.set(key, bucket)
    return bucket.tryTake() ? 0 : 1000 / limit.perSecond
  }
}
