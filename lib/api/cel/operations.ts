/**
 * CEL operators: equality, ordering, arithmetic, membership and runtime types.
 *
 * Numbers of different types compare by value. Other values of different types are unequal rather than an
 * error. Integer overflow is an error.
 *
 * Source: cel-spec langdef.md; cel-go common/types.
 */
import { CelError, noSuchOverload } from './errors.ts'
import { Duration, Timestamp } from './time.ts'
import { CelList, CelMap, mapKeyOf, Opaque, Optional, TypeValue, Uint } from './values.ts'
import type { CelValue } from './values.ts'

const intMax = 9_223_372_036_854_775_807n
const intMin = -intMax - 1n
const uintMax = 18_446_744_073_709_551_615n
/** The years 1 to 9999, in nanoseconds since 1970. */
const timestampMin = -62_135_596_800_000_000_000n
const timestampMax = 253_402_300_799_999_999_999n

/** @throws CelError on int64 overflow */
export function checkedInt(value: bigint): bigint {
  if (value > intMax || value < intMin) throw new CelError('integer overflow')
  return value
}

/** @throws CelError on uint64 overflow */
export function checkedUint(value: bigint): Uint {
  if (value > uintMax || value < 0n) throw new CelError('unsigned integer overflow')
  return new Uint(value)
}

/** The type name used by `type(x)` and in error messages. */
export function runtimeTypeName(value: CelValue): string {
  switch (typeof value) {
    case 'string':
      return 'string'
    case 'boolean':
      return 'bool'
    case 'bigint':
      return 'int'
    case 'number':
      return 'double'
    default:
  }
  if (value === null) return 'null_type'
  if (value instanceof Uint) return 'uint'
  if (value instanceof CelList) return 'list'
  if (value instanceof CelMap) return 'map'
  if (value instanceof Uint8Array) return 'bytes'
  if (value instanceof Timestamp) return 'google.protobuf.Timestamp'
  if (value instanceof Duration) return 'google.protobuf.Duration'
  if (value instanceof Optional) return 'optional_type'
  if (value instanceof TypeValue) return 'type'
  return value instanceof Opaque ? value.type : 'dyn'
}

function numberOf(value: CelValue): number | bigint | undefined {
  if (typeof value === 'number' || typeof value === 'bigint') return value
  return value instanceof Uint ? value.value : undefined
}

/** Converts two numbers to a common type. If either is a double, both become doubles. */
function asComparable(
  a: CelValue,
  b: CelValue,
): readonly [number, number] | readonly [bigint, bigint] | undefined {
  const left = numberOf(a)
  const right = numberOf(b)
  if (left === undefined || right === undefined) return undefined
  return typeof left === 'bigint' && typeof right === 'bigint' ? [left, right] : [Number(left), Number(right)]
}

function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, index) => byte === b[index])
}

function mapItemKey(item: CelValue, keys: readonly string[]): string {
  if (!(item instanceof CelMap)) return ''
  return JSON.stringify(keys.map((key) => displayValue(item.get(key) ?? null)))
}

/** Lists with x-kubernetes-list-type `set` or `map` compare without regard to order. */
function sameUnordered(a: CelList, b: CelList): boolean {
  const keys = a.type?.mapKeys
  if (keys === undefined) {
    const others = [...b]
    return [...a].every((item) => others.some((other) => isEqual(item, other)))
  }
  const others = new Map(Array.from(b, (item) => [mapItemKey(item, keys), item]))
  return [...a].every((item) => {
    const other = others.get(mapItemKey(item, keys))
    return other !== undefined && isEqual(item, other)
  })
}

function sameList(a: CelList, b: CelList): boolean {
  if (a.size !== b.size) return false
  if (a.type?.listType !== undefined) return sameUnordered(a, b)
  for (let i = 0; i < a.size; i += 1) {
    const left = a.at(i)
    const right = b.at(i)
    if (left === undefined || right === undefined || !isEqual(left, right)) return false
  }
  return true
}

function sameMap(a: CelMap, b: CelMap): boolean {
  if (a.size !== b.size) return false
  return a.keys().every((key) => {
    const name = mapKeyOf(key)
    if (name === undefined) return false
    const left = a.get(name)
    const right = b.get(name)
    return left !== undefined && right !== undefined && isEqual(left, right)
  })
}

function sameObject(a: CelValue, b: CelValue): boolean {
  if (a instanceof CelList) return b instanceof CelList && sameList(a, b)
  if (a instanceof CelMap) return b instanceof CelMap && sameMap(a, b)
  if (a instanceof Uint8Array) return b instanceof Uint8Array && sameBytes(a, b)
  if (a instanceof Timestamp) return b instanceof Timestamp && a.nanos === b.nanos
  if (a instanceof Duration) return b instanceof Duration && a.nanos === b.nanos
  if (a instanceof TypeValue) return b instanceof TypeValue && a.name === b.name
  if (a instanceof Opaque) return b instanceof Opaque && a.type === b.type && a.key === b.key
  if (a instanceof Optional && b instanceof Optional) {
    if (a.value === undefined || b.value === undefined) return a.value === b.value
    return isEqual(a.value, b.value)
  }
  return false
}

/** `==`. */
export function isEqual(a: CelValue, b: CelValue): boolean {
  if (a === b) return true
  const numbers = asComparable(a, b)
  if (numbers !== undefined) return numbers[0] === numbers[1]
  return typeof a === 'object' && typeof b === 'object' && sameObject(a, b)
}

function compareBytes(a: Uint8Array, b: Uint8Array): number {
  for (let i = 0; i < Math.min(a.length, b.length); i += 1) {
    const difference = (a[i] ?? 0) - (b[i] ?? 0)
    if (difference !== 0) return difference
  }
  return a.length - b.length
}

function order<T extends number | bigint | string | boolean>(a: T, b: T): number {
  return a < b ? -1 : a > b ? 1 : 0
}

/** Orders by code points. JavaScript's `<` orders by UTF-16 units, and so puts emoji before U+E000. */
function compareTexts(a: string, b: string): number {
  let at = 0
  while (at < a.length && a.charCodeAt(at) === b.charCodeAt(at)) at += 1
  return order(a.codePointAt(at) ?? -1, b.codePointAt(at) ?? -1)
}

/**
 * Returns a negative, zero or positive number.
 * @throws CelError if the values are not comparable
 */
export function compareCelValues(a: CelValue, b: CelValue): number {
  const numbers = asComparable(a, b)
  if (numbers !== undefined) {
    const [left, right] = numbers
    if (Number.isNaN(left) || Number.isNaN(right)) throw new CelError('NaN values cannot be ordered')
    return left < right ? -1 : left > right ? 1 : 0
  }
  if (typeof a === 'string' && typeof b === 'string') return compareTexts(a, b)
  if (typeof a === 'boolean' && typeof b === 'boolean') return order(a, b)
  if (a instanceof Timestamp && b instanceof Timestamp) return order(a.nanos, b.nanos)
  if (a instanceof Duration && b instanceof Duration) return order(a.nanos, b.nanos)
  if (a instanceof Uint8Array && b instanceof Uint8Array) return compareBytes(a, b)
  throw noSuchOverload()
}

/** Like `compareCelValues`, but returns 0 for values that have no order, as the functions on lists do. */
export function compareLoosely(a: CelValue, b: CelValue): number {
  try {
    return compareCelValues(a, b)
  } catch (error) {
    if (error instanceof CelError) return 0
    throw error
  }
}

export function isOrderable(value: CelValue): boolean {
  return (
    typeof value !== 'object' || [Uint, Uint8Array, Timestamp, Duration].some((kind) => value instanceof kind)
  )
}

/** Sorts items by their keys. @throws CelError unless all keys have one type with an order */
export function sortedBy(items: readonly CelValue[], keys: readonly CelValue[]): readonly CelValue[] {
  const [first] = keys
  if (first === undefined) return items
  if (!isOrderable(first)) throw new CelError('list elements must be comparable')
  if (keys.some((key) => runtimeTypeName(key) !== runtimeTypeName(first)))
    throw new CelError('list elements must have the same type')
  const keyed = items.map((item, index) => ({ item, key: keys[index] ?? null }))
  return keyed.sort((a, b) => compareLoosely(a.key, b.key)).map(({ item }) => item)
}

/** Any binary operator but `&&` and `||`. */
export function applyOperator(operator: string, left: CelValue, right: CelValue): CelValue {
  switch (operator) {
    case '==':
      if (left instanceof Opaque && right !== null && runtimeTypeName(right) !== left.type)
        throw noSuchOverload()
      return isEqual(left, right)
    case '!=':
      return !isEqual(left, right)
    case 'in':
      return isIn(left, right)
    case '<':
      return compareCelValues(left, right) < 0
    case '<=':
      return compareCelValues(left, right) <= 0
    case '>':
      return compareCelValues(left, right) > 0
    case '>=':
      return compareCelValues(left, right) >= 0
    default:
      return calculate(operator, left, right)
  }
}

/** `value in container`. */
export function isIn(value: CelValue, container: CelValue): boolean {
  if (container instanceof CelMap) {
    if (container.type !== undefined && typeof value !== 'string') throw noSuchOverload()
    // Go cannot hash bytes, but does not try to in an empty map.
    if (value instanceof Uint8Array && container.size > 0) throw noSuchOverload()
    const key = mapKeyOf(value)
    return key !== undefined && container.get(key) !== undefined
  }
  if (!(container instanceof CelList)) throw noSuchOverload()
  for (const item of container) if (isEqual(item, value)) return true
  return false
}

function integerArithmetic(operator: string, a: bigint, b: bigint): bigint {
  switch (operator) {
    case '+':
      return a + b
    case '-':
      return a - b
    case '*':
      return a * b
    case '/':
      if (b === 0n) throw new CelError('division by zero')
      return a / b
    case '%':
      if (b === 0n) throw new CelError('modulus by zero')
      if (a === intMin && b === -1n) throw new CelError('integer overflow')
      return a % b
    default:
      throw noSuchOverload()
  }
}

function floatArithmetic(operator: string, a: number, b: number): number {
  switch (operator) {
    case '+':
      return a + b
    case '-':
      return a - b
    case '*':
      return a * b
    case '/':
      return a / b
    default:
      throw noSuchOverload()
  }
}

/** @throws CelError outside the years 1 to 9999 */
export function checkedTimestamp(nanos: bigint, offsetMinutes = 0): Timestamp {
  if (nanos < timestampMin || nanos > timestampMax) throw new CelError('timestamp overflow')
  return new Timestamp(nanos, offsetMinutes)
}

/** @throws CelError if the nanoseconds overflow int64 */
export function checkedDuration(nanos: bigint): Duration {
  if (nanos > intMax || nanos < intMin) throw new CelError('duration overflow')
  return new Duration(nanos)
}

function timeArithmetic(operator: string, a: CelValue, b: CelValue): CelValue {
  if (operator === '+') {
    if (a instanceof Timestamp && b instanceof Duration)
      return checkedTimestamp(a.nanos + b.nanos, a.offsetMinutes)
    if (a instanceof Duration && b instanceof Timestamp)
      return checkedTimestamp(a.nanos + b.nanos, b.offsetMinutes)
    if (a instanceof Duration && b instanceof Duration) return checkedDuration(a.nanos + b.nanos)
  }
  if (operator === '-') {
    if (a instanceof Timestamp && b instanceof Timestamp) return checkedDuration(a.nanos - b.nanos)
    if (a instanceof Timestamp && b instanceof Duration)
      return checkedTimestamp(a.nanos - b.nanos, a.offsetMinutes)
    if (a instanceof Duration && b instanceof Duration) return checkedDuration(a.nanos - b.nanos)
  }
  throw noSuchOverload()
}

/**
 * Concatenates lists. For set and map lists, items of `b` replace matching items and the rest are appended.
 */
function concatenate(a: CelList, b: CelList): CelList {
  const { type } = a
  if (type?.listType === undefined) return CelList.of([...a, ...b], type)
  const keys = type.mapKeys
  const isSame = (left: CelValue, right: CelValue): boolean =>
    keys === undefined ? isEqual(left, right) : mapItemKey(left, keys) === mapItemKey(right, keys)
  const others = [...b]
  const kept = Array.from(a, (item) => others.findLast((other) => isSame(item, other)) ?? item)
  const result = [...kept]
  for (const other of others) {
    // As in Kubernetes, only a set also drops the duplicates within `b`.
    const earlier = keys === undefined ? result : kept
    if (!earlier.some((item) => isSame(item, other))) result.push(other)
  }
  return CelList.of(result, type)
}

/** `+ - * / %`. @throws CelError on overflow, division by zero or mismatched types */
export function calculate(operator: string, a: CelValue, b: CelValue): CelValue {
  if (typeof a === 'bigint' && typeof b === 'bigint') return checkedInt(integerArithmetic(operator, a, b))
  if (typeof a === 'number' && typeof b === 'number') return floatArithmetic(operator, a, b)
  if (a instanceof Uint && b instanceof Uint) {
    return checkedUint(integerArithmetic(operator, a.value, b.value))
  }
  if (operator === '+') {
    if (typeof a === 'string' && typeof b === 'string') return a + b
    if (a instanceof CelList && b instanceof CelList) return concatenate(a, b)
    if (a instanceof Uint8Array && b instanceof Uint8Array) return Uint8Array.from([...a, ...b])
  }
  return timeArithmetic(operator, a, b)
}

/** Formats a value for error messages. */
export function displayValue(value: CelValue): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (value instanceof CelList) return `[${Array.from(value, displayValue).join(', ')}]`
  if (value instanceof CelMap) {
    const entry = (key: CelValue): string =>
      `${displayValue(key)}: ${displayValue(value.get(mapKeyOf(key) ?? '') ?? null)}`
    return `{${value.keys().map(entry).join(', ')}}`
  }
  if (value instanceof Uint) return `${value.value}`
  if (value instanceof Opaque) return value.key
  return value instanceof TypeValue ? value.name : String(value)
}
