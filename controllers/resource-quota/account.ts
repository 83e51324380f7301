/**
 * Computes a ResourceQuota's status. It does no I/O, but keeps state.
 *
 * The status has two writers: admission charges usage before the object is stored, and this controller
 * refunds it. A plain recount would refund writes that are still in flight, allowing the quota to be
 * exceeded. The controller therefore makes three kinds of update:
 *
 *   refund     an object was deleted or terminated: subtract its usage, once      immediately
 *   raise      the cache has more than was charged (objects predating the quota)  immediately
 *   write-off  a charge has no object (`lost-charges.ts`)                         after `settleMs`
 *
 * Invariant: `used` is never below the stored plus in-flight usage, provided that writes are faster than
 * `settleMs`.
 * Source: Kubernetes pkg/controller/resourcequota, which always recounts.
 */
import { addResources, type Resources } from '../../lib/api/core/pod-resources.ts'
import { measureQuota, type QuotaObject } from '../../lib/api/core/quota/quota.ts'
import { holdsResources } from '../../lib/api/core/quota/usage.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import {
  formatQuantity,
  parseQuantity,
  type Quantity,
  subtractQuantities,
  tryParseQuantity,
  zeroQuantity,
} from '../../lib/api/meta/quantity.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { Persisted, ResourceQuota } from '../../lib/api/persisted.ts'
import type { ResourceQuotaStatus } from '../../lib/api/types.ts'
import type { ApiObject } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { LostCharges } from './lost-charges.ts'

/** A stored object that may count towards a quota. */
export type CountedObject = QuotaObject & { readonly object: Persisted<KubeObject> }

const isPod = ({ subject }: CountedObject) => subject.group === '' && subject.resource === 'pods'
const uidOf = ({ object }: CountedObject) => object.metadata.uid
const revisionOf = ({ metadata }: ApiObject) => Number(metadata.resourceVersion)

/**
 * A time before any grace period expires. Measuring at this time makes a terminating pod count until it is
 * gone.
 */
const beforeAnyEndMs = 0

function usedBy(quota: ResourceQuota, objects: Iterable<CountedObject>, nowMs: number): Resources {
  const used = Object.entries(measureQuota(quota, objects, nowMs).used ?? {})
  return new Map(used.map(([name, text]) => [name, parseQuantity(text)]))
}

/** The amounts by which `more` exceeds `less`. */
function surplusOf(more: Resources, less: Resources): Resources {
  const surplus = new Map<string, Quantity>()
  for (const [name, quantity] of more) {
    const difference = subtractQuantities(quantity, less.get(name) ?? zeroQuantity)
    if (difference.nano > 0n) surplus.set(name, difference)
  }
  return surplus
}

/** What the caches show, at one revision that is current. */
export interface QuotaInventory {
  readonly quota: ResourceQuota
  readonly objects: readonly CountedObject[]
  /**
   * Whether `objects` includes every object that uses this resource. If not, the resource's usage is left
   * unchanged.
   */
  readonly isCounted: (name: string) => boolean
  readonly wallMs: number
  readonly monotonicMs: number
}

export interface AccountPlan {
  readonly status: ResourceQuotaStatus
  /** Pass this to `settle` once the status is written. */
  readonly credit: Resources
  /** More is charged than exists, so a write-off may be needed. */
  readonly isOpen: boolean
}

/** The accounting state of one quota during one leadership term. */
export class QuotaAccount {
  /** Usage that has been freed but not yet refunded. */
  #credit: Resources = new Map()
  /** Pods that still exist but were refunded because their grace period expired. */
  readonly #released: Set<string>
  /**
   * The objects that have freed usage since the last plan. `changed` runs ahead of the snapshot, so the next
   * plan can still see them as they were before.
   */
  readonly #recentlyFreed = new Set<string>()
  readonly #lost = new LostCharges()

  /**
   * `objects` is the cache's content. Refunds from earlier terms are unknown; a write-off corrects for them.
   */
  constructor(objects: Iterable<CountedObject>, nowMs: number) {
    this.#released = new Set(Array.from(overduePods(objects, nowMs), uidOf))
  }

  /** Records a creation, an update or a deletion. Returns true if a refund is due. */
  changed(
    quota: ResourceQuota,
    before: CountedObject | undefined,
    after: CountedObject | undefined,
  ): boolean {
    if (before && this.#released.has(uidOf(before))) {
      if (!after) this.#released.delete(uidOf(before))
      this.#recentlyFreed.add(uidOf(before))
      return false
    }
    const usedBefore = usedBy(quota, before ? [before] : [], beforeAnyEndMs)
    const usedAfter = usedBy(quota, after ? [after] : [], beforeAnyEndMs)
    const usage = surplusOf(usedAfter, usedBefore)
    if (after && usage.size > 0) {
      const createdMs = parseApiTime(after.object.metadata.creationTimestamp) ?? 0
      this.#lost.noteArrival({ usage, revision: revisionOf(after.object), createdMs })
    }
    const freed = surplusOf(usedBefore, usedAfter)
    this.#credit = addResources(this.#credit, freed)
    if (before && freed.size > 0) this.#recentlyFreed.add(uidOf(before))
    return freed.size > 0
  }

  plan({ quota, objects, isCounted, wallMs, monotonicMs }: QuotaInventory): AccountPlan {
    for (const pod of overduePods(objects, wallMs)) {
      if (this.#released.has(uidOf(pod)) || this.#recentlyFreed.has(uidOf(pod))) continue
      this.#credit = addResources(this.#credit, usedBy(quota, [pod], beforeAnyEndMs))
      this.#released.add(uidOf(pod))
    }
    this.#recentlyFreed.clear()
    const stored = quota.status.used ?? {}
    const all = usedBy(quota, objects, wallMs)
    const measured = new Map([...all].filter(([name]) => isCounted(name)))
    const charged = new Map(
      [...measured].map(([name, amount]) => [name, tryParseQuantity(stored[name]) ?? amount]),
    )
    const excessNow = (): Resources => surplusOf(surplusOf(charged, this.#credit), measured)
    const revision = objects.reduce((max, { object }) => Math.max(max, revisionOf(object)), revisionOf(quota))
    const lost = this.#lost.find({ excess: excessNow(), revision, wallMs, monotonicMs })
    sometimes('quota: a lost charge is written off', lost.size > 0)
    this.#credit = addResources(this.#credit, lost)
    const excess = excessNow()
    const amounts = addResources(measured, excess)
    const used: Record<string, string | number> = {}
    for (const name of all.keys()) {
      const amount = amounts.get(name)
      const text = amount ? formatQuantity(amount) : stored[name]
      if (text !== undefined) used[name] = text
    }
    const credit = new Map([...this.#credit].filter(([name]) => measured.has(name) || !all.has(name)))
    return { status: { hard: quota.spec.hard ?? {}, used }, credit, isOpen: excess.size > 0 }
  }

  /** Called when a planned status has been written, or may have been. */
  settle(credit: Resources): void {
    this.#credit = surplusOf(this.#credit, credit)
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
