/**
 * Validates the use of `x-kubernetes-list-type`, `-list-map-keys` and `-map-type` in a schema.
 *
 * Source: apiextensions-apiserver pkg/apis/apiextensions/validation/validation.go.
 */
import { checkEnum, collect, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { ownProperty, type CrdSchema } from './json-schema.ts'

const listType = 'x-kubernetes-list-type'
const mapType = 'x-kubernetes-map-type'
const mapKeys = 'x-kubernetes-list-map-keys'

export function listTypeProblems(schema: CrdSchema, path: string): FieldErrors {
  const { type, [listType]: list, [mapType]: map, [mapKeys]: keys = [] } = schema
  if (list === undefined && map === undefined && keys.length === 0) return []
  const expect = (name: string, found: string | undefined, wanted: string, when: string) => {
    const at = `${path}.${name}`
    const text = `must be ${wanted} if ${when}`
    return found !== wanted && (found === undefined ? required(at, text) : invalidValue(at, found, text))
  }
  return collect(
    map !== undefined && expect('type', type || undefined, 'object', `${mapType} is specified`),
    checkEnum(`${path}.${mapType}`, map, ['atomic', 'granular']),
    list !== undefined && expect('type', type || undefined, 'array', `${listType} is specified`),
    checkEnum(`${path}.${listType}`, list, ['atomic', 'set', 'map']),
    keys.length > 0 && expect(listType, list, 'map', `${mapKeys} is non-empty`),
    list === 'set' && setProblems(schema, path),
    list === 'map' &&
      keys.length === 0 &&
      required(`${path}.${mapKeys}`, `must not be empty if ${listType} is map`),
    list === 'map' && mapProblems(schema, path),
  )
}

function nullableItems({ items, [listType]: list }: CrdSchema, path: string): FieldErrors {
  if (items?.nullable !== true) return []
  return [forbiddenField(`${path}.items.nullable`, `cannot be nullable when ${listType} is ${list ?? ''}`)]
}

/** Set items are compared as whole values, so they must be atomic. */
function setProblems(schema: CrdSchema, path: string): FieldErrors {
  const { type, [listType]: list = 'atomic', [mapType]: map } = schema.items ?? {}
  const text = `must be atomic as item of a list with ${listType}=set`
  return collect(
    nullableItems(schema, path),
    type === 'array' && list !== 'atomic' && invalidValue(`${path}.items.${listType}`, list, text),
    type === 'object' && map !== 'atomic' && invalidValue(`${path}.items.${mapType}`, map, text),
  )
}

function mapProblems(schema: CrdSchema, path: string): FieldErrors {
  const { items, [mapKeys]: keys = [] } = schema
  if (items === undefined) return [required(`${path}.items`, `must have a schema if ${listType} is map`)]
  const text = `must be object if parent array's ${listType} is map`
  if (items.type !== 'object') return [invalidValue(`${path}.items.type`, items.type ?? '', text)]
  return collect(
    new Set(keys).size < keys.length &&
      invalidValue(`${path}.${mapKeys}`, keys, 'must not contain duplicate entries'),
    nullableItems(schema, path),
    keys.flatMap((key) => keyProblems(schema, path, key)),
  )
}

function keyProblems({ items, [mapKeys]: keys }: CrdSchema, path: string, key: string): FieldErrors {
  const property = ownProperty(items, key)
  if (property === undefined)
    return [invalidValue(`${path}.${mapKeys}`, keys, 'entries must all be names of item properties')]
  const at = `${path}.items.properties[${key}]`
  const why = `this property is in ${mapKeys}, so it`
  return collect(
    (property.type === 'array' || property.type === 'object') &&
      invalidValue(`${at}.type`, property.type, `must be a scalar type if parent array's ${listType} is map`),
    !items?.required?.includes(key) &&
      property.default === undefined &&
      required(`${at}.default`, `${why} must have a default or be a required property`),
    property.nullable && forbiddenField(`${at}.nullable`, `${why} cannot be nullable`),
  )
}
