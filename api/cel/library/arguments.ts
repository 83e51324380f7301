/**
 * Reads a function's arguments. The evaluator has matched them with the declared types, so that only the
 * items of lists can still be of another one, which is CEL's `no such overload`.
 */
import { noSuchOverload } from '../errors.ts'
import { CelList, Opaque } from '../values.ts'
import type { CelValue } from '../values.ts'

/** A string. */
export function textOf(value: CelValue | undefined): string {
  if (typeof value === 'string') return value
  throw noSuchOverload()
}

/** An int. */
export function intOf(value: CelValue | undefined): bigint {
  if (typeof value === 'bigint') return value
  throw noSuchOverload()
}

/** A list. */
export function listOf(value: CelValue | undefined): CelList {
  if (value instanceof CelList) return value
  throw noSuchOverload()
}

/** The content of a library's own type, which is an instance of `kind`. */
export function contentOf<T>(value: CelValue | undefined, kind: new (...args: never[]) => T): T {
  if (value instanceof Opaque && value.content instanceof kind) return value.content
  throw noSuchOverload()
}

/** A cost that grows with the first argument's length, as reading a string does. */
export function traversalCost(factor = 1): (args: readonly CelValue[]) => number {
  return ([first]) => Math.ceil((typeof first === 'string' ? first.length : 1) * factor * 0.1)
}
