/**
 * Exact 64-bit integers. An integer that a double holds exactly is always a plain `number`. Only the rest of
 * the int64 range is boxed, so ordinary objects cost nothing extra. See docs/decisions/int64.md.
 */

export const int64Max = 2n ** 63n - 1n
export const int64Min = -(2n ** 63n)

/**
 * An integer beyond 2^53. In arithmetic and in `<` it acts as the nearest double, so code that only uses a
 * value can treat it as a `number`. Code that passes it on must use `json-text.ts` and `deepEqual`.
 */
export class Int64 extends Number {
  /**
   * Counts lossy conversions by `JSON.stringify`, so that `stringifyJson` knows when to use its exact path.
   */
  static roundings = 0
  readonly exact: bigint

  constructor(exact: bigint) {
    super(exact)
    this.exact = exact
  }

  override toString(radix?: number): string {
    return this.exact.toString(radix)
  }

  toJSON(): number {
    Int64.roundings += 1
    return this.valueOf()
  }
}

/** An integer as a JSON value. Outside the int64 range it becomes a double, as in Go. */
export function jsonInteger(value: bigint): number | Int64 {
  const nearest = Number(value)
  return Number.isSafeInteger(nearest) || value > int64Max || value < int64Min ? nearest : new Int64(value)
}

/** True for any JSON number, boxed or not. */
export function isNumber(value: unknown): value is number {
  return typeof value === 'number' || value instanceof Int64
}

/** True for an exact integer in the int64 range. */
export function isInteger(value: unknown): value is number {
  return Number.isSafeInteger(value) || value instanceof Int64
}

/** A number in a form that `<` and `>` compare exactly. */
export function exactValue(value: number | Int64): number | bigint {
  return value instanceof Int64 ? value.exact : value
}
