/**
 * What one quota's status must say. Pure but for what it remembers.
 *
 * Two write the status: admission charges a write before the object exists, this controller gives back what
 * has gone. A plain recount would give back what is still on its way into the store, and the quota could be
 * exceeded. So the controller knows three moves:
 *
 *   gone      an object left the cache (or ended): its share is given back, once            at once
 *   more      the cache has more than was charged (objects older than the quota)            at once
 *   recount   less is there than was charged: a charge whose write failed        when quiet, from live reads
 *
 * Invariant: `used` is never less than what is stored and on its way, if a write takes less than the quiet
 * time.
 * Source: Kubernetes pkg/controller/resourcequota (which recounts).
 */
import { addResources, type Resources } from '../../api/core/pod-resources.ts'
import { holdsResources } from '../../api/core/quota/usage.ts'
import { measureQuota, type QuotaObject } from '../../api/core/quota/quota.ts'
import { trusted } from '../../api/meta/json.ts'
import {
  compareQuantities,
  formatQuantity,
  maxQuantity,
  parseQuantity,
  subtractQuantities,
  tryParseQuantity,
  zeroQuantity,
} from '../../api/meta/quantity.ts'
import type { Pod, ResourceQuota } from '../../api/persisted.ts'
import type { ResourceQuotaStatus } from '../../api/types.ts'

const isPod = ({ subject }: QuotaObject) => subject.group === '' && subject.resource === 'pods'
const uidOf = ({ object }: QuotaObject) => object.metadata.uid ?? ''

/** Before any grace period's end: a pod counts until it is gone. */
const beforeAnyEndMs = 0

function usedBy(quota: ResourceQuota, objects: Iterable<QuotaObject>, nowMs: number): Resources {
  const used = Object.entries(measureQuota(quota, objects, nowMs).used ?? {})
  return new Map(used.map(([name, text]) => [name, parseQuantity(text)]))
}

export interface AccountPlan {
  readonly status: ResourceQuotaStatus
  /** To be handed to `settle` once the status is written. */
  readonly credit: Resources
  /** More is charged than there is: a recount may be due. */
  readonly isOpen: boolean
}

/** The account of one quota in one term. */
export class QuotaAccount {
  /** What has gone and is not given back yet. */
  #credit: Resources = new Map()
  /** Pods that are there still but were given back, because their grace period is over. */
  readonly #released: Set<string>

  /** `objects`: what the cache has. What was given back before this term is not known; a recount finds it. */
  constructor(objects: Iterable<QuotaObject>, nowMs: number) {
    this.#released = new Set(Array.from(overduePods(objects, nowMs), uidOf))
  }

  /** An object has changed, or is gone (`after` absent). True when the quota gets something back. */
  changed(quota: ResourceQuota, before: QuotaObject, after: QuotaObject | undefined): boolean {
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
   * The status that `quota`, as it lies in the store, should have. `objects`: what the cache has at this
   * moment. `isSettled`: the cache equals the store, and nothing is on its way.
   */
  plan(
    quota: ResourceQuota,
    objects: readonly QuotaObject[],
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
      const charged = tryParseQuantity(quota.status?.used?.[name]) ?? measured
      const lowered = subtractQuantities(charged, credit.get(name) ?? zeroQuantity)
      const amount = isSettled ? measured : maxQuantity(measured, lowered)
      isOpen ||= compareQuantities(amount, measured) > 0
      used[name] = formatQuantity(amount)
    }
    return { status: { hard: quota.spec?.hard ?? {}, used }, credit, isOpen }
  }

  /** The status of a plan is written, or may be. */
  settle(credit: Resources): void {
    const left = Array.from(this.#credit, ([name, quantity]) => {
      return [name, subtractQuantities(quantity, credit.get(name) ?? zeroQuantity)] as const
    })
    this.#credit = new Map(left.filter(([, { nano }]) => nano > 0n))
  }
}

/** Pods whose grace period is over and that are there still: their node is silent, most likely. */
function* overduePods(objects: Iterable<QuotaObject>, nowMs: number): Generator<QuotaObject> {
  for (const each of objects) {
    if (!isPod(each)) continue
    const pod = trusted<Pod>(each.object)
    if (holdsResources(pod, beforeAnyEndMs) && !holdsResources(pod, nowMs)) yield each
  }
}
