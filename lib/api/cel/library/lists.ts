/**
 * Functions on lists and on lists as sets.
 *
 * Source: k8s.io/apiserver pkg/cel/library/lists.go; cel-go ext/lists.go, ext/sets.go.
 */
import { CelError } from '../errors.ts'
import { globalFunction, memberFunction } from '../function-table.ts'
import type { CallCost, Overload } from '../function-table.ts'
import { calculate, compare, isEqual, isIn } from '../operations.ts'
import { Duration } from '../time.ts'
import { CelList, Uint } from '../values.ts'
import type { CelValue } from '../values.ts'
import { intOf, listOf } from './arguments.ts'

const perItem: CallCost = ([list]) => Math.max(1, listOf(list).size)
/** In the worst case, every pair of items is compared. */
const perPair: CallCost = ([a, b]) => Math.max(1, listOf(a).size * listOf(b).size)

function isSorted(list: CelList): boolean {
  for (let i = 1; i < list.size; i += 1) {
    if (compare(list.at(i - 1) ?? null, list.at(i) ?? null) > 0) return false
  }
  return true
}

function extreme(name: string, sign: 1 | -1): (value: CelValue | undefined) => CelValue {
  return (value) => {
    const [first, ...rest] = listOf(value)
    if (first === undefined) throw new CelError(`${name} called on empty list`)
    return rest.reduce((best, item) => (compare(item, best) * sign > 0 ? item : best), first)
  }
}

const zeros: readonly (readonly [string, CelValue])[] = [
  ['int', 0n],
  ['uint', new Uint(0n)],
  ['double', 0],
  ['duration', new Duration(0n)],
]

/** The sum of an empty list is an int, because the element type is unknown at runtime. */
function sum(value: CelValue | undefined): CelValue {
  const [first, ...rest] = listOf(value)
  return rest.reduce((total, item) => calculate('+', total, item), first ?? 0n)
}

function find(list: CelList, wanted: CelValue | undefined, isLast: boolean): bigint {
  const items = [...list]
  const test = (item: CelValue): boolean => isEqual(item, wanted ?? null)
  return BigInt(isLast ? items.findLastIndex(test) : items.findIndex(test))
}

function distinct(list: CelList): CelList {
  const kept: CelValue[] = []
  for (const item of list) if (!kept.some((other) => isEqual(other, item))) kept.push(item)
  return CelList.of(kept)
}

function flatten(list: CelList, depth: number): CelValue[] {
  return Array.from(list).flatMap((item) =>
    item instanceof CelList && depth > 0 ? flatten(item, depth - 1) : [item],
  )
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

const rangeMax = 100_000n

function range(count: bigint): CelList {
  if (count > rangeMax) throw new CelError(`lists.range: ${count} is too large`)
  return CelList.of(Array.from({ length: Math.max(0, Number(count)) }, (_, index) => BigInt(index)))
}

const isSubset = (part: CelList, whole: CelList): boolean => [...part].every((item) => isIn(item, whole))

const kubernetes: readonly Overload[] = [
  memberFunction('isSorted', {
    parameters: 'list(A)',
    result: 'bool',
    run: (list) => isSorted(listOf(list)),
    cost: perItem,
  }),
  ...zeros.map(([type]) =>
    memberFunction('sum', { parameters: `list(${type})`, result: type, run: sum, cost: perItem }),
  ),
  memberFunction('min', { parameters: 'list(A)', result: 'A', run: extreme('min', -1), cost: perItem }),
  memberFunction('max', { parameters: 'list(A)', result: 'A', run: extreme('max', 1), cost: perItem }),
  memberFunction('indexOf', {
    parameters: 'list(A), A',
    result: 'int',
    run: (list, item) => find(listOf(list), item, false),
    cost: perItem,
  }),
  memberFunction('lastIndexOf', {
    parameters: 'list(A), A',
    result: 'int',
    run: (list, item) => find(listOf(list), item, true),
    cost: perItem,
  }),
]

const general: readonly Overload[] = [
  memberFunction('distinct', {
    parameters: 'list(A)',
    result: 'list(A)',
    run: (list) => distinct(listOf(list)),
    cost: ([list]) => Math.max(1, listOf(list).size ** 2),
  }),
  memberFunction('flatten', {
    parameters: 'list(A)',
    result: 'list(dyn)',
    run: (list) => CelList.of(flatten(listOf(list), 1)),
    cost: perItem,
  }),
  memberFunction('flatten', {
    parameters: 'list(A), int',
    result: 'list(dyn)',
    run: (list, depth) => CelList.of(flatten(listOf(list), Number(intOf(depth)))),
    cost: perItem,
  }),
  memberFunction('reverse', {
    parameters: 'list(A)',
    result: 'list(A)',
    run: (list) => CelList.of([...listOf(list)].reverse()),
    cost: perItem,
  }),
  memberFunction('slice', {
    parameters: 'list(A), int, int',
    result: 'list(A)',
    run: (list, start, end) => slice(listOf(list), intOf(start), intOf(end)),
    cost: perItem,
  }),
  memberFunction('sort', {
    parameters: 'list(A)',
    result: 'list(A)',
    run: (list) => CelList.of([...listOf(list)].sort(compare)),
    cost: perItem,
  }),
  globalFunction('lists.range', {
    parameters: 'int',
    result: 'list(int)',
    run: (count) => range(intOf(count)),
  }),
]

const sets: readonly Overload[] = [
  globalFunction('sets.contains', {
    parameters: 'list(A), list(A)',
    result: 'bool',
    run: (whole, part) => isSubset(listOf(part), listOf(whole)),
    cost: perPair,
  }),
  globalFunction('sets.equivalent', {
    parameters: 'list(A), list(A)',
    result: 'bool',
    run: (a, b) => isSubset(listOf(a), listOf(b)) && isSubset(listOf(b), listOf(a)),
    cost: perPair,
  }),
  globalFunction('sets.intersects', {
    parameters: 'list(A), list(A)',
    result: 'bool',
    run: (a, b) => [...listOf(a)].some((item) => isIn(item, listOf(b))),
    cost: perPair,
  }),
]

export const listLibrary: readonly Overload[] = [...kubernetes, ...general, ...sets]
