/**
 * Commands on their way through the log, by the index at which the leader appended them; an entry carries the
 * commands of one event-loop turn. An entry of the same
 * term applied there brings the outcome; an entry of another term proves that ours will never be applied,
 * so it is safe to try again; anything else (a snapshot took its place, time ran out) leaves it unknown.
 *
 * Two of ours may wait at one index: appended in an old term of ours, and again in a newer one. Which of
 * them it will be is not known before an entry is applied there.
 */
import { assert } from '../../platform/assert.ts'
import type { LogIndex, Term } from '../../raft/types.ts'
import { StoreError } from '../client/store-client.ts'
import type { CommandOutcome, EntryOutcome } from '../machine/apply.ts'
import type { Answer, Applied } from './answer.ts'

interface Pending {
  readonly term: Term
  readonly expiresAtMs: number
  readonly sizeBytes: number
  /** One per command of the entry, in order. */
  readonly answers: readonly Answer<Applied>[]
}

export class Proposals {
  readonly #pending = new Map<LogIndex, Pending[]>()
  #count = 0
  #failedCount = 0
  #bytes = 0

  get count(): number {
    return this.#count
  }

  /** Commands that were given up, or whose entry never came. */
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
    this.#count += pending.answers.length
    this.#bytes += pending.sizeBytes
  }

  has(index: LogIndex, term: Term): boolean {
    return this.#pending.get(index)?.some((pending) => pending.term === term) ?? false
  }

  /** An entry was applied: whoever waits at its index has an answer. */
  applied({ index, term, outcomes }: EntryOutcome): void {
    const waiting = this.#pending.get(index)
    if (!waiting) return
    this.#pending.delete(index)
    for (const pending of waiting) {
      const isOurs = pending.term === term
      assert(
        !isOurs || outcomes.length === pending.answers.length,
        () => `entry ${index} has ${outcomes.length} outcomes, ${pending.answers.length} wait for theirs`,
      )
      this.#settle(pending, (i) => (isOurs ? outcomes[i] : undefined) ?? leaderChanged())
    }
  }

  /** A snapshot replaced everything up to `index`. */
  replaced(index: LogIndex): void {
    this.#endWhere(
      (at) => at <= index,
      () => unknown('a snapshot took the place of its log entry'),
    )
  }

  /** The entry at `index` was applied before the leader's answer said that it might be ours. */
  missed(index: LogIndex): void {
    this.#endWhere(
      (at) => at === index,
      () => unknown("the leader's answer came too late"),
    )
  }

  /** Ends those whose time is over. */
  expire(nowMs: number): void {
    this.#endWhere(
      (_at, pending) => pending.expiresAtMs <= nowMs,
      () => unknown('it was not committed in time'),
    )
  }

  /** Ends all. */
  close(): void {
    this.#endWhere(
      () => true,
      () => unknown('the member is closing'),
    )
  }

  #endWhere(isOver: (index: LogIndex, pending: Pending) => boolean, error: () => StoreError): void {
    for (const [index, waiting] of [...this.#pending]) {
      const over = waiting.filter((pending) => isOver(index, pending))
      if (over.length === 0) continue
      const left = waiting.filter((pending) => !over.includes(pending))
      if (left.length === 0) this.#pending.delete(index)
      else this.#pending.set(index, left)
      for (const pending of over) this.#settle(pending, error)
    }
  }

  #settle(pending: Pending, resultOf: (i: number) => CommandOutcome | StoreError): void {
    const { answers, sizeBytes } = pending
    this.#count -= answers.length
    this.#bytes -= sizeBytes
    answers.forEach((answer, i) => {
      const result = resultOf(i)
      if (result instanceof StoreError) {
        this.#failedCount += 1
        answer(result)
      } else answer(result.ok ? result : result.refusal)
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
