/**
 * Finds and removes fields by a dotted pattern, such as `spec.volumes.*.image`. `*` matches each item of a
 * list or entry of a map, and `a|b` either field.
 */
import { fieldOf, isArray, isObject, mapList, trusted, withFields } from './json.ts'

export interface FoundField {
  /** As in validation errors: `spec.volumes[2].image`. */
  readonly field: string
  readonly value: unknown
}

export function findFields(object: unknown, pattern: string): readonly FoundField[] {
  let found: readonly FoundField[] = [{ field: '', value: object }]
  for (const step of pattern.split('.')) {
    if (found.length === 0) break
    found = found.flatMap((parent) => childrenOf(parent, step))
  }
  return found
}

function childrenOf({ field, value }: FoundField, step: string): readonly FoundField[] {
  if (typeof value !== 'object' || value === null) return []
  if (step === '*')
    return Object.entries(value).map(([key, item]) => ({ field: `${field}[${key}]`, value: item }))
  return step
    .split('|')
    .map((name) => ({ field: field === '' ? name : `${field}.${name}`, value: fieldOf(value, name) }))
    .filter((child) => child.value !== undefined)
}

/** Replaces the value of each match, or removes it for undefined. Returns `object` if nothing changes. */
export function mapFields<T>(object: T, pattern: string, change: (value: unknown) => unknown): T {
  const visit = (value: unknown, [step, ...rest]: readonly string[]): unknown => {
    if (value === undefined) return value
    if (step === undefined) return change(value)
    if (isArray(value)) return mapList(value, (item) => visit(item, rest))
    if (!isObject(value)) return value
    const names = step === '*' ? Object.keys(value) : step.split('|')
    return withFields(
      value,
      Object.fromEntries(names.map((name) => [name, visit(fieldOf(value, name), rest)])),
    )
  }
  return trusted(visit(object, pattern.split('.')))
}
