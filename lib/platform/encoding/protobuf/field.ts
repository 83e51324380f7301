/**
 * Protobuf field types, each with its wire encoding and its grpc-gateway JSON encoding (base64 for bytes,
 * decimal strings for 64-bit integers, names for enums).
 *
 * In TypeScript, revisions and counts are numbers and enums are their value names. Ids use all 64 bits, so
 * they are strings of 16 lower-case hex digits.
 */
import { ProtoError, type ProtoReader } from './reader.ts'
import type { ProtoWriter } from './writer.ts'

/** The zero id, which means "none". */
export const noId = '0000000000000000'

/** The codec for a field type. `In` is the type it encodes and `Out` the type it decodes. */
export interface FieldKind<Out, In = Out> {
  readonly wireType: 0 | 2
  readonly zero: Out
  readonly isZero: (value: In) => boolean
  /** Writes the value (with its length), not the tag. */
  readonly write: (writer: ProtoWriter, value: In) => void
  readonly read: (reader: ProtoReader) => Out
  readonly toJson: (value: Out) => unknown
  /** @throws ProtoError */
  readonly fromJson: (json: unknown) => In
  /** Repeated scalars may come packed. */
  readonly isPackable: boolean
}

export interface ProtobufField<Out, In = Out> {
  readonly number: number
  /** The JSON name, if it is not the field name in snake_case. */
  readonly jsonName: string | undefined
  readonly kind: FieldKind<unknown, never>
  readonly isRepeated: boolean
  /** Repeated key-value entries on the wire, and an object in TypeScript. Has no JSON form. */
  readonly isMap?: boolean
  /** A phantom property that exists only for type inference. */
  readonly types?: (value: In) => Out
}

function field<Out, In>(
  number: number,
  kind: FieldKind<Out, In>,
  jsonName: string | undefined,
): ProtobufField<Out, In> {
  return { number, jsonName, kind: erased(kind), isRepeated: false }
}

function erased<Out, In>(kind: FieldKind<Out, In>): FieldKind<unknown, never> {
  return kind as unknown as FieldKind<unknown, never> // unsafe: a kind is only used with values of its own field
}

export function repeated<Out, In>(
  one: ProtobufField<Out, In>,
): ProtobufField<readonly Exclude<Out, undefined>[], readonly In[]> {
  return { number: one.number, jsonName: one.jsonName, kind: one.kind, isRepeated: true }
}

function badJson(wanted: string, json: unknown): ProtoError {
  return new ProtoError(`json: cannot unmarshal ${JSON.stringify(json)?.slice(0, 60)} into ${wanted}`)
}

function numberFromJson(json: unknown): number {
  const value = typeof json === 'string' ? Number(json) : json
  if (typeof value === 'number' && Number.isInteger(value)) return value
  throw badJson('an integer', json)
}

const noBytes = new Uint8Array(0)

const bytesKind: FieldKind<Uint8Array> = {
  wireType: 2,
  zero: noBytes,
  isZero: (value) => value.length === 0,
  write: (writer, value) => writer.bytes(value),
  read: (reader) => reader.bytes(),
  toJson: (value) => Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('base64'),
  fromJson: (json) => {
    if (typeof json !== 'string' || !/^[A-Za-z0-9+/_-]*={0,2}$/.test(json)) throw badJson('base64', json)
    return Buffer.from(json, 'base64')
  },
  isPackable: false,
}

const textKind: FieldKind<string> = {
  wireType: 2,
  zero: '',
  isZero: (value) => value === '',
  write: (writer, value) => writer.text(value),
  read: (reader) => reader.text(),
  toJson: (value) => value,
  fromJson: (json) => {
    if (typeof json !== 'string') throw badJson('a string', json)
    return json
  },
  isPackable: false,
}

const flagKind: FieldKind<boolean> = {
  wireType: 0,
  zero: false,
  isZero: (value) => !value,
  write: (writer, value) => writer.byte(value ? 1 : 0),
  read: (reader) => reader.flag(),
  toJson: (value) => value,
  fromJson: (json) => {
    if (typeof json !== 'boolean') throw badJson('a bool', json)
    return json
  },
  isPackable: true,
}

function numberKind(options: {
  readonly write: (writer: ProtoWriter, value: number) => void
  readonly read: (reader: ProtoReader) => number
  readonly toJson: (value: number) => unknown
}): FieldKind<number> {
  return {
    wireType: 0,
    zero: 0,
    isZero: (value) => value === 0,
    fromJson: numberFromJson,
    isPackable: true,
    ...options,
  }
}

const intKind = numberKind({
  write: (writer, value) => writer.signed(value),
  read: (reader) => reader.int(),
  toJson: (value) => BigInt(value).toString(),
})
const uintKind = numberKind({
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.uint(),
  toJson: (value) => BigInt(value).toString(),
})
const uint32Kind = numberKind({
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.uint32(),
  toJson: (value) => value,
})

function idKind(isSigned: boolean): FieldKind<string> {
  return {
    wireType: 0,
    zero: noId,
    isZero: (value) => value === noId,
    write: (writer, value) => writer.id(value),
    read: (reader) => reader.id(),
    toJson: (value) => (isSigned ? BigInt.asIntN(64, BigInt(`0x${value}`)) : BigInt(`0x${value}`)).toString(),
    fromJson: (json) => {
      if (typeof json !== 'string' && typeof json !== 'number') throw badJson('a 64-bit integer', json)
      if (!/^-?\d{1,20}$/.test(String(json))) throw badJson('a 64-bit integer', json)
      return BigInt.asUintN(64, BigInt(json)).toString(16).padStart(16, '0')
    },
    isPackable: true,
  }
}
const signedIdKind = idKind(true)
const unsignedIdKind = idKind(false)

/** An enum type. An unrecognized number decodes as `UNKNOWN`. */
export type EnumKind<Name extends string> = FieldKind<Name | 'UNKNOWN'>

/** Defines an enum from its value names, numbered from 0. */
export function enumKind<const Names extends readonly [string, ...string[]]>(
  names: Names,
): EnumKind<Names[number]> {
  type Name = Names[number] | 'UNKNOWN'
  const nameOf = (value: number): Name => names[value] ?? 'UNKNOWN'
  const [zero] = names
  return {
    wireType: 0,
    zero: nameOf(0),
    isZero: (value) => value === zero,
    write: (writer, value) => writer.varint(Math.max(0, names.indexOf(value))),
    read: (reader) => nameOf(reader.int32()),
    toJson: (value) => value,
    fromJson: (json) => {
      const found = typeof json === 'number' ? json : names.findIndex((name) => name === json)
      if (found < 0) throw badJson('an enum', json)
      return nameOf(found)
    },
    isPackable: true,
  }
}

/** bytes */
export const bytes = (number: number, jsonName?: string): ProtobufField<Uint8Array> =>
  field(number, bytesKind, jsonName)
/** string */
export const text = (number: number, jsonName?: string): ProtobufField<string> =>
  field(number, textKind, jsonName)
/** bool */
export const flag = (number: number, jsonName?: string): ProtobufField<boolean> =>
  field(number, flagKind, jsonName)
/** int64 below 2^53 */
export const int = (number: number, jsonName?: string): ProtobufField<number> =>
  field(number, intKind, jsonName)
/** uint64 below 2^53 */
export const uint = (number: number, jsonName?: string): ProtobufField<number> =>
  field(number, uintKind, jsonName)
/** uint32 */
export const uint32 = (number: number, jsonName?: string): ProtobufField<number> =>
  field(number, uint32Kind, jsonName)
/** full-range int64, as hex digits */
export const signedId = (number: number, jsonName?: string): ProtobufField<string> =>
  field(number, signedIdKind, jsonName)
/** full-range uint64, as hex digits */
export const unsignedId = (number: number, jsonName?: string): ProtobufField<string> =>
  field(number, unsignedIdKind, jsonName)
/** An enum. */
export function choice<Name extends string>(
  number: number,
  kind: EnumKind<Name>,
  jsonName?: string,
): ProtobufField<Name | 'UNKNOWN'> {
  return field(number, kind, jsonName)
}

/** Defines a field with a custom kind, such as a nested message. */
export const customField = field

/** An enum with explicit numbers, which may have gaps. */
export function enumField<Name extends string>(
  number: number,
  values: Readonly<Record<Name, number>>,
): ProtobufField<Name | 'UNKNOWN'> {
  const names: [Name | 'UNKNOWN', ...Name[]] = ['UNKNOWN']
  for (const name in values) names[values[name]] = name
  return choice(number, enumKind(names))
}
