/** Decides whether a status needs a write. */
import { deepEqual, isArray, isObject } from '../../lib/api/meta/json.ts'

/** The apiserver omits most counts that are zero and all empty lists, so these equal an absent field. */
export function isSameStatus(planned: unknown, stored: unknown): boolean {
  return deepEqual(withoutZeros(planned), withoutZeros(stored))
}

function withoutZeros(value: unknown): unknown {
  if (isArray(value)) return value.length > 0 ? value : undefined
  if (!isObject(value)) return value === 0 ? undefined : value
  const fields = Object.entries(value)
    .map(([name, field]) => [name, withoutZeros(field)] as const)
    .filter(([, field]) => field !== undefined)
  return fields.length > 0 ? Object.fromEntries(fields) : undefined
}
