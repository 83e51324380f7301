/**
 * Enforces uniqueness in lists of type `set` and `map`.
 *
 * Source: apiextensions-apiserver pkg/apiserver/schema/listtype/validation.go.
 */
import { isDefined } from '../../platform/narrowing.ts'
import type { FieldError } from '../meta/field-error.ts'
import { duplicate, invalidValue } from '../meta/field-error.ts'
import { canonicalJson, isArray, isObject } from '../meta/json.ts'
import { fieldSchema, ownProperty, subtreeTestOf, type CrdSchema } from './json-schema.ts'

const reachesLists = subtreeTestOf(({ 'x-kubernetes-list-type': type }) => type === 'set' || type === 'map')

/** Reports duplicate set items and duplicate map keys. */
export function listProblems(
  value: unknown,
  schema: CrdSchema | undefined,
  path: string,
): readonly FieldError[] {
  if (schema === undefined || !reachesLists(schema)) return []
  if (isArray(value)) {
    const inner = value.flatMap((item, index) => listProblems(item, schema.items, `${path}[${index}]`))
    return [...ownProblems(value, schema, path), ...inner]
  }
  if (!isObject(value)) return []
  return Object.entries(value).flatMap(([name, field]) => {
    const isOwn = ownProperty(schema, name) !== undefined
    const at = path === '' ? name : isOwn ? `${path}.${name}` : `${path}[${name}]`
    return listProblems(field, fieldSchema(schema, name), at)
  })
}

function ownProblems(list: readonly unknown[], schema: CrdSchema, path: string): readonly FieldError[] {
  const type = schema['x-kubernetes-list-type']
  if (type === 'set') return repeated(list, path)
  if (type !== 'map') return []
  const odd = list.findIndex((item) => item !== null && !isObject(item))
  if (odd >= 0)
    return [invalidValue(`${path}[${odd}]`, list[odd], 'must be an object for an array of list-type map')]
  const names = schema['x-kubernetes-list-map-keys'] ?? []
  return repeated(
    list.map((item) =>
      Object.fromEntries(
        names
          .map((name) =>
            isObject(item) && Object.hasOwn(item, name) ? ([name, item[name]] as const) : undefined,
          )
          .filter(isDefined),
      ),
    ),
    path,
  )
}

/** Reports the second occurrence of each duplicated value. */
function repeated(values: readonly unknown[], path: string): readonly FieldError[] {
  const times = new Map<string, number>()
  return values
    .map((value, index) => {
      const text = canonicalJson(value)
      const count = (times.get(text) ?? 0) + 1
      times.set(text, count)
      return count === 2 ? duplicate(`${path}[${index}]`, value) : undefined
    })
    .filter(isDefined)
}
