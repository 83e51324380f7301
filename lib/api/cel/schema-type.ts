/**
 * Derives a CEL type from an OpenAPI schema, for `self`, `object` and `params`.
 *
 * Fields missing from the schema are invisible to expressions. Field names are escaped (`__namespace__`,
 * `a__dash__b`).
 *
 * Source: k8s.io/apiserver pkg/cel/common/schemas.go, pkg/cel/escaping.go.
 */
import { isObject } from '../meta/json.ts'
import type { JsonObject } from '../meta/json.ts'
import * as types from './types.ts'
import type { CelType, ObjectField } from './types.ts'

const reserved = new Set(
  'true false null in as break const continue else for function if import let loop package namespace return var void while'.split(
    ' ',
  ),
)
const escapes: ReadonlyMap<string, string> = new Map([
  ['__', '__underscores__'],
  ['.', '__dot__'],
  ['-', '__dash__'],
  ['/', '__slash__'],
])

/**
 * Objects are named by their path, so two fields with the same schema have different types, as in Kubernetes.
 */
const rootTypeName = 'selfType'

/** Gives all objects from schemas one name, so that they can be compared. */
export function withoutPathNames(type: CelType): CelType {
  switch (type.kind) {
    case 'object':
      return type.name.startsWith(rootTypeName) ? { ...type, name: 'object' } : type
    case 'list':
      return { ...type, element: withoutPathNames(type.element) }
    case 'map':
    case 'optional':
      return { ...type, value: withoutPathNames(type.value) }
    default:
      return type
  }
}

/** Escapes a field name for CEL. Returns undefined if the name cannot be escaped. */
export function escapeField(name: string): string | undefined {
  if (reserved.has(name)) return `__${name}__`
  if (!/^[a-zA-Z_./-][a-zA-Z0-9_./-]*$/.test(name)) return undefined
  return name.replace(/__|[./-]/g, (part) => escapes.get(part) ?? part)
}

function stringType(format: unknown): CelType {
  switch (format) {
    case 'byte':
      return types.bytes
    case 'duration':
      return types.duration
    case 'date':
    case 'date-time':
      return types.timestamp
    default:
      return types.string
  }
}

function childType(schema: unknown, name: string): CelType | undefined {
  if (!isObject(schema)) return undefined
  return schemaType(schema, { isResource: schema['x-kubernetes-embedded-resource'] === true, name })
}

function arrayType(schema: JsonObject, name: string): CelType | undefined {
  const element = childType(schema['items'], `${name}.@idx`)
  if (element === undefined) return undefined
  const listType = schema['x-kubernetes-list-type']
  if (listType === 'set') return { kind: 'list', element, listType }
  const keys = schema['x-kubernetes-list-map-keys']
  if (listType !== 'map' || !Array.isArray(keys)) return types.listOf(element)
  return { kind: 'list', element, listType, mapKeys: keys.map((key) => escapeField(String(key)) ?? '') }
}

const resourceFields: ReadonlyMap<string, ObjectField> = new Map([
  ['apiVersion', { name: 'apiVersion', type: types.string }],
  ['kind', { name: 'kind', type: types.string }],
])
const metadataFields: ReadonlyMap<string, ObjectField> = new Map([
  ['name', { name: 'name', type: types.string }],
  ['generateName', { name: 'generateName', type: types.string }],
])

function objectType(schema: JsonObject, isResource: boolean, path: string): CelType | undefined {
  const additional = schema['additionalProperties']
  if (isObject(additional)) {
    const value = childType(additional, `${path}.@elem`)
    return value === undefined ? undefined : types.mapOf(types.string, value)
  }
  const fields = new Map<string, ObjectField>(isResource ? resourceFields : [])
  const properties = isObject(schema['properties']) ? schema['properties'] : {}
  for (const [name, property] of Object.entries(properties)) {
    if (isResource && name === 'metadata') continue
    const type = childType(property, `${path}.${name}`)
    const escaped = escapeField(name)
    if (type !== undefined && escaped !== undefined) fields.set(escaped, { name, type })
    // Since Kubernetes 1.31, reserved words also work unescaped: `self.namespace`.
    if (type !== undefined && reserved.has(name)) fields.set(name, { name, type })
  }
  if (isResource) {
    const type: CelType = { kind: 'object', name: `${path}.metadata`, fields: metadataFields }
    fields.set('metadata', { name: 'metadata', type })
  }
  return { kind: 'object', name: path, fields }
}

/**
 * Returns undefined if the schema has too little type information. `isResource` marks the root of a custom or
 * embedded resource, whose metadata exposes only the name fields.
 */
export function schemaType(
  schema: JsonObject,
  { isResource = false, name = rootTypeName }: { readonly isResource?: boolean; readonly name?: string } = {},
): CelType | undefined {
  if (schema['x-kubernetes-int-or-string'] === true) return types.dyn
  switch (schema['type']) {
    case 'array':
      return arrayType(schema, name)
    case 'object':
      return objectType(schema, isResource, name)
    case 'string':
      return stringType(schema['format'])
    case 'boolean':
      return types.bool
    case 'number':
      return types.double
    case 'integer':
      return types.int
    default:
      return isResource ? objectType(schema, isResource, name) : undefined
  }
}
