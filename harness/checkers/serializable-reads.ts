/**
 * Presents serializable reads as linearizable ones, to show what the weaker guarantee costs.
 *
 * A member that is slightly behind reports an old revision even for a key that has not changed since. No
 * client is misled by that, so each read gets the newest revision that real time demands and at which its
 * result was still true. Only a read that has missed a change of its own keys then contradicts the rest.
 */
import { selectsKey, type History, type HistoryOperation, type ReadMode, steps } from '../history/history.ts'
import { countBefore } from './sorted.ts'
import { storeLogOf } from './store-log.ts'

/** The operations that must be linearizable in a run with this kind of reads. */
export function judgedOperations(history: History, reads: ReadMode | undefined): readonly HistoryOperation[] {
  const { operations } = history
  if (reads !== 'serializable') return operations
  const log = storeLogOf(history)
  let newest = 0
  const returned = operations
    .toSorted((a, b) => a.returnMs - b.returnMs)
    .map(({ returnMs, outcome }) => {
      if (outcome.type === 'ok') newest = Math.max(newest, outcome.revision)
      return { returnMs, newest }
    })
  const upTo = (last: number): number => countBefore(log.commits, ({ revision }) => revision <= last)
  return operations.map((operation) => {
    const { request, outcome, callMs } = operation
    if (request.type !== 'local-read' || request.revision || outcome.type !== 'ok') return operation
    const due = returned[countBefore(returned, ({ returnMs }) => returnMs < callMs) - 1]?.newest ?? 0
    if (due > log.endRevision) return operation
    const missed = log.commits
      .slice(upTo(outcome.revision), upTo(due))
      .find(({ changes }) => changes.some(({ key }) => selectsKey(request.get, key)))
    const revision = missed ? missed.revision - 1 : Math.max(outcome.revision, due)
    return { ...operation, request: steps(request.get), outcome: { ...outcome, revision } }
  })
}
