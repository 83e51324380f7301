/**
 * Defines protobuf messages as field tables that mirror their `.proto` files. The encoder, decoder,
 * grpc-gateway JSON mapping and TypeScript types are all derived from the table.
 *
 *     const LeaseGrantRequest = message({ ttl: int(1, 'TTL'), id: signedId(2, 'ID') })
 *     LeaseGrantRequest.encode({ ttl: 10 })        absent fields are zero
 *     LeaseGrantRequest.decode(bytes)              { ttl: 10, id: '0000000000000000' }
 *
 * Oneofs are not enforced: every field that is set is encoded and decoded, and readers pick one.
 */
import { type ProtobufField, type FieldKind, customField } from './field.ts'
import { ProtoError, ProtoReader } from './reader.ts'
import { ProtoWriter } from './writer.ts'

export type ProtobufFields = Readonly<Record<string, ProtobufField<unknown, never>>>
/** The decoded type. Every field is present, but an absent nested message is undefined. */
type OutOf<F> = { readonly [K in keyof F]: F[K] extends ProtobufField<infer Out, never> ? Out : never }
/** The encoder's input type. Every field is optional. */
export type InOf<F> = {
  readonly [K in keyof F]?: F[K] extends ProtobufField<unknown, infer In> ? In | undefined : never
}

export interface ProtobufMessage<Out, In> {
  /** The caller owns the returned bytes. */
  encode(value: In): Uint8Array
  /**
   * Byte fields in the result are views of `bytes`. `nestedMax` limits the total number of nested messages.
   * @throws ProtoError, or TooManyMessages as soon as the limit is exceeded
   */
  decode(bytes: Uint8Array, nestedMax?: number): Out
  /** Formats like grpc-gateway: uses the `.proto` field names and omits zero values. */
  toJson(value: Out): Readonly<Record<string, unknown>>
  /** Parses like grpc-gateway: accepts `.proto` and lowerCamelCase field names. @throws ProtoError */
  fromJson(json: unknown): In
  /** For fields of this type and for hand-written encoders. */
  readonly kind: FieldKind<Out | undefined, In>
}

/** A message's decoded type. */
export type Read<M extends { decode(bytes: Uint8Array): unknown }> = ReturnType<M['decode']>
/** The type that a message's encoder accepts. */
export type Written<M extends { encode(value: never): Uint8Array }> = Parameters<M['encode']>[0]

interface Column {
  readonly name: string
  readonly jsonName: string
  readonly number: number
  readonly kind: FieldKind<unknown, never>
  readonly isRepeated: boolean
  readonly isMap: boolean
}

type Row = Record<string, unknown>

const none: readonly never[] = Object.freeze([])

export function message<const F extends ProtobufFields>(
  fields: F,
  { fillsZeros = true } = {},
): ProtobufMessage<OutOf<F>, InOf<F>> {
  return new Table(fields, fillsZeros) as unknown as ProtobufMessage<OutOf<F>, InOf<F>> // unsafe: the rows that a table reads and writes have its fields' types
}

/** Defines a nested message field. `of` is evaluated lazily to allow recursive messages. */
export function nested<Out, In>(
  number: number,
  of: () => ProtobufMessage<Out, In>,
  jsonName?: string,
): ProtobufField<Out | undefined, In> {
  const late: FieldKind<Out | undefined, In> = {
    wireType: 2,
    zero: undefined,
    isZero: (value) => value === undefined,
    write: (into, value) => of().kind.write(into, value),
    read: (reader) => of().kind.read(reader),
    toJson: (value) => of().kind.toJson(value),
    fromJson: (json) => of().kind.fromJson(json),
    isPackable: false,
  }
  return customField(number, late, jsonName)
}

class Table implements ProtobufMessage<Row, Row> {
  readonly #columns: readonly Column[]
  readonly #byNumber: readonly (Column | undefined)[]
  readonly #zero: Row
  readonly kind: FieldKind<Row | undefined, Row>

  constructor(fields: ProtobufFields, fillsZeros: boolean) {
    const columns = Object.entries(fields).map(
      ([name, { number, jsonName, kind, isRepeated, isMap = false }]): Column => ({
        name,
        jsonName: jsonName ?? name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
        number,
        kind,
        isRepeated,
        isMap,
      }),
    )
    this.#columns = columns.sort((a, b) => a.number - b.number)
    const byNumber: (Column | undefined)[] = []
    for (const column of columns) byNumber[column.number] = column
    this.#byNumber = byNumber
    this.#zero = Object.fromEntries(
      (fillsZeros ? columns : []).map(({ name, kind, isRepeated }) => [name, isRepeated ? none : kind.zero]),
    )
    this.kind = {
      wireType: 2,
      zero: undefined,
      isZero: (value) => value === undefined,
      write: (into, value) => this.#writeNested(into, value),
      read: (reader) => this.#read(reader.nested()),
      toJson: (value) => (value === undefined ? null : this.toJson(value)),
      fromJson: (json) => this.fromJson(json),
      isPackable: false,
    }
  }

  encode(value: Row): Uint8Array {
    const writer = new ProtoWriter(256)
    this.#write(writer, value)
    return writer.finish()
  }

  #writeNested(into: ProtoWriter, value: Row): void {
    const before = into.length
    this.#write(into, value)
    into.varint(into.length - before)
  }

  /** Writes fields in reverse order, because the writer fills its buffer backwards. */
  #write(into: ProtoWriter, row: Row): void {
    for (let at = this.#columns.length - 1; at >= 0; at -= 1) {
      const column = this.#columns[at]
      const value = column && row[column.name]
      if (column === undefined || value === undefined) continue
      const { kind, number, isRepeated } = column
      const tag = number * 8 + kind.wireType
      if (isRepeated) {
        const values = (column.isMap ? mapEntries(value) : value) as readonly never[] // unsafe: a repeated field's value is a list
        for (let i = values.length - 1; i >= 0; i -= 1) {
          kind.write(into, values[i] as never) // unsafe: i is within the list
          into.varint(tag)
        }
      } else {
        const one = value as never // unsafe: the row has the table's types
        if (kind.isZero(one)) continue
        kind.write(into, one)
        into.varint(tag)
      }
    }
  }

  decode(bytes: Uint8Array, nestedMax?: number): Row {
    const reader = new ProtoReader(bytes)
    reader.nestedMax = nestedMax
    return this.#read(reader)
  }

  #read(reader: ProtoReader): Row {
    const row = { ...this.#zero }
    while (!reader.isAtEnd) {
      const tag = reader.tag()
      const column = this.#byNumber[tag >>> 3]
      if (column === undefined) reader.skip(tag)
      else this.#readField(row, column, tag, reader)
    }
    return row
  }

  #readField(row: Row, { name, kind, isRepeated, isMap }: Column, tag: number, reader: ProtoReader): void {
    const isPacked = isRepeated && kind.isPackable && (tag & 7) === 2
    if (!isPacked && (tag & 7) !== kind.wireType) {
      throw new ProtoError(`proto: wrong wireType = ${tag & 7} for field ${name}`)
    }
    if (!isRepeated) {
      row[name] = kind.read(reader)
      return
    }
    if (isMap) {
      const { key, value } = kind.read(reader) as MapEntry // unsafe: the kind of a map field is its entry message
      row[name] = Object.fromEntries([...Object.entries(row[name] ?? {}), [key, value]])
      return
    }
    const before = (row[name] ?? none) as readonly unknown[] // unsafe: a repeated field starts as a list
    const values: unknown[] = before === none ? [] : (before as unknown[]) // unsafe: created here and not yet shared
    if (isPacked) for (const packed = reader.nested(); !packed.isAtEnd;) values.push(kind.read(packed))
    else values.push(kind.read(reader))
    row[name] = values
  }

  toJson(row: Row): Readonly<Record<string, unknown>> {
    const json: Record<string, unknown> = {}
    for (const { name, jsonName, kind, isRepeated } of this.#columns) {
      const value = row[name]
      if (isRepeated) {
        const values = value as readonly unknown[] // unsafe: a repeated field's value is a list
        if (values.length > 0) json[jsonName] = values.map((each) => kind.toJson(each as never)) // unsafe: the row has the table's types
      } else if (value !== undefined && !kind.isZero(value as never)) {
        json[jsonName] = kind.toJson(value as never) // unsafe: the row has the table's types
      }
    }
    return json
  }

  fromJson(json: unknown): Row {
    if (typeof json !== 'object' || json === null || Array.isArray(json)) {
      throw new ProtoError(`json: cannot unmarshal ${JSON.stringify(json)?.slice(0, 60)} into a message`)
    }
    const row: Row = {}
    for (const [key, value] of Object.entries(json)) {
      const column = this.#columns.find(
        ({ name, jsonName }) => key === jsonName || key === name || key === lowerCamel(jsonName),
      )
      if (column === undefined || value === null) continue // like grpc-gateway, ignore unknown fields
      row[column.name] = column.isRepeated ? listFromJson(column, value) : column.kind.fromJson(value)
    }
    return row
  }
}

interface MapEntry {
  readonly key: string
  readonly value: unknown
}

function mapEntries(map: unknown): readonly MapEntry[] {
  return Object.entries(map ?? {}).map(([key, value]) => ({ key, value }))
}

function listFromJson({ kind, jsonName }: Column, json: unknown): readonly unknown[] {
  if (!Array.isArray(json)) throw new ProtoError(`json: field ${jsonName} must be a list`)
  return json.map((each) => kind.fromJson(each))
}

function lowerCamel(name: string): string {
  return name.replace(/_([a-z])/g, (_all, letter: string) => letter.toUpperCase())
}
