/**
 * Functions on lists and on lists as sets.
 *
 * Source: k8s.io/apiserver pkg/cel/library/lists.go; cel-go ext/lists.go, ext/sets.go.
 */
import { CelError, noSuchOverload } from '../errors.ts'
import { globalFunction, isOfType, memberFunction } from '../function-table.ts'
import type { CallCost, Overload } from '../function-table.ts'
import { calculate, compareLoosely, isEqual, isIn, isOrderable, sortedBy } from '../operations.ts'
import { listCost, celSizeOf } from '../runtime-cost.ts'
import { Duration } from '../time.ts'
import { type CelType, parseType } from '../types.ts'
import { CelList, Uint } from '../values.ts'
import type { CelValue } from '../values.ts'
import { contentCost, intArgument, listArgument } from './arguments.ts'

/** The cost of a call that builds a list, before that of the items. */
const allocationCost = 1 + listCost

const scanning: Pick<Overload, 'cost' | 'work'> = {
  cost: ([list]) => contentCost(list),
  work: ([list]) => celSizeOf(list),
}
const perResultItem: CallCost = (_, result) => allocationCost + (result === undefined ? 0 : celSizeOf(result))

/** In the worst case, every pair of items is compared. */
function perPair(passes: number): CallCost {
  return ([a, b]) => 1 + passes * celSizeOf(a) * celSizeOf(b)
}

/** The cost of sorting a list, or of finding its distinct items. */
export function selfComparisonCost(list: CelValue | undefined): number {
  const first = list instanceof CelList ? list.at(0) : undefined
  const factor = typeof first === 'string' || first instanceof Uint8Array ? 2.1 : 2
  return allocationCost + Math.floor(celSizeOf(list) ** 2 * factor)
}

/** Kubernetes charges for sorting only if its checker has chosen one overload, which `dyn` prevents. */
const sortCost: CallCost = ([list], _, [type]) =>
  type?.kind === 'list' && type.element.kind !== 'dyn' ? selfComparisonCost(list) : 1

/** A negative depth is an error, and has a negative cost. */
const flattenCost: CallCost = ([list, depth = 1n]) =>
  allocationCost + (typeof depth === 'bigint' ? Number(depth) * celSizeOf(list) : 0)

function orderableItems(value: CelValue | undefined): readonly CelValue[] {
  const items = [...listArgument(value)]
  if (!items.every(isOrderable)) throw noSuchOverload()
  return items
}

function isSorted(items: readonly CelValue[]): boolean {
  return items.every((item, index) => index === 0 || compareLoosely(items[index - 1] ?? null, item) <= 0)
}

function extreme(name: string, sign: 1 | -1): (value: CelValue | undefined) => CelValue {
  return (value) => {
    const [first, ...rest] = orderableItems(value)
    if (first === undefined) throw new CelError(`${name} called on empty list`)
    return rest.reduce((best, item) => (compareLoosely(item, best) * sign > 0 ? item : best), first)
  }
}

const zeros: readonly (readonly [CelType, CelValue])[] = [
  [parseType('int'), 0n],
  [parseType('uint'), new Uint(0n)],
  [parseType('double'), 0],
  [parseType('duration'), new Duration(0n)],
]

/** The first item decides the type of the sum. `declaredZero` is the sum of an empty list. */
function sum(list: CelList, declaredZero: CelValue): CelValue {
  const first = list.at(0)
  if (first === undefined) return declaredZero
  const zero = zeros.find(([type]) => isOfType(first, type))?.[1]
  if (zero === undefined) throw noSuchOverload()
  return [...list].reduce((total, item) => calculate('+', total, item), zero)
}

function find(list: CelList, wanted: CelValue | undefined, isLast: boolean): bigint {
  const items = [...list]
  const test = (item: CelValue): boolean => isEqual(item, wanted ?? null)
  return BigInt(isLast ? items.findLastIndex(test) : items.findIndex(test))
}

function sorted(list: CelList): CelList {
  const items = [...list]
  return list.size === 0 ? list : CelList.of(sortedBy(items, items))
}

function distinct(list: CelList): CelList {
  if (list.size === 0) return list
  const kept: CelValue[] = []
  for (const item of list) if (!kept.some((other) => isEqual(other, item))) kept.push(item)
  return CelList.of(kept)
}

function flatten(list: CelList, depth: number): CelValue[] {
  if (depth < 0) throw new CelError('level must be non-negative')
  return Array.from(list).flatMap((item) =>
    item instanceof CelList && depth > 0 ? flatten(item, depth - 1) : [item],
  )
}

const flattenOnce: Pick<Overload, 'run' | 'cost'> = {
  run: (list) => CelList.of(flatten(listArgument(list), 1)),
  cost: flattenCost,
}

function slice(list: CelList, start: bigint, end: bigint): CelList {
  if (start < 0n || end < 0n)
    throw new CelError(`cannot slice(${start}, ${end}), negative indexes not supported`)
  if (start > end)
    throw new CelError(`cannot slice(${start}, ${end}), start index must be less than or equal to end index`)
  if (end > BigInt(list.size))
    throw new CelError(`cannot slice(${start}, ${end}), list is length ${list.size}`)
  return CelList.of([...list].slice(Number(start), Number(end)))
}

function range(count: bigint): CelList {
  return CelList.of(Array.from({ length: Math.max(0, Number(count)) }, (_, index) => BigInt(index)))
}

const isSubset = (part: CelList, whole: CelList): boolean => [...part].every((item) => isIn(item, whole))

const kubernetes: readonly Overload[] = [
  memberFunction('isSorted', {
    parameters: 'list(A)',
    result: 'bool',
    run: (list) => isSorted(orderableItems(list)),
    ...scanning,
  }),
  ...zeros.map(([{ kind }, zero]) =>
    memberFunction('sum', {
      parameters: `list(${kind})`,
      result: kind,
      run: (list) => sum(listArgument(list), zero),
      ...scanning,
    }),
  ),
  memberFunction('min', { parameters: 'list(A)', result: 'A', run: extreme('min', -1), ...scanning }),
  memberFunction('max', { parameters: 'list(A)', result: 'A', run: extreme('max', 1), ...scanning }),
  memberFunction('indexOf', {
    parameters: 'list(A), A',
    result: 'int',
    run: (list, item) => find(listArgument(list), item, false),
    ...scanning,
  }),
  memberFunction('lastIndexOf', {
    parameters: 'list(A), A',
    result: 'int',
    run: (list, item) => find(listArgument(list), item, true),
    ...scanning,
  }),
]

const general: readonly Overload[] = [
  memberFunction('distinct', {
    parameters: 'list(A)',
    result: 'list(A)',
    run: (list) => distinct(listArgument(list)),
    cost: ([list]) => selfComparisonCost(list),
  }),
  memberFunction('flatten', { parameters: 'list(list(A))', result: 'list(A)', ...flattenOnce }),
  memberFunction('flatten', { parameters: 'list(A)', result: 'list(dyn)', ...flattenOnce, isLegacy: true }),
  memberFunction('flatten', {
    parameters: 'list(A), int',
    result: 'list(dyn)',
    run: (list, depth) => CelList.of(flatten(listArgument(list), Number(intArgument(depth)))),
    cost: flattenCost,
    work: ([list]) => celSizeOf(list),
  }),
  memberFunction('reverse', {
    parameters: 'list(A)',
    result: 'list(A)',
    run: (list) => CelList.of([...listArgument(list)].reverse()),
    cost: perResultItem,
    work: ([list]) => celSizeOf(list),
  }),
  memberFunction('slice', {
    parameters: 'list(A), int, int',
    result: 'list(A)',
    run: (list, start, end) => slice(listArgument(list), intArgument(start), intArgument(end)),
    cost: perResultItem,
    work: ([list]) => celSizeOf(list),
  }),
  // With an overload for each type, the result for an untyped list is untyped too. Kubernetes lacks the last
  // one.
  ...'int uint double bool duration timestamp string bytes A'.split(' ').map((type) =>
    memberFunction('sort', {
      parameters: `list(${type})`,
      result: `list(${type})`,
      run: (list) => sorted(listArgument(list)),
      cost: sortCost,
      work: ([list]) => Math.ceil(celSizeOf(list) * Math.log2(1 + celSizeOf(list))),
    }),
  ),
  globalFunction('lists.range', {
    parameters: 'int',
    result: 'list(int)',
    run: (count) => range(intArgument(count)),
    cost: ([count]) => allocationCost + (typeof count === 'bigint' ? Math.max(0, Number(count)) : 1),
  }),
]

const sets: readonly Overload[] = [
  globalFunction('sets.contains', {
    parameters: 'list(A), list(A)',
    result: 'bool',
    run: (whole, part) => isSubset(listArgument(part), listArgument(whole)),
    cost: perPair(1),
  }),
  globalFunction('sets.equivalent', {
    parameters: 'list(A), list(A)',
    result: 'bool',
    run: (a, b) => isSubset(listArgument(a), listArgument(b)) && isSubset(listArgument(b), listArgument(a)),
    cost: perPair(2),
  }),
  globalFunction('sets.intersects', {
    parameters: 'list(A), list(A)',
    result: 'bool',
    run: (a, b) => [...listArgument(a)].some((item) => isIn(item, listArgument(b))),
    cost: perPair(1),
  }),
]

export const listLibrary: readonly Overload[] = [...kubernetes, ...general, ...sets]
