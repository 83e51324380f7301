/**
 * CEL runtime values and their conversion from JSON.
 *
 * | CEL | Representation |
 * | --- | --- |
 * | int | bigint |
 * | uint | Uint |
 * | double | number |
 * | string, bool, null, bytes | string, boolean, null, Uint8Array |
 * | list | CelList |
 * | map, object | CelMap |
 * | timestamp, duration | Timestamp, Duration (nanosecond precision) |
 * | optional, type, opaque types | Optional, TypeValue, Opaque |
 *
 * JSON is converted lazily, using the declared type if there is one. A rule that reads one field of a large
 * object converts only that field.
 */
import { Int64, jsonInteger } from '../meta/int64.ts'
import { isArray, isObject, type JsonObject } from '../meta/json.ts'
import { CelError } from './errors.ts'
import { type Duration, parseSchemaDuration, parseSchemaTimestamp, type Timestamp } from './time.ts'
import { type CelType, dyn, type ListType, type ObjectType } from './types.ts'

export class Uint {
  readonly value: bigint
  constructor(value: bigint) {
    this.value = value
  }
}

export class Optional {
  readonly value: CelValue | undefined
  constructor(value?: CelValue) {
    this.value = value
  }
}

/** The result of `type(x)`. Compared by name. */
export class TypeValue {
  readonly name: string
  constructor(name: string) {
    this.name = name
  }
}

const noFields: ReadonlyMap<string, CelValue> = new Map()

/**
 * A value of a library-defined type, such as a URL or quantity. Only that library reads `content`. Two values
 * are equal if their types and keys are equal.
 */
export class Opaque {
  readonly type: string
  readonly key: string
  readonly content: unknown
  readonly fields: ReadonlyMap<string, CelValue>
  /** Its size in costs. */
  readonly size: number
  constructor(
    type: string,
    key: string,
    content: unknown,
    { fields = noFields, size = 1 }: Partial<Pick<Opaque, 'fields' | 'size'>> = {},
  ) {
    this.type = type
    this.key = key
    this.content = content
    this.fields = fields
    this.size = size
  }
}

export type CelValue =
  | null
  | boolean
  | bigint
  | number
  | string
  | Uint8Array
  | Uint
  | Duration
  | Timestamp
  | TypeValue
  | Optional
  | CelList
  | CelMap
  | Opaque

/** A normalized map key. Equal integers of different numeric types map to the same key. */
export type MapKey = string | boolean | bigint

/** Returns undefined if the value cannot be a map key. */
export function mapKeyOf(value: CelValue): MapKey | undefined {
  if (typeof value === 'string' || typeof value === 'boolean' || typeof value === 'bigint') return value
  if (value instanceof Uint) return value.value
  if (typeof value === 'number' && Number.isInteger(value)) return BigInt(value)
  return undefined
}

/** A list of CEL values, or of JSON items that are converted on first access. */
export class CelList {
  readonly type: ListType | undefined
  readonly size: number
  readonly #values: (CelValue | undefined)[]
  readonly #raw: readonly unknown[] | undefined

  private constructor(values: (CelValue | undefined)[], raw?: readonly unknown[], type?: ListType) {
    this.#values = values
    this.#raw = raw
    this.type = type
    this.size = raw === undefined ? values.length : raw.length
  }

  static of(values: readonly CelValue[], type?: ListType): CelList {
    return new CelList([...values], undefined, type)
  }

  static fromJson(raw: readonly unknown[], type: ListType | undefined): CelList {
    return new CelList([], raw, type)
  }

  /** Returns undefined if the index is out of range. */
  at(index: number): CelValue | undefined {
    const known = this.#values[index]
    if (known !== undefined || this.#raw === undefined || index < 0 || index >= this.size) return known
    const value = fromJson(this.#raw[index], this.type?.element ?? dyn)
    this.#values[index] = value
    return value
  }

  *[Symbol.iterator](): Generator<CelValue> {
    for (let i = 0; i < this.size; i += 1) {
      const value = this.at(i)
      if (value !== undefined) yield value
    }
  }
}

/** A map or an object. Its values may be computed lazily. */
export class CelMap {
  /** Set if it comes from JSON with a declared type. */
  readonly type: CelType | undefined
  readonly #known: Map<MapKey, CelValue>
  readonly #read: (key: MapKey) => CelValue | undefined
  readonly #listKeys: () => readonly CelValue[]
  #keys: readonly CelValue[] | undefined

  private constructor(
    known: Map<MapKey, CelValue>,
    listKeys: () => readonly CelValue[],
    read: (key: MapKey) => CelValue | undefined = () => undefined,
    type?: CelType,
  ) {
    this.type = type
    this.#known = known
    this.#listKeys = listKeys
    this.#read = read
  }

  /** `keys` preserves the original types of the keys. */
  static of(entries: Map<MapKey, CelValue>, keys: readonly CelValue[] = [...entries.keys()]): CelMap {
    return new CelMap(entries, () => keys)
  }

  /** Creates an object whose fields are computed on first access and then cached. */
  static lazy(fields: ReadonlyMap<string, () => CelValue>): CelMap {
    return new CelMap(
      new Map(),
      () => [...fields.keys()],
      (key) => (typeof key === 'string' ? fields.get(key)?.() : undefined),
    )
  }

  /** A map in which looking up any other key finds `fallback`. */
  static withFallback(entries: Map<MapKey, CelValue>, fallback: CelValue): CelMap {
    const keys = [...entries.keys()]
    return new CelMap(
      entries,
      () => keys,
      () => fallback,
    )
  }

  static fromJson(raw: JsonObject, type: CelType): CelMap {
    if (type.kind === 'object') return CelMap.#objectFromJson(raw, type)
    const valueType = type.kind === 'map' ? type.value : dyn
    return new CelMap(
      new Map(),
      () => Object.keys(raw).filter((key) => raw[key] !== undefined),
      (key) => fieldFromJson(raw, key, valueType),
      type.kind === 'map' ? type : undefined,
    )
  }

  static #objectFromJson(raw: JsonObject, type: ObjectType): CelMap {
    return new CelMap(
      new Map(),
      () => [...type.fields].filter(([, field]) => raw[field.name] !== undefined).map(([name]) => name),
      (key) => {
        const field = typeof key === 'string' ? type.fields.get(key) : undefined
        // A null field of an object counts as absent.
        return field === undefined || raw[field.name] === null
          ? undefined
          : fieldFromJson(raw, field.name, field.type)
      },
      type,
    )
  }

  keys(): readonly CelValue[] {
    this.#keys ??= this.#listKeys()
    return this.#keys
  }

  get size(): number {
    return this.keys().length
  }

  get(key: MapKey): CelValue | undefined {
    const known = this.#known.get(key)
    if (known !== undefined) return known
    const value = this.#read(key)
    if (value !== undefined) this.#known.set(key, value)
    return value
  }
}

function fieldFromJson(raw: JsonObject, key: MapKey, type: CelType): CelValue | undefined {
  if (typeof key !== 'string' || !Object.hasOwn(raw, key) || raw[key] === undefined) return undefined
  return fromJson(raw[key], type)
}

function scalarFromJson(value: string | number, type: CelType): CelValue {
  if (typeof value === 'number') {
    if (type.kind === 'double') return value
    return Number.isSafeInteger(value) || (type.kind === 'int' && Number.isInteger(value))
      ? BigInt(value)
      : value
  }
  switch (type.kind) {
    case 'timestamp':
      return parseSchemaTimestamp(value) ?? value
    case 'duration':
      return parseSchemaDuration(value) ?? value
    case 'bytes':
      return Uint8Array.from(atob(value), (char) => char.charCodeAt(0))
    default:
      return value
  }
}

/** Converts JSON to a CEL value. Whole numbers become int unless the declared type is double. */
export function fromJson(value: unknown, type: CelType = dyn): CelValue {
  if (typeof value === 'string' || typeof value === 'number') return scalarFromJson(value, type)
  if (typeof value === 'boolean') return value
  if (value instanceof Int64) return type.kind === 'double' ? value.valueOf() : value.exact
  if (isArray(value)) return CelList.fromJson(value, type.kind === 'list' ? type : undefined)
  return isObject(value) ? CelMap.fromJson(value, type) : null
}

/** @throws CelError if the value has no JSON representation */
export function toJson(value: CelValue): unknown {
  if (typeof value === 'bigint') return jsonInteger(value)
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Uint) return jsonInteger(value.value)
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64')
  if (value instanceof CelList) return Array.from(value, toJson)
  if (!(value instanceof CelMap))
    throw new CelError(
      'the result contains a value that cannot be represented in JSON; convert it with string()',
    )
  return Object.fromEntries(
    value.keys().map((key) => {
      if (typeof key !== 'string') throw new CelError('the result contains a map whose keys are not strings')
      return [key, toJson(value.get(key) ?? null)]
    }),
  )
}
