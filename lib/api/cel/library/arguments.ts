/**
 * Helpers for declaring functions. The evaluator has already checked the declared types of the
 * arguments, so only list items can mismatch. A mismatch raises `no such overload`.
 */
import { CelError, noSuchOverload } from '../errors.ts'
import { type CallCost, memberFunction, type Overload } from '../function-table.ts'
import { celSizeOf, traversal } from '../runtime-cost.ts'
import { CelList, CelMap, mapKeyOf, Opaque } from '../values.ts'
import type { CelValue } from '../values.ts'

export function textArgument(value: CelValue | undefined): string {
  if (typeof value === 'string') return value
  throw noSuchOverload()
}

export function intArgument(value: CelValue | undefined): bigint {
  if (typeof value === 'bigint') return value
  throw noSuchOverload()
}

export function listArgument(value: CelValue | undefined): CelList {
  if (value instanceof CelList) return value
  throw noSuchOverload()
}

/** Unwraps an opaque value whose content is an instance of `kind`. */
export function contentOf<T>(value: CelValue | undefined, kind: new (...args: never[]) => T): T {
  if (value instanceof Opaque && value.content instanceof kind) return value.content
  throw noSuchOverload()
}

/** A cost proportional to the length of the first argument. */
export function traversalCost(passes = 1): CallCost {
  return ([first]) => traversal(passes * celSizeOf(first))
}

/** The cost of reading all that a value contains. A string of fewer than ten bytes is free. */
export function contentCost(value: CelValue | undefined): number {
  if (typeof value === 'string') return Math.floor(Buffer.byteLength(value) * 0.1)
  if (value instanceof Uint8Array) return Math.floor(value.length * 0.1)
  let cost = 0
  if (value instanceof CelList) for (const item of value) cost += contentCost(item)
  else if (value instanceof CelMap)
    for (const key of value.keys()) cost += contentCost(key) + contentCost(value.get(mapKeyOf(key) ?? ''))
  else return 1
  return cost
}

/** Whether parsing raises no error. */
export function succeeds(parse: () => unknown): boolean {
  try {
    parse()
    return true
  } catch (error) {
    if (error instanceof CelError) return false
    throw error
  }
}

/** Declares `isLessThan`, `isGreaterThan` and `compareTo` for a type. */
export function comparisons(
  type: string,
  order: (a: CelValue | undefined, b: CelValue | undefined) => number,
): readonly Overload[] {
  const parameters = `${type}, ${type}`
  return [
    memberFunction('isLessThan', { parameters, result: 'bool', run: (a, b) => order(a, b) < 0 }),
    memberFunction('isGreaterThan', { parameters, result: 'bool', run: (a, b) => order(a, b) > 0 }),
    memberFunction('compareTo', { parameters, result: 'int', run: (a, b) => BigInt(order(a, b)) }),
  ]
}
