/**
 * Types and accessors for the OpenAPI v3 schemas in CRDs. They refine unions (schema or boolean) that the
 * generated types leave untyped. Schemas are used as submitted, without conversion, so a large one costs
 * nothing until a value is validated against it.
 *
 * A schema *preserves* if it sets `x-kubernetes-preserve-unknown-fields`. An *embedded resource* implicitly
 * has apiVersion, kind and metadata.
 *
 * Source: apiextensions-apiserver pkg/apis/apiextensions/v1/types_jsonschema.go,
 * pkg/apiserver/schema/structural.go.
 */
import type { JSONSchemaProps, ValidationRule } from '../types.ts'
import { isObject, trusted } from '../meta/json.ts'

type Simple = Omit<
  JSONSchemaProps,
  'items' | 'properties' | 'additionalProperties' | 'allOf' | 'anyOf' | 'oneOf' | 'not'
>

export type CrdSchema = Simple & {
  readonly items?: CrdSchema | undefined
  readonly properties?: Readonly<Record<string, CrdSchema>> | undefined
  readonly additionalProperties?: CrdSchema | boolean | undefined
  readonly allOf?: readonly CrdSchema[] | undefined
  readonly anyOf?: readonly CrdSchema[] | undefined
  readonly oneOf?: readonly CrdSchema[] | undefined
  readonly not?: CrdSchema | undefined
}

export type { ValidationRule }

/** The position of a subschema within the root schema. */
export interface SchemaLocation {
  readonly path: string
  readonly level: 'root' | 'item' | 'field'
  /** True inside a resource's apiVersion, kind or metadata. */
  readonly isInsideMeta: boolean
  /** If set, the reason why defaults are forbidden here. */
  readonly noDefaults: string | undefined
  /** The path of the enclosing collection whose old and new items cannot be correlated, if any. */
  readonly uncorrelatable: string | undefined
  /**
   * The maximum number of values at this position in one object. Not finite inside an unbounded collection.
   */
  readonly occurrences: number
}

/** Narrows the API type to `CrdSchema`. The decoder has already checked the structure. */
export function asSchema(schema: JSONSchemaProps): CrdSchema {
  return trusted<CrdSchema>(schema)
}

export function preserves(schema: CrdSchema | undefined): boolean {
  return schema?.['x-kubernetes-preserve-unknown-fields'] === true
}

/** Fields that every resource has, regardless of its schema. */
export const metaFields: ReadonlySet<string> = new Set(['apiVersion', 'kind', 'metadata'])

export function ownProperty(schema: CrdSchema | undefined, name: string): CrdSchema | undefined {
  const { properties } = schema ?? {}
  return properties !== undefined && Object.hasOwn(properties, name) ? properties[name] : undefined
}

export function valueSchema(schema: CrdSchema | undefined): CrdSchema | undefined {
  const additional = schema?.additionalProperties
  return isObject(additional) ? additional : undefined
}

/** Returns a field's schema from `properties`, falling back to `additionalProperties`. */
export function fieldSchema(schema: CrdSchema | undefined, name: string): CrdSchema | undefined {
  return ownProperty(schema, name) ?? valueSchema(schema)
}

export function isIntOrString(schema: CrdSchema): boolean {
  return schema['x-kubernetes-int-or-string'] === true
}

/**
 * Returns a memoized test for whether a schema or any descendant satisfies `predicate`. Traversals use it to
 * skip irrelevant subtrees.
 */
export function subtreeTestOf(
  predicate: (schema: CrdSchema) => boolean,
): (schema: CrdSchema | undefined) => boolean {
  const known = new WeakMap<CrdSchema, boolean>()
  const reaches = (schema: CrdSchema | undefined): boolean => {
    if (schema === undefined) return false
    const found = known.get(schema)
    if (found !== undefined) return found
    const isReached =
      predicate(schema) ||
      reaches(schema.items) ||
      reaches(valueSchema(schema)) ||
      Object.values(schema.properties ?? {}).some(reaches)
    known.set(schema, isReached)
    return isReached
  }
  return reaches
}
