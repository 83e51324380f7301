/**
 * Utilities for comparing, cloning and updating JSON values.
 *
 * As on the wire, an `undefined` field is the same as a missing one. `null` is a distinct value.
 */
import { Int64 } from './int64.ts'

/** An object as parsed from JSON. */
export interface JsonObject {
  readonly [field: string]: unknown
}

/** True for `{…}`, false for arrays, null and scalars. */
export function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Int64)
}

/** True for `[…]`, with unknown items. */
export function isArray(value: unknown): value is readonly unknown[] {
  return Array.isArray(value)
}

/**
 * An unchecked cast. Use it only for values that were decoded against the schema, or where TypeScript loses
 * the type (spreads of generic objects, type-erased catalog entries).
 */
export function trusted<T>(value: unknown): T {
  // Generic code that runs after schema validation cannot be typed without this cast.
  return value as T
}

function isDeepEqualObject(a: JsonObject, b: JsonObject): boolean {
  let sizeA = 0
  for (const key in a) {
    const value = a[key]
    if (value === undefined) continue
    sizeA += 1
    if (!Object.hasOwn(b, key) || !deepEqual(value, b[key])) return false
  }
  let sizeB = 0
  for (const key in b) if (b[key] !== undefined) sizeB += 1
  return sizeA === sizeB
}

/** Structural equality that ignores key order and `undefined` fields. */
export function deepEqual(a: unknown, b: unknown): boolean {
  if (a === b) return true
  if (isArray(a)) {
    if (!isArray(b) || a.length !== b.length) return false
    for (let i = 0; i < a.length; i += 1) if (!deepEqual(a[i], b[i])) return false
    return true
  }
  if (a instanceof Int64) return b instanceof Int64 && a.exact === b.exact
  return isObject(a) && isObject(b) && isDeepEqualObject(a, b)
}

/** A deep copy that drops `undefined` fields. */
export function deepClone<T>(value: T): T {
  return trusted<T>(cloneValue(value))
}

function cloneValue(value: unknown): unknown {
  if (isArray(value)) return value.map(cloneValue)
  if (!isObject(value)) return value
  const copy: Record<string, unknown> = {}
  for (const key in value) {
    const field = value[key]
    if (field !== undefined) setField(copy, key, cloneValue(field))
  }
  return copy
}

/** Recursively freezes a value in place, to protect fixtures and caches. */
export function deepFreeze<T>(value: T): T {
  if (typeof value === 'object' && value !== null && !Object.isFrozen(value)) {
    Object.freeze(value)
    for (const child of Object.values(value)) deepFreeze(child)
  }
  return value
}

/** Sets an own property. Unlike assignment, this also works for `__proto__`. */
export function setField(target: Record<string, unknown>, key: string, value: unknown): void {
  if (key === '__proto__') {
    Object.defineProperty(target, key, { value, enumerable: true, configurable: true, writable: true })
  } else {
    target[key] = value
  }
}

/** Reads an own property. Returns undefined if the value is not an object. */
export function fieldOf(value: unknown, field: string): unknown {
  return isObject(value) && Object.hasOwn(value, field) ? value[field] : undefined
}

/** Reads a nested field. Returns undefined if any part of the path is missing. */
export function valueAt(value: unknown, path: readonly string[]): unknown {
  let current = value
  for (const field of path) current = fieldOf(current, field)
  return current
}

/** Returns a copy with a nested field set, creating parents as needed. `undefined` removes the field. */
export function withValueAt<T>(object: T, path: readonly string[], value: unknown): T {
  const [field, ...rest] = path
  if (field === undefined) return trusted<T>(value)
  const base: Record<string, unknown> = isObject(object) ? { ...object } : {}
  const next = withValueAt(fieldOf(base, field), rest, value)
  if (next === undefined) delete base[field]
  else setField(base, field, next)
  return trusted<T>(base)
}

/**
 * Fills in missing top-level fields. Returns the same object if none is missing. Generic callers pass `Base`,
 * the supertype of `T` that declares the fields.
 */
export function withDefaults<T extends Base, Base extends object = T>(
  object: T,
  defaults: NoInfer<Partial<Base>>,
): T {
  let result: T | undefined
  for (const field in defaults) {
    const value = defaults[field]
    if (value === undefined || fieldOf(object, field) !== undefined) continue
    result ??= { ...object }
    const target: Partial<Base> = result
    target[field] = value
  }
  return result ?? object
}

/**
 * Returns a copy with the given fields set, or the same object if nothing changes. `undefined` removes a
 * field. For `Base`, see `withDefaults`.
 */
export function withFields<T extends Base, Base extends object = T>(
  object: T,
  fields: NoInfer<Partial<Base>>,
): T {
  let result: T | undefined
  for (const field in fields) {
    const value = fields[field]
    if (fieldOf(object, field) === value) continue
    result ??= { ...object }
    const target: Partial<Base> = result
    if (value === undefined) result = withoutKey(result, field)
    else target[field] = value
  }
  return result ?? object
}

/** Like `list?.map(change)`, but returns the same list if no item changes. */
export function mapList<T>(
  list: readonly T[] | undefined,
  change: (item: T, index: number) => T,
): readonly T[] | undefined {
  if (list === undefined || list === null) return list
  let changed = false
  const next = list.map((item, index) => {
    const result = change(item, index)
    if (result !== item) changed = true
    return result
  })
  return changed ? next : list
}

/** Serializes with sorted keys, so that equal values produce equal strings. */
export function canonicalJson(value: unknown): string {
  if (isArray(value)) return `[${value.map((item) => canonicalJson(item ?? null)).join(',')}]`
  if (value instanceof Int64) return value.toString()
  if (!isObject(value)) return JSON.stringify(value ?? null)
  const fields = Object.keys(value)
    .filter((key) => value[key] !== undefined)
    .sort()
    .map((key) => `${JSON.stringify(key)}:${canonicalJson(value[key])}`)
  return `{${fields.join(',')}}`
}

/** Escapes `<`, `>`, `&`, U+2028 and U+2029 as Go does, because some clients compare raw bytes. */
export function escapeJson(text: string): string {
  return text.replace(
    /[<>&\u2028\u2029]/g,
    (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/** Copies instead of using `delete`, after which V8 treats an object as a slow dictionary. */
function withoutKey<T extends object>(object: T, omitted: string): T {
  const copy: Record<string, unknown> = {}
  for (const key in object) if (key !== omitted) setField(copy, key, object[key])
  return trusted<T>(copy)
}
