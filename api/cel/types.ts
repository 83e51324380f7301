/**
 * CEL's types as data: what the checker infers, what values are read as, and how both are written in
 * messages.
 *
 * Types are compared by structure. `dyn` fits everything; a `parameter` (`A`, `B`) stands for any type, the
 * same one throughout one signature. Source: cel-spec langdef.md, cel-go checker.
 */

/** A field of an object type. `name` is the field's name in the JSON object; CEL may know it escaped. */
export interface ObjectField {
  readonly name: string
  readonly type: CelType
}

export interface ObjectType {
  readonly kind: 'object'
  readonly name: string
  /** By the name that expressions use. */
  readonly fields: ReadonlyMap<string, ObjectField>
  /** The type of any field that is not named; absent: there are none. */
  readonly otherFields?: CelType
}

export interface ListType {
  readonly kind: 'list'
  readonly element: CelType
  /** x-kubernetes-list-type: sets and maps are equal whatever their order, and are merged by `+`. */
  readonly listType?: 'set' | 'map'
  readonly mapKeys?: readonly string[]
}

/** A type that only functions look into, but for fields that it may have. */
export interface OpaqueType {
  readonly kind: 'opaque'
  readonly name: string
  readonly fields?: ReadonlyMap<string, CelType>
}

export type SimpleKind =
  | 'dyn'
  | 'bool'
  | 'int'
  | 'uint'
  | 'double'
  | 'string'
  | 'bytes'
  | 'null_type'
  | 'timestamp'
  | 'duration'

export type CelType =
  | { readonly kind: SimpleKind }
  | { readonly kind: 'type' }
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

/** A list of some element. */
export function listOf(element: CelType): CelType {
  return { kind: 'list', element }
}

/** A map. */
export function mapOf(key: CelType, value: CelType): CelType {
  return { kind: 'map', key, value }
}

/** A value that may be missing. */
export function optionalOf(value: CelType): CelType {
  return { kind: 'optional', value }
}

/** A type that only functions look into, such as `kubernetes.Quantity`. */
export function opaque(name: string, fields?: ReadonlyMap<string, CelType>): CelType {
  return fields === undefined ? { kind: 'opaque', name } : { kind: 'opaque', name, fields }
}

/** An object type with these fields. */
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
    if (char === '(') depth += 1
    else if (char === ')') depth -= 1
    else if (char === undefined || (char === ',' && depth === 0)) {
      const part = text.slice(start, i).trim()
      if (part !== '') parts.push(part)
      start = i + 1
    }
  }
  return parts
}

/**
 * Reads a type as messages write it: `list(A)`, `map(string, int)`, `kubernetes.URL`. For signatures in code.
 */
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

/** Reads the parameter types of a signature. */
export function parseTypes(text: string): readonly CelType[] {
  return splitTopLevel(text).map(parseType)
}

/** A type as upstream's messages write it. */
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

/** What the parameters of a signature stand for in one call. */
export type Bindings = Map<string, CelType>

function bindParameter(name: string, actual: CelType, bindings: Bindings): boolean {
  const bound = bindings.get(name)
  if (bound === undefined || bound.kind === 'dyn') {
    bindings.set(name, actual)
    return true
  }
  const common = unify(bound, actual)
  if (common === undefined) return false
  bindings.set(name, common)
  return true
}

/** True where a value of `actual` may be given for `wanted`; binds the signature's parameters. */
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

/** The type that both fit, or undefined. */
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

/** A signature's result with its parameters replaced; one that nothing bound stays open. */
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
