/**
 * Validates the use of `x-kubernetes-list-type`, `-list-map-keys` and `-map-type` in a schema.
 *
 * Source: apiextensions-apiserver pkg/apis/apiextensions/validation/validation.go.
 */
import type { FieldError } from '../meta/field-error.ts'
import { forbiddenField, invalidValue, notSupported, required } from '../meta/field-error.ts'
import { ownProperty, type Schema } from './json-schema.ts'

const listType = 'x-kubernetes-list-type'
const mapType = 'x-kubernetes-map-type'
const mapKeys = 'x-kubernetes-list-map-keys'

export function listTypeProblems(schema: Schema, path: string): readonly FieldError[] {
  const { [listType]: list, [mapType]: map, [mapKeys]: keys = [] } = schema
  if (list === undefined && map === undefined && keys.length === 0) return []
  const at = (name: string) => `${path}.${name}`
  const problems: FieldError[] = []
  const wantType = (wanted: string, by: string) => {
    const text = `must be ${wanted} if ${by} is specified`
    if (!schema.type) problems.push(required(at('type'), text))
    else if (schema.type !== wanted) problems.push(invalidValue(at('type'), schema.type, text))
  }
  if (map !== undefined) {
    wantType('object', mapType)
    if (map !== 'atomic' && map !== 'granular')
      problems.push(notSupported(at(mapType), map, ['atomic', 'granular']))
  }
  if (list !== undefined) {
    wantType('array', listType)
    if (!['atomic', 'set', 'map'].includes(list))
      problems.push(notSupported(at(listType), list, ['atomic', 'set', 'map']))
  }
  if (keys.length > 0 && list !== 'map') {
    const text = `must be map if ${mapKeys} is non-empty`
    problems.push(list === undefined ? required(at(listType), text) : invalidValue(at(listType), list, text))
  }
  if (list === 'set') problems.push(...setProblems(schema, path))
  if (list === 'map') problems.push(...mapProblems(schema, path))
  return problems
}

function nullableItems({ items, [listType]: list }: Schema, path: string): readonly FieldError[] {
  if (items?.nullable !== true) return []
  return [forbiddenField(`${path}.items.nullable`, `cannot be nullable when ${listType} is ${list ?? ''}`)]
}

/** Set items are compared as whole values, so they must be atomic. */
function setProblems(schema: Schema, path: string): readonly FieldError[] {
  const { items } = schema
  const text = `must be atomic as item of a list with ${listType}=set`
  const problems = [...nullableItems(schema, path)]
  if (items?.type === 'array' && (items[listType] ?? 'atomic') !== 'atomic')
    problems.push(invalidValue(`${path}.items.${listType}`, items[listType], text))
  if (items?.type === 'object' && items[mapType] !== 'atomic')
    problems.push(invalidValue(`${path}.items.${mapType}`, items[mapType], text))
  return problems
}

function mapProblems(schema: Schema, path: string): readonly FieldError[] {
  const { items, [mapKeys]: keys = [] } = schema
  const problems: FieldError[] = []
  if (keys.length === 0)
    problems.push(required(`${path}.${mapKeys}`, `must not be empty if ${listType} is map`))
  if (items === undefined)
    return [...problems, required(`${path}.items`, `must have a schema if ${listType} is map`)]
  if (items.type !== 'object') {
    const text = `must be object if parent array's ${listType} is map`
    return [...problems, invalidValue(`${path}.items.type`, items.type ?? '', text)]
  }
  if (new Set(keys).size < keys.length)
    problems.push(invalidValue(`${path}.${mapKeys}`, keys, 'must not contain duplicate entries'))
  return [
    ...problems,
    ...nullableItems(schema, path),
    ...keys.flatMap((key) => keyProblems(schema, path, key)),
  ]
}

function keyProblems({ items, [mapKeys]: keys }: Schema, path: string, key: string): readonly FieldError[] {
  const property = ownProperty(items, key)
  if (property === undefined)
    return [invalidValue(`${path}.${mapKeys}`, keys, 'entries must all be names of item properties')]
  const at = `${path}.items.properties[${key}]`
  const why = `this property is in ${mapKeys}, so it`
  const problems: FieldError[] = []
  if (property.type === 'array' || property.type === 'object')
    problems.push(
      invalidValue(`${at}.type`, property.type, `must be a scalar type if parent array's ${listType} is map`),
    )
  if (!(items?.required ?? []).includes(key) && property.default === undefined)
    problems.push(required(`${at}.default`, `${why} must have a default or be a required property`))
  if (property.nullable === true) problems.push(forbiddenField(`${at}.nullable`, `${why} cannot be nullable`))
  return problems
}
