/**
 * Computes size bounds for the values of a schema. Unbounded values are limited by the maximum request size.
 *
 * Source: k8s.io/apiserver pkg/cel/common/schemas.go, pkg/cel/limits.go.
 */
import { isIntOrString, ownProperty, type Schema, valueSchema } from '../apiextensions/json-schema.ts'
import type { Extent } from './call-estimate.ts'
import { escapeField } from './schema-type.ts'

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

export function schemaExtent(schema: Schema): Extent {
  return {
    size: sizeMax(schema),
    part: (field) => {
      const named = Object.entries(schema.properties ?? {}).find(
        ([name]) => name === field || escapeField(name) === field,
      )
      // The only fields without a schema are apiVersion, kind and the names in metadata.
      return schemaExtent(
        schema.items ??
          valueSchema(schema) ??
          named?.[1] ?? { type: field === 'metadata' ? 'object' : 'string' },
      )
    },
  }
}

/** How many values of a schema fit into one request. */
export function occurrencesMax(schema: Schema): number {
  return Math.floor(requestBytesMax / (jsonBytesMin(schema) + 1))
}

function sizeMax(schema: Schema): number {
  if (isIntOrString(schema)) return contentBytesMax
  if (schema.items) return schema.maxItems ?? Math.floor(contentBytesMax / (jsonBytesMin(schema.items) + 1))
  const values = valueSchema(schema)
  if (values) return schema.maxProperties ?? Math.floor(contentBytesMax / (jsonBytesMin(values) + 6))
  if (schema.type !== 'string') return 0
  const { format, maxLength, enum: choices } = schema
  const fixed = formatBytes.get(format)
  if (fixed) return fixed[1]
  if (maxLength !== undefined) return maxLength * (format === 'byte' ? 1 : characterBytesMax)
  return choices?.reduce<number>((max, choice) => Math.max(max, String(choice).length), 0) ?? contentBytesMax
}

function jsonBytesMin(schema: Schema): number {
  if (isIntOrString(schema) || schema.type === 'integer' || schema.type === 'number') return 1
  if (schema.type === 'boolean') return 4
  let bytes = formatBytes.get(schema.format)?.[0] ?? 2
  for (const name of new Set(schema.required)) {
    const property = ownProperty(schema, name)
    if (property && property.default === undefined) bytes += name.length + jsonBytesMin(property) + 4
  }
  return bytes
}
