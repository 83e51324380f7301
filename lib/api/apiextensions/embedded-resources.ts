/**
 * Validates the apiVersion, kind and metadata of embedded resources (`x-kubernetes-embedded-resource`).
 *
 * Source: apiextensions-apiserver pkg/apiserver/schema/objectmeta/validation.go.
 */
import type { FieldError } from '../meta/field-error.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { isArray, isObject } from '../meta/json.ts'
import type { JsonObject } from '../meta/json.ts'
import { annotationProblems, labelProblems } from '../meta/labels.ts'
import { dns1035LabelProblems, pathSegmentProblems } from '../meta/names.ts'
import { trusted } from '../meta/json.ts'
import type { ObjectMeta } from '../types.ts'
import { fieldSchema, ownProperty, subtreeTestOf, type CrdSchema } from './json-schema.ts'

const reachesResources = subtreeTestOf((schema) => schema['x-kubernetes-embedded-resource'] === true)

/** Validates all embedded resources in a value, including the value itself if its schema marks it as one. */
export function embeddedProblems(
  value: unknown,
  schema: CrdSchema | undefined,
  path: string,
): readonly FieldError[] {
  if (schema === undefined || !reachesResources(schema)) return []
  if (isArray(value))
    return value.flatMap((item, index) => embeddedProblems(item, schema.items, `${path}[${index}]`))
  if (!isObject(value)) return []
  const own = schema['x-kubernetes-embedded-resource'] === true ? embeddedResourceProblems(value, path) : []
  const inner = Object.entries(value).flatMap(([name, field]) => {
    const isOwn = ownProperty(schema, name) !== undefined
    const at = path === '' ? name : isOwn ? `${path}.${name}` : `${path}[${name}]`
    return embeddedProblems(field, fieldSchema(schema, name), at)
  })
  return [...own, ...inner]
}

/** Validates one resource's apiVersion, kind and metadata. */
export function embeddedResourceProblems(object: JsonObject, path: string): readonly FieldError[] {
  const at = (name: string) => (path === '' ? name : `${path}.${name}`)
  return [
    ...textProblems(object['apiVersion'], at('apiVersion'), (text) =>
      text.split('/').length > 2 ? [`unexpected GroupVersion string: ${text}`] : [],
    ),
    ...textProblems(object['kind'], at('kind'), (text) =>
      dns1035LabelProblems(text.toLowerCase()).map(
        (problem) => `may have mixed case, but should otherwise match: ${problem}`,
      ),
    ),
    ...(object['metadata'] === undefined ? [] : metadataProblems(object['metadata'], at('metadata'))),
  ]
}

function textProblems(
  value: unknown,
  path: string,
  check: (text: string) => readonly string[],
): readonly FieldError[] {
  if (value === undefined) return [required(path)]
  if (typeof value !== 'string') return [invalidValue(path, value, 'must be a string')]
  if (value === '') return [invalidValue(path, value, 'must not be empty')]
  return check(value).map((problem) => invalidValue(path, value, problem))
}

type Form = 'string' | 'number' | 'object' | 'array'
/** The JSON type of each metadata field. */
const forms: ReadonlyMap<string, Form> = new Map([
  ['name', 'string'],
  ['generateName', 'string'],
  ['namespace', 'string'],
  ['selfLink', 'string'],
  ['uid', 'string'],
  ['resourceVersion', 'string'],
  ['generation', 'number'],
  ['creationTimestamp', 'string'],
  ['deletionTimestamp', 'string'],
  ['deletionGracePeriodSeconds', 'number'],
  ['labels', 'object'],
  ['annotations', 'object'],
  ['ownerReferences', 'array'],
  ['finalizers', 'array'],
  ['managedFields', 'array'],
])

function formOf(value: unknown): string {
  return isArray(value) ? 'array' : typeof value
}

function metadataProblems(value: unknown, path: string): readonly FieldError[] {
  if (!isObject(value)) return [invalidValue(path, value, 'must be an object')]
  const wrong = Object.entries(value).filter(([name, field]) => {
    const form = forms.get(name)
    return form !== undefined && field !== null && formOf(field) !== form
  })
  if (wrong.length > 0)
    return wrong.map(([name, field]) =>
      invalidValue(`${path}.${name}`, field, `must be of type ${forms.get(name) ?? ''}`),
    )
  const { name, labels, annotations } = trusted<ObjectMeta>(value)
  const names = typeof name === 'string' && name !== '' ? pathSegmentProblems(name) : []
  return [
    ...names.map((problem) => invalidValue(`${path}.name`, name, problem)),
    ...labelProblems(labels, `${path}.labels`),
    ...annotationProblems(annotations, `${path}.annotations`),
  ]
}
