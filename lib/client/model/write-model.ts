/**
 * What one write does to one object, as a pure function. It shares the kinds' defaults, validation and patch
 * algorithms with the apiserver, and nothing of its registry. The model API executes it, and the audit
 * compares real apiservers with it. Source: Kubernetes' "API Concepts" and "API Conventions".
 */
import { defaultFeatures, type Features } from '../../api/features.ts'
import type { Kind, KubeObject } from '../../api/kind.ts'
import { refusingErrors } from '../../api/leniency.ts'
import { asKind } from '../../api/meta/as-kind.ts'
import { decodeValue } from '../../api/meta/codec.ts'
import { setCondition } from '../../api/meta/conditions.ts'
import type { FieldError } from '../../api/meta/field-error.ts'
import { inGoForm, withReturnedFields } from '../../api/meta/go-form.ts'
import { deepClone, deepEqual, trusted, valueAt, withFields, withValueAt } from '../../api/meta/json.ts'
import { apiVersionOf } from '../../api/meta/owner.ts'
import { applyServerSide } from '../../api/meta/patch/apply.ts'
import { applyJsonPatch } from '../../api/meta/patch/json-patch.ts'
import { applyMergePatch } from '../../api/meta/patch/merge-patch.ts'
import { applyStrategicMergePatch } from '../../api/meta/patch/strategic-merge-patch.ts'
import { schemaDefinitionOf } from '../../api/meta/schema.ts'
import {
  alreadyExists,
  badRequest,
  conflict,
  invalid,
  methodNotSupported,
  notFound,
} from '../../api/meta/status.ts'
import { formatApiTime } from '../../api/meta/time.ts'
import type { ObjectMeta } from '../../api/types.ts'
import type { ApiWrite } from './api-backend.ts'

export interface WriteContext {
  readonly nowMs: number
  /** The identity of the object, if the write creates it. */
  readonly name: string
  readonly uid: string
  /** The admission of a new object, as far as it depends on other objects. */
  readonly admit?: (object: KubeObject) => KubeObject
}

export interface WriteEffect {
  /** The new state, or the last one of an object that is removed. */
  readonly object: KubeObject
  readonly isRemoved: boolean
  /**
   * Whether `object` is stored once more before it is removed. That happens to a pod whose grace period was
   * not yet 0.
   */
  readonly isMarkedFirst?: boolean
}

const collectorFinalizers = { Orphan: ['orphan'], Foreground: ['foregroundDeletion'], Background: [] }
const protections: Readonly<Record<string, string>> = {
  volumeattributesclasses: 'kubernetes.io/vac-protection',
  persistentvolumeclaims: 'kubernetes.io/pvc-protection',
  persistentvolumes: 'kubernetes.io/pv-protection',
}

/** @throws ApiError if the write must be refused */
export function effectOf(
  write: ApiWrite,
  before: KubeObject | undefined,
  context: WriteContext,
): WriteEffect {
  const { kind, verb, subresource } = write
  const target = valueAt(write.body, ['target'])
  if (
    subresource === 'binding' &&
    (!valueAt(target, ['name']) || (valueAt(target, ['kind']) ?? 'Node') !== 'Node')
  )
    throw badRequest('the target is not a node')
  if (verb === 'create' && subresource === '') {
    const object = created(write, decoded(kind, write.body), context)
    if (before) throw alreadyExists(kind, context.name)
    return { object, isRemoved: false }
  }
  if (!before) return { object: created(write, implicitlyCreated(write, context), context), isRemoved: false }
  const object =
    verb === 'delete'
      ? deleted(write, before, context)
      : updated(write, requested(write, before, context), before)
  const { deletionTimestamp, deletionGracePeriodSeconds, finalizers = [] } = object.metadata
  const isHeld =
    finalizers.length > 0 || Boolean(deletionGracePeriodSeconds) || kind.hasOwnFinalizers?.(object)
  // An update that changes nothing is not written, so it cannot remove the object either.
  const isWritten = verb === 'delete' || !deepEqual(object, before)
  const isRemoved = deletionTimestamp !== undefined && !isHeld && isWritten
  const hadGrace = kind.gracePeriodSeconds !== undefined && before.metadata.deletionGracePeriodSeconds !== 0
  return { object, isRemoved, isMarkedFirst: isRemoved && verb === 'delete' && hadGrace }
}

/**
 * Splits a collection's deletion or an eviction into the single-object writes that it makes to the object
 * `name`.
 */
export function singleWritesOf(write: ApiWrite, name: string): readonly ApiWrite[] {
  if (write.verb === 'deletecollection') return [{ ...write, verb: 'delete', name }]
  if (write.subresource !== 'eviction') return [write]
  const options = trusted<ApiWrite['options']>(valueAt(write.body, ['deleteOptions']) ?? {})
  return [
    { ...write, verb: 'patch', body: { metadata: options.preconditions }, options: {} },
    {
      ...write,
      verb: 'delete',
      subresource: '',
      options: { ...options, preconditions: { uid: options.preconditions?.uid } },
    },
  ]
}

/** Whether a deletion has marked this pod, and is about to remove it. */
export function isAboutToBeRemoved(object: KubeObject | undefined): boolean {
  const { deletionGracePeriodSeconds, finalizers = [] } = object?.metadata ?? {}
  return object?.kind === 'Pod' && deletionGracePeriodSeconds === 0 && finalizers.length === 0
}

function completed(kind: Kind, object: KubeObject): KubeObject {
  return withReturnedFields(kind.setDefaults(object), kind.definition)
}

function withMetadata(object: KubeObject, fields: Partial<ObjectMeta>): KubeObject {
  return { ...object, metadata: withFields(object.metadata, fields) }
}

function decoded({ group, version, kind, schema }: Kind, body: unknown): KubeObject {
  return decodeValue(deepClone(body), { group, version, kind, schema }).object
}

function refuseInvalid(
  { kind, name }: ApiWrite,
  validate: (features: Features) => readonly FieldError[],
): void {
  const problems = refusingErrors(defaultFeatures, { kind, warnings: [] }, validate)
  // Accept any Service, because its validity depends on what the allocators fill in.
  if (problems.length > 0 && kind.kind !== 'Service')
    throw invalid({ group: kind.group, resource: kind.kind }, name, problems)
}

/** The object that an update or patch creates if its target does not exist. */
function implicitlyCreated(write: ApiWrite, context: WriteContext): KubeObject {
  const { kind, verb, name, subresource, options } = write
  const isReplacement = verb === 'update' && subresource === ''
  const isApply = options.type === 'apply' && subresource === ''
  const isFullUpdate = verb === 'update' && (subresource === '' || subresource === 'status')
  const mayCreate = isApply || (isFullUpdate && kind.createsOnUpdate)
  if (mayCreate && valueAt(write.body, ['metadata', 'uid']) && kind.kind !== 'Node')
    throw conflict(kind, name)
  if (isApply) return applied(write, undefined, context)
  if (isReplacement && kind.createsOnUpdate) return decoded(kind, write.body)
  throw notFound(kind, name)
}

function created(write: ApiWrite, given: KubeObject, context: WriteContext): KubeObject {
  const { kind, namespace } = write
  const { name, uid, nowMs, admit = (object) => object } = context
  const filled = withMetadata(admit(withInitialFields(kind, kind.setDefaults(given), name)), {
    name,
    namespace,
    uid,
    creationTimestamp: formatApiTime(nowMs),
    generation: kind.hasGeneration ? 1 : undefined,
    deletionTimestamp: undefined,
    deletionGracePeriodSeconds: undefined,
  })
  const object = completed(kind, kind.prepareForCreate(filled, defaultFeatures))
  refuseInvalid(write, (features) => [
    ...kind.validate(object, features),
    ...(kind.validateCreate?.(object, features) ?? []),
  ])
  if (kind.kind !== 'Namespace') return object
  return { ...object, spec: { finalizers: ['kubernetes'] }, status: { phase: 'Active' } }
}

function withInitialFields(kind: Kind, object: KubeObject, name: string): KubeObject {
  const { finalizers = [], labels } = object.metadata
  const protection = protections[kind.resource]
  if (protection) return withMetadata(object, { finalizers: [...new Set([...finalizers, protection])] })
  if (kind.kind === 'Namespace')
    return withMetadata(object, { labels: { ...labels, 'kubernetes.io/metadata.name': name } })
  if (kind.kind !== 'Node') return object
  const notReady = { key: 'node.kubernetes.io/not-ready', effect: 'NoSchedule' }
  return withValueAt(object, ['spec', 'taints'], [...(asKind('Node', object).spec?.taints ?? []), notReady])
}

/** The whole object as it would be after the request. */
function requested(write: ApiWrite, before: KubeObject, context: WriteContext): KubeObject {
  const { kind, subresource, body } = write
  const version = trusted<string | undefined>(valueAt(body, ['metadata', 'resourceVersion']))
  const resourceVersion = version ?? before.metadata.resourceVersion
  const replacing = (from: readonly string[], to: readonly string[], absent: unknown): KubeObject =>
    withValueAt(withMetadata(before, { resourceVersion }), to, valueAt(body, from) ?? absent)
  switch (subresource) {
    case '':
    case 'status':
      return write.verb === 'update' ? decoded(kind, body) : patched(write, before, context)
    case 'binding':
      return bound(write, before, context)
    case 'eviction':
      return disrupted(write, before, context)
    case 'scale':
      return replacing(['spec', 'replicas'], kind.scale?.specReplicas ?? [], 0)
    case 'finalize':
      return replacing(['spec', 'finalizers'], ['spec', 'finalizers'], [])
    case 'approval':
      return replacing(['status', 'conditions'], ['status', 'conditions'], [])
    default:
      throw methodNotSupported(kind, subresource)
  }
}

function patched(write: ApiWrite, before: KubeObject, context: WriteContext): KubeObject {
  const { kind, options } = write
  const patch = deepClone(write.body)
  if (options.type === 'apply') return applied(write, before, context)
  if (options.type === 'json') {
    const document = inGoForm(before, { kind: 'struct', name: kind.definition })
    const result = applyJsonPatch(document, patch)
    return deepEqual(result, document) ? before : decoded(kind, result)
  }
  if (options.type !== 'strategic') return decoded(kind, applyMergePatch(before, patch))
  return decoded(kind, applyStrategicMergePatch(before, patch, schemaDefinitionOf(kind.definition)))
}

function applied(write: ApiWrite, live: KubeObject | undefined, { nowMs }: WriteContext): KubeObject {
  const { kind, subresource, options } = write
  return applyServerSide({
    manager: options.fieldManager ?? '',
    apiVersion: apiVersionOf(kind),
    subresource,
    nowMs,
    live,
    applied: deepClone(trusted<KubeObject>(write.body)),
    definition: kind.definition,
    force: options.force ?? false,
    ignoredFields: kind.hasStatus ? [subresource === 'status' ? 'spec' : 'status'] : [],
  })
}

function bound({ kind, name, body }: ApiWrite, before: KubeObject, { nowMs }: WriteContext): KubeObject {
  const { metadata, spec, status } = asKind('Pod', before)
  const nodeName = valueAt(body, ['target', 'name'])
  const uid = valueAt(body, ['metadata', 'uid']) ?? metadata.uid
  if (uid !== metadata.uid || metadata.deletionTimestamp || spec?.nodeName || spec?.schedulingGates?.length)
    throw conflict(kind, name)
  const conditions = setCondition(
    status?.conditions,
    { type: 'PodScheduled', status: 'True' },
    formatApiTime(nowMs),
  )
  // A binding ends the nomination (KEP-5278).
  return {
    ...before,
    spec: { ...spec, nodeName },
    status: withFields(status ?? {}, { conditions, nominatedNodeName: undefined }),
  }
}

function disrupted({ body }: ApiWrite, before: KubeObject, { nowMs }: WriteContext): KubeObject {
  const target = {
    type: 'DisruptionTarget',
    status: 'True',
    reason: 'EvictionByEvictionAPI',
    message: 'Eviction API: evicting',
  }
  const conditions = setCondition(asKind('Pod', before).status?.conditions, target, formatApiTime(nowMs))
  const metadata = { ...before.metadata, ...trusted<ObjectMeta>(valueAt(body, ['metadata'])) }
  return withValueAt({ ...before, metadata }, ['status', 'conditions'], conditions)
}

function updated(write: ApiWrite, given: KubeObject, before: KubeObject): KubeObject {
  const { kind, subresource } = write
  checkPreconditions(write, given.metadata, before)
  const { name, namespace, uid, resourceVersion, generation, creationTimestamp } = before.metadata
  const { deletionTimestamp, deletionGracePeriodSeconds } = before.metadata
  const system = { name, namespace, uid, resourceVersion, generation, creationTimestamp }
  const kept = withMetadata(given, { ...system, deletionTimestamp, deletionGracePeriodSeconds })
  refuseInvalid(write, () => metadataProblems(write, given.metadata, before.metadata))
  if (subresource === 'status' || subresource === 'eviction') {
    const fixed = Object.fromEntries((kind.statusKeeps ?? []).map((field) => [field, before.metadata[field]]))
    const next = withMetadata({ ...before, metadata: kept.metadata, status: kept['status'] }, fixed)
    const object = completed(kind, kind.prepareForStatusUpdate?.(next, before) ?? next)
    refuseInvalid(write, (features) => kind.validateStatusUpdate?.(object, before, features) ?? [])
    return object
  }
  if (subresource !== '' && subresource !== 'scale') return kept
  const defaulted = completed(kind, kind.hasStatus ? withFields(kept, { status: before['status'] }) : kept)
  const object = completed(kind, kind.prepareForUpdate(defaulted, before, defaultFeatures))
  refuseInvalid(write, (features) => [
    ...kind.validate(object, features),
    ...kind.validateUpdate(object, before, features),
  ])
  const counted = (each: KubeObject): unknown => [
    { ...each, metadata: {}, status: {} },
    (kind.generationCounts && each.metadata[kind.generationCounts]) ?? {},
  ]
  if (!kind.hasGeneration || deepEqual(counted(object), counted(before))) return object
  return withMetadata(object, { generation: (generation ?? 0) + 1 })
}

function metadataProblems({ kind, options }: ApiWrite, given: ObjectMeta, before: ObjectMeta): FieldError[] {
  const isAdded = (finalizer: string): boolean => !before.finalizers?.includes(finalizer)
  const hasBothPolicies = ['orphan', 'foregroundDeletion'].every((name) => given.finalizers?.includes(name))
  const refused = {
    resourceVersion: !given.resourceVersion && !kind.updatesUnconditionally && options.type !== 'apply',
    finalizers:
      hasBothPolicies || (before.deletionTimestamp !== undefined && given.finalizers?.some(isAdded)),
    ownerReferences: (given.ownerReferences ?? []).filter(({ controller }) => controller).length > 1,
    deletionTimestamp: Boolean(given.deletionTimestamp) && !before.deletionTimestamp,
  }
  return Object.entries(refused)
    .filter(([, isRefused]) => isRefused)
    .map(([field]) => ({ type: 'FieldValueInvalid', field: `metadata.${field}`, message: 'Invalid value' }))
}

function checkPreconditions({ kind, name }: ApiWrite, wanted: ObjectMeta, { metadata }: KubeObject): void {
  for (const field of ['uid', 'resourceVersion'] as const)
    if (wanted[field] && wanted[field] !== metadata[field]) throw conflict(kind, name)
}

function deleted(write: ApiWrite, before: KubeObject, { nowMs }: WriteContext): KubeObject {
  const { kind, options } = write
  checkPreconditions(write, options.preconditions ?? {}, before)
  if (isAboutToBeRemoved(before)) return before
  const { finalizers = [], deletionTimestamp, deletionGracePeriodSeconds, generation } = before.metadata
  // During a grace period, a second deletion does nothing unless it asks for a shorter one.
  if (deletionGracePeriodSeconds && (options.gracePeriodSeconds ?? Infinity) >= deletionGracePeriodSeconds)
    return before
  const own = finalizers.filter((name) => name !== 'orphan' && name !== 'foregroundDeletion')
  const isUndecided = deletionTimestamp === undefined && own.length === finalizers.length
  const policy = options.propagationPolicy ?? (isUndecided && kind.orphansByDefault ? 'Orphan' : undefined)
  const wanted = policy ? [...own, ...collectorFinalizers[policy]] : finalizers
  const usual = kind.gracePeriodSeconds?.(before)
  const seconds = usual === undefined ? 0 : (options.gracePeriodSeconds ?? usual)
  const finalized = withMetadata(before, { finalizers: wanted.length > 0 ? wanted : undefined })
  if (deletionTimestamp !== undefined && !deletionGracePeriodSeconds) return finalized
  const marked = withMetadata(finalized, {
    deletionTimestamp: (seconds === 0 && deletionTimestamp) || formatApiTime(nowMs + seconds * 1000),
    deletionGracePeriodSeconds: seconds,
    generation: generation && deletionTimestamp === undefined ? generation + 1 : generation,
  })
  return kind.prepareForDeletion?.(marked) ?? marked
}
