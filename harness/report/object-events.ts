/** Describes the changes of API objects for a trace, and finds those that a violation concerns. */
import { fieldOf, isArray, isObject, valueAt } from '../../lib/api/meta/json.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { FieldChange, ObjectChangeEvent } from '../../lib/trace/events.ts'
import { type TracedChange, involvedObjects, splitObjectName } from '../../lib/trace/objects.ts'
import type { TraceFinding } from '../../lib/trace/trace.ts'
import { clipped } from '../../lib/trace/wording.ts'
import type { Violation } from '../checkers/verdict.ts'

const fieldsMax = 200
const valueLengthMax = 200
/** Fields that a report omits, because they repeat the object's name or change with every write. */
const omittedPaths =
  /^(apiVersion|kind|metadata\.(name|namespace|resourceVersion|managedFields))$|\.conditions\[[^\]]*\]\.(type|last\w+Time)$/
/** The fields of a Secret to hide. Tools such as kubectl copy the whole Secret into an annotation. */
const secretPaths = /^(data|stringData|metadata\.annotations)\.(?!kubernetes\.io\/service-account\.)/

/**
 * Describes one change. `before` is undefined for a creation, and `after` for a removal from the store. The
 * verb `deletes` only sets the deletionTimestamp. A Secret's changed fields are listed, without values.
 */
export function differenceOf(
  kind: string,
  before: unknown,
  after: unknown,
): Pick<ObjectChangeEvent, 'verb' | 'fields'> {
  if (after === undefined) return { verb: 'removes', fields: [] }
  const old = new Map(leavesOf(before, ''))
  const current = new Map(leavesOf(after, ''))
  const paths = [...new Set([...current.keys(), ...old.keys()])].filter(
    (path) => old.get(path) !== current.get(path),
  )
  const fields = paths.slice(0, fieldsMax).map((path): FieldChange => {
    const from = old.get(path)
    const to = current.get(path)
    const show = (value: string | undefined): string | null => {
      if (value === undefined) return null
      return isSecret(kind, path) ? '(hidden)' : excerptOf(value, value === from ? to : from)
    }
    return [path, show(from), show(to)]
  })
  if (paths.length > fieldsMax) fields.push(['omitted fields', null, `${paths.length - fieldsMax}`])
  if (before === undefined) return { verb: 'creates', fields }
  return { verb: paths.includes('metadata.deletionTimestamp') ? 'deletes' : 'updates', fields }
}

/** Whether a report must not show the value of this field. */
export function isSecret(kind: string, path: string): boolean {
  return kind === 'Secret' && secretPaths.test(path)
}

/** Shortens a long `value` to the part that begins just before its first difference from `other`. */
function excerptOf(value: string, other = ''): string {
  let same = 0
  while (value.length > valueLengthMax && same < value.length && value[same] === other[same]) same += 1
  return clipped(same > 20 ? `…${value.slice(same - 20)}` : value, valueLengthMax)
}

function leavesOf(value: unknown, path: string): readonly (readonly [path: string, json: string])[] {
  if (value === undefined || value === null || omittedPaths.test(path)) return []
  if (isArray(value) && value.some(isObject))
    return value.flatMap((item, index) =>
      leavesOf(item, `${path}[${(path.endsWith('.conditions') && fieldOf(item, 'type')) || index}]`),
    )
  if (!isObject(value)) return [[path, typeof value === 'bigint' ? `${value}` : JSON.stringify(value)]]
  return Object.entries(value).flatMap(([key, item]) => leavesOf(item, path ? `${path}.${key}` : key))
}

/** The preconditions in a request's `body`: an object, a patch, an Eviction or the options of a deletion. */
export function preconditionsOf(body: unknown): readonly string[] {
  if (isArray(body))
    return body
      .filter(
        (step) => fieldOf(step, 'op') === 'test' || fieldOf(step, 'path') === '/metadata/resourceVersion',
      )
      .map((step) => `a test of ${fieldOf(step, 'path')}`)
  return ['uid', 'resourceVersion']
    .map((field) => {
      const value =
        valueAt(body, ['metadata', field]) ??
        valueAt(fieldOf(body, 'deleteOptions') ?? body, ['preconditions', field])
      return value ? `${field} ${value}` : undefined
    })
    .filter(isDefined)
}

/** Whether `resource`, such as `ingresses`, is the usual plural of `kind`. */
export function isResourceOf(kind: string, resource: string): boolean {
  const singular = kind.toLowerCase()
  return [singular, `${singular}s`, `${singular}es`, singular.replace(/y$/, 'ies')].includes(resource)
}

/**
 * Finds the objects that a violation concerns, from the words of its message. The message names its subject
 * as `Pod default/web` or by its URL path, and may name other objects without their kind. Unless the
 * violation has a revision, the suspect write is the subject's change at the instant of the violation.
 */
export function objectsOf(
  { message, atMs, revision }: Pick<Violation, 'message' | 'atMs' | 'revision'>,
  changes: readonly TracedChange[],
): Pick<TraceFinding, 'objects' | 'revision'> {
  const words = message.split(/[^\w.-]+/)
  const mentioned = [...new Set(changes.map(({ process }) => process))].filter((object) => {
    const { namespace, name } = splitObjectName(object)
    return words.includes(name) && (!namespace || words.includes(namespace))
  })
  const subjects = mentioned.filter((object) => {
    const { kind } = splitObjectName(object)
    return words.some((word) => word === kind || (word !== 'namespaces' && isResourceOf(kind, word)))
  })
  const named = [...subjects, ...mentioned.filter((object) => splitObjectName(object).kind !== 'Namespace')]
  return {
    objects: involvedObjects(changes, named),
    revision:
      revision ??
      changes.findLast((change) => change.atMs === atMs && subjects.includes(change.process))?.revision,
  }
}
