/**
 * Rules grow stricter while objects stay: an update is refused for what it makes wrong, not for what was
 * wrong before. Without this an object that an older rule let in could never lose its last finalizer.
 * Source: KEP-4008, "validation ratcheting". Pure.
 */
import type { FieldError } from '../../api/meta/field-error.ts'

/**
 * The problems of a new state that the old one did not have. A problem is known by its field, positions in
 * lists aside, and its words, which name the value; one known problem excuses one and not its copies.
 *
 * @param previous asked only when there are problems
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
