/** Describes how far a history of the store can be linearized before one operation, for its report. */
import type { Linearization } from '../../trace/trace.ts'
import { describeEntries } from '../history/describe.ts'
import { covers, type Entry, type Operation, rankOf } from '../history/history.ts'
import { furthestOrder } from './linearizable.ts'
import { execute, type State } from './model.ts'
import { type Partition, partitionsOf, partsOf } from './partition.ts'

/** The states show only the keys of the operation `id`. Undefined if that operation had no response. */
export function longestOrder(operations: readonly Operation[], id: number): Linearization | undefined {
  const isStuck = (operation: Operation): boolean => operation.id === id
  const partition = partitionsOf(operations).find(({ completed }) => completed.some(isStuck))
  const stuck = partition?.completed.find(isStuck)
  if (!partition || !stuck) return undefined
  const parts = partsOf(stuck)
  const entries = new Map<string, Entry>()
  const state: State = (keys) =>
    [...entries.values()].filter(({ key }) => covers(keys, key)).sort((a, b) => (a.key < b.key ? -1 : 1))
  const stateText = (): string => describeEntries(state({ key: '', isPrefix: true }))
  const order: Linearization['order'][number][] = []
  for (const { operation, changes } of furthestOrder(withoutLateOperations(partition))) {
    if (operation.callMs > stuck.returnMs || isStuck(operation)) break
    const own = changes.filter(({ key }) => parts.some((part) => covers(part, key)))
    for (const { key, entry } of own) {
      if (entry) entries.set(key, entry)
      else entries.delete(key)
    }
    order.push(own.length > 0 ? [operation.id, stateText()] : [operation.id])
  }
  const [expected, found] = [execute(stuck.request, state, stuck.outcome.revision), stuck.outcome].map(
    ({ succeeded, results }) =>
      [succeeded ? 'ok' : 'else', ...results.filter(({ length }) => length > 0).map(describeEntries)].join(
        ' ',
      ),
  )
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
function withoutLateOperations(partition: Partition): Partition {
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
