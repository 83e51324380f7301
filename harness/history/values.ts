/** Compares the values of a user's history, and the states of a model, by turning them into text. */
import { itemsIn } from '../../lib/platform/narrowing.ts'

/** A value that contains itself also reaches this depth. */
const depthMax = 1000

/** Equal for equal values, and usable as the key of a Map. */
export type ValueKey = string | number

/** @throws RangeError as `valueText` does */
export function valueKey(value: unknown): ValueKey {
  return typeof value === 'number' && Number.isFinite(value) ? value : valueText(value)
}

/** Builds no text for the lists of numbers and strings that most values are. @throws as `valueText` does */
export function requireComparable(value: unknown, depth = 0): void {
  if (typeof value === 'number' || typeof value === 'string' || value === null) return
  if (Array.isArray(value) && depth < depthMax) for (const item of value) requireComparable(item, depth + 1)
  else valueText(value, depth)
}

/**
 * Equal for values of equal structure. It is JSON where that loses nothing. The order of fields and of the
 * entries of Sets and Maps does not count, and neither does the class of an object or of bytes.
 * @throws RangeError for a value whose contents cannot be seen
 */
export function valueText(value: unknown, depth = 0): string {
  if (typeof value !== 'object' || value === null) return primitiveText(value ?? null)
  if (depth > depthMax) throw new RangeError('a value that contains itself cannot be compared')
  const inner = (item: unknown): string => valueText(item, depth + 1)
  const items = (): string[] => itemsIn(value).map(inner)
  const tag = Object.prototype.toString.call(value).slice('[object '.length, -1)
  if (tag === 'Array') return `[${items().join()}]`
  if (tag === 'Set' || tag === 'Map') return `${tag}[${items().sort().join()}]`
  if (tag === 'ArrayBuffer') return inner(new Uint8Array(value as ArrayBuffer)) // unsafe: the tag says so
  if (ArrayBuffer.isView(value) && tag !== 'DataView') return `${tag}[${items().join()}]`
  const json: unknown = 'toJSON' in value && typeof value.toJSON === 'function' ? value.toJSON() : null
  if (json !== null && json !== undefined) return inner(json)
  const fields = Object.entries(value).filter(([, field]) => field !== undefined)
  if (tag !== 'Object' || (fields.length === 0 && classOf(value) !== 'Object'))
    throw new RangeError(`a ${classOf(value)} cannot be compared`)
  if (hasSymbolKeys(value)) throw new RangeError('an object with a symbol as a key cannot be compared')
  const texts = fields.map(([name, field]) => `${JSON.stringify(name)}:${inner(field)}`)
  return `{${texts.sort().join()}}`
}

/**
 * Equal only for values that a model cannot tell apart. The order of entries counts, as in an LRU cache.
 * @throws RangeError for anything but primitives, arrays, plain objects, Maps and Sets
 */
export function exactText(value: unknown): string {
  if (typeof value !== 'object' || value === null) return Object.is(value, -0) ? '-0' : primitiveText(value)
  if (Array.isArray(value)) return `[${value.map(exactText).join()}]`
  const name = classOf(value)
  if (name === 'Map' || name === 'Set') return `${name}${exactText(itemsIn(value))}`
  if (name !== 'Object' || hasSymbolKeys(value))
    throw new RangeError(
      `without a stateKey, a state may hold only primitives, arrays, plain objects, Maps and Sets, found a ${name === 'Object' ? 'symbol' : name}`,
    )
  let text = '{'
  for (const field of Object.keys(value))
    text += `${field.length}:${field}${exactText(Reflect.get(value, field))},`
  return `${text}}`
}

function primitiveText(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value === 'function' || typeof value === 'symbol')
    throw new RangeError(`a ${typeof value} cannot be compared`)
  return typeof value === 'bigint' ? `${value}n` : String(value)
}

/** A test runner may create values in another realm, where `instanceof` fails. */
function classOf(value: object): string {
  return Object.getPrototypeOf(value)?.constructor?.name ?? 'Object'
}

function hasSymbolKeys(value: object): boolean {
  return Object.getOwnPropertySymbols(value).some(
    (key) => Object.getOwnPropertyDescriptor(value, key)?.enumerable,
  )
}
