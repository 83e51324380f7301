/**
 * Assertions detect bugs, never external failures, and are always enabled. A failed assertion throws, and the
 * component passes the error to its `fatal` handler.
 */

/** An internal invariant was violated. */
export class AssertionFailed extends Error {
  readonly code = 'E_ASSERTION'
  constructor(message: string) {
    super(`assertion failed: ${message}`)
    this.name = 'AssertionFailed'
  }
}

/**
 * Throws `AssertionFailed` unless `condition` holds. Pass a function if the message is expensive to build.
 */
export function assert(condition: boolean, message: string | (() => string)): asserts condition {
  if (!condition) throw new AssertionFailed(typeof message === 'string' ? message : message())
}

/** The end of an exhaustive `switch`: a compile error when a case is missing. */
export function unreachable(value: never): never {
  throw new AssertionFailed(`unreachable case ${JSON.stringify(value)}`)
}

/**
 * Asserts that `value` is defined. `what` and `which` name it in the message, which is built only on failure.
 */
export function defined<T>(value: T | undefined | null, what: string, which?: number): T {
  if (value !== undefined && value !== null) return value
  throw new AssertionFailed(`${which === undefined ? what : `${what} ${which}`} is missing`)
}

/** Whatever was thrown, as an Error. */
export function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error))
}

/** The message of whatever was thrown. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** The code of whatever was thrown, such as `ENOENT`, if it has one. */
export function codeOf(error: unknown): string | undefined {
  return error instanceof Error && 'code' in error ? String(error.code) : undefined
}
