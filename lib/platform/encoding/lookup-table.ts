/**
 * Copies a table that is indexed by text from outside. In a plain object, a key such as `constructor` would
 * find a member of `Object.prototype`.
 */
export function lookupTable<T>(rows: Readonly<Record<string, T>>): Readonly<Record<string, T>> {
  return Object.assign(Object.create(null), rows)
}
