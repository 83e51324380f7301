/**
 * Prunes and defaults a custom resource in one pass. Unchanged subtrees keep their identity.
 *
 * Unknown fields are removed unless the schema preserves them. A resource's apiVersion, kind and metadata are
 * always kept. A null in a non-nullable field is treated as absent. Defaults are applied inside existing
 * objects and inside other defaults.
 *
 * Source: apiextensions-apiserver pkg/apiserver/schema/{pruning,defaulting}.
 */
import type { KubeObject } from '../kind.ts'
import { deepClone, isArray, isObject, setField, trusted } from '../meta/json.ts'
import type { JsonObject } from '../meta/json.ts'
import { schemaDefinitionOf, objectMetaName } from '../meta/schema.ts'
import { fieldSchema, metaFields, ownProperty, preserves, type CrdSchema } from './json-schema.ts'

export interface PruneOptions {
  /** Collects the paths of pruned fields, such as `spec.list[0].typo`. */
  readonly unknownFields?: string[]
  /** Skips defaulting. Used when the value is itself a default. */
  readonly withoutDefaults?: boolean
  /** Keeps non-nullable nulls, which server-side apply can produce, so that validation rejects them. */
  readonly keepsNulls?: boolean
  /** Skips subtrees that preserve unknown fields, where an apply may set any field. */
  readonly skipsPreserved?: boolean
}

interface Location {
  /** True for the items of a list that preserves unknown fields. */
  readonly keepsUnknown: boolean
  readonly isResource: boolean
  readonly path: string
}

/** @param isResource whether the value implicitly has apiVersion, kind and metadata */
export function pruneAndDefault(
  value: unknown,
  schema: CrdSchema | undefined,
  isResource: boolean,
  options: PruneOptions = {},
): unknown {
  return normalizeValue(value, schema, { keepsUnknown: false, isResource, path: '' }, options)
}

/** `pruneAndDefault` for a whole custom resource, which keeps its apiVersion, kind and metadata. */
export function normalizeResource(object: KubeObject, schema: CrdSchema, options?: PruneOptions): KubeObject {
  return trusted<KubeObject>(pruneAndDefault(object, schema, true, options))
}

function normalizeValue(
  value: unknown,
  schema: CrdSchema | undefined,
  location: Location,
  options: PruneOptions,
): unknown {
  if (options.skipsPreserved && preserves(schema)) return value
  if (isArray(value)) return normalizeList(value, schema, location, options)
  if (!isObject(value)) return value
  const isResource = location.isResource || schema?.['x-kubernetes-embedded-resource'] === true
  const keepsUnknown = preserves(schema) || location.keepsUnknown
  return normalizeObject(value, schema, { ...location, isResource, keepsUnknown }, options)
}

function normalizeList(
  list: readonly unknown[],
  schema: CrdSchema | undefined,
  location: Location,
  options: PruneOptions,
): readonly unknown[] {
  const keepsUnknown = location.keepsUnknown || preserves(schema)
  let isChanged = false
  const next = list.map((item, index) => {
    const path = `${location.path}[${index}]`
    const normalized = normalizeValue(
      orDefault(item, schema?.items, options),
      schema?.items,
      { keepsUnknown, isResource: false, path },
      options,
    )
    if (normalized !== item) isChanged = true
    return normalized
  })
  return isChanged ? next : list
}

/** Prunes the metadata of an embedded resource. */
function knownMetadata(metadata: JsonObject, path: string, { unknownFields }: PruneOptions): JsonObject {
  const { fields } = schemaDefinitionOf(objectMetaName)
  const unknown = Object.keys(metadata).filter((name) => !fields.has(name))
  if (unknown.length === 0) return metadata
  unknownFields?.push(...unknown.map((name) => `${path}.${name}`))
  return Object.fromEntries(Object.entries(metadata).filter(([name]) => fields.has(name)))
}

function normalizeObject(
  object: JsonObject,
  schema: CrdSchema | undefined,
  location: Location,
  options: PruneOptions,
): JsonObject {
  const result: Record<string, unknown> = {}
  let isChanged = false
  for (const name of Object.keys(object)) {
    const value = object[name]
    if (location.isResource && metaFields.has(name)) {
      const isEmbedded = name === 'metadata' && location.path !== '' && isObject(value)
      const kept = isEmbedded ? knownMetadata(value, `${location.path}.metadata`, options) : value
      isChanged ||= kept !== value
      setField(result, name, kept)
      continue
    }
    const path = location.path === '' ? name : `${location.path}.${name}`
    if (!isKnown(schema, name) && !location.keepsUnknown) {
      options.unknownFields?.push(path)
      isChanged = true
      continue
    }
    const own = fieldSchema(schema, name)
    const given = orDefault(value, own, options)
    if (given === null && own !== undefined && own.nullable !== true && !options.keepsNulls) {
      isChanged = true
      continue
    }
    const normalized =
      own === undefined && location.keepsUnknown
        ? value
        : normalizeValue(given, own, { keepsUnknown: false, isResource: false, path }, options)
    if (normalized !== value) isChanged = true
    setField(result, name, normalized)
  }
  const hasDefaults = options.withoutDefaults !== true && fillDefaults(result, schema, location, options)
  return isChanged || hasDefaults ? result : object
}

function orDefault(value: unknown, schema: CrdSchema | undefined, options: PruneOptions): unknown {
  if (value !== null || schema?.nullable === true || options.withoutDefaults) return value
  return deepClone(schema?.default ?? null)
}

function isKnown(schema: CrdSchema | undefined, name: string): boolean {
  return ownProperty(schema, name) !== undefined || schema?.additionalProperties !== undefined
}

/** Caches, per schema, the names of the properties that have a default. */
const defaulted = new WeakMap<CrdSchema, readonly string[]>()

function defaultedNames(schema: CrdSchema): readonly string[] {
  const known = defaulted.get(schema)
  if (known !== undefined) return known
  const { properties = {} } = schema
  const names = Object.keys(properties).filter((name) => (properties[name]?.default ?? null) !== null)
  defaulted.set(schema, names)
  return names
}

function fillDefaults(
  object: Record<string, unknown>,
  schema: CrdSchema | undefined,
  location: Location,
  options: PruneOptions,
): boolean {
  if (schema === undefined) return false
  let isChanged = false
  for (const name of defaultedNames(schema)) {
    if (Object.hasOwn(object, name)) continue
    const own = ownProperty(schema, name)
    const inner = { keepsUnknown: false, isResource: false, path: `${location.path}.${name}` }
    setField(object, name, normalizeValue(deepClone(own?.default), own, inner, options))
    isChanged = true
  }
  return isChanged
}
