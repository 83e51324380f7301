/**
 * Decodes parsed JSON against a definition. It checks types (with Go's error messages), collects unknown
 * fields, and normalizes the value as a round trip through Go would: nulls, empty collections and
 * insignificant zero values are dropped.
 *
 * `decodeFields` mutates its input, so the caller must own the value.
 *
 * Source: encoding/json, sigs.k8s.io/json (strict errors), apimachinery's UnmarshalJSON methods.
 */
import { fieldProblemsMax } from './duplicate-fields.ts'
import { isInteger, isNumber } from './int64.ts'
import { readNumber } from './json-text.ts'
import { isArray, isObject } from './json.ts'
import { canonicalAmount, formatQuantity, parseQuantity, QuantityError } from './quantity.ts'
import type { Definition, FieldSchema, ScalarKind, TypeSchema } from './schema.ts'
import { schemaDefinitionOf } from './schema.ts'
import { formatApiTime, isValidTime, parseApiTime } from './time.ts'

/** A type mismatch, which rejects the whole object. The message matches Go's decoder. */
export class FieldTypeError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'FieldTypeError'
  }
}

type MutableObject = Record<string, unknown>

export interface DecodeOptions {
  /**
   * The object that is being updated. Releases before 0.3.0 stored impossible dates and integers outside the
   * int64 range; such a value is accepted if this object already contains it.
   */
  readonly previous?: unknown
}

interface Context extends DecodeOptions {
  readonly unknownFields: string[]
}

/** Represents a number such as `1.0`, which Go does not decode into an integer field. */
export class FloatLiteral {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** Where a value is. Paths are formatted only for errors. Undefined is the root. */
type Location =
  | undefined
  | {
      readonly parent: Location
      /** A field name, a map key or a list index. */
      readonly key: string | number
      /** The definition that declares the field. Undefined for a map key or a list index. */
      readonly owner: string | undefined
    }

/** The path in strict errors, which includes map keys and list indexes. */
function pathOf(location: Location): string {
  if (location === undefined) return ''
  const { parent, key } = location
  if (typeof key === 'number') return `${pathOf(parent)}[${key}]`
  return parent === undefined ? key : `${pathOf(parent)}.${key}`
}

/** Names a field as Go's type errors do: the struct that holds it, then its path without keys and indexes. */
function goFieldOf(location: Location): string {
  const names: (string | number)[] = []
  let struct: string | undefined
  for (let at = location; at !== undefined; at = at.parent) {
    if (at.owner === undefined) continue
    struct ??= shortName(at.owner)
    names.unshift(at.key)
  }
  return struct === undefined ? 'value' : `struct field ${struct}.${names.join('.')}`
}

const int32Max = 2 ** 31 - 1

function goKind(value: unknown): string {
  if (isArray(value)) return 'array'
  if (typeof value === 'boolean') return 'bool'
  return isNumber(value) ? 'number' : typeof value
}

function shortName(definition: string): string {
  return definition.slice(definition.lastIndexOf('.') + 1)
}

/** The Go type name of a definition, such as `v1.Container`. */
function goStruct(definition: string): string {
  return definition.split('.').slice(-2).join('.')
}

const goScalars: Partial<Readonly<Record<ScalarKind, string>>> = {
  string: 'string',
  bytes: '[]uint8',
  int32: 'int32',
  int64: 'int64',
  double: 'float64',
  boolean: 'bool',
  time: 'string',
  microTime: 'string',
  raw: 'map[string]interface {}',
  fields: 'map[string]interface {}',
}

function goType(type: TypeSchema): string {
  switch (type.kind) {
    case 'struct':
      return goStruct(type.name)
    case 'list':
      return `[]${goType(type.item)}`
    case 'map':
      return `map[string]${goType(type.value)}`
    default:
      return goScalars[type.kind] ?? 'interface {}'
  }
}

function mismatch(value: unknown, type: TypeSchema, location: Location, found = goKind(value)): never {
  const field = goFieldOf(location)
  throw new FieldTypeError(`json: cannot unmarshal ${found} into Go ${field} of type ${goType(type)}`)
}

function decodeInteger(value: unknown, type: TypeSchema, location: Location): number {
  if (value instanceof FloatLiteral) return mismatch(value, type, location, `number ${value.text}`)
  if (!isNumber(value)) return mismatch(value, type, location)
  const isTooLarge = type.kind === 'int32' && (value > int32Max || value < -int32Max - 1)
  if (!isInteger(value) || isTooLarge) return mismatch(value, type, location, `number ${value}`)
  return value
}

const base64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/

function decodeBytes(value: unknown, type: TypeSchema, location: Location): string {
  if (typeof value !== 'string') return mismatch(value, type, location)
  const text = value.replace(/[\r\n]/g, '')
  if (!base64.test(text)) {
    const bad = text.search(/[^A-Za-z0-9+/=]/)
    throw new FieldTypeError(
      `illegal base64 data at input byte ${bad < 0 ? text.length - (text.length % 4) : bad}`,
    )
  }
  return text
}

function decodeTimeText(value: unknown, type: TypeSchema, location: Location): string {
  if (typeof value !== 'string') return mismatch(value, type, location)
  if (!isValidTime(value) || (type.kind === 'microTime' && !/\.\d{6}\D/.test(value))) {
    const layout = type.kind === 'time' ? '2006-01-02T15:04:05Z07:00' : '2006-01-02T15:04:05.000000Z07:00'
    throw new FieldTypeError(
      `parsing time ${JSON.stringify(value)} as "${layout}": not a valid time in this layout`,
    )
  }
  return type.kind === 'time' ? wholeSeconds(value) : wholeMicroseconds(value)
}

const timeForm = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/
const microTimeForm = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z$/

/** Normalizes a Time to UTC with whole seconds. */
function wholeSeconds(text: string): string {
  return timeForm.test(text) ? text : formatApiTime(parseApiTime(text) ?? 0)
}

/** Normalizes a MicroTime to UTC with six fractional digits. */
function wholeMicroseconds(text: string): string {
  if (microTimeForm.test(text)) return text
  const digits = (/\.(\d+)/.exec(text)?.[1] ?? '').padEnd(6, '0').slice(0, 6)
  return `${formatApiTime(parseApiTime(text) ?? 0).slice(0, -1)}.${digits}Z`
}

function decodeQuantityText(value: unknown): string {
  const text = isNumber(value) ? String(value) : value instanceof FloatLiteral ? value.text : value
  if (typeof text !== 'string') {
    throw new FieldTypeError(new QuantityError('unable to parse quantity').message)
  }
  try {
    return formatQuantity(parseQuantity(text.trim()))
  } catch (error) {
    if (error instanceof QuantityError) throw new FieldTypeError(error.message)
    throw error
  }
}

function decodeScalar(
  value: unknown,
  type: TypeSchema & { readonly kind: ScalarKind },
  location: Location,
): unknown {
  switch (type.kind) {
    case 'string':
      return typeof value === 'string' ? value : mismatch(value, type, location)
    case 'boolean':
      return typeof value === 'boolean' ? value : mismatch(value, type, location)
    case 'int32':
    case 'int64':
      return decodeInteger(value, type, location)
    case 'double':
      if (value instanceof FloatLiteral) return Number(value.text)
      return isNumber(value) ? readNumber(value.toExponential()) : mismatch(value, type, location)
    case 'bytes':
      return decodeBytes(value, type, location)
    case 'time':
    case 'microTime':
      return decodeTimeText(value, type, location)
    case 'quantity':
      return decodeQuantityText(value)
    case 'intOrString':
      if (typeof value === 'string') return value
      return decodeInteger(value, { kind: 'int32' }, location)
    case 'raw':
    case 'fields':
      return isObject(value) ? value : mismatch(value, type, location)
    default:
      return value
  }
}

function zeroOf(type: TypeSchema): unknown {
  switch (type.kind) {
    case 'struct':
      return {}
    case 'string':
    case 'bytes':
      return ''
    case 'boolean':
      return false
    case 'int32':
    case 'int64':
    case 'double':
    case 'intOrString':
      return 0
    case 'quantity':
      return '0'
    default:
      return null
  }
}

function decodeList(list: unknown[], item: TypeSchema, location: Location, context: Context): void {
  for (let i = 0; i < list.length; i += 1) {
    const value = list[i]
    const itemLocation = { parent: location, key: i, owner: undefined }
    list[i] = value === null ? zeroOf(item) : decodeValue(value, item, itemLocation, context)
  }
}

function decodeMap(map: MutableObject, type: TypeSchema, location: Location, context: Context): void {
  // A map of quantities is a resource list, whose amounts are rounded, except in the API of dynamic resource
  // allocation.
  const isResourceList = type.kind === 'quantity' && !location?.owner?.startsWith('io.k8s.api.resource.')
  for (const key of Object.keys(map)) {
    const value = map[key]
    const valueLocation = { parent: location, key, owner: undefined }
    const decoded = value === null ? zeroOf(type) : decodeValue(value, type, valueLocation, context)
    map[key] = isResourceList ? canonicalAmount(String(decoded)) : decoded
  }
}

function decodeValue(value: unknown, type: TypeSchema, location: Location, context: Context): unknown {
  switch (type.kind) {
    case 'struct': {
      if (!isObject(value)) return mismatch(value, type, location)
      decodeStruct(value, schemaDefinitionOf(type.name), location, context)
      return value
    }
    case 'list':
      if (!Array.isArray(value)) return mismatch(value, type, location)
      decodeList(value, type.item, location, context)
      return value
    case 'map':
      if (!isObject(value)) return mismatch(value, type, location)
      decodeMap(value, type.value, location, context)
      return value
    default:
      return isLegacyValue(value, type, context) ? value : decodeScalar(value, type, location)
  }
}

function isLegacyValue(value: unknown, { kind }: TypeSchema, { previous }: Context): boolean {
  if (previous === undefined) return false
  if (kind === 'int64') return Number.isInteger(value) && !isInteger(value) && contains(previous, value)
  if ((kind !== 'time' && kind !== 'microTime') || typeof value !== 'string') return false
  return !isValidTime(value) && parseApiTime(value) !== undefined && contains(previous, value)
}

function contains(tree: unknown, leaf: unknown): boolean {
  return isObject(tree) || isArray(tree)
    ? Object.values(tree).some((child) => contains(child, leaf))
    : tree === leaf
}

/** The types whose defaulting or validation distinguishes an empty list from a missing one. */
const keepsEmptyLists = /\.(HPAScalingRules|ResourceSliceSpec)$/

/** The optional lists whose Go field lacks `omitempty`. */
const alwaysWritten: ReadonlyMap<string, readonly string[]> = new Map([
  ['AllocatedDeviceStatus', ['conditions']],
  ['ClusterRole', ['rules']],
  ['ContainerImage', ['names']],
  ['CSINodeDriver', ['topologyKeys']],
  ['DeviceClaim', ['requests']],
  ['EndpointSlice', ['endpoints', 'ports']],
  ['HorizontalPodAutoscalerStatus', ['currentMetrics']],
  ['ProjectedVolumeSource', ['sources']],
  ['ResourcePolicyRule', ['namespaces']],
  ['Role', ['rules']],
])

/** Whether validation refuses an empty list in the struct at this location. */
function refusesEmptyLists(location: Location): boolean {
  return (
    location?.owner === 'io.k8s.api.resource.v1.ResourceClaimTemplateSpec' ||
    (location?.owner === 'io.k8s.api.core.v1.PodSpec' && location.key === 'resources')
  )
}

/** Whether Go would omit the value when serializing. `location` is the owner's. */
function isAbsent(value: unknown, field: FieldSchema, owner: Definition, location: Location): boolean {
  if (field.zeroIsAbsent) return value === '' || value === 0 || value === false
  if (field.isRequired) return false
  if (field.type.kind === 'list')
    return (
      isArray(value) &&
      value.length === 0 &&
      !keepsEmptyLists.test(owner.name) &&
      !alwaysWritten.get(shortName(owner.name))?.includes(field.name) &&
      !refusesEmptyLists(location)
    )
  if (field.type.kind !== 'map' || !isObject(value)) return false
  for (const _ in value) return false
  return true
}

function decodeStruct(
  object: MutableObject,
  definition: Definition,
  location: Location,
  context: Context,
): void {
  for (const name in object) {
    const field = definition.fields.get(name)
    const fieldLocation = { parent: location, key: name, owner: definition.name }
    if (field === undefined) {
      if (context.unknownFields.length < fieldProblemsMax) context.unknownFields.push(pathOf(fieldLocation))
      delete object[name]
      continue
    }
    const value = object[name]
    if (value === null && field.type.kind !== 'json') {
      delete object[name]
      continue
    }
    const decoded = decodeValue(value, field.type, fieldLocation, context)
    if (isAbsent(decoded, field, definition, location)) delete object[name]
    else if (decoded !== value) object[name] = decoded
  }
}

/**
 * Type-checks and normalizes an object in place. Removes unknown fields and returns up to 100 of their paths.
 * @throws FieldTypeError at the first type mismatch
 */
export function decodeFields(
  object: Record<string, unknown>,
  definition: Definition,
  options: DecodeOptions = {},
): readonly string[] {
  const context: Context = { unknownFields: [], ...options }
  decodeStruct(object, definition, undefined, context)
  return context.unknownFields
}

/** Like `decodeFields`, for the subtree at `path`, such as a custom resource's `metadata`. */
export function decodePart(
  object: Record<string, unknown>,
  definition: Definition,
  path: string,
): readonly string[] {
  const context: Context = { unknownFields: [] }
  decodeStruct(object, definition, { parent: undefined, key: path, owner: '' }, context)
  return context.unknownFields
}
