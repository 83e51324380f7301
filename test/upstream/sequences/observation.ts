/** What is compared of a response: its status code, and every value and owner in the returned objects. */
import { formatPath, parseFieldSet, fieldSetPaths } from '../../../lib/api/meta/field-set.ts'
import { parseJsonText } from '../../../lib/api/meta/json-text.ts'
import { canonicalJson, deepEqual, fieldOf, isArray, isObject } from '../../../lib/api/meta/json.ts'
import { findDefinition, type TypeSchema } from '../../../lib/api/meta/schema.ts'
import type { ServerReply } from '../trials.ts'

/** Values by path. `code` is the status code. */
export type ReplyObservation = Readonly<Record<string, string>>
type Entries = Generator<readonly [string, string]>

/** Values that the server draws or reads from its clock. Only their presence is compared. */
const volatile =
  /(metadata\.(uid|resourceVersion|\w+Timestamp)|last\w+Time|timeAdded|clusterIPs?(\.0)?|[nN]odePort|controller-uid)$/
/** The requester of a CertificateSigningRequest: the two servers have different administrators. */
const requester = /spec\.(username|groups|extra)$/

export function observeReply({ status, body }: ServerReply, type: TypeSchema | undefined): ReplyObservation {
  const code = String(status)
  if (status === 0 || status >= 300 || fieldOf(body, 'kind') === 'Status') return { code }
  return { code, ...Object.fromEntries(bodyEntries(body, type)) }
}

/** The events of a watch that began at `first`, without those that repeat the state before them. */
export function changesOf(watch: ReplyObservation, first: ReplyObservation): readonly string[] {
  const events: { readonly type: string; readonly values: Record<string, string> }[] = []
  for (const [path, value] of Object.entries(watch)) {
    const [, index, type, field] = /^(\d+)\.([A-Z]+)(.*)$/s.exec(path) ?? []
    if (type === undefined || field === undefined) continue
    const event = (events[Number(index)] ??= { type, values: { code: '200' } })
    event.values[field] = value
  }
  return events
    .filter(
      ({ type, values }, at) => type !== 'MODIFIED' || !deepEqual(values, events[at - 1]?.values ?? first),
    )
    .map(canonicalJson)
}

function* bodyEntries(body: unknown, type: TypeSchema | undefined): Entries {
  const items = fieldOf(body, 'items')
  if (typeof body === 'string') {
    for (const [index, event] of body.split('\n').filter(Boolean).map(parseJsonText).entries())
      yield* entries(fieldOf(event, 'object'), type, `${index}.${String(fieldOf(event, 'type'))}`)
  } else if (isArray(items)) {
    for (const [index, item] of items.filter(isObject).entries())
      yield* entries({ ...item, apiVersion: undefined, kind: undefined }, type, `${index}`)
  } else {
    yield* entries(body, type, '')
  }
}

/** In a built-in kind, an empty value is left out wherever Skedia's schema says that it means "absent". */
function* entries(value: unknown, type: TypeSchema | undefined, path: string): Entries {
  // Go writes the same zero-length bytes as null or as "".
  if (type?.kind === 'bytes' && value === null) return yield [path, '""']
  if (value === undefined || (type && value === null) || requester.test(path)) return
  if (path.endsWith('.managedFields') && isArray(value)) yield* owners(value, path)
  else if (!isObject(value) && !isArray(value))
    yield [path, volatile.test(path) ? '*' : canonicalJson(value).replace(/generated-\d+/, 'NAME')]
  else if (!type && Object.keys(value).length === 0) yield [path, canonicalJson(value)]
  else
    for (const [key, child] of Object.entries(value)) {
      const field = type?.kind === 'struct' ? findDefinition(type.name)?.fields.get(key) : undefined
      const isZero =
        child === '' ||
        child === null ||
        (key === 'divisor' && child === '0') ||
        (!child && (field?.zeroIsAbsent || field?.isRequired))
      const childType = type?.kind === 'list' ? type.item : type?.kind === 'map' ? type.value : field?.type
      if (!field || !isZero) yield* entries(child, childType, `${path}.${key}`)
    }
}

function* owners(managers: readonly unknown[], path: string): Entries {
  for (const entry of managers) {
    const owner = ['manager', 'operation', 'subresource'].map((field) => fieldOf(entry, field)).join('/')
    for (const field of fieldSetPaths(parseFieldSet(fieldOf(entry, 'fieldsV1'))))
      yield [`${path} ${owner} ${formatPath(field)}`, 'owned']
  }
}
