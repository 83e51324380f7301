/**
 * Tracks a controller's writes that its cache does not reflect yet.
 *
 * A controller that creates pods and immediately counts its cache would create them again. It therefore
 * records the creations (a count) and deletions (by uid) that it expects, and does not act for their owner
 * until it has observed them or they have expired.
 *
 *   expectCreations(3) ─ create ✓ ✓ ✗(rejected: creationFailed) ─ informer: add, add ─► satisfied
 *
 * A create whose response was lost may have succeeded. `creationUncertain` keeps expecting it for a grace
 * period, within which the informer should deliver it.
 *
 * Source: Kubernetes pkg/controller/controller_utils.go (ControllerExpectations,
 * UIDTrackingControllerExpectations).
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'

/** Upstream's ExpectationsTimeout. */
export const expectationsTimeoutMs = 300_000
/** After this long, a create with a lost response is assumed to have failed. */
export const uncertainGraceMs = 5000

interface Expectation {
  creations: number
  /** The expiry time of each uncertain create, ascending. */
  readonly uncertainUntilMs: number[]
  readonly deletions: Set<string>
  sinceMs: number
}

/** The expectations of one controller, by the owner's uid. A successor of the same name starts afresh. */
export class Expectations {
  readonly #clock: Clock
  readonly #byOwner = new Map<string, Expectation>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** True if all expectations of the owner have been observed or have expired. */
  isSatisfied(ownerUid: string): boolean {
    const found = this.#byOwner.get(ownerUid)
    if (!found) return true
    const nowMs = this.#clock.monotonicMs()
    while (found.uncertainUntilMs[0] !== undefined && found.uncertainUntilMs[0] <= nowMs) {
      sometimes('expectations: a create with a lost response is given up')
      found.uncertainUntilMs.shift()
      found.creations -= 1
    }
    if (found.creations > 0 || found.deletions.size > 0) {
      sometimes('expectations: a controller waits to see its creations', found.creations > 0)
      sometimes('expectations: a controller waits to see its deletions', found.deletions.size > 0)
      if (nowMs - found.sinceMs < expectationsTimeoutMs) return false
    }
    this.#byOwner.delete(ownerUid)
    return true
  }

  /** When to requeue an unsatisfied owner if no event arrives; undefined if it is satisfied. */
  retryAfterMs(ownerUid: string): number | undefined {
    const found = this.#byOwner.get(ownerUid)
    if (!found) return undefined
    const nowMs = this.#clock.monotonicMs()
    const untilMs = found.uncertainUntilMs[0] ?? found.sinceMs + expectationsTimeoutMs
    return Math.max(untilMs - nowMs, 1)
  }

  expectCreations(ownerUid: string, count: number): void {
    this.#of(ownerUid).creations += count
  }

  expectDeletions(ownerUid: string, uids: readonly string[]): void {
    const { deletions } = this.#of(ownerUid)
    for (const uid of uids) deletions.add(uid)
  }

  creationObserved(ownerUid: string): void {
    const found = this.#byOwner.get(ownerUid)
    if (found && found.creations > 0) found.creations -= 1
    if (found && found.uncertainUntilMs.length > Math.max(found.creations, 0)) found.uncertainUntilMs.shift()
  }

  /** A create was rejected, so it will never be observed. */
  creationFailed(ownerUid: string): void {
    this.creationObserved(ownerUid)
  }

  /** A create's response was lost. It remains expected for the grace period. */
  creationUncertain(ownerUid: string): void {
    const found = this.#byOwner.get(ownerUid)
    // The object was observed while the request was still in flight.
    if (!found || found.uncertainUntilMs.length >= found.creations) return
    found.uncertainUntilMs.push(this.#clock.monotonicMs() + uncertainGraceMs)
  }

  /** A deletion was observed or rejected. */
  deletionObserved(ownerUid: string, uid: string): void {
    this.#byOwner.get(ownerUid)?.deletions.delete(uid)
  }

  /**
   * Called when the owner is deleted. A reconcile in progress can still add expectations for it, so
   * this also drops all that have expired.
   */
  forget(ownerUid: string): void {
    const expiredMs = this.#clock.monotonicMs() - expectationsTimeoutMs
    for (const [uid, { sinceMs }] of this.#byOwner)
      if (uid === ownerUid || sinceMs <= expiredMs) this.#byOwner.delete(uid)
  }

  #of(ownerUid: string): Expectation {
    const nowMs = this.#clock.monotonicMs()
    const known = this.#byOwner.get(ownerUid)
    if (known) {
      known.sinceMs = nowMs
      return known
    }
    const fresh = { creations: 0, uncertainUntilMs: [], deletions: new Set<string>(), sinceMs: nowMs }
    this.#byOwner.set(ownerUid, fresh)
    return fresh
  }
}
