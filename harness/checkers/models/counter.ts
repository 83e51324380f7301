/**
 * An integer. `add` returns nothing, and `increment` adds 1 and may return the new count. A read of null
 * means 0, as from a counter that does not exist yet.
 */
import {
  byCall,
  byReturn,
  compareTimes,
  type ValidOperation,
  isAbsent,
  isCompleted,
} from '../../history/model-operation.ts'
import { countBefore } from '../sorted.ts'
import { type CatalogModel, type Conflict, conflictOf } from './model.ts'

export type CounterInput =
  { readonly type: 'read' | 'increment' } | { readonly type: 'add'; readonly value: number }

type Counted = ValidOperation<CounterInput>

/** @throws RangeError */
export function counter(initial: number = 0): CatalogModel<number, CounterInput, unknown> {
  if (!Number.isSafeInteger(initial)) throw new RangeError('a counter needs an integer as its initial value')
  return {
    inputFields: { read: [], increment: [], add: ['value'] },
    initial,
    remark: "It tests linearizability, whereas Jepsen's counter tests only the bounds of each read.",
    problemOf,
    init: () => initial,
    step: (count, input, output) => {
      const next = count + amountOf(input)
      return [(countAfter(input, output) ?? next) === next, next]
    },
    isReadOnly: (input) => amountOf(input) === 0,
    stateAfter: countAfter,
    decide: (operations, count) =>
      findOutOfRange(operations, count, 1) ??
      findOutOfRange(operations, count, -1) ??
      findLostChange(operations, count, 1) ??
      findLostChange(operations, count, -1) ??
      findRepeatedCount(operations),
  }
}

function amountOf(input: CounterInput): number {
  return input.type === 'add' ? input.value : Number(input.type === 'increment')
}

/** The count that a response reports. */
function countAfter({ type }: CounterInput, output: unknown): number | undefined {
  if (type === 'read' && output === null) return 0
  return type !== 'add' && typeof output === 'number' ? output : undefined
}

function problemOf(operation: Counted): string | undefined {
  const { input, output } = operation
  if (input.type !== 'add') {
    const needsCount = input.type === 'read' ? isCompleted(operation) && output !== null : !isAbsent(output)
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
  const begun = runningSum(towards, 'callMs')
  const ended = runningSum(against, 'returnMs')
  for (const operation of operations) {
    const { input, output, callMs, returnMs } = operation
    const count = countAfter(input, output)
    if (count === undefined) continue
    const own = sign < 0 ? amountOf(input) : 0
    const bound = initial + own + begun((atMs) => atMs <= returnMs) + ended((atMs) => atMs < callMs)
    if (sign * count <= sign * bound) continue
    const earlier = against.filter((each) => each.returnMs < callMs)
    return conflictOf(`the count was at ${sign > 0 ? 'most' : 'least'} ${bound}`, [...earlier, operation])
  }
  return undefined
}

/**
 * Finds a count that lacks changes which an earlier count included. The total of the changes in the direction
 * `sign` never shrinks, and each count gives a lower and an upper bound of that total.
 */
function findLostChange(operations: readonly Counted[], initial: number, sign: 1 | -1): Conflict | undefined {
  const against = operations.filter(({ input }) => sign * amountOf(input) < 0)
  const begun = runningSum(against, 'callMs')
  const ended = runningSum(against, 'returnMs')
  const returned = operations.filter(isCompleted).sort(byReturn)
  /** The response with the highest lower bound so far, and the changes that certainly followed it. */
  let evidence: Counted[] = []
  let totalMin = -Infinity
  let returnedCount = 0
  for (const later of returned.toSorted(byCall)) {
    for (let earlier = returned[returnedCount]; earlier && earlier.returnMs < later.callMs;) {
      const { input, output, callMs } = earlier
      if (sign * amountOf(input) > 0 && callMs > (evidence[0]?.returnMs ?? Infinity)) {
        totalMin += sign * amountOf(input)
        evidence.push(earlier)
      }
      const bound = sign * ((countAfter(input, output) ?? NaN) - initial - ended((atMs) => atMs < callMs))
      if (bound > totalMin) {
        totalMin = bound
        evidence = [earlier]
      }
      earlier = returned[++returnedCount]
    }
    const count = countAfter(later.input, later.output) ?? NaN
    const totalMax = sign * (count - initial - begun((atMs) => atMs <= later.returnMs))
    if (!(totalMax < totalMin + Math.max(0, sign * amountOf(later.input)))) continue
    const before = against.filter(({ returnMs }) => returnMs < (evidence[0]?.callMs ?? -Infinity))
    const reason = `the count is too ${sign > 0 ? 'low' : 'high'} after an earlier one, whichever of the other operations took effect`
    return conflictOf(reason, [...before, ...evidence, later])
  }
  return undefined
}

/** Finds two increments that return the same count, although nothing lowers the counter. */
function findRepeatedCount(operations: readonly Counted[]): Conflict | undefined {
  if (operations.some(({ input }) => amountOf(input) < 0)) return undefined
  const byCount = new Map<unknown, Counted>()
  for (const operation of operations) {
    const { input, output } = operation
    if (input.type !== 'increment' || isAbsent(output)) continue
    if (byCount.has(output))
      return conflictOf('two increments returned the same count', [byCount.get(output), operation])
    byCount.set(output, operation)
  }
  return undefined
}

function runningSum(operations: readonly Counted[], time: 'callMs' | 'returnMs') {
  const sorted = operations.toSorted((a, b) => compareTimes(a[time], b[time]))
  const sums = [0]
  for (const { input } of sorted) sums.push((sums.at(-1) ?? 0) + amountOf(input))
  return (isEarly: (atMs: number) => boolean): number =>
    sums[countBefore(sorted, (each) => isEarly(each[time]))] ?? 0
}
