/**
 * Narrows function arguments. The evaluator has already checked the declared types, so only list items can
 * mismatch. A mismatch raises `no such overload`.
 */
import { noSuchOverload } from '../errors.ts'
import { CelList, Opaque } from '../values.ts'
import type { CelValue } from '../values.ts'

export function textOf(value: CelValue | undefined): string {
  if (typeof value === 'string') return value
  throw noSuchOverload()
}

export function intOf(value: CelValue | undefined): bigint {
  if (typeof value === 'bigint') return value
  throw noSuchOverload()
}

export function listOf(value: CelValue | undefined): CelList {
  if (value instanceof CelList) return value
  throw noSuchOverload()
}

/** Unwraps an opaque value whose content is an instance of `kind`. */
export function contentOf<T>(value: CelValue | undefined, kind: new (...args: never[]) => T): T {
  if (value instanceof Opaque && value.content instanceof kind) return value.content
  throw noSuchOverload()
}

/** A cost proportional to the length of the first argument. */
export function traversalCost(factor = 1): (args: readonly CelValue[]) => number {
  return ([first]) => Math.ceil((typeof first === 'string' ? first.length : 1) * factor * 0.1)
}
