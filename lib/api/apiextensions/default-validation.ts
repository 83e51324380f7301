/**
 * Checks that a schema's defaults are valid and contain no fields that would be pruned.
 *
 * Source: apiextensions-apiserver pkg/apiserver/schema/defaulting/validation.go.
 */
import type { FieldError } from '../meta/field-error.ts'
import { invalidValue } from '../meta/field-error.ts'
import { deepEqual } from '../meta/json.ts'
import { embeddedProblems } from './embedded-resources.ts'
import { reaching, type Schema } from './json-schema.ts'
import { listProblems } from './list-validation.ts'
import { pruneAndDefault } from './prune-and-default.ts'
import { valueProblems } from './value-validation.ts'

const reachesDefaults = reaching(({ default: value }) => value !== undefined && value !== null)

/** Validates the defaults of a schema and its descendants. */
export function defaultProblems(schema: Schema, path: string): readonly FieldError[] {
  if (!reachesDefaults(schema)) return []
  const items = schema.items === undefined ? [] : defaultProblems(schema.items, `${path}.items`)
  const properties = Object.entries(schema.properties ?? {}).flatMap(([name, property]) =>
    defaultProblems(property, `${path}.properties[${name}]`),
  )
  return [...ownProblems(schema, `${path}.default`), ...items, ...properties]
}

function ownProblems(schema: Schema, path: string): readonly FieldError[] {
  const { default: value } = schema
  if (value === undefined || value === null) return []
  const isResource = schema['x-kubernetes-embedded-resource'] === true
  const pruned = pruneAndDefault(value, schema, isResource, { withoutDefaults: true })
  if (!deepEqual(pruned, value)) return [invalidValue(path, value, 'must not have unknown fields')]
  return [
    ...valueProblems(value, schema, path),
    ...embeddedProblems(value, schema, path),
    ...listProblems(value, schema, path),
  ]
}
