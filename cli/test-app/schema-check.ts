/** Checks a value against the part of JSON Schema that the test file's schema uses. */
import { isArray, isObject } from '../../lib/api/meta/json.ts'
import { suggestion } from '../config/config-values.ts'

export interface JsonSchema {
  readonly description?: string
  /** Completes "must be …". */
  readonly title?: string
  readonly type?: 'object' | 'array' | 'string' | 'integer' | 'boolean'
  readonly enum?: readonly unknown[]
  readonly pattern?: string
  readonly minimum?: number
  readonly maximum?: number
  readonly properties?: Readonly<Record<string, JsonSchema>>
  readonly additionalProperties?: false | JsonSchema
  readonly required?: readonly string[]
  readonly items?: JsonSchema
  readonly minItems?: number
  /** Each alternative has another `type`, or is an `enum`. */
  readonly anyOf?: readonly JsonSchema[]
}

/** The keys and indexes that lead to a value. */
export type DocumentPath = readonly (string | number)[]

export class MistakeAtPath extends Error {
  readonly path: DocumentPath

  constructor(path: DocumentPath, message: string) {
    super(message)
    this.path = path
  }
}

const typeNames = {
  object: 'a mapping of keys to values',
  array: 'a list',
  string: 'a string',
  integer: 'a whole number',
  boolean: 'true or false',
} as const

/** @throws MistakeAtPath for the first mistake */
export function requireSchema(schema: JsonSchema, value: unknown, path: DocumentPath = []): void {
  const chosen = (schema.anyOf ?? [schema]).find((one) => accepts(one, value))
  if (chosen === undefined) {
    const found = value === null ? 'but has no value' : `found ${JSON.stringify(value).slice(0, 60)}`
    throw new MistakeAtPath(path, `${nameOfPath(path)} must be ${expectationOf(schema)}, ${found}`)
  }
  if (isArray(value))
    for (const [index, item] of value.entries()) requireSchema(chosen.items ?? {}, item, [...path, index])
  if (!isObject(value)) return
  const { properties = {}, additionalProperties = {}, required = [] } = chosen
  for (const [key, field] of Object.entries(value)) {
    const own = Object.hasOwn(properties, key) ? properties[key] : additionalProperties
    const known = Object.keys(properties)
    if (!own)
      throw new MistakeAtPath(
        [...path, key],
        `${nameOfPath(path)} has no key ${key}${suggestion(key, known) || `; its keys are ${known.join(', ')}`}`,
      )
    requireSchema(own, field, [...path, key])
  }
  const missing = required.find((key) => !Object.hasOwn(value, key))
  if (missing !== undefined) throw new MistakeAtPath(path, `${nameOfPath(path)} needs the key ${missing}`)
}

/** Such as `steps[2].expect`. */
export function nameOfPath(path: DocumentPath): string {
  const name = path.map((part) => (typeof part === 'number' ? `[${part}]` : `.${part}`)).join('')
  return name.slice(1) || 'the file'
}

/** Looks at the value itself, and not at its fields or items. */
function accepts(schema: JsonSchema, value: unknown): boolean {
  const { pattern = '', minimum = -Infinity, maximum = Infinity, minItems = 0 } = schema
  switch (schema.type) {
    case 'object':
      return isObject(value)
    case 'array':
      return isArray(value) && value.length >= minItems
    case 'string':
      return typeof value === 'string' && new RegExp(pattern, 'u').test(value)
    case 'integer':
      return Number.isInteger(value) && Number(value) >= minimum && Number(value) <= maximum
    case 'boolean':
      return typeof value === 'boolean'
    case undefined:
      return schema.enum?.includes(value) ?? true
  }
}

function expectationOf(schema: JsonSchema): string {
  const { title, anyOf, type, minimum, maximum, minItems } = schema
  if (title !== undefined) return title
  if (anyOf) return anyOf.map(expectationOf).join(', or ')
  if (type === undefined) return [...new Set(schema.enum?.map(String))].join(' or ')
  if (minItems) return 'a list that is not empty'
  if (minimum === undefined) return typeNames[type]
  return `${typeNames[type]} from ${minimum}${maximum === undefined ? '' : ` to ${maximum}`}`
}
