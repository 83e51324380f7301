/**
 * Checks a history against the store's own log. Every response carries a revision, so no search is needed:
 *
 * 1. Each response matches the model at that revision, and each acknowledged write is in the log there.
 * 2. The order of revisions agrees with real time.
 * 3. Every other commit is a lease expiry, or belongs to a distinct request of unknown outcome.
 *
 * Together these imply strict serializability. Source: etcd's robustness tests.
 */
import { describeKeyChanges, describeEntry } from '../history/describe.ts'
import {
  type OkOutcome,
  type OkOperation,
  type KeyEntry,
  type History,
  hasWritten,
  isOk,
  mayWrite,
  type HistoryOperation,
  rankOf,
  steps,
} from '../history/history.ts'
import { areSameChanges, type TransactionEffect, executeTransaction, isSameEntry } from './transaction.ts'
import { addTo, countBefore } from './sorted.ts'
import type { Commit, StoreLog } from './store-log.ts'
import type { Violation } from './verdict.ts'

export function* checkWitness(history: History, log: StoreLog): Generator<Violation> {
  const completed = history.operations.filter(isOk)
  const writers = new Map<number, HistoryOperation>()
  for (const operation of completed) {
    const { revision } = operation.outcome
    if (hasWritten(operation)) {
      const other = writers.get(revision)
      if (other) yield violation(`two writes were acknowledged with revision ${revision}`, other, operation)
      writers.set(revision, operation)
    }
    const problem = revision <= log.endRevision && transactionProblem(operation, log)
    if (problem) yield violation(problem, operation)
  }
  for (const operation of history.operations) {
    const problem = localReadProblem(operation, log) ?? pageProblem(operation, log)
    if (problem) yield violation(problem, operation)
  }
  const frontier = frontierOf(completed)
  yield* checkRealTime(completed, frontier, log)
  yield* checkOrigins(
    log.commits.filter(({ revision }) => !writers.has(revision)),
    { history, log, frontier },
  )
  if (!history.isShared) yield* checkGaps(history, log)
}

function violation(message: string, ...operations: readonly HistoryOperation[]): Violation {
  const atMs = Math.max(...operations.map(({ returnMs }) => returnMs))
  return { checker: 'witness', message, atMs, operations: operations.map(({ id }) => id) }
}

function transactionProblem(operation: OkOperation, log: StoreLog): string | undefined {
  const { request, outcome } = operation
  const { revision } = outcome
  if (!hasWritten(operation))
    return responseProblem(outcome, executeTransaction(request, log.stateAt(revision), revision), revision)
  const effect = executeTransaction(request, log.stateAt(revision - 1), revision)
  const logged = log.commitAt(revision)?.changes ?? []
  const problem = responseProblem(outcome, effect, revision - 1)
  if (problem || areSameChanges(effect.changes, logged)) return problem
  return `an acknowledged write is not in the log: revision ${revision} should hold ${describeKeyChanges(effect.changes)}, and holds ${describeKeyChanges(logged)}`
}

function localReadProblem(
  { request, outcome, returnMs }: HistoryOperation,
  log: StoreLog,
): string | undefined {
  if (request.type !== 'local-read') return undefined
  if (outcome.type !== 'ok') {
    const isKept = request.revision !== undefined && request.revision >= log.compactedAtMost(returnMs)
    return outcome.code === 'compacted' && isKept
      ? `revision ${request.revision} was rejected as compacted, but no later revision had been compacted`
      : undefined
  }
  const revision = request.revision ?? outcome.revision
  if (revision > log.endRevision) return undefined
  return responseProblem(
    outcome,
    executeTransaction(steps(request.get), log.stateAt(revision), revision),
    revision,
  )
}

function pageProblem({ request, outcome }: HistoryOperation, log: StoreLog): string | undefined {
  if (outcome.type !== 'ok' || !outcome.page) return undefined
  const isLocal = request.type === 'local-read'
  const keys = isLocal ? request.get : request.type === 'txn' && request.success[0]
  const revision = (isLocal && request.revision) || outcome.revision
  if (!keys || revision > log.endRevision) return undefined
  const { count, more } = outcome.page
  const { length } = log.stateAt(revision)(keys)
  if (count === length && more === length > (outcome.results[0]?.length ?? 0)) return undefined
  return `a response has count ${count} and more ${more} where the log at revision ${revision} has ${length} keys`
}

function responseProblem(
  response: OkOutcome,
  effect: TransactionEffect,
  revision: number,
): string | undefined {
  if (response.succeeded !== effect.succeeded)
    return `a transaction took the wrong branch: at revision ${revision} its guards ${effect.succeeded ? 'hold' : 'do not hold'}`
  if (response.results.length !== effect.results.length)
    return `${effect.results.length} steps got ${response.results.length} results`
  for (const [step, expected] of effect.results.entries()) {
    const found = response.results[step] ?? []
    if (found.length === expected.length && found.every((entry, at) => isSameEntry(entry, expected[at])))
      continue
    const whole = (entries: readonly KeyEntry[]): string => entries.map(describeEntry).join(', ') || 'nothing'
    return `a response has ${whole(found)} where the log at revision ${revision} has ${whole(expected)}`
  }
  return undefined
}

/** The operations that returned with a higher rank than all earlier ones, sorted by both time and rank. */
function frontierOf(completed: readonly OkOperation[]): readonly OkOperation[] {
  const frontier: OkOperation[] = []
  let highest = -1
  for (const operation of completed.toSorted((a, b) => a.returnMs - b.returnMs)) {
    const rank = rankOf(operation)
    if (rank > highest) frontier.push(operation)
    highest = Math.max(highest, rank)
  }
  return frontier
}

function* checkRealTime(
  completed: readonly OkOperation[],
  frontier: readonly OkOperation[],
  log: StoreLog,
): Generator<Violation> {
  for (const operation of completed) {
    const { revision } = operation.outcome
    const earlier = frontier[countBefore(frontier, ({ returnMs }) => returnMs < operation.callMs) - 1]
    const next = log.commitAt(hasWritten(operation) ? revision : revision + 1)
    if (earlier && rankOf(earlier) > rankOf(operation)) {
      yield violation(
        `a request was served at revision ${revision}, though another had returned with revision ${earlier.outcome.revision} before it began`,
        earlier,
        operation,
      )
    } else if (next && next.seenMs < operation.callMs) {
      yield violation(
        `a request was served at revision ${revision}, though a watch had delivered revision ${next.revision} before it began`,
        operation,
      )
    }
  }
}

/** Matches each unacknowledged commit to a distinct request that explains it. */
function* checkOrigins(
  commits: readonly Commit[],
  {
    history,
    log,
    frontier,
  }: { readonly history: History; readonly log: StoreLog; readonly frontier: readonly OkOperation[] },
): Generator<Violation> {
  const unknown = byWrittenValue(history.operations.filter(({ outcome }) => outcome.type === 'unknown'))
  const valueOf = ({ changes }: Commit): string | undefined =>
    changes.find(({ entry }) => entry)?.entry?.value
  const explains = (
    { request, callMs }: HistoryOperation,
    { revision, changes, seenMs }: Commit,
  ): boolean => {
    const firstToKnow = frontier[countBefore(frontier, ({ outcome }) => outcome.revision < revision)]
    if (request.type !== 'txn' || callMs > Math.min(seenMs, firstToKnow?.returnMs ?? seenMs)) return false
    return areSameChanges(executeTransaction(request, log.stateAt(revision - 1), revision).changes, changes)
  }
  // Deletes carry no value, so several may fit one commit: this is Kuhn's bipartite matching.
  const matched = new Map<HistoryOperation, Commit>()
  const match = (commit: Commit, tried: Set<HistoryOperation>): boolean => {
    const fitting = (unknown.get(valueOf(commit)) ?? []).filter((operation) => explains(operation, commit))
    const isFreed = (operation: HistoryOperation): boolean => {
      const rival = matched.get(operation)
      return !tried.has(operation) && rival !== undefined && match(rival, tried.add(operation))
    }
    const chosen = fitting.find((operation) => !matched.has(operation)) ?? fitting.find(isFreed)
    if (chosen) matched.set(chosen, commit)
    return chosen !== undefined
  }
  for (const commit of commits) {
    if (leaseEndedBy(commit, log) !== undefined || match(commit, new Set())) continue
    const value = valueOf(commit)
    const suspects = value === undefined ? [] : (byWrittenValue(history.operations).get(value) ?? [])
    const message = `revision ${commit.revision} holds ${describeKeyChanges(commit.changes)}, which no request accounts for: it was rejected, applied twice, or never requested`
    yield { ...violation(message, ...suspects), atMs: commit.seenMs }
  }
}

/** Indexes transactions by the values that they may put. Delete-only branches are under `undefined`. */
function byWrittenValue(
  operations: readonly HistoryOperation[],
): ReadonlyMap<string | undefined, readonly HistoryOperation[]> {
  const index = new Map<string | undefined, HistoryOperation[]>()
  for (const operation of operations) {
    if (operation.request.type !== 'txn') continue
    for (const branch of [operation.request.success, operation.request.failure]) {
      const values = new Set(branch.filter((step) => step.type === 'put').map((step) => step.value))
      for (const value of values) addTo(index, value, operation)
      if (values.size === 0 && mayWrite(steps(...branch))) addTo(index, undefined, operation)
    }
  }
  return index
}

/** The lease whose keys a commit deletes, if it does nothing else. `leases.ts` checks such commits. */
export function leaseEndedBy({ revision, changes }: Commit, log: StoreLog): string | undefined {
  if (changes.some(({ entry }) => entry)) return undefined
  const [first, ...others] = changes.map((change) => log.stateAt(revision - 1)(change)[0]?.lease)
  return others.every((lease) => lease === first) ? first : undefined
}

function* checkGaps(history: History, log: StoreLog): Generator<Violation> {
  let last = history.startRevision
  for (const { revision, seenMs } of log.commits) {
    if (revision !== last + 1)
      yield { ...violation(`the log jumps from revision ${last} to ${revision}`), atMs: seenMs }
    last = revision
  }
}
