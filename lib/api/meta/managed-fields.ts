/**
 * Maintains `metadata.managedFields` on every write. Server-side apply uses it to detect conflicts and prune
 * fields.
 *
 * Invariants:
 * - There is at most one entry per manager, operation, apiVersion and subresource.
 * - Entries are sorted and never empty.
 * - An update becomes the sole owner of each field that it changes.
 * - Names and server-set fields (uid, resourceVersion, …) are never managed.
 *
 * Source: apimachinery pkg/util/managedfields; structured-merge-diff merge/update.go.
 */
import { isDefined } from '../../platform/narrowing.ts'
import type { CrdSchema } from '../apiextensions/json-schema.ts'
import type { KubeObject } from '../kind.ts'
import type { ManagedFieldsEntry, ObjectMeta } from '../types.ts'
import type { FieldSet } from './field-set.ts'
import {
  emptySet,
  equalSets,
  formatFieldSet,
  intersectSets,
  isEmptySet,
  parseFieldSet,
  setOfPaths,
  subtractSets,
  subtractTrees,
  unionSets,
} from './field-set.ts'
import { withFields } from './json.ts'
import { formatApiTime, parseApiTime } from './time.ts'
import { compareValues, typedRoot } from './typed-value.ts'

export type ManagerOperation = 'Apply' | 'Update'

/** A parsed managedFields entry. */
export interface ManagerEntry {
  readonly manager: string
  readonly operation: ManagerOperation
  readonly apiVersion: string
  /** Empty for the main resource. */
  readonly subresource: string
  readonly time: string | undefined
  readonly fields: FieldSet
}

/** Above this limit, the oldest Update entries are merged into one. */
export const updateManagersMax = 10
const foldedManager = 'ancient-changes'

const unmanaged = setOfPaths([
  ['f:apiVersion'],
  ['f:kind'],
  ...[
    'name',
    'namespace',
    'creationTimestamp',
    'selfLink',
    'uid',
    'generation',
    'managedFields',
    'resourceVersion',
  ].map((field) => ['f:metadata', `f:${field}`]),
])
const signingRequest = 'io.k8s.api.certificates.v1.CertificateSigningRequest'
/** The fields of a CertificateSigningRequest that are never managed, by subresource. */
const unmanagedInSigningRequest = new Map([
  ['', unionSets(unmanaged, setOfPaths([['f:spec']]))],
  ['status', unionSets(unmanaged, setOfPaths([['f:spec'], ['f:status', 'f:conditions']]))],
  ['approval', unionSets(unmanaged, setOfPaths([['f:spec'], ['f:status', 'f:certificate']]))],
])
const metadataItself = setOfPaths([['f:metadata']])

/** Removes the fields that are never managed. */
export function withoutUnmanaged(set: FieldSet, definition?: string, subresource = ''): FieldSet {
  const ignored = definition === signingRequest ? unmanagedInSigningRequest.get(subresource) : undefined
  return subtractSets(subtractTrees(set, ignored ?? unmanaged), metadataItself)
}

/** Parses an object's managedFields, skipping malformed entries. */
export function managersOf(object: { readonly metadata: ObjectMeta }): readonly ManagerEntry[] {
  return (object.metadata.managedFields ?? [])
    .map((entry): ManagerEntry | undefined => {
      if (entry.operation !== 'Apply' && entry.operation !== 'Update') return undefined
      const fields = parseFieldSet(entry.fieldsV1)
      if (isEmptySet(fields)) return undefined
      return {
        manager: entry.manager ?? '',
        operation: entry.operation,
        apiVersion: entry.apiVersion ?? '',
        subresource: entry.subresource ?? '',
        time: entry.time,
        fields,
      }
    })
    .filter(isDefined)
}

function compareTexts(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

function compareManagers(a: ManagerEntry, b: ManagerEntry): number {
  return (
    compareTexts(a.operation, b.operation) ||
    (parseApiTime(a.time) ?? 0) - (parseApiTime(b.time) ?? 0) ||
    compareTexts(a.manager, b.manager) ||
    compareTexts(a.apiVersion, b.apiVersion) ||
    compareTexts(a.subresource, b.subresource)
  )
}

function entryOf(manager: ManagerEntry): ManagedFieldsEntry {
  return {
    manager: manager.manager,
    operation: manager.operation,
    apiVersion: manager.apiVersion,
    ...(manager.time === undefined ? {} : { time: manager.time }),
    fieldsType: 'FieldsV1',
    fieldsV1: formatFieldSet(manager.fields),
    ...(manager.subresource === '' ? {} : { subresource: manager.subresource }),
  }
}

function foldOldest(managers: readonly ManagerEntry[]): readonly ManagerEntry[] {
  const updates = managers.filter((manager) => manager.operation === 'Update').sort(compareManagers)
  const surplus = updates.length - updateManagersMax
  if (surplus <= 0) return managers
  const folded = updates.slice(0, surplus + 1)
  const last = folded.at(-1)
  if (last === undefined) return managers
  const fields = folded.reduce((set, manager) => unionSets(set, manager.fields), emptySet)
  const rest = managers.filter((manager) => !folded.includes(manager))
  return [...rest, { ...last, manager: foldedManager, subresource: '', fields }]
}

export function withManagers<T extends { readonly metadata: ObjectMeta }>(
  object: T,
  managers: readonly ManagerEntry[],
): T {
  const kept = foldOldest(managers.filter((manager) => !isEmptySet(manager.fields)))
  const entries = [...kept].sort(compareManagers).map(entryOf)
  const managedFields = entries.length === 0 ? undefined : entries
  return { ...object, metadata: withFields(object.metadata, { managedFields }) }
}

/** Identifies the field manager of a request. */
export interface FieldWriter {
  readonly manager: string
  readonly apiVersion: string
  /** Empty for the main resource. */
  readonly subresource: string
  readonly nowMs: number
}

/** Compares manager identity, ignoring the time, the fields and, for Apply, the API version. */
export function isSameManager(
  a: Pick<ManagerEntry, 'manager' | 'operation' | 'apiVersion' | 'subresource'>,
  b: Pick<ManagerEntry, 'manager' | 'operation' | 'apiVersion' | 'subresource'>,
): boolean {
  return (
    a.manager === b.manager &&
    a.operation === b.operation &&
    (a.operation === 'Apply' || a.apiVersion === b.apiVersion) &&
    a.subresource === b.subresource
  )
}

/** Clients clear managedFields by sending `[{}]`. */
function isResetRequest(object: KubeObject): boolean {
  const entries = object.metadata.managedFields
  return entries !== undefined && entries.length === 1 && Object.keys(entries[0] ?? {}).length === 0
}

function startingManagers(live: KubeObject | undefined, next: KubeObject): readonly ManagerEntry[] {
  const own = managersOf(next)
  if (own.length > 0) return own
  return live === undefined ? [] : managersOf(live)
}

export interface UpdateOptions extends FieldWriter {
  /** Undefined on create. */
  readonly live: KubeObject | undefined
  /** The object to store, with managedFields as the client sent them. */
  readonly next: KubeObject
  /** The kind's definition; undefined for custom resources. */
  readonly definition: string | undefined
  /** The schema of a custom resource. */
  readonly schema?: CrdSchema | undefined
}

/**
 * Updates managedFields for a create, update or non-apply patch. The writer takes ownership of the fields
 * that it adds or changes. Other managers lose those fields and any removed ones.
 */
export function updateManagedFields({
  live,
  next,
  definition,
  schema,
  ...writer
}: UpdateOptions): KubeObject {
  if (isResetRequest(next)) return withManagers(next, [])
  const managers = startingManagers(live, next)
  // An existing object without managers is not tracked until its first apply.
  if (live !== undefined && managers.length === 0) return withManagers(next, [])
  const empty = { apiVersion: next.apiVersion, kind: next.kind, metadata: {} }
  const comparison = compareValues(live ?? empty, next, typedRoot(definition, schema), true)
  const touched = withoutUnmanaged(
    unionSets(comparison.added, comparison.modified),
    definition,
    writer.subresource,
  )
  const removed = withoutUnmanaged(comparison.removed)
  const self = { operation: 'Update' as const, ...writer }
  const updated: ManagerEntry[] = []
  let known: ManagerEntry | undefined
  for (const manager of managers) {
    if (isSameManager(manager, self)) {
      known = manager
    } else {
      const lost = unionSets(intersectSets(manager.fields, touched), intersectSets(manager.fields, removed))
      updated.push({ ...manager, fields: subtractSets(manager.fields, lost) })
    }
  }
  const before = known?.fields ?? emptySet
  const fields = unionSets(subtractSets(before, removed), touched)
  if (!isEmptySet(fields)) {
    const isUnchanged = known !== undefined && isEmptySet(touched) && equalSets(before, fields)
    updated.push({
      manager: writer.manager,
      operation: 'Update',
      apiVersion: writer.apiVersion,
      subresource: writer.subresource,
      time: isUnchanged ? known?.time : formatApiTime(writer.nowMs),
      fields,
    })
  }
  return withManagers(next, updated)
}
