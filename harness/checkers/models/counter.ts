/** An integer. `add` returns nothing, and `increment` adds 1 and may return the new count. */
import { compare, type Exchange, isAbsent, isCompleted } from '../../history/model-operation.ts'
import { countBefore } from '../sorted.ts'
import { type CatalogModel, type Conflict, conflictOf } from './model.ts'

export type CounterInput =
  | { readonly type: 'read' | 'increment' }
  | { readonly type: 'add'; readonly value: number }

type Counted = Exchange<CounterInput>

/** @throws RangeError */
export function counter(initial: number = 0): CatalogModel<number, CounterInput, unknown> {
  if (!Number.isSafeInteger(initial)) throw new RangeError('a counter needs an integer as its initial value')
  return {
    inputFields: { read: [], increment: [], add: ['value'] },
    problemOf,
    init: () => initial,
    step: (count, input, output) => {
      const next = count + amountOf(input)
      return [input.type === 'add' || isAbsent(output) || output === next, next]
    },
    isReadOnly: (input) => amountOf(input) === 0,
    decide: (operations, count) =>
      findOutOfRange(operations, count, 1) ?? findOutOfRange(operations, count, -1),
  }
}

function amountOf(input: CounterInput): number {
  return input.type === 'add' ? input.value : Number(input.type === 'increment')
}

function problemOf(operation: Counted): string | undefined {
  const { input, output } = operation
  if (input.type !== 'add') {
    const needsCount = input.type === 'read' ? isCompleted(operation) : !isAbsent(output)
    return needsCount && !Number.isSafeInteger(output) ? 'needs an integer as its output' : undefined
  }
  if (!Number.isSafeInteger(input.value)) return 'needs an integer as its value'
  // Jepsen repeats the value in the completion.
  return typeof output === 'number' && output !== input.value
    ? 'is an add, which returns no count'
    : undefined
}

/**
 * Finds a count beyond all changes in the direction `sign` that had begun, less the others that had ended.
 */
function findOutOfRange(operations: readonly Counted[], initial: number, sign: 1 | -1): Conflict | undefined {
  const towards = operations.filter(({ input }) => sign * amountOf(input) > 0)
  const against = operations.filter(({ input }) => sign * amountOf(input) < 0)
  const [begun, ended] = [runningSum(towards, 'callMs'), runningSum(against, 'returnMs')]
  for (const operation of operations) {
    const { input, output, callMs, returnMs } = operation
    if (input.type === 'add' || typeof output !== 'number') continue
    const own = sign < 0 ? amountOf(input) : 0
    const bound = initial + own + begun((atMs) => atMs <= returnMs) + ended((atMs) => atMs < callMs)
    if (sign * output <= sign * bound) continue
    const earlier = against.filter((each) => each.returnMs < callMs)
    return conflictOf(`the count was at ${sign > 0 ? 'most' : 'least'} ${bound}`, [...earlier, operation])
  }
  return undefined
}

function runningSum(operations: readonly Counted[], time: 'callMs' | 'returnMs') {
  const sorted = operations.toSorted((a, b) => compare(a[time], b[time]))
  const sums = [0]
  for (const { input } of sorted) sums.push((sums.at(-1) ?? 0) + amountOf(input))
  return (isEarly: (atMs: number) => boolean): number =>
    sums[countBefore(sorted, (each) => isEarly(each[time]))] ?? 0
}
