/** Describes how far a history of the store can be linearized before one operation, for its report. */
import type { Linearization } from '../../lib/trace/trace.ts'
import { describeEntries } from '../history/describe.ts'
import { type HistoryOperation, rankOf } from '../history/history.ts'
import { Budget } from './engine/budget.ts'
import { findOrder } from './engine/search.ts'
import { areSameKeyEntries, selectedEntriesOf, limitsFor } from './linearizable.ts'
import { StoreSpace } from './store-space.ts'
import { executeTransaction } from './transaction.ts'
import { type KeyPartition, partitionsOf, keySelectorsOf } from './partition.ts'

/**
 * The states show only the keys of the operation `id`. Undefined if it had no response, or the search gives
 * up.
 */
export function longestOrder(operations: readonly HistoryOperation[], id: number): Linearization | undefined {
  const isStuck = (operation: HistoryOperation): boolean => operation.id === id
  const partition = partitionsOf(operations).find(({ completed }) => completed.some(isStuck))
  const stuck = partition?.completed.find(isStuck)
  if (!partition || !stuck) return undefined
  const parts = keySelectorsOf(stuck)
  const budget = new Budget(limitsFor(operations))
  const space = new StoreSpace(withoutLateOperations(partition), budget)
  const search = budget.attempt(findOrder(space, budget), Infinity)
  if (!search?.isLongest) return undefined
  let state = space.stateOf(0)
  const order: Linearization['order'][number][] = []
  for (const placed of search.order) {
    const operation = space.operationAt(placed.index)
    if (operation.callMs > stuck.returnMs || isStuck(operation)) break
    const before = selectedEntriesOf(parts, state)
    state = space.stateOf(placed.state)
    const after = selectedEntriesOf(parts, state)
    order.push(areSameKeyEntries(before, after) ? [operation.id] : [operation.id, describeEntries(after)])
  }
  const describe = ({ succeeded, results }: Pick<typeof stuck.outcome, 'succeeded' | 'results'>): string => {
    const entries = results.filter(({ length }) => length > 0).map(describeEntries)
    return [succeeded ? 'ok' : 'else', ...entries].join(' ')
  }
  const expected = describe(executeTransaction(stuck.request, state, stuck.outcome.revision))
  const found = describe(stuck.outcome)
  const why =
    expected === found
      ? `its revision, ${stuck.outcome.revision}, does not follow those of the operations above`
      : `in this state the model responds "${expected}", and the client got "${found}"`
  return {
    initialState: '[]',
    order,
    stuck: id,
    reason: `It cannot be next: ${why}. No other place between its call and its return gives a longer order.`,
  }
}

/** Leaves out each operation that began after one with a later revision had returned. No order has both. */
function withoutLateOperations(partition: KeyPartition): KeyPartition {
  if (partition.completed.some(({ outcome }) => outcome.revision === 0)) return partition
  let firstReturnMs = Infinity
  const completed = partition.completed
    .toSorted((a, b) => rankOf(b) - rankOf(a) || b.callMs - a.callMs)
    .filter(({ callMs, returnMs }) => {
      firstReturnMs = Math.min(firstReturnMs, returnMs)
      return callMs <= firstReturnMs
    })
  return { ...partition, completed }
}
