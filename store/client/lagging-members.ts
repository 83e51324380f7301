/**
 * Finds the members that respond but apply nothing, whatever the cause: a hung disk, a lost link to the
 * leader, or a snapshot that is still arriving. A watch on such a member gets no event and no error.
 */
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'

interface Member {
  readonly revision: number | undefined
  readonly slowdown: number
}

export class LaggingMembers {
  /** The revision that each member must reach, and when that goal was set from the newest of all members. */
  readonly #goals = new WeakMap<Member, { readonly revision: number; readonly sinceMs: number }>()
  readonly #lagging = new WeakSet<Member>()

  has(member: Member): boolean {
    return this.#lagging.has(member)
  }

  /** Call this when `member` has just reported its revision. */
  update(member: Member, all: readonly Member[], nowMs: number): void {
    // A member whose revision is unknown never counts as lagging.
    const { revision = Number.POSITIVE_INFINITY, slowdown } = member
    const newest = Math.max(...all.map((each) => each.revision ?? 0))
    const goal = this.#goals.get(member)
    if (goal === undefined || revision >= Math.min(goal.revision, newest)) {
      this.#lagging.delete(member)
      this.#goals.set(member, { revision: newest, sinceMs: nowMs })
    } else if (nowMs - goal.sinceMs >= stretchMs(deadlinesMs.ping, slowdown)) {
      this.#lagging.add(member)
    }
  }
}
