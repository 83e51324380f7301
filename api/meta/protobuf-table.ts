/**
 * Protobuf by tables: a message is a record of fields, each with its number and type. Only what the gRPC
 * interfaces of plugins need; absent and zero are the same, as in proto3, and unknown fields are skipped.
 */
import protobuf from 'protobufjs/minimal.js'
import { isArray, isObject, setField, trusted } from './json.ts'

export type FieldType =
  | 'string'
  | 'bool'
  /** As a `Uint8Array`. */
  | 'bytes'
  /** As a number: sizes stay below 2^53. */
  | 'int64'
  /** `map<string, string>` */
  | 'map'
  /** Names by their number. */
  | { readonly names: Readonly<Record<string, number>> }
  | { readonly message: MessageTable }

export interface Field {
  readonly number: number
  readonly type: FieldType
  readonly isRepeated?: boolean
}

export type MessageTable = Readonly<Record<string, Field>>

const varint = 0
const bytes = 2

/** The bytes of a message. Fields that the table does not know are left out. */
export function encodeMessage(table: MessageTable, message: unknown): Uint8Array {
  const writer = protobuf.Writer.create()
  if (isObject(message)) {
    for (const [name, field] of Object.entries(table)) {
      const value = message[name]
      const values = field.isRepeated === true ? (isArray(value) ? value : []) : [value]
      for (const one of values) writeField(writer, field, one)
    }
  }
  return writer.finish()
}

function writeField(writer: protobuf.Writer, { number, type, isRepeated }: Field, value: unknown): void {
  const tag = (wireType: number) => writer.uint32((number << 3) | wireType)
  const isZero = value === '' || value === 0 || value === false
  if (value === undefined || (isZero && isRepeated !== true)) return
  if (type === 'string') tag(bytes).string(String(value))
  else if (type === 'bytes') tag(bytes).bytes(trusted<Uint8Array>(value))
  else if (type === 'bool') tag(varint).bool(true)
  else if (type === 'int64') tag(varint).int64(Number(value))
  else if (type === 'map') {
    for (const [key, text] of Object.entries(isObject(value) ? value : {}))
      tag(bytes).fork().uint32(0x0a).string(key).uint32(0x12).string(String(text)).ldelim()
  } else if ('names' in type) tag(varint).int32(type.names[String(value)] ?? 0)
  else tag(bytes).bytes(encodeMessage(type.message, value))
}

/** The message in some bytes. @throws RangeError when they are cut off */
export function decodeMessage(table: MessageTable, data: Uint8Array): Record<string, unknown> {
  const reader = protobuf.Reader.create(data)
  const byNumber = new Map(Object.entries(table).map(([name, field]) => [field.number, { name, field }]))
  const message: Record<string, unknown> = {}
  while (reader.pos < reader.len) {
    const tag = reader.uint32()
    const found = byNumber.get(tag >>> 3)
    if (found === undefined) {
      reader.skipType(tag & 7)
      continue
    }
    const { name, field } = found
    const known = message[name]
    if (field.type === 'map') {
      const map: Record<string, unknown> = isObject(known) ? { ...known } : {}
      const { key, value } = decodeMessage(entryTable, reader.bytes())
      setField(map, String(key ?? ''), value ?? '')
      message[name] = map
    } else {
      const value = readValue(reader, field.type)
      message[name] = field.isRepeated === true ? [...(isArray(known) ? known : []), value] : value
    }
  }
  return message
}

const entryTable: MessageTable = {
  key: { number: 1, type: 'string' },
  value: { number: 2, type: 'string' },
}

function readValue(reader: protobuf.Reader, type: Exclude<FieldType, 'map'>): unknown {
  if (type === 'string') return reader.string()
  if (type === 'bytes') return reader.bytes()
  if (type === 'bool') return reader.bool()
  if (type === 'int64') return Number(reader.int64())
  if ('message' in type) return decodeMessage(type.message, reader.bytes())
  const number = reader.int32()
  return Object.keys(type.names).find((name) => type.names[name] === number) ?? String(number)
}
