/** Presents the store's transactions on one group of keys to the search. */
import { defined } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { type KeyEntry, hasWritten, type OkOperation, type OkOutcome, rankOf } from '../history/history.ts'
import type { Budget } from './engine/budget.ts'
import { type CandidateOperation, illegal, type SearchSpace } from './engine/space.ts'
import type { KeyPartition, Possible } from './partition.ts'
import { countBefore } from './sorted.ts'
import { type TransactionEffect, executeTransaction, type EntryLookup, withChanges } from './transaction.ts'

interface Contents {
  readonly id: number
  /** Sorted by key. */
  readonly entries: readonly KeyEntry[]
}

interface Snapshot {
  readonly contents: Contents
  /** If the responses have revisions, a lower bound of the store's revision. */
  readonly revision: number
  /** How many operations of the prescribed sequence have been applied. */
  readonly position: number
}

/**
 * If all responses carry revisions, those prescribe the sequence of the completed operations, and only the
 * unknown writes need a choice. Otherwise, `followsHints` prescribes the sequence of the writes with hints.
 */
export class StoreSpace implements SearchSpace {
  readonly candidates: readonly CandidateOperation[]
  /** Sorted by revision, or else by call. Their indexes come before those of the unknown writes. */
  readonly completed: readonly OkOperation[]
  /** For each index, the operation from there on that returns first. */
  readonly firstToReturn: readonly OkOperation[]
  readonly #possible: readonly Possible[]
  readonly #budget: Budget
  readonly #hasRevisions: boolean
  readonly #seenRevisions: readonly number[]
  readonly #hints: readonly number[]
  readonly #snapshots: Snapshot[] = []
  readonly #numbers = new Map<string, number>()
  readonly #contents = new Map<string, Contents>()
  readonly #entryIds = new Map<KeyEntry | string, number>()
  #bytes = 0

  constructor({ completed, possible }: KeyPartition, budget: Budget, followsHints = false) {
    this.#budget = budget
    this.#possible = possible
    this.#hasRevisions = completed.every(({ outcome }) => outcome.revision > 0)
    this.completed = completed
      .map((operation) => ({ operation, rank: this.#hasRevisions ? rankOf(operation) : 0 }))
      .sort((a, b) => a.rank - b.rank || a.operation.callMs - b.operation.callMs)
      .map(({ operation }) => operation)
    const firsts: OkOperation[] = []
    for (const operation of this.completed.toReversed()) {
      const later = firsts.at(-1)
      firsts.push(later && later.returnMs < operation.returnMs ? later : operation)
    }
    this.firstToReturn = firsts.reverse()
    this.#seenRevisions = possible
      .filter(({ revision }) => revision > 0)
      .map(({ revision }) => revision)
      .sort((a, b) => a - b)
    const hinted = followsHints ? [...completed, ...possible.map(({ operation }) => operation)] : []
    this.#hints = hinted
      .map(({ hint }) => hint)
      .filter(isDefined)
      .sort((a, b) => a - b)
    this.candidates = this.#candidates()
    this.#numberOf({ contents: this.#contentsOf([]), revision: 0, position: 0 })
  }

  operationAt(index: number): Possible['operation'] {
    return this.completed[index] ?? this.#possibleAt(index).operation
  }

  stateOf(state: number): EntryLookup {
    const { entries } = this.#snapshotOf(state).contents
    return ({ key, isPrefix }) =>
      entries.slice(
        countBefore(entries, (entry) => entry.key < key),
        countBefore(entries, (entry) => entry.key <= key || (isPrefix === true && entry.key.startsWith(key))),
      )
  }

  bytes(): number {
    return this.#bytes
  }

  admitsPending(state: number): boolean {
    const { revision, position } = this.#snapshotOf(state)
    return !this.#hasRevisions || this.#leavesRoom(position, revision + 1)
  }

  step(state: number, { index }: Pick<CandidateOperation, 'index'>): number {
    const before = this.#snapshotOf(state)
    const { request, outcome, hint } = this.operationAt(index)
    const isHinted = !this.#hasRevisions && hint !== undefined && this.#hints.length > 0
    if (isHinted && hint !== this.#hints[before.position]) return illegal
    const revision = this.#hasRevisions ? this.#revisionAfter(before, index) : 0
    if (revision === undefined) return illegal
    this.#budget.spend(20)
    const isOk = outcome.type === 'ok'
    const written = isOk ? outcome.revision : this.#hasRevisions && this.#possibleAt(index).revision
    const effect = executeTransaction(request, this.stateOf(state), written || -1)
    const hasChanges = effect.changes.length > 0
    const isLegal = isOk ? fits(outcome, effect) : hasChanges || isHinted
    if (!isLegal) return illegal
    return this.#numberOf({
      contents: hasChanges
        ? this.#contentsOf(withChanges(before.contents.entries, effect.changes))
        : before.contents,
      revision,
      position: before.position + Number(isHinted || (this.#hasRevisions && isOk)),
    })
  }

  /** With revisions, the time of an operation is its place in their sequence. */
  #candidates(): readonly CandidateOperation[] {
    const completed = this.completed.map((operation, index) => {
      const { callMs, returnMs } = this.#hasRevisions ? { callMs: index, returnMs: index } : operation
      const isReadOnly = !this.#hasRevisions && !hasWritten(operation)
      return { index, kind: index, callMs, returnMs, isReadOnly, isOptional: false }
    })
    const kinds = new Map<string, number>()
    const pending = this.#possible.map(({ operation, revision }, at) => {
      const index = completed.length + at
      const text = JSON.stringify([operation.request, operation.hint, revision])
      const kind = kinds.get(text) ?? index
      kinds.set(text, kind)
      const callMs = this.#hasRevisions
        ? countBefore(this.firstToReturn, ({ returnMs }) => returnMs < operation.callMs)
        : operation.callMs
      return { index, kind, callMs, returnMs: Infinity, isReadOnly: false, isOptional: false }
    })
    return [...completed, ...pending]
  }

  /**
   * Undefined if the operation would take the revision of the next operation, or would skip the revision of
   * an unknown write that was observed.
   */
  #revisionAfter({ revision, position }: Snapshot, index: number): number | undefined {
    const nextSeen =
      this.#seenRevisions[countBefore(this.#seenRevisions, (seen) => seen <= revision)] ?? Infinity
    const stated = this.completed[index]?.outcome.revision
    if (stated !== undefined)
      return this.#leavesRoom(index, revision) && stated < nextSeen ? stated : undefined
    const seen = this.#possibleAt(index).revision
    const after = Math.max(revision + 1, seen)
    const fitsBeforeNextSeen = seen > 0 ? after <= nextSeen : after < nextSeen
    return this.#leavesRoom(position, after) && fitsBeforeNextSeen ? after : undefined
  }

  #leavesRoom(index: number, revision: number): boolean {
    const next = defined(this.completed[index], 'completed operation', index)
    return revision + Number(hasWritten(next)) <= next.outcome.revision
  }

  #possibleAt(index: number): Possible {
    return defined(this.#possible[index - this.completed.length], 'unknown write', index)
  }

  #snapshotOf(state: number): Snapshot {
    return defined(this.#snapshots[state], 'state', state)
  }

  #contentsOf(entries: readonly KeyEntry[]): Contents {
    this.#budget.spend(entries.length >> 1)
    const ids = entries.map((entry) => this.#entryIds.get(entry) ?? this.#idOf(entry))
    const text = ids.join()
    const known = this.#contents.get(text)
    if (known) return known
    const contents = { id: this.#contents.size, entries }
    this.#contents.set(text, contents)
    for (const [at, entry] of entries.entries()) this.#entryIds.set(entry, ids[at] ?? 0)
    this.#bytes += 400 + text.length + 8 * entries.length
    return contents
  }

  /** The other fields of an entry affect no response that is compared here. */
  #idOf({ key, value, modRevision, lease }: KeyEntry): number {
    const text = JSON.stringify([key, value, modRevision, lease])
    const id = this.#entryIds.get(text) ?? this.#entryIds.size
    this.#entryIds.set(text, id)
    return id
  }

  #numberOf(snapshot: Snapshot): number {
    const text = `${snapshot.contents.id} ${snapshot.revision} ${snapshot.position}`
    const known = this.#numbers.get(text)
    if (known !== undefined) return known
    this.#numbers.set(text, this.#snapshots.length)
    this.#bytes += 150
    return this.#snapshots.push(snapshot) - 1
  }
}

function fits(response: OkOutcome, effect: TransactionEffect): boolean {
  const isSame = (expected: readonly KeyEntry[], found: readonly KeyEntry[] = []): boolean =>
    expected.length === found.length &&
    expected.every(({ key, value, modRevision }, index) => {
      const entry = found[index]
      return (
        entry?.key === key && entry.value === value && (modRevision < 0 || entry.modRevision === modRevision)
      )
    })
  return (
    response.succeeded === effect.succeeded &&
    effect.results.every((entries, step) => isSame(entries, response.results[step]))
  )
}
