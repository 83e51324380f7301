/**
 * Builds OpenAPI definitions from a CRD's schema, adding apiVersion, kind, metadata and a list type.
 *
 * The v2 output omits what kubectl's validation cannot handle: combinators such as `oneOf`, and the type and
 * children of fields that are nullable or preserve unknown fields.
 * Source: apiextensions-apiserver pkg/controller/openapi/{builder/builder,v2/conversion}.go.
 */
import { isObject } from '../../lib/api/meta/json.ts'
import { preserves, type CrdSchema } from '../../lib/api/apiextensions/json-schema.ts'
import type { Kind } from '../../lib/api/kind.ts'
import { listMetaName, objectMetaName } from '../../lib/api/meta/schema.ts'
import type { SchemaDialect } from './schemas.ts'

type Json = Readonly<Record<string, unknown>>

const conventions = 'https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md'
const typeMeta = {
  apiVersion: {
    type: 'string',
    description: `APIVersion defines the versioned schema of this representation of an object. Servers should convert recognized schemas to the latest internal value, and may reject unrecognized values. More info: ${conventions}#resources`,
  },
  kind: {
    type: 'string',
    description: `Kind is a string value representing the REST resource this object represents. Servers may infer this from the endpoint the client submits requests to. Cannot be updated. In CamelCase. More info: ${conventions}#types-kinds`,
  },
}
const objectMetaText = `Standard object's metadata. More info: ${conventions}#metadata`
const listMetaText = `Standard list metadata. More info: ${conventions}#types-kinds`

/** Returns the OpenAPI definition name, such as `com.example.v1.Widget`. */
export function customDefinitionName({
  group,
  version,
  kind,
}: Pick<Kind, 'group' | 'version' | 'kind'>): string {
  return [...group.split('.').reverse(), version, kind].join('.')
}

/** The definitions of a custom kind and of its list. */
export function customSchemas(kind: Kind, dialect: SchemaDialect): Readonly<Record<string, Json>> {
  const name = customDefinitionName(kind)
  return {
    [name]: ownSchema(kind, dialect),
    [customDefinitionName({ ...kind, kind: kind.listKind })]: listSchema(kind, name, dialect),
  }
}

function gvkOf({ group, version }: Kind, kind: string): Json {
  return { 'x-kubernetes-group-version-kind': [{ group, version, kind }] }
}

function reference(name: string, description: string, { refPrefix, version }: SchemaDialect): Json {
  const $ref = `${refPrefix}${name}`
  return version === 3 ? { description, allOf: [{ $ref }] } : { description, $ref }
}

function metadata(dialect: SchemaDialect): Json {
  return { ...typeMeta, metadata: reference(objectMetaName, objectMetaText, dialect) }
}

function ownSchema(kind: Kind, dialect: SchemaDialect): Json {
  const { schema = {} } = kind
  const gvk = gvkOf(kind, kind.kind)
  if (dialect.version === 2 && preserves(schema)) return { type: 'object', ...gvk }
  const published = publish(schema, dialect)
  const properties = isObject(published['properties']) ? published['properties'] : {}
  return { ...published, properties: { ...properties, ...metadata(dialect) }, ...gvk }
}

function listSchema(kind: Kind, name: string, dialect: SchemaDialect): Json {
  const items = { $ref: `${dialect.refPrefix}${name}` }
  return {
    description: `${kind.kind}List is a list of ${kind.kind}`,
    type: 'object',
    required: ['items'],
    properties: {
      ...typeMeta,
      items: {
        description: `List of ${kind.resource}. More info: ${conventions}`,
        type: 'array',
        items: dialect.version === 3 ? { allOf: [items] } : items,
      },
      metadata: reference(listMetaName, listMetaText, dialect),
    },
    ...gvkOf(kind, kind.listKind),
  }
}

const combinators = new Set(['allOf', 'anyOf', 'oneOf', 'not'])

/** Recursively converts a schema for publishing. Embedded resources gain apiVersion, kind and metadata. */
function publish(schema: CrdSchema, dialect: SchemaDialect): Json {
  const isOld = dialect.version === 2
  const isOpen = isOld && (schema.nullable === true || preserves(schema))
  const result: Record<string, unknown> = {}
  for (const [name, value] of Object.entries(isOld ? { ...schema, ...v2Overrides(schema) } : schema)) {
    if (value === undefined) continue
    if (isOld && (combinators.has(name) || name === 'nullable')) continue
    if (isOpen && (name === 'items' || name === 'properties')) continue
    result[name] = publishPart(name, value, dialect)
  }
  if (schema['x-kubernetes-embedded-resource'] !== true || isOpen) return result
  const properties = isObject(result['properties']) ? result['properties'] : {}
  const required = new Set([...((isOld ? v2Overrides(schema) : schema).required ?? []), 'kind', 'apiVersion'])
  return { ...result, properties: { ...properties, ...metadata(dialect) }, required: [...required] }
}

/**
 * Omits the `type` and the `required` entries that kubectl would mishandle. kubectl rejects the whole
 * document if an array has no `items`. It also rejects null as a value in an object without properties, and
 * treats a required field that is null as missing.
 */
function v2Overrides(schema: CrdSchema) {
  const { type, nullable, properties, additionalProperties } = schema
  const isUntyped = nullable === true || (preserves(schema) && (type === 'object' || type === 'array'))
  const hasNullValues = isObject(additionalProperties) && additionalProperties['nullable'] === true
  const required = schema.required?.filter(
    (name) => !hasNullValues && (isUntyped || properties?.[name]?.nullable !== true),
  )
  return { type: isUntyped ? undefined : type, required: required?.length ? required : undefined }
}

function publishPart(name: string, value: unknown, dialect: SchemaDialect): unknown {
  if (!isObject(value)) return value
  if (name === 'items' || name === 'additionalProperties') return publish(value, dialect)
  if (name !== 'properties') return value
  return Object.fromEntries(
    Object.entries(value).map(([field, part]) => [field, isObject(part) ? publish(part, dialect) : part]),
  )
}
