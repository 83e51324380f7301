/**
 * Computes size bounds for the values of a schema. Unbounded values are limited by the maximum request size.
 *
 * Source: k8s.io/apiserver pkg/cel/common/schemas.go, pkg/cel/limits.go.
 */
import { isIntOrString, ownProperty, type CrdSchema, valueSchema } from '../apiextensions/json-schema.ts'
import type { Features } from '../features.ts'
import type { SizeLimits } from './cost-estimate.ts'
import { escapeField, schemaType } from './schema-type.ts'

const requestBytesMax = 3 * 1024 * 1024
/** Excludes the enclosing quotes or brackets. */
const contentBytesMax = requestBytesMax - 2
const characterBytesMax = 4
/** The minimum and maximum JSON size of string formats that CEL converts to other types. */
const formatBytes: ReadonlyMap<unknown, readonly [min: number, max: number]> = new Map([
  ['duration', [3, 32]],
  ['date', [12, 12]],
  ['date-time', [21, 32]],
])

const anyText: CrdSchema = { type: 'string' }
const resourceProperties: Readonly<Record<string, CrdSchema>> = {
  apiVersion: anyText,
  kind: anyText,
  metadata: { type: 'object', properties: { name: anyText, generateName: anyText } },
}

type LimitSettings = Pick<Features, 'minor' | 'isLenient'>

/** `isRoot` marks the schema of a whole resource. */
export function schemaLimits(root: CrdSchema, isRoot: boolean, settings: LimitSettings): SizeLimits {
  return (path) => {
    let schema: CrdSchema | undefined = isRoot ? asResource(root, settings) : root
    for (const segment of path) schema = schema && partOf(schema, segment, settings)
    return schema && sizeMax(schema, settings)
  }
}

function partOf(schema: CrdSchema, segment: string, settings: LimitSettings): CrdSchema | undefined {
  const values = valueSchema(schema)
  if (segment === '@items') return schema.items ?? values
  // A schema cannot bound the keys of a map, so they count as empty.
  if (segment === '@keys') return values && { type: 'string', maxLength: 0 }
  const { properties = {} } =
    schema['x-kubernetes-embedded-resource'] === true ? asResource(schema, settings) : schema
  return Object.entries(properties).find(([name]) => escapeField(name) === segment)?.[1]
}

/** Kubernetes ignores the bounds of these four fields, unless the schema declares them all. */
function asResource(schema: CrdSchema, { isLenient }: LimitSettings): CrdSchema {
  const { apiVersion, kind, metadata } = schema.properties ?? {}
  const { name, generateName } = metadata?.properties ?? {}
  const isKept =
    isLenient || [apiVersion, kind, name, generateName].every((field) => field?.type === 'string')
  const properties = isKept
    ? { ...resourceProperties, ...schema.properties }
    : { ...schema.properties, ...resourceProperties }
  return { ...schema, properties }
}

/** How many values of a schema fit into one request. */
export function occurrencesMax(schema: CrdSchema, settings: LimitSettings): number {
  return Math.floor(requestBytesMax / (jsonBytesMin(schema, settings) + 1))
}

function sizeMax(schema: CrdSchema, settings: LimitSettings): number {
  const { format, maxLength, enum: choices } = schema
  if (isIntOrString(schema))
    return maxLength === undefined || settings.minor < 34 ? contentBytesMax : maxLength * characterBytesMax
  if (schema.items)
    return schema.maxItems ?? Math.floor(contentBytesMax / (jsonBytesMin(schema.items, settings) + 1))
  const values = valueSchema(schema)
  if (values)
    return schema.maxProperties ?? Math.floor(contentBytesMax / (jsonBytesMin(values, settings) + 6))
  if (schema.type !== 'string') return 0
  const fixed = formatBytes.get(format)
  if (fixed) return fixed[1]
  if (maxLength !== undefined) return maxLength * (format === 'byte' ? 1 : characterBytesMax)
  if (choices === undefined || format === 'byte') return contentBytesMax
  return choices.reduce<number>(
    (max, choice) => Math.max(max, typeof choice === 'string' ? Buffer.byteLength(choice) : 0),
    0,
  )
}

/** Kubernetes does not count a required field that has no type. */
function jsonBytesMin(schema: CrdSchema, settings: LimitSettings): number {
  if (isIntOrString(schema) || schema.type === 'integer' || schema.type === 'number') return 1
  if (schema.type === 'boolean') return 4
  let bytes = formatBytes.get(schema.format)?.[0] ?? 2
  for (const name of new Set(schema.required)) {
    const property = ownProperty(schema, name)
    if (property === undefined || property.default !== undefined) continue
    if (settings.isLenient || schemaType(property) !== undefined)
      bytes += name.length + jsonBytesMin(property, settings) + 4
  }
  return bytes
}
