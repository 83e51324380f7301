/**
 * Slows down the reconciles of a key that keeps changing. Without a limit, two controllers that undo each
 * other's writes run as fast as the API responds: for example, one that has not seen an owner's deletion yet,
 * and the garbage collector. Kubernetes limits each controller's requests, which also slows useful work.
 */
import type { Clock } from '../../platform/clock.ts'

const windowMs = 1000
/** The reconciles of one key in a window that run without delay. */
const burst = 30
const intervalMs = 50

export class Pacer {
  readonly #clock: Clock
  readonly #byKey = new Map<string, { readonly count: number; readonly lastMs: number }>()
  #windowEndMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Counts a reconcile of `key` and returns 0, or returns how long it must wait. */
  admit(key: string): number {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#windowEndMs) {
      this.#byKey.clear()
      this.#windowEndMs = nowMs + windowMs
    }
    const { count = 0, lastMs = nowMs } = this.#byKey.get(key) ?? {}
    const waitMs = count < burst ? 0 : Math.ceil(lastMs + intervalMs - nowMs)
    if (waitMs > 0) return waitMs
    this.#byKey.set(key, { count: count + 1, lastMs: nowMs })
    return 0
  }
}
