/** Functions that narrow a value whose type is too wide to use, such as a thrown value or a user's result. */

/** Whether `value` is neither undefined nor null. It is meant for `filter`. */
export function isDefined<T>(value: T): value is NonNullable<T> {
  return value !== undefined && value !== null
}

/** Whether `value` is an object or a function, and can therefore have properties of its own. */
export function hasProperties(value: unknown): value is Readonly<Record<PropertyKey, unknown>> {
  return (typeof value === 'object' && value !== null) || typeof value === 'function'
}

/** The properties of `value`, including inherited ones. A primitive value has none. */
export function propertiesOf(value: unknown): Readonly<Record<PropertyKey, unknown>> {
  return hasProperties(value) ? value : {}
}

/** The items of an array, a set or another iterable, including a string. Any other value has none. */
export function itemsIn(value: unknown): unknown[] {
  return isIterable(value) ? Array.from(value) : []
}

function isIterable(value: unknown): value is Iterable<unknown> {
  return typeof value === 'string' || typeof propertiesOf(value)[Symbol.iterator] === 'function'
}
