/**
 * Converts between Kubernetes protobuf messages and JSON objects, using the schema table.
 *
 * Decoding skips unknown field numbers and normalizes like the JSON decoder: insignificant zero values and
 * zero Times are dropped. Encoding writes only fields that are present. Quantity, Time, MicroTime,
 * IntOrString, RawExtension, FieldsV1 and JSON have special encodings.
 *
 * Source: k8s.io/apimachinery pkg/runtime/serializer/protobuf, gogo/protobuf.
 */
import { messageOf } from '../../platform/assert.ts'
import { ProtoReader } from '../../platform/encoding/protobuf/reader.ts'
import { ProtoWriter } from '../../platform/encoding/protobuf/writer.ts'
import { exactValue, int64Max, int64Min, isNumber, jsonInteger } from './int64.ts'
import { parseJsonText, stringifyJson } from './json-text.ts'
import { isArray, isObject, setField } from './json.ts'
import { canonicalAmount } from './quantity.ts'
import type { Definition, Embedded, FieldSchema, ScalarKind, TypeSchema } from './schema.ts'
import { schemaDefinitionOf, jsonSchemaPropsName } from './schema.ts'
import { parseApiTime } from './time.ts'

type MutableObject = Record<string, unknown>

/** Thrown for a malformed message. */
export class ProtobufError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'ProtobufError'
  }
}

const wireVarint = 0
const wire64 = 1
const wireBytes = 2
const slabBytes = 2048
const nanosPerMs = 1_000_000
const utf8 = new TextDecoder()

/** Maps field numbers to fields, and lists them last first. Computed once per definition. */
interface Layout {
  readonly byNumber: ReadonlyMap<number, FieldSchema>
  readonly embedded: readonly { readonly number: number; readonly layout: Layout }[]
  readonly embeddedByNumber: ReadonlyMap<number, Layout>
  readonly fields: readonly (readonly [number, FieldSchema])[]
}

function layoutOfEmbedded(
  definition: Definition,
  numbers: ReadonlyMap<string, number>,
  inner: readonly Embedded[],
): Layout {
  const fields: (readonly [number, FieldSchema])[] = []
  for (const [name, number] of numbers) {
    const field = definition.fields.get(name)
    if (field !== undefined && number > 0) fields.push([number, field])
  }
  fields.sort((a, b) => b[0] - a[0])
  const embedded = inner.toReversed().map((part) => ({
    number: part.number,
    layout: layoutOfEmbedded(definition, part.fields, part.embedded),
  }))
  return {
    byNumber: new Map(fields),
    fields,
    embedded,
    embeddedByNumber: new Map(embedded.map((part) => [part.number, part.layout])),
  }
}

/** A cache derived from constant data, so it is safe to share. */
const layouts = new WeakMap<Definition, Layout>()

function layoutOf(definition: Definition): Layout {
  const known = layouts.get(definition)
  if (known !== undefined) return known
  const numbers = new Map(Array.from(definition.fields, ([name, field]) => [name, field.number]))
  const layout = layoutOfEmbedded(definition, numbers, definition.embedded)
  layouts.set(definition, layout)
  return layout
}

// ---- reading

/**
 * Reads a nested message. Unlike `reader.nested`, it has no depth limit, which a CRD's schema could reach.
 */
function readDelimited<T>(reader: ProtoReader, read: (inner: ProtoReader) => T): T {
  return read(new ProtoReader(reader.bytes()))
}

function eachField(reader: ProtoReader, onField: (number: number, wireType: number) => boolean): void {
  while (!reader.isAtEnd) {
    const tag = reader.tag()
    if (!onField(tag >>> 3, tag & 7)) reader.skip(tag)
  }
}

function readText(reader: ProtoReader, number: number): string {
  let text = ''
  eachField(reader, (found) => {
    if (found !== number) return false
    text = reader.text()
    return true
  })
  return text
}

/** Returns an RFC 3339 string, or undefined for the zero time (an empty message). */
function readTime(reader: ProtoReader, withMicros: boolean): string | undefined {
  if (reader.isAtEnd) return undefined
  let seconds = 0
  let nanos = 0
  eachField(reader, (number) => {
    if (number === 1) seconds = reader.int()
    else if (number === 2) nanos = reader.int32()
    else return false
    return true
  })
  const text = new Date(seconds * 1000).toISOString().slice(0, 19)
  return withMicros ? `${text}.${String(Math.floor(nanos / 1000)).padStart(6, '0')}Z` : `${text}Z`
}

function readIntOrString(reader: ProtoReader): number | string {
  let isText = false
  let integer = 0
  let text = ''
  eachField(reader, (number) => {
    if (number === 1) isText = reader.int() === 1
    else if (number === 2) integer = reader.int32()
    else if (number === 3) text = reader.text()
    else return false
    return true
  })
  return isText ? text : integer
}

function readJson(reader: ProtoReader): unknown {
  let value: unknown
  eachField(reader, (number) => {
    if (number !== 1) return false
    const bytes = reader.bytes()
    value = bytes.length === 0 ? undefined : parseJsonText(utf8.decode(bytes))
    return true
  })
  return value
}

const schemaType: TypeSchema = { kind: 'struct', name: jsonSchemaPropsName }

/** Decodes the unions JSONSchemaPropsOrArray, …OrBool and …OrStringArray from field 1 or 2. */
function readSchemaChoice(reader: ProtoReader, kind: ScalarKind): unknown {
  let schema: unknown
  let allows = false
  const list: unknown[] = []
  eachField(reader, (number) => {
    if (kind === 'schemaOrBool' && number === 1) allows = reader.flag()
    else if (number === (kind === 'schemaOrBool' ? 2 : 1)) schema = readValue(reader, schemaType)
    else if (kind === 'schemaOrArray' && number === 2) list.push(readValue(reader, schemaType))
    else if (kind === 'schemaOrStrings' && number === 2) list.push(reader.text())
    else return false
    return true
  })
  if (schema !== undefined) return schema
  return kind === 'schemaOrBool' ? allows : list
}

function readScalar(reader: ProtoReader, kind: ScalarKind): unknown {
  switch (kind) {
    case 'string':
      return reader.text()
    case 'bytes':
      return Buffer.from(reader.bytes()).toString('base64')
    case 'int32':
      return reader.int32()
    case 'int64':
      return jsonInteger(reader.big())
    case 'double':
      return reader.double()
    case 'boolean':
      return reader.flag()
    case 'quantity':
      return readDelimited(reader, (inner) => readText(inner, 1))
    case 'time':
      return readDelimited(reader, (inner) => readTime(inner, false))
    case 'microTime':
      return readDelimited(reader, (inner) => readTime(inner, true))
    case 'intOrString':
      return readDelimited(reader, readIntOrString)
    case 'raw':
    case 'fields':
    case 'json':
      return readDelimited(reader, readJson)
    case 'schemaOrArray':
    case 'schemaOrBool':
    case 'schemaOrStrings':
      return readDelimited(reader, (inner) => readSchemaChoice(inner, kind))
    case 'any':
      reader.bytes()
      return undefined
  }
}

function readValue(reader: ProtoReader, type: TypeSchema): unknown {
  switch (type.kind) {
    case 'struct':
      return readDelimited(reader, (inner) => readMessage(inner, layoutOf(schemaDefinitionOf(type.name)), {}))
    case 'list':
      // A list used as a map value is wrapped in a message with the items in field 1, as in ExtraValue.
      return readDelimited(reader, (inner) => {
        const items: unknown[] = []
        eachField(inner, (number) => number === 1 && items.push(readValue(inner, type.item)) > 0)
        return items
      })
    case 'map':
      return undefined
    default:
      return readScalar(reader, type.kind)
  }
}

function readEntry(reader: ProtoReader, value: TypeSchema, into: MutableObject): void {
  let key = ''
  let found: unknown = value.kind === 'string' || value.kind === 'bytes' ? '' : undefined
  eachField(reader, (number) => {
    if (number === 1) key = reader.text()
    else if (number === 2) found = readValue(reader, value)
    else return false
    return true
  })
  if (value.kind === 'quantity' && typeof found === 'string') found = canonicalAmount(found)
  if (found !== undefined || value.kind === 'time') setField(into, key, found ?? null)
}

function isVarint(type: TypeSchema): boolean {
  return type.kind === 'int32' || type.kind === 'int64' || type.kind === 'boolean'
}

function readRepeated(reader: ProtoReader, item: TypeSchema, wireType: number, list: unknown[]): void {
  if (wireType === wireBytes && isVarint(item)) {
    readDelimited(reader, (packed) => {
      while (!packed.isAtEnd) list.push(readValue(packed, item))
    })
  } else {
    list.push(readValue(reader, item))
  }
}

function ownList(object: MutableObject, name: string): unknown[] {
  const known = object[name]
  if (Array.isArray(known)) return known
  const list: unknown[] = []
  object[name] = list
  return list
}

function ownMap(object: MutableObject, name: string): MutableObject {
  const known = object[name]
  if (isObject(known)) return known
  const map: MutableObject = {}
  object[name] = map
  return map
}

function expectedWireType(type: TypeSchema): number {
  if (isVarint(type)) return wireVarint
  return type.kind === 'double' ? wire64 : wireBytes
}

function readField(
  reader: ProtoReader,
  field: FieldSchema,
  wireType: number,
  object: MutableObject,
): boolean {
  const { type, name } = field
  if (type.kind === 'list') {
    readRepeated(reader, type.item, wireType, ownList(object, name))
    return true
  }
  if (type.kind === 'map') {
    const map = ownMap(object, name)
    readDelimited(reader, (entry) => readEntry(entry, type.value, map))
    return true
  }
  if (wireType !== expectedWireType(type)) {
    throw new ProtobufError(`proto: wrong wireType = ${wireType} for field ${name}`)
  }
  const value = readValue(reader, type)
  const isZero = value === '' || value === 0 || value === false
  if (value !== undefined && !(isZero && field.zeroIsAbsent)) object[name] = value
  return true
}

function readMessage(reader: ProtoReader, layout: Layout, object: MutableObject): MutableObject {
  eachField(reader, (number, wireType) => {
    const field = layout.byNumber.get(number)
    if (field !== undefined) return readField(reader, field, wireType, object)
    const inner = layout.embeddedByNumber.get(number)
    if (inner === undefined || wireType !== wireBytes) return false
    readDelimited(reader, (part) => readMessage(part, inner, object))
    return true
  })
  return object
}

/** @throws ProtobufError if the input is truncated or does not match the definition */
export function decodeApiMessage(bytes: Uint8Array, definition: Definition): Record<string, unknown> {
  try {
    return readMessage(new ProtoReader(bytes), layoutOf(definition), {})
  } catch (error) {
    throw malformed(error)
  }
}

function malformed(error: unknown): ProtobufError {
  return new ProtobufError(messageOf(error).replace(/^(proto: )?/, 'proto: '))
}

// ---- writing, from the last field to the first

function writeTag(writer: ProtoWriter, number: number, wireType: number): void {
  writer.varint(number * 8 + wireType)
}

function writeDelimited(writer: ProtoWriter, number: number, write: () => void): void {
  const before = writer.length
  write()
  writer.varint(writer.length - before)
  writeTag(writer, number, wireBytes)
}

function writeText(writer: ProtoWriter, number: number, text: string): void {
  writer.text(text)
  writeTag(writer, number, wireBytes)
}

function writeInteger(writer: ProtoWriter, number: number, value: unknown): void {
  if (Number.isSafeInteger(value) || !isNumber(value)) {
    writer.signed(Number(value) || 0)
  } else {
    const exact = BigInt(exactValue(value))
    // Releases before 0.3.0 rounded the limits of int64 to values just outside the range.
    const clamped = exact > int64Max ? int64Max : exact < int64Min ? int64Min : exact
    writer.varint64(Number(clamped >> 32n), Number(BigInt.asUintN(32, clamped)))
  }
  writeTag(writer, number, wireVarint)
}

function writeTime(writer: ProtoWriter, text: string): void {
  const ms = parseApiTime(text)
  if (ms === undefined) return
  const seconds = Math.floor(ms / 1000)
  const fraction = /\.(\d+)/.exec(text)?.[1]
  const nanos =
    fraction === undefined ? (ms - seconds * 1000) * nanosPerMs : Number(fraction.padEnd(9, '0').slice(0, 9))
  writeInteger(writer, 2, nanos)
  writeInteger(writer, 1, seconds)
}

function writeIntOrString(writer: ProtoWriter, value: unknown): void {
  const isText = typeof value === 'string'
  writeText(writer, 3, isText ? value : '')
  writeInteger(writer, 2, isText ? 0 : Number(value) | 0)
  writeInteger(writer, 1, Number(isText))
}

function writeSchemaChoice(writer: ProtoWriter, kind: ScalarKind, value: unknown): void {
  const isSchema = isObject(value)
  if (kind === 'schemaOrBool') {
    writeValue(writer, 2, schemaType, value)
    writeInteger(writer, 1, Number(isSchema || value === true))
  } else if (isSchema) {
    writeValue(writer, 1, schemaType, value)
  } else {
    writeItems(writer, 2, kind === 'schemaOrArray' ? schemaType : { kind: 'string' }, value)
  }
}

function writeScalar(writer: ProtoWriter, number: number, kind: ScalarKind, value: unknown): void {
  switch (kind) {
    case 'string':
      return writeText(writer, number, String(value))
    case 'bytes':
      return writeDelimited(writer, number, () => writer.raw(Buffer.from(String(value), 'base64')))
    case 'int32':
      return writeInteger(writer, number, Number(value) | 0)
    case 'int64':
      return writeInteger(writer, number, value)
    case 'double':
      writer.double(Number(value))
      return writeTag(writer, number, wire64)
    case 'boolean':
      return writeInteger(writer, number, Number(value === true))
    case 'quantity':
      return writeDelimited(writer, number, () => writeText(writer, 1, String(value)))
    case 'time':
    case 'microTime':
      return writeDelimited(writer, number, () => writeTime(writer, String(value)))
    case 'intOrString':
      return writeDelimited(writer, number, () => writeIntOrString(writer, value))
    case 'raw':
    case 'fields':
    case 'json':
      return writeDelimited(writer, number, () => writeText(writer, 1, stringifyJson(value)))
    case 'schemaOrArray':
    case 'schemaOrBool':
    case 'schemaOrStrings':
      return writeDelimited(writer, number, () => writeSchemaChoice(writer, kind, value))
    case 'any':
      return
  }
}

function writeValue(writer: ProtoWriter, number: number, type: TypeSchema, value: unknown): void {
  switch (type.kind) {
    case 'struct':
      if (isObject(value)) {
        writeDelimited(writer, number, () =>
          writeMessage(writer, layoutOf(schemaDefinitionOf(type.name)), value),
        )
      }
      return
    case 'list':
      return writeDelimited(writer, number, () => writeItems(writer, 1, type.item, value))
    case 'map':
      return
    default:
      writeScalar(writer, number, type.kind, value)
  }
}

function writeItems(writer: ProtoWriter, number: number, type: TypeSchema, list: unknown): void {
  for (const item of isArray(list) ? list.toReversed() : []) writeValue(writer, number, type, item)
}

function writeField(writer: ProtoWriter, number: number, type: TypeSchema, value: unknown): void {
  if (type.kind === 'list') return writeItems(writer, number, type.item, value)
  if (type.kind !== 'map') return writeValue(writer, number, type, value)
  if (!isObject(value)) return
  for (const key of Object.keys(value).sort().reverse()) {
    writeDelimited(writer, number, () => {
      writeValue(writer, 2, type.value, value[key])
      writeText(writer, 1, key)
    })
  }
}

function hasAnyField(layout: Layout, object: { readonly [key: string]: unknown }): boolean {
  return (
    layout.fields.some(([, field]) => object[field.name] !== undefined) ||
    layout.embedded.some((part) => hasAnyField(part.layout, object))
  )
}

function writeMessage(
  writer: ProtoWriter,
  layout: Layout,
  object: { readonly [key: string]: unknown },
): void {
  for (const { number, layout: inner } of layout.embedded) {
    if (hasAnyField(inner, object)) writeDelimited(writer, number, () => writeMessage(writer, inner, object))
  }
  for (const [number, field] of layout.fields) {
    const value = object[field.name]
    if (value !== undefined && value !== null) writeField(writer, number, field.type, value)
  }
}

/** Fields that are not in the definition are omitted. */
export function encodeApiMessage(
  object: { readonly [key: string]: unknown },
  definition: Definition,
): Uint8Array {
  const writer = new ProtoWriter(slabBytes)
  writeMessage(writer, layoutOf(definition), object)
  // Copy the result. The watch cache keeps it, and a view would keep the writer's half-empty slab in memory.
  return Buffer.from(writer.finish())
}

// ---- the envelope

const magic = Uint8Array.of(0x6b, 0x38, 0x73, 0x00)

/** `runtime.Unknown`: raw bytes and their type. */
export interface ProtobufEnvelope {
  readonly apiVersion: string
  readonly kind: string
  readonly raw: Uint8Array
  readonly contentType: string
}

/** Whether the bytes start with the Kubernetes protobuf magic number. */
export function isEnvelope(bytes: Uint8Array): boolean {
  return magic.every((byte, index) => bytes[index] === byte)
}

/** @throws ProtobufError if the envelope is malformed */
export function openEnvelope(bytes: Uint8Array): ProtobufEnvelope {
  if (!isEnvelope(bytes))
    throw new ProtobufError(
      'provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]',
    )
  let apiVersion = ''
  let kind = ''
  let raw: Uint8Array = new Uint8Array(0)
  let contentType = ''
  try {
    const reader = new ProtoReader(bytes.subarray(magic.length))
    eachField(reader, (number) => {
      if (number === 1) {
        readDelimited(reader, (inner) =>
          eachField(inner, (innerNumber) => {
            if (innerNumber === 1) apiVersion = inner.text()
            else if (innerNumber === 2) kind = inner.text()
            else return false
            return true
          }),
        )
      } else if (number === 2) {
        raw = reader.bytes()
      } else if (number === 4) {
        contentType = reader.text()
      } else {
        return false
      }
      return true
    })
  } catch (error) {
    throw malformed(error)
  }
  return { apiVersion, kind, raw, contentType }
}

/** In every list the metadata is field 1, and the items are field 2. */
const itemsNumber = 2

/** The empty fields 3 and 4, with which an envelope ends. */
export const envelopeEnd = Uint8Array.of(0x1a, 0, 0x22, 0)

/** Wraps a message in an envelope. */
export function sealEnvelope(envelope: Omit<ProtobufEnvelope, 'contentType'>): Uint8Array {
  return writeEnvelope(envelope, 0, envelopeEnd)
}

/**
 * Encodes the start of a list, up to its first item. The caller appends the items, which take `itemsBytes`
 * including their headers, and then `envelopeEnd`.
 */
export function listStart(envelope: Omit<ProtobufEnvelope, 'contentType'>, itemsBytes: number): Uint8Array {
  return writeEnvelope(envelope, itemsBytes, new Uint8Array(0))
}

export function listItemHeader(sizeBytes: number): Uint8Array {
  const bytes = [itemsNumber * 8 + wireBytes]
  let rest = sizeBytes
  for (; rest > 0x7f; rest >>>= 7) bytes.push((rest & 0x7f) | 0x80)
  return Uint8Array.of(...bytes, rest)
}

function writeEnvelope(
  { apiVersion, kind, raw }: Omit<ProtobufEnvelope, 'contentType'>,
  moreBytes: number,
  end: Uint8Array,
): Uint8Array {
  const writer = new ProtoWriter(0)
  writer.reserve(raw.length)
  writer.raw(end)
  writer.raw(raw)
  writer.varint(raw.length + moreBytes)
  writeTag(writer, 2, wireBytes)
  writeDelimited(writer, 1, () => {
    writeText(writer, 2, kind)
    writeText(writer, 1, apiVersion)
  })
  writer.raw(magic)
  return writer.finish()
}
