/**
 * Reads the lease clock (see `lease/lease-table.ts`). On a leader, it is the replicated time at the first
 * applied entry of its term, plus the monotonic time since. Until then, and on followers, it is the
 * replicated time.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import type { Term } from '../../raft/types.ts'

export class LeaseClock {
  readonly #clock: Clock
  readonly #replicatedMs: () => number
  #leading:
    | { readonly term: Term; readonly base?: { readonly leaseMs: number; readonly monotonicMs: number } }
    | undefined

  constructor(clock: Clock, replicatedMs: () => number) {
    this.#clock = clock
    this.#replicatedMs = replicatedMs
  }

  /** Sets the term in which this member leads, or undefined if it is not the leader. */
  lead(term: Term | undefined): void {
    if (term === undefined) this.#leading = undefined
    else if (this.#leading?.term !== term) this.#leading = { term }
  }

  /** Starts the clock at the first entry of the leader's term, when all earlier entries have been applied. */
  applied(term: Term): void {
    if (!this.#leading || this.#leading.base || term !== this.#leading.term) return
    const base = { leaseMs: this.#replicatedMs(), monotonicMs: this.#clock.monotonicMs() }
    this.#leading = { term, base }
  }

  /** Whether this member leads and has applied an entry of its own term. */
  get isRunning(): boolean {
    return this.#leading?.base !== undefined
  }

  nowMs(): number {
    const base = this.#leading?.base
    if (!base) return this.#replicatedMs()
    return Math.max(this.#replicatedMs(), base.leaseMs + this.#clock.monotonicMs() - base.monotonicMs)
  }
}
