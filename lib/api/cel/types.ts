/**
 * CEL types, used by the checker, for converting JSON values and in error messages.
 *
 * Types are compared structurally. `dyn` matches any type. A type parameter (`A`, `B`) binds to one type per
 * signature.
 *
 * Source: cel-spec langdef.md, cel-go checker.
 */

/** `name` is the JSON field name, before CEL escaping. */
export interface ObjectField {
  readonly name: string
  readonly type: CelType
}

export interface ObjectType {
  readonly kind: 'object'
  readonly name: string
  /** Keyed by the name used in expressions. */
  readonly fields: ReadonlyMap<string, ObjectField>
  /** The type of undeclared fields. If unset, they are not allowed. */
  readonly otherFields?: CelType
}

export interface ListType {
  readonly kind: 'list'
  readonly element: CelType
  /** x-kubernetes-list-type. Set and map lists ignore order in comparisons, and `+` merges them. */
  readonly listType?: 'set' | 'map'
  readonly mapKeys?: readonly string[]
}

/** A type that is accessible only through functions and any declared fields. */
export interface OpaqueType {
  readonly kind: 'opaque'
  readonly name: string
  readonly fields?: ReadonlyMap<string, CelType>
}

export type SimpleKind =
  'dyn' | 'bool' | 'int' | 'uint' | 'double' | 'string' | 'bytes' | 'null_type' | 'timestamp' | 'duration'

export type CelType =
  | { readonly kind: SimpleKind }
  /** `of` is set for the name of a type, such as `int`. */
  | { readonly kind: 'type'; readonly of?: string }
  | ListType
  | { readonly kind: 'map'; readonly key: CelType; readonly value: CelType }
  | { readonly kind: 'optional'; readonly value: CelType }
  | OpaqueType
  | { readonly kind: 'parameter'; readonly name: string }
  | ObjectType

function simple(kind: SimpleKind): CelType {
  return { kind }
}

export const dyn = simple('dyn')
export const bool = simple('bool')
export const int = simple('int')
export const uint = simple('uint')
export const double = simple('double')
export const string = simple('string')
export const bytes = simple('bytes')
export const nullType = simple('null_type')
export const timestamp = simple('timestamp')
export const duration = simple('duration')
export const typeType: CelType = { kind: 'type' }

export function listOf(element: CelType): CelType {
  return { kind: 'list', element }
}

export function mapOf(key: CelType, value: CelType): CelType {
  return { kind: 'map', key, value }
}

export function optionalOf(value: CelType): CelType {
  return { kind: 'optional', value }
}

/** Whether only the value can tell its type. The items of `[]` have an unbound type parameter. */
export function isUntyped({ kind }: CelType): boolean {
  return kind === 'dyn' || kind === 'parameter'
}

/** Declares an opaque type, such as `kubernetes.Quantity`. */
export function opaque(name: string, fields?: ReadonlyMap<string, CelType>): CelType {
  return fields === undefined ? { kind: 'opaque', name } : { kind: 'opaque', name, fields }
}

export function objectOf(name: string, fields: Readonly<Record<string, CelType>>): ObjectType {
  const entries = Object.entries(fields).map(([field, type]) => [field, { name: field, type }] as const)
  return { kind: 'object', name, fields: new Map(entries) }
}

const simpleByName: ReadonlyMap<string, CelType> = new Map([
  ...[dyn, bool, int, uint, double, string, bytes, nullType, timestamp, duration].map(
    (type) => [type.kind, type] as const,
  ),
  ['type', typeType],
])

function splitTopLevel(text: string): string[] {
  const parts: string[] = []
  let depth = 0
  let start = 0
  for (let i = 0; i <= text.length; i += 1) {
    const char = text[i]
    if (char === '(') {
      depth += 1
    } else if (char === ')') {
      depth -= 1
    } else if (char === undefined || (char === ',' && depth === 0)) {
      const part = text.slice(start, i).trim()
      if (part !== '') parts.push(part)
      start = i + 1
    }
  }
  return parts
}

/** Parses a type in a function signature: `list(A)`, `map(string, int)`, `kubernetes.URL`. */
export function parseType(text: string): CelType {
  const known = simpleByName.get(text)
  if (known !== undefined) return known
  if (/^[A-Z]$/.test(text)) return { kind: 'parameter', name: text }
  const match = /^(list|map|optional_type)\((.*)\)$/.exec(text)
  if (match === null) return opaque(text)
  const [first = dyn, second = dyn] = splitTopLevel(match[2] ?? '').map(parseType)
  if (match[1] === 'list') return listOf(first)
  return match[1] === 'map' ? mapOf(first, second) : optionalOf(first)
}

/** Parses the parameter types of a signature. */
export function parseTypes(text: string): readonly CelType[] {
  return splitTopLevel(text).map(parseType)
}

/** Formats a type as in upstream's error messages. */
export function typeName(type: CelType): string {
  switch (type.kind) {
    case 'list':
      return `list(${typeName(type.element)})`
    case 'map':
      return `map(${typeName(type.key)}, ${typeName(type.value)})`
    case 'optional':
      return `optional_type(${typeName(type.value)})`
    case 'opaque':
    case 'object':
    case 'parameter':
      return type.name
    case 'null_type':
      return 'null'
    case 'timestamp':
      return 'google.protobuf.Timestamp'
    case 'duration':
      return 'google.protobuf.Duration'
    default:
      return type.kind
  }
}

/** The types bound to a signature's type parameters in one call. */
export type Bindings = Map<string, CelType>

function bindParameter(name: string, actual: CelType, bindings: Bindings): boolean {
  const bound = bindings.get(name)
  if (bound === undefined) {
    bindings.set(name, actual)
    return true
  }
  const common = unify(bound, actual)
  if (common === undefined) return false
  bindings.set(name, common)
  return true
}

/** Whether `actual` is assignable to `wanted`. Binds type parameters as a side effect. */
export function isAssignable(wanted: CelType, actual: CelType, bindings: Bindings): boolean {
  if (wanted.kind === 'parameter') return bindParameter(wanted.name, actual, bindings)
  if (wanted.kind === 'dyn' || actual.kind === 'dyn' || actual.kind === 'parameter') return true
  if (actual.kind === 'null_type') return isNullable(wanted)
  switch (wanted.kind) {
    case 'list':
      return actual.kind === 'list' && isAssignable(wanted.element, actual.element, bindings)
    case 'map':
      if (actual.kind === 'object') return isAssignable(wanted.key, string, bindings)
      return (
        actual.kind === 'map' &&
        isAssignable(wanted.key, actual.key, bindings) &&
        isAssignable(wanted.value, actual.value, bindings)
      )
    case 'optional':
      return actual.kind === 'optional' && isAssignable(wanted.value, actual.value, bindings)
    case 'opaque':
      return actual.kind === 'opaque' && actual.name === wanted.name
    case 'object':
      return actual.kind === 'object' && (actual === wanted || actual.name === wanted.name)
    default:
      return actual.kind === wanted.kind
  }
}

function isNullable(type: CelType): boolean {
  return ['null_type', 'opaque', 'object', 'optional', 'timestamp', 'duration'].includes(type.kind)
}

/** Whether two types are the same. An unbound type parameter is the same as any type, but `dyn` is not. */
export function isEquivalent(a: CelType, b: CelType): boolean {
  if (a.kind === 'parameter' || b.kind === 'parameter') return true
  if (a.kind === 'list' && b.kind === 'list') return isEquivalent(a.element, b.element)
  if (a.kind === 'map' && b.kind === 'map')
    return isEquivalent(a.key, b.key) && isEquivalent(a.value, b.value)
  if (a.kind === 'optional' && b.kind === 'optional') return isEquivalent(a.value, b.value)
  if (a.kind === 'type' && b.kind === 'type') return a.of === undefined || b.of === undefined || a.of === b.of
  return typeName(a) === typeName(b)
}

/** Returns the common type of `a` and `b`, if any. */
export function unify(a: CelType, b: CelType): CelType | undefined {
  if (a.kind === 'dyn' || b.kind === 'dyn') return dyn
  if (a.kind === 'parameter') return b
  if (b.kind === 'parameter') return a
  if (a.kind === 'list' && b.kind === 'list') {
    const element = unify(a.element, b.element)
    return element === undefined ? undefined : { ...a, element }
  }
  if (a.kind === 'map' && b.kind === 'map') {
    const key = unify(a.key, b.key)
    const value = unify(a.value, b.value)
    return key === undefined || value === undefined ? undefined : mapOf(key, value)
  }
  if (a.kind === 'optional' && b.kind === 'optional') {
    const value = unify(a.value, b.value)
    return value === undefined ? undefined : optionalOf(value)
  }
  if (a.kind === 'null_type') return isNullable(b) ? b : undefined
  return isAssignable(a, b, new Map()) ? a : undefined
}

/** Replaces bound type parameters and leaves unbound ones unchanged. */
export function substitute(type: CelType, bindings: Bindings): CelType {
  switch (type.kind) {
    case 'parameter':
      return bindings.get(type.name) ?? type
    case 'list':
      return { ...type, element: substitute(type.element, bindings) }
    case 'map':
      return mapOf(substitute(type.key, bindings), substitute(type.value, bindings))
    case 'optional':
      return optionalOf(substitute(type.value, bindings))
    default:
      return type
  }
}
