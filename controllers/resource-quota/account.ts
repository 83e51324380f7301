/**
 * Computes a ResourceQuota's status. It does no I/O, but keeps state.
 *
 * The status has two writers: admission charges usage before the object is stored, and this controller
 * refunds it. A plain recount would refund writes that are still in flight, allowing the quota to be
 * exceeded. The controller therefore makes three kinds of update:
 *
 *   refund    an object was deleted or terminated: subtract its usage, once      immediately
 *   raise     the cache has more than was charged (objects predating the quota)  immediately
 *   recount   less exists than was charged (a write failed)      after a quiet period
 *
 * Invariant: `used` is never below the stored plus in-flight usage, provided that writes are faster than the
 * quiet period.
 * Source: Kubernetes pkg/controller/resourcequota, which always recounts.
 */
import { addResources, type Resources } from '../../lib/api/core/pod-resources.ts'
import { holdsResources } from '../../lib/api/core/quota/usage.ts'
import { measureQuota, type QuotaObject } from '../../lib/api/core/quota/quota.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import {
  compareQuantities,
  formatQuantity,
  maxQuantity,
  parseQuantity,
  subtractQuantities,
  tryParseQuantity,
  zeroQuantity,
} from '../../lib/api/meta/quantity.ts'
import type { Persisted, ResourceQuota } from '../../lib/api/persisted.ts'
import type { ResourceQuotaStatus } from '../../lib/api/types.ts'

/** A stored object that may count towards a quota. */
export type CountedObject = QuotaObject & { readonly object: Persisted<KubeObject> }

const isPod = ({ subject }: CountedObject) => subject.group === '' && subject.resource === 'pods'
const uidOf = ({ object }: CountedObject) => object.metadata.uid

/** A time before any grace period expires, so that a pod counts until it is deleted. */
const beforeAnyEndMs = 0

function usedBy(quota: ResourceQuota, objects: Iterable<CountedObject>, nowMs: number): Resources {
  const used = Object.entries(measureQuota(quota, objects, nowMs).used ?? {})
  return new Map(used.map(([name, text]) => [name, parseQuantity(text)]))
}

export interface AccountPlan {
  readonly status: ResourceQuotaStatus
  /** Pass this to `settle` once the status is written. */
  readonly credit: Resources
  /** More is charged than exists, so a recount may be needed. */
  readonly isOpen: boolean
}

/** The accounting state of one quota during one leadership term. */
export class QuotaAccount {
  /** Usage that has been freed but not yet refunded. */
  #credit: Resources = new Map()
  /** Pods that still exist but were refunded because their grace period expired. */
  readonly #released: Set<string>

  /**
   * `objects` is the cache's content. Refunds from earlier terms are unknown; a recount corrects for them.
   */
  constructor(objects: Iterable<CountedObject>, nowMs: number) {
    this.#released = new Set(Array.from(overduePods(objects, nowMs), uidOf))
  }

  /** Records an update, or a deletion if `after` is absent. Returns true if a refund is due. */
  changed(quota: ResourceQuota, before: CountedObject, after: CountedObject | undefined): boolean {
    const isReleased = this.#released.has(uidOf(before))
    if (!after) this.#released.delete(uidOf(before))
    if (isReleased) return false
    const left = after ? usedBy(quota, [after], beforeAnyEndMs) : new Map<string, never>()
    const dropped = Array.from(usedBy(quota, [before], beforeAnyEndMs), ([name, quantity]) => {
      return [name, subtractQuantities(quantity, left.get(name) ?? zeroQuantity)] as const
    }).filter(([, { nano }]) => nano > 0n)
    this.#credit = addResources(this.#credit, new Map(dropped))
    return dropped.length > 0
  }

  /**
   * Computes the new status from the stored `quota` and the cached `objects`. `isSettled` means that the
   * cache matches the store and no write is in flight.
   */
  plan(
    quota: ResourceQuota,
    objects: readonly CountedObject[],
    options: { readonly nowMs: number; readonly isSettled: boolean },
  ): AccountPlan {
    const { nowMs, isSettled } = options
    for (const pod of overduePods(objects, nowMs)) {
      if (this.#released.has(uidOf(pod))) continue
      this.#credit = addResources(this.#credit, usedBy(quota, [pod], beforeAnyEndMs))
      this.#released.add(uidOf(pod))
    }
    const credit = this.#credit
    const used: Record<string, string> = {}
    let isOpen = false
    for (const [name, measured] of usedBy(quota, objects, nowMs)) {
      const charged = tryParseQuantity(quota.status.used?.[name]) ?? measured
      const lowered = subtractQuantities(charged, credit.get(name) ?? zeroQuantity)
      const amount = isSettled ? measured : maxQuantity(measured, lowered)
      isOpen ||= compareQuantities(amount, measured) > 0
      used[name] = formatQuantity(amount)
    }
    return { status: { hard: quota.spec.hard ?? {}, used }, credit, isOpen }
  }

  /** Called when a planned status has been written, or may have been. */
  settle(credit: Resources): void {
    const left = Array.from(this.#credit, ([name, quantity]) => {
      return [name, subtractQuantities(quantity, credit.get(name) ?? zeroQuantity)] as const
    })
    this.#credit = new Map(left.filter(([, { nano }]) => nano > 0n))
  }
}

/** Pods that still exist after their grace period, usually because their node is unreachable. */
function* overduePods(objects: Iterable<CountedObject>, nowMs: number): Generator<CountedObject> {
  for (const each of objects) {
    if (!isPod(each)) continue
    const pod = asKind('Pod', each.object)
    if (holdsResources(pod, beforeAnyEndMs) && !holdsResources(pod, nowMs)) yield each
  }
}
