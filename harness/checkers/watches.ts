/**
 * Checks that each watch delivers exactly the log's changes to its keys from its start revision: in order,
 * once, in whole revisions, with correct previous values, and without premature progress notifications. The
 * log is merged from one watch per member, so this also checks that the members agree. Source: etcd's "API
 * guarantees".
 */
import { describeKeyChanges, describeEntry, describeKeys } from '../history/describe.ts'
import {
  type KeyChange,
  selectsKey,
  type Delivery,
  type History,
  type KeySelector,
  type WatchRecord,
} from '../history/history.ts'
import { areSameChanges, isSameEntry } from './transaction.ts'
import { countBefore } from './sorted.ts'
import { type StoreLog, splitByRevision } from './store-log.ts'
import type { Violation } from './verdict.ts'

/** At most one violation for each watch. */
export function* checkWatches(history: History, log: StoreLog): Generator<Violation> {
  for (const watch of history.watches) {
    const found = firstProblem(watch, log)
    if (!found) continue
    const message = `${watch.client}'s watch of ${describeKeys(watch.keys)} from revision ${watch.startRevision} ${found.problem}`
    yield { checker: 'watches', message, atMs: found.atMs, operations: [] }
  }
}

function firstProblem(
  { keys, startRevision, deliveries, error }: WatchRecord,
  log: StoreLog,
): { readonly problem: string; readonly atMs: number } | undefined {
  let reached = startRevision - 1
  for (const delivery of deliveries) {
    const problem = orderProblem(delivery, reached) ?? contentProblem(delivery, { keys, reached, log })
    if (problem) return { problem, atMs: delivery.atMs }
    reached = Math.max(reached, delivery.revision)
  }
  if (error?.code === 'compacted' && reached >= log.compactedAtMost(error.atMs))
    return {
      problem: `ended as compacted after revision ${reached}, but no later revision had been compacted`,
      atMs: error.atMs,
    }
  return undefined
}

function orderProblem(delivery: Delivery, reached: number): string | undefined {
  let last = reached
  for (const { revision } of delivery.changes) {
    if (revision <= reached || revision < last)
      return `delivered revision ${revision} after it had reached ${last}`
    if (revision > delivery.revision)
      return `delivered revision ${revision} in a batch that ends at ${delivery.revision}`
    last = revision
  }
  return undefined
}

function contentProblem(
  delivery: Delivery,
  { keys, reached, log }: { readonly keys: KeySelector; readonly reached: number; readonly log: StoreLog },
): string | undefined {
  const upTo = (last: number): number => countBefore(log.commits, ({ revision }) => revision <= last)
  const delivered = splitByRevision(delivery.changes).filter(({ revision }) => revision <= log.endRevision)
  let next = 0
  for (const commit of log.commits.slice(upTo(reached), upTo(delivery.revision))) {
    const expected = commit.changes.filter(({ key }) => selectsKey(keys, key))
    if (expected.length === 0) continue
    const found = delivered[next]
    if (!found || found.revision > commit.revision)
      return `skipped revision ${commit.revision}: ${describeKeyChanges(expected)}`
    if (found.revision < commit.revision) break
    if (!areSameChanges(found.changes, expected))
      return `delivered ${describeKeyChanges(found.changes)} at revision ${commit.revision}, where another delivered ${describeKeyChanges(expected)}`
    const wrong = found.changes.find((change) => !hasRightPrevious(change, log, delivery.atMs))
    if (wrong)
      return `incorrectly reported that revision ${wrong.revision} of ${wrong.key} replaced ${describeEntry(wrong.previous)}`
    next += 1
  }
  const extra = delivered[next]
  return (
    extra &&
    `delivered ${describeKeyChanges(extra.changes)} at revision ${extra.revision}, where the log has nothing for it`
  )
}

/**
 * Whether the change has the right previous entry. That entry may be missing if it may have been compacted.
 */
function hasRightPrevious(change: KeyChange, log: StoreLog, atMs: number): boolean {
  if (isSameEntry(change.previous, log.stateAt(change.revision - 1)(change)[0])) return true
  return !change.previous && change.revision <= log.compactedAtMost(atMs)
}
