/**
 * OpenAPI v3 schemas as CustomResourceDefinitions carry them, with what the generated types leave open (a
 * schema or a flag) said. A schema is used as it was sent: nothing is converted, so that a large one costs
 * nothing until a value is held against it.
 *
 * Words: a schema *preserves* when unknown fields below it stay; an *embedded resource* has apiVersion, kind
 * and metadata although its schema does not name them.
 * Source: apiextensions-apiserver pkg/apis/apiextensions/v1/types_jsonschema.go,
 * pkg/apiserver/schema/structural.go.
 */
import type { JSONSchemaProps, ValidationRule } from '../types.ts'
import { isObject, trusted } from '../meta/json.ts'

type Simple = Omit<
  JSONSchemaProps,
  'items' | 'properties' | 'additionalProperties' | 'allOf' | 'anyOf' | 'oneOf' | 'not'
>

export interface Schema extends Simple {
  readonly items?: Schema | undefined
  readonly properties?: Readonly<Record<string, Schema>> | undefined
  readonly additionalProperties?: Schema | boolean | undefined
  readonly allOf?: readonly Schema[] | undefined
  readonly anyOf?: readonly Schema[] | undefined
  readonly oneOf?: readonly Schema[] | undefined
  readonly not?: Schema | undefined
}

export type { ValidationRule }

/** Where a schema stands. */
export interface SchemaLocation {
  readonly path: string
  readonly level: 'root' | 'item' | 'field'
  /** Inside of apiVersion, kind or metadata of a resource. */
  readonly isInsideMeta: boolean
  /** Why a default may not stand here. */
  readonly noDefaults: string | undefined
  /** The nearest list or map above whose parts cannot be told apart from one state to the next. */
  readonly uncorrelatable: string | undefined
  /** How many values one object can have here; not finite below a list or map without a bound. */
  readonly occurrences: number
}

/** A published schema as one whose parts have types. The decoder has checked it. */
export function asSchema(schema: JSONSchemaProps): Schema {
  return trusted<Schema>(schema)
}

/** True where unknown fields stay. */
export function preserves(schema: Schema | undefined): boolean {
  return schema?.['x-kubernetes-preserve-unknown-fields'] === true
}

/** Fields that every resource has, whatever its schema says. */
export const metaFields: ReadonlySet<string> = new Set(['apiVersion', 'kind', 'metadata'])

/** The schema of a property by its own name, or undefined. */
export function ownProperty(schema: Schema | undefined, name: string): Schema | undefined {
  const { properties } = schema ?? {}
  return properties !== undefined && Object.hasOwn(properties, name) ? properties[name] : undefined
}

/** The schema of the values of a map, or undefined. */
export function valueSchema(schema: Schema | undefined): Schema | undefined {
  const additional = schema?.additionalProperties
  return isObject(additional) ? trusted<Schema>(additional) : undefined
}

/** The schema of a field: its own, else that of the map's values. */
export function fieldSchema(schema: Schema | undefined, name: string): Schema | undefined {
  return ownProperty(schema, name) ?? valueSchema(schema)
}

/** True for a value that may be a whole number or a text. */
export function isIntOrString(schema: Schema): boolean {
  return schema['x-kubernetes-int-or-string'] === true
}

/**
 * Whether a schema or anything that values below it are held against fulfils a predicate; each schema is
 * looked at once. With it a walk over a value leaves out what does not concern it.
 */
export function reaching(predicate: (schema: Schema) => boolean): (schema: Schema | undefined) => boolean {
  const known = new WeakMap<Schema, boolean>()
  const reaches = (schema: Schema | undefined): boolean => {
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
