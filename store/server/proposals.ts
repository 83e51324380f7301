/**
 * Tracks proposals by log index until they are applied. Each entry carries a batch of commands.
 *
 * - If the entry applied at that index has the same term, it provides the outcomes.
 * - If it has a different term, the proposal will never be applied and is safe to retry.
 * - If a snapshot covers the index or the deadline passes, the outcome is unknown.
 *
 * Proposals from different terms can wait at the same index. Either may win, so both are kept until an entry
 * is applied there.
 */
import { assert } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { LogIndex, Term } from '../../raft/types.ts'
import { StoreError } from '../client/store-client.ts'
import type { CommandOutcome, EntryOutcome } from '../machine/apply.ts'
import type { Responder, Applied } from './responder.ts'

interface Pending {
  readonly term: Term
  readonly sinceMs: number
  readonly sizeBytes: number
  /** One per command of the entry, in order. */
  readonly responders: readonly Responder<Applied>[]
}

export class Proposals {
  readonly #pending = new Map<LogIndex, Pending[]>()
  #count = 0
  #failedCount = 0
  #bytes = 0

  get count(): number {
    return this.#count
  }

  /** Number of commands that were abandoned or overwritten. */
  get failedCount(): number {
    return this.#failedCount
  }

  get sizeBytes(): number {
    return this.#bytes
  }

  add(index: LogIndex, pending: Pending): void {
    const same = this.#pending.get(index)
    if (same) same.push(pending)
    else this.#pending.set(index, [pending])
    this.#count += pending.responders.length
    this.#bytes += pending.sizeBytes
  }

  has(index: LogIndex, term: Term): boolean {
    return this.#pending.get(index)?.some((pending) => pending.term === term) ?? false
  }

  /** Completes all proposals waiting at this entry's index. */
  applied({ index, term, outcomes }: EntryOutcome): void {
    const waiting = this.#pending.get(index)
    if (!waiting) return
    this.#pending.delete(index)
    for (const pending of waiting) {
      const isOurs = pending.term === term
      sometimes('store: another entry takes the index of a proposal', !isOurs)
      assert(
        !isOurs || outcomes.length === pending.responders.length,
        () => `entry ${index} has ${outcomes.length} outcomes, expected ${pending.responders.length}`,
      )
      this.#settle(pending, (i) => (isOurs ? outcomes[i] : undefined) ?? leaderChanged())
    }
  }

  /** Fails proposals up to `index` after a snapshot install. */
  replaced(index: LogIndex): void {
    this.#endWhere(
      (at) => at <= index,
      () => unknown('its log entry was replaced by a snapshot'),
    )
  }

  /** Fails a forwarded proposal whose index was applied before the leader's response arrived. */
  missed(index: LogIndex): void {
    this.#endWhere(
      (at) => at === index,
      () => unknown("the leader's response arrived too late"),
    )
  }

  /** Fails proposals that have waited since `cutoffMs` or longer. */
  expire(cutoffMs: number): void {
    this.#endWhere(
      (_at, pending) => pending.sinceMs <= cutoffMs,
      () => unknown('it was not committed in time'),
    )
  }

  /** Fails all proposals. */
  close(): void {
    this.#endWhere(
      () => true,
      () => unknown('the member is closing'),
    )
  }

  #endWhere(shouldEnd: (index: LogIndex, pending: Pending) => boolean, error: () => StoreError): void {
    for (const [index, waiting] of [...this.#pending]) {
      const over = waiting.filter((pending) => shouldEnd(index, pending))
      sometimes('store: a proposal ends with an unknown outcome', over.length > 0)
      if (over.length === 0) continue
      const left = waiting.filter((pending) => !over.includes(pending))
      if (left.length === 0) this.#pending.delete(index)
      else this.#pending.set(index, left)
      for (const pending of over) this.#settle(pending, error)
    }
  }

  #settle(pending: Pending, resultOf: (i: number) => CommandOutcome | StoreError): void {
    const { responders, sizeBytes } = pending
    this.#count -= responders.length
    this.#bytes -= sizeBytes
    responders.forEach((respond, i) => {
      const result = resultOf(i)
      if (result instanceof StoreError) {
        this.#failedCount += 1
        respond(result)
      } else {
        respond(result.ok ? result : result.refusal)
      }
    })
  }
}

function leaderChanged(): StoreError {
  return new StoreError('no-leader', 'the leader changed before the write was committed; nothing was written')
}

function unknown(why: string): StoreError {
  return new StoreError(
    'unknown-outcome',
    `the write may or may not have happened: ${why}; read before writing again`,
  )
}
