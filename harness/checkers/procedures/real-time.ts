/** Questions about the times of operations that the decision procedures share. */
import { compareTimes, type Timed } from '../../history/model-operation.ts'
import { countBefore } from '../sorted.ts'

/** The first pair of `order` in which the later operation returned before the earlier one was called. */
export function findReversal<T extends Timed>(
  order: readonly T[],
): readonly [earlier: T, later: T] | undefined {
  let lastCalled: T | undefined
  for (const operation of order) {
    if (lastCalled && operation.returnMs < lastCalled.callMs) return [lastCalled, operation]
    if (!lastCalled || operation.callMs > lastCalled.callMs) lastCalled = operation
  }
  return undefined
}

export function firstToReturn<T extends Timed>(operations: readonly T[]): T {
  return operations.reduce((a, b) => (b.returnMs < a.returnMs ? b : a))
}

export function lastToBeCalled<T extends Timed>(operations: readonly T[]): T {
  return operations.reduce((a, b) => (b.callMs > a.callMs ? b : a))
}

/** The returned function finds the item with the highest score among those whose time is early enough. */
export function runningBest<T>(
  items: readonly T[],
  timeOf: (item: T) => number,
  scoreOf: (item: T) => number,
): (isEarly: (atMs: number) => boolean) => T | undefined {
  const records: T[] = []
  for (const item of items.toSorted((a, b) => compareTimes(timeOf(a), timeOf(b)))) {
    const best = records.at(-1)
    if (best === undefined || scoreOf(item) > scoreOf(best)) records.push(item)
  }
  return (isEarly) => records[countBefore(records, (item) => isEarly(timeOf(item))) - 1]
}
