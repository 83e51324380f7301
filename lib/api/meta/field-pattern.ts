/**
 * Finds and removes fields by a dotted pattern, such as `spec.volumes.*.image`. `*` matches each item of a
 * list or entry of a map, and `a|b` either field.
 */
import { memoize } from '../../platform/collections/memoize.ts'
import { fieldOf, isArray, isObject, mapList, trusted, withFields } from './json.ts'

export interface MatchedField {
  /** As in validation errors: `spec.volumes[2].image`. */
  readonly field: string
  readonly value: unknown
}

/** The alternative names at each depth. */
const stepsOf = memoize((pattern): readonly (readonly string[])[] =>
  pattern.split('.').map((step) => step.split('|')),
)

export function findFields(object: unknown, pattern: string): readonly MatchedField[] {
  const steps = stepsOf(pattern)
  const found: MatchedField[] = []
  const visit = (value: unknown, depth: number, field: string): void => {
    const names = steps[depth]
    if (names === undefined) found.push({ field, value })
    else if (names[0] !== '*')
      for (const name of names) {
        const child = fieldOf(value, name)
        if (child !== undefined) visit(child, depth + 1, depth === 0 ? name : `${field}.${name}`)
      }
    else if (isArray(value)) value.forEach((item, index) => visit(item, depth + 1, `${field}[${index}]`))
    else if (isObject(value))
      for (const key of Object.keys(value)) visit(value[key], depth + 1, `${field}[${key}]`)
  }
  visit(object, 0, '')
  return found
}

/** Replaces the value of each match, or removes it for undefined. Returns `object` if nothing changes. */
export function mapFields<T>(object: T, pattern: string, change: (value: unknown) => unknown): T {
  const steps = stepsOf(pattern)
  const visit = (value: unknown, depth: number): unknown => {
    const names = steps[depth]
    if (value === undefined) return value
    if (names === undefined) return change(value)
    if (isArray(value)) return mapList(value, (item) => visit(item, depth + 1))
    if (!isObject(value)) return value
    const changes: [string, unknown][] = []
    for (const name of names[0] === '*' ? Object.keys(value) : names) {
      const before = fieldOf(value, name)
      const after = visit(before, depth + 1)
      if (after !== before) changes.push([name, after])
    }
    return changes.length === 0 ? value : withFields(value, Object.fromEntries(changes))
  }
  return trusted(visit(object, 0))
}
