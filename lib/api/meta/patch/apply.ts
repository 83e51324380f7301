/**
 * Server-side apply merges an applied configuration (the intent) into the live object.
 *
 * The applier owns the fields that it specifies. Fields that it previously applied and now omits are removed,
 * unless another manager owns them. Changing another manager's field is a conflict unless the apply is
 * forced.
 *
 * Source: structured-merge-diff merge/update.go (Apply, prune); apimachinery pkg/util/managedfields.
 */
import type { CrdSchema } from '../../apiextensions/json-schema.ts'
import type { KubeObject } from '../../kind.ts'
import { decodeFields } from '../field-decoding.ts'
import type { FieldSet } from '../field-set.ts'
import {
  emptySet,
  equalSets,
  formatPath,
  intersectSets,
  isEmptySet,
  fieldSetPaths,
  setOfPaths,
  subtractSets,
  unionSets,
} from '../field-set.ts'
import { inGoForm } from '../go-form.ts'
import { parseJsonText, stringifyJson } from '../json-text.ts'
import { deepClone, deepEqual, trusted, withFields } from '../json.ts'
import { annotationsMaxBytes } from '../labels.ts'
import type { ManagerEntry, FieldWriter } from '../managed-fields.ts'
import {
  isSameManager,
  managersOf,
  updateManagedFields,
  withManagers,
  withoutUnmanaged,
} from '../managed-fields.ts'
import { schemaDefinitionOf, findDefinition, objectMetaName } from '../schema.ts'
import { applyConflict, badRequest } from '../status.ts'
import { formatApiTime } from '../time.ts'
import type { Typed } from '../typed-value.ts'
import {
  ambiguities,
  compareValues,
  fieldSetOf,
  mergeValues,
  removeFields,
  typedRoot,
} from '../typed-value.ts'
import type { StatusCause } from '../../types.ts'

export interface ApplyOptions extends FieldWriter {
  /** Undefined if the apply creates the object. */
  readonly live: KubeObject | undefined
  /** The decoded apply configuration. */
  readonly applied: KubeObject
  /** The kind's definition; undefined for custom resources. */
  readonly definition: string | undefined
  /** The schema of a custom resource. */
  readonly schema?: CrdSchema | undefined
  readonly force: boolean
  /** Fields that this endpoint neither merges nor tracks, such as `status` on the main resource. */
  readonly ignoredFields?: readonly string[]
}

function withoutIgnored(applied: KubeObject, ignored: readonly string[]): KubeObject {
  let result: Record<string, unknown> = {
    ...applied,
    metadata: withFields(applied.metadata, { managedFields: undefined }),
  }
  for (const field of ignored) {
    const { [field]: _, ...rest } = result
    result = rest
  }
  return trusted<KubeObject>(result)
}

const identity = setOfPaths([['f:metadata', 'f:name']])

interface Conflict {
  readonly manager: ManagerEntry
  readonly fields: FieldSet
}

function findConflicts(others: readonly ManagerEntry[], changed: FieldSet): readonly Conflict[] {
  return others
    .map((manager) => ({ manager, fields: intersectSets(manager.fields, changed) }))
    .filter((conflict) => !isEmptySet(conflict.fields))
}

function describeManager({ manager, operation, subresource, apiVersion }: ManagerEntry): string {
  const through = subresource === '' ? '' : ` with subresource ${JSON.stringify(subresource)}`
  if (operation === 'Apply') return `conflict with ${JSON.stringify(manager)}${through}`
  return `conflict with ${JSON.stringify(manager)}${through} using ${apiVersion}`
}

function causesOf(conflicts: readonly Conflict[]): StatusCause[] {
  return conflicts.flatMap(({ manager, fields }) =>
    fieldSetPaths(fields).map((path) => ({
      reason: 'FieldManagerConflict',
      message: describeManager(manager),
      field: formatPath(path),
    })),
  )
}

function conflictText(conflicts: readonly Conflict[]): string {
  const causes = causesOf(conflicts)
  const count = `Apply failed with ${causes.length} conflict${causes.length === 1 ? '' : 's'}`
  if (conflicts.length === 1 && causes.length === 1) {
    return `${count}: ${causes[0]?.message ?? ''}: ${causes[0]?.field ?? ''}`
  }
  const groups = conflicts.map(({ manager, fields }) => {
    const lines = fieldSetPaths(fields).map((path) => `- ${formatPath(path)}`)
    return `${describeManager(manager).replace(/^conflict/, 'conflicts')}:\n${lines.join('\n')}`
  })
  return `${count}: ${groups.join('\n')}`
}

/** Merging and ownership use the configuration as written. Only the result is normalized. */
function canonical(merged: unknown, name: string | undefined): KubeObject {
  const definition = findDefinition(name ?? '')
  const copy = trusted<KubeObject>(deepClone(merged))
  if (definition) decodeFields(copy, definition, { previous: merged })
  else decodeFields(trusted(copy.metadata), schemaDefinitionOf(objectMetaName))
  return copy
}

function rejectManagedFields(applied: KubeObject): void {
  if ((applied.metadata.managedFields ?? []).length > 0) {
    throw badRequest('metadata.managedFields must be nil')
  }
}

function rejectAmbiguous(applied: KubeObject, typed: Typed): void {
  const problems = ambiguities(applied, typed)
  if (problems.length === 0) return
  const { apiVersion, kind, metadata } = applied
  const subject = `${metadata.namespace ?? ''}/${metadata.name ?? ''}; ${apiVersion}, Kind=${kind}`
  const list = problems.map((problem) => `\n  ${problem}`).join('')
  throw badRequest(`failed to create typed patch object (${subject}): errors:${list}`)
}

const lastAppliedAnnotation = 'kubectl.kubernetes.io/last-applied-configuration'
/** The field manager that may take over fields from client-side apply. */
const kubectlManager = 'kubectl'
const clientSideManager = 'kubectl-client-side-apply'

function lastAppliedOf(manager: string, live: KubeObject | undefined): string | undefined {
  return manager === kubectlManager ? live?.metadata.annotations?.[lastAppliedAnnotation] : undefined
}

/**
 * Fields set by client-side apply and unmodified since. kubectl can change them without a conflict, which
 * allows migrating to `kubectl apply --server-side`.
 *
 * Source: apimachinery managedfields/internal/lastappliedmanager.go.
 */
function lastAppliedFields(manager: string, live: KubeObject | undefined, typed: Typed): FieldSet {
  const text = lastAppliedOf(manager, live)
  if (text === undefined) return emptySet
  let last: unknown
  try {
    last = parseJsonText(text)
  } catch {
    return emptySet
  }
  if (typeof last !== 'object' || last === null) return emptySet
  const since = compareValues(last, live, typed)
  const changed = unionSets(unionSets(since.added, since.modified), since.removed)
  // Defaulting can make an atomic list differ from the annotation. It is unmodified if kubectl still owns it.
  const owned = (live ? managersOf(live) : []).find((known) => known.manager === clientSideManager)
  return subtractSets(fieldSetOf(last, typed), subtractSets(changed, owned?.fields ?? emptySet))
}

/** Updates the last-applied-configuration annotation if the object has one. */
function withLastApplied(options: ApplyOptions, next: KubeObject): KubeObject {
  if (lastAppliedOf(options.manager, options.live) === undefined) return next
  const { [lastAppliedAnnotation]: _, ...annotations } = options.applied.metadata.annotations ?? {}
  const intent = { ...options.applied, metadata: { ...options.applied.metadata, annotations } }
  const text = `${stringifyJson(intent)}\n`
  // Omit a configuration that exceeds the annotation size limit.
  const kept = text.length > annotationsMaxBytes ? '' : text
  const { metadata } = next
  return {
    ...next,
    metadata: { ...metadata, annotations: { ...metadata.annotations, [lastAppliedAnnotation]: kept } },
  }
}

/** If an object has no managers, its existing fields are assigned to a placeholder manager. */
function managersBefore(options: ApplyOptions, live: KubeObject): readonly ManagerEntry[] {
  const named = managersOf(live)
  if (named.length > 0) return named
  const stored = trusted<KubeObject>(inGoForm(live, typedRoot(options.definition, options.schema).type))
  const next = withoutIgnored(stored, options.ignoredFields ?? [])
  return managersOf(updateManagedFields({ ...options, manager: 'before-first-apply', live: undefined, next }))
}

/**
 * Applies a configuration and updates managedFields. Returns `live` itself if nothing changes.
 * @throws ApiError 409 with one cause per conflicting field, or 400 if the configuration sets managedFields
 */
export function applyServerSide(options: ApplyOptions): KubeObject {
  const { live, definition, schema, force, manager, apiVersion, subresource, nowMs } = options
  rejectManagedFields(options.applied)
  const typed = typedRoot(definition, schema)
  const applied = withoutIgnored(options.applied, options.ignoredFields ?? [])
  rejectAmbiguous(applied, typed)
  const self = { manager, operation: 'Apply' as const, apiVersion, subresource }
  const managers = live === undefined ? [] : managersBefore(options, live)
  const previous = managers.find((known) => isSameManager(known, self))
  const others = managers.filter((known) => !isSameManager(known, self))
  const appliedFields = fieldSetOf(applied, typed)
  const fields = withoutUnmanaged(appliedFields, definition, subresource)
  // Conflict detection includes the zero values that Go would serialize. They are not stored.
  const base = inGoForm(live, typed.type)
  const kept = others.reduce((set, other) => unionSets(set, other.fields), unionSets(appliedFields, identity))
  const applyTo = (object: unknown) =>
    removeFields(mergeValues(object, applied, typed), previous?.fields ?? emptySet, kept, typed)
  const comparison = compareValues(base, applyTo(base), typed)
  const changed = withoutUnmanaged(unionSets(comparison.added, comparison.modified))
  const conflictCandidates = subtractSets(changed, lastAppliedFields(manager, live, typed))
  const conflicts = live === undefined ? [] : findConflicts(others, conflictCandidates)
  if (conflicts.length > 0 && !force) throw applyConflict(causesOf(conflicts), conflictText(conflicts))
  const remaining = others.map((other) => ({
    ...other,
    fields: subtractSets(subtractSets(other.fields, changed), withoutUnmanaged(comparison.removed)),
  }))
  const next = withLastApplied(options, canonical(applyTo(live), definition))
  const isSameSet = previous !== undefined && equalSets(previous.fields, fields)
  if (live !== undefined && isSameSet && conflicts.length === 0 && deepEqual(live, next)) return live
  const time = isSameSet && isEmptySet(changed) ? previous?.time : formatApiTime(nowMs)
  return withManagers(next, [...remaining, { ...self, time, fields }])
}
