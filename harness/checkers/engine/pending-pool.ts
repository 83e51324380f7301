/**
 * Tracks which pending operations an order has used. A pending operation never returned, so it may take
 * effect at any time after its call, or never. Those of one kind are used in the order of their calls.
 */
import { assert } from '../../../lib/platform/assert.ts'
import { byCall } from '../../history/model-operation.ts'
import { addTo } from '../sorted.ts'
import type { Budget } from './budget.ts'
import type { CandidateOperation } from './space.ts'

interface Kind {
  readonly firstCallMs: number
  readonly members: readonly CandidateOperation[]
  /** The uses of this kind in the selected set. The next member to use has the index `uses.length`. */
  readonly uses: Use[]
}

/** A set of used operations, as a list that shares its tail with others. The empty set is `undefined`. */
export interface Use {
  readonly earlier: Use | undefined
  readonly size: number
  readonly kind: Kind
  readonly member: number
}

export class PendingPool {
  /** In the order of their first calls. */
  readonly kinds: readonly Kind[]
  readonly #budget: Budget
  #selected: Use | undefined = undefined

  constructor(pending: readonly CandidateOperation[], budget: Budget) {
    const byKind = new Map<number, CandidateOperation[]>()
    for (const candidate of pending.toSorted(byCall)) addTo(byKind, candidate.kind, candidate)
    this.kinds = [...byKind.values()].map((members) => ({
      firstCallMs: members[0]?.callMs ?? 0,
      members,
      uses: [],
    }))
    this.#budget = budget
  }

  /** The selected set and the next member of `kind`. */
  with(kind: Kind): Use {
    return { earlier: this.#selected, size: (this.#selected?.size ?? 0) + 1, kind, member: kind.uses.length }
  }

  /** Takes time in proportion to the difference from the set that was selected before. */
  select(used: Use | undefined): void {
    if (used === this.#selected) return
    const added: Use[] = []
    let from = this.#selected
    for (let to = used; from !== to; this.#budget.spend(1)) {
      if (from && from.size >= (to?.size ?? 0)) {
        assert(from.kind.uses.pop() === from, 'pending operations are released in reverse')
        from = from.earlier
      } else if (to) {
        added.push(to)
        to = to.earlier
      }
    }
    for (let use = added.pop(); use; use = added.pop()) use.kind.uses.push(use)
    this.#selected = used
  }

  /** Whether `used` is a subset of the selected set. */
  includes(used: Use | undefined): boolean {
    for (let use = used; use; use = use.earlier) {
      this.#budget.spend(1)
      if (use.member >= use.kind.uses.length) return false
      if (use.kind.uses[use.member] === use) break
    }
    return true
  }
}
