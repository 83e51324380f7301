/** A sequence of requests about one object, as plain data that can be generated, shrunk and recorded. */
import type { CrdSchema } from '../../../lib/api/apiextensions/json-schema.ts'
import { fieldOf, isArray, isObject, type JsonObject } from '../../../lib/api/meta/json.ts'

export type Path = readonly (string | number)[]

/** Sets a field or a list item. Without a value it removes it. */
export interface Edit {
  readonly path: Path
  readonly value?: unknown
}

export interface SequenceStep {
  /** `reviews` sends nothing: its outcome is what the webhooks received during the step before it. */
  readonly verb:
    | 'reviews'
    | 'create'
    | 'update'
    | 'merge'
    | 'strategic'
    | 'json'
    | 'apply'
    | 'delete'
    | 'list'
    | 'watch'
  readonly edits?: readonly Edit[]
  /** Follows the object's or the collection's URL: `/status?fieldManager=a`. */
  readonly suffix?: string
  /** How a JSON patch sets values. */
  readonly op?: 'add' | 'replace' | 'test'
  /** An apply states only the edited fields instead of the whole subject. */
  readonly isPartial?: boolean
}

/** A custom resource: the schema and a value of its `spec` and `status`. */
export interface CustomSubject {
  readonly schema: CrdSchema
  readonly value: unknown
}

export interface RequestSequence {
  /** The name of a subject in `objects/`, or a custom resource. */
  readonly subject: string | CustomSubject
  readonly steps: readonly SequenceStep[]
}

export function withEdits(object: unknown, edits: readonly Edit[]): unknown {
  return edits.reduce((result, edit) => withEdit(result, edit), object)
}

function withEdit(parent: unknown, { path: [key, ...path], value }: Edit): unknown {
  if (key === undefined) return value
  if (typeof key === 'string')
    return { ...(isObject(parent) ? parent : {}), [key]: withEdit(fieldOf(parent, key), { path, value }) }
  const list = isArray(parent) ? parent : []
  const item = withEdit(list[key], { path, value })
  return list.toSpliced(key, 1, ...(item === undefined ? [] : [item]))
}

/** Only the edited fields of an object, with null for a removed one. A list is included whole. */
export function patchOf(object: unknown, edits: readonly Edit[]): JsonObject {
  const whole = withEdits(object, edits)
  const parts = edits.map(({ path }) => {
    const end = path.findIndex((key) => typeof key === 'number')
    const fields = (end < 0 ? path : path.slice(0, end)).map(String)
    return { path: fields, value: fields.reduce(fieldOf, whole) ?? null }
  })
  const patch = withEdits({}, parts)
  return isObject(patch) ? patch : {}
}

export function jsonPatchOf({ edits = [], op = 'add' }: SequenceStep): unknown {
  const pointer = (path: Path) =>
    path.map((key) => `/${String(key).replaceAll('~', '~0').replaceAll('/', '~1')}`).join('')
  return edits.map(({ path, value }) => ({
    op: value === undefined ? 'remove' : op,
    path: pointer(path),
    value,
  }))
}
