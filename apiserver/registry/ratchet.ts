/**
 * Validation ratcheting (KEP-4008): an update is rejected only for errors that it introduces. Otherwise an
 * object stored under older, looser rules could not be updated, even to remove its last finalizer.
 */
import type { FieldError } from '../../lib/api/meta/field-error.ts'

/**
 * Returns the errors that the old object did not have. Errors are compared by message and field path,
 * ignoring list indices. Each old error cancels at most one new error.
 *
 * @param previous called only if the new object has errors
 */
export function addedProblems(
  next: readonly FieldError[],
  previous: () => readonly FieldError[],
): readonly FieldError[] {
  if (next.length === 0) return next
  const known = new Map<string, number>()
  for (const problem of previous()) {
    const key = keyOf(problem)
    known.set(key, (known.get(key) ?? 0) + 1)
  }
  return next.filter((problem) => {
    const key = keyOf(problem)
    const left = known.get(key) ?? 0
    if (left > 0) known.set(key, left - 1)
    return left === 0
  })
}

function keyOf({ type, field, message }: FieldError): string {
  return `${type} ${field.replace(/\[\d+\]/g, '[]')} ${message}`
}
