/**
 * The definition of linearizability. Every order behind a "held" passes this check, whichever code has found
 * the order.
 */
import type { Interval } from '../../history/model-operation.ts'

/**
 * @param apply performs an operation on one copy of the object, and says whether its response is legal
 * @returns why `order` is no linearization of `operations`, if it is none
 */
export function orderFlawOf<Operation extends Interval>(
  order: readonly Operation[],
  operations: readonly Operation[],
  apply: (operation: Operation) => boolean,
): string | undefined {
  const left = new Set(operations)
  let nowMs = -Infinity
  for (const operation of order) {
    nowMs = Math.max(nowMs, operation.callMs)
    if (!left.delete(operation)) return 'repeats or invents an operation'
    if (operation.returnMs < nowMs) return 'contradicts real time'
    if (!apply(operation)) return 'has a response that the model refuses'
  }
  return [...left].some(({ returnMs }) => returnMs < Infinity) ? 'lacks a completed operation' : undefined
}
