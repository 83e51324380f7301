/**
 * Resolves the simple field paths used in CRDs, such as `.spec.color` and `.spec.map['a key']`.
 *
 * Source: apiextensions-apiserver pkg/apiserver/schema/cel/validation.go (ValidFieldPath).
 */
import { ownProperty, type CrdSchema, valueSchema } from './json-schema.ts'

export type FieldSchemaLookup = { readonly schema: CrdSchema } | { readonly problem: string }

const step = /^(?:\.([^.[\]]+)|\['((?:\\.|[^'\\])*)'\])/

/** Returns the schema at a path, or the reason why the path is invalid. */
export function fieldPathSchema(path: string, schema: CrdSchema): FieldSchemaLookup {
  let rest = path
  let at = schema
  while (rest !== '') {
    const match = step.exec(rest)
    if (match === null) return { problem: `expected [ or . but got: ${rest}` }
    const name = match[1] ?? (match[2] ?? '').replace(/\\(.)/g, '$1')
    const next = at.properties === undefined ? valueSchema(at) : ownProperty(at, name)
    if (next === undefined) return { problem: 'does not refer to a valid field' }
    at = next
    rest = rest.slice(match[0].length)
  }
  return { schema: at }
}
