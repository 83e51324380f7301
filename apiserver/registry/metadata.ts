/**
 * Sets and validates server-managed metadata: UID, timestamps and generation.
 * Source: k8s.io/apiserver pkg/registry/rest/{meta,create,update}.go, apimachinery
 * pkg/api/validation/objectmeta.go.
 */
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import { type FieldError, invalidValue } from '../../lib/api/meta/field-error.ts'
import { canonicalJson, deepEqual, withFields } from '../../lib/api/meta/json.ts'
import { badRequest, conflict, invalid } from '../../lib/api/meta/status.ts'
import type { Identified, Persisted } from '../../lib/api/persisted.ts'
import type { ObjectMeta } from '../../lib/api/types.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { uuid } from '../../lib/platform/random.ts'
import type { RegistryParts } from './registry-parts.ts'
import type { WriteScope } from './scope.ts'

/** `object` with some metadata fields replaced; undefined removes a field. */
export function withMetadata(object: KubeObject, fields: Partial<ObjectMeta>): KubeObject {
  const metadata = withFields(object.metadata, fields)
  return metadata === object.metadata ? object : { ...object, metadata }
}

/** Defaults the object's namespace from the URL, and rejects a mismatch. */
export function ensureNamespace(scope: WriteScope, object: KubeObject): KubeObject {
  const { kind, namespace } = scope
  const own = object.metadata.namespace ?? ''
  // Helm charts often set a namespace on cluster-scoped objects too.
  if (!kind.namespaced) return withMetadata(object, { namespace: undefined })
  if (namespace === '') throw badRequest('an empty namespace may not be set during creation')
  if (own !== '' && own !== namespace)
    throw badRequest(`the namespace of the provided object does not match the namespace sent on the request`)
  return withMetadata(object, { namespace })
}

/** Sets the server-managed metadata of a new object. */
export function fillSystemFields(
  parts: Pick<RegistryParts, 'clock' | 'random'>,
  kind: Kind,
  object: KubeObject,
): KubeObject {
  return withMetadata(object, {
    uid: uuid(parts.random),
    ownerReferences: distinctOwners(object.metadata),
    creationTimestamp: formatTime(parts.clock.wallMs()),
    generation: kind.hasGeneration ? 1 : undefined,
    deletionTimestamp: undefined,
    deletionGracePeriodSeconds: undefined,
    selfLink: undefined,
    resourceVersion: undefined,
  })
}

/** Removes exact duplicates from the owner references. */
export function distinctOwners({ ownerReferences: owners }: ObjectMeta): ObjectMeta['ownerReferences'] {
  if (owners === undefined || owners.length < 2) return owners
  return [...new Map(owners.map((owner) => [canonicalJson(owner), owner])).values()]
}

/** Restores a uid that mutating admission has removed. */
export function keepUid(next: KubeObject, previous: KubeObject): KubeObject {
  return next.metadata.uid ? next : withMetadata(next, { uid: previous.metadata.uid })
}

/** Whether `next` has the name and uid of `previous`. */
export function isSameObject(
  next: KubeObject,
  previous: Persisted<KubeObject>,
): next is Identified<KubeObject> {
  return next.metadata.name === previous.metadata.name && next.metadata.uid === previous.metadata.uid
}

/** Rejects changes to immutable metadata, and new finalizers on a terminating object. */
export function metadataUpdateProblems(next: KubeObject, previous: KubeObject): readonly FieldError[] {
  const problems: FieldError[] = []
  for (const field of ['name', 'uid'] as const)
    if (next.metadata[field] !== previous.metadata[field])
      problems.push(invalidValue(`metadata.${field}`, next.metadata[field] ?? '', 'field is immutable'))
  if (previous.metadata.deletionTimestamp !== undefined) {
    const before = new Set(previous.metadata.finalizers ?? [])
    const added = (next.metadata.finalizers ?? []).filter((finalizer) => !before.has(finalizer))
    if (added.length > 0)
      problems.push({
        type: 'FieldValueForbidden',
        field: 'metadata.finalizers',
        message: `Forbidden: no new finalizers can be added if the object is being deleted, found new finalizers []string{${added.map((text) => JSON.stringify(text)).join(', ')}}`,
      })
  }
  return problems
}

/**
 * Copies the server-managed fields from the previous object.
 * @throws ApiError 409 on a UID mismatch, 400 on a name or namespace mismatch
 */
export function keepSystemFields(
  scope: WriteScope,
  name: string,
  next: KubeObject,
  previous: Persisted<KubeObject>,
): KubeObject {
  const { kind } = scope
  const given = next.metadata
  if ((given.name ?? '') !== '' && given.name !== name)
    throw badRequest(`the name of the object (${given.name}) does not match the name on the URL (${name})`)
  if (kind.namespaced && given.namespace && given.namespace !== scope.namespace)
    throw badRequest(
      `the namespace of the object (${given.namespace}) does not match the namespace on the URL (${scope.namespace})`,
    )
  if (given.uid && given.uid !== previous.metadata.uid)
    throw conflict(
      kind,
      name,
      `Precondition failed: UID in precondition: ${given.uid}, UID in object meta: ${previous.metadata.uid}`,
    )
  const changed = changedTimes(given, previous.metadata)
  if (changed.length > 0) throw invalid({ group: kind.group, resource: kind.kind }, name, changed)
  return withMetadata(next, {
    name,
    namespace: kind.namespaced ? scope.namespace : undefined,
    ownerReferences: distinctOwners(given),
    uid: previous.metadata.uid,
    creationTimestamp: previous.metadata.creationTimestamp,
    generation: previous.metadata.generation,
    deletionTimestamp: previous.metadata.deletionTimestamp,
    deletionGracePeriodSeconds: previous.metadata.deletionGracePeriodSeconds,
    selfLink: undefined,
    resourceVersion: previous.metadata.resourceVersion,
  })
}

/** Only a delete sets `deletionTimestamp`. Once a timestamp is set, what a client sends is ignored. */
function changedTimes({ deletionTimestamp }: ObjectMeta, previous: ObjectMeta): readonly FieldError[] {
  if (!deletionTimestamp || previous.deletionTimestamp) return []
  return [invalidValue('metadata.deletionTimestamp', deletionTimestamp, 'field is immutable')]
}

/** Increments the generation on a change outside metadata and status, or in metadata that the kind tracks. */
export function bumpGeneration(
  { kind, subresource }: WriteScope,
  next: KubeObject,
  previous: KubeObject,
): KubeObject {
  if (!kind.hasGeneration || subresource === 'binding') return next
  const restOf = ({ metadata: _metadata, status, ...rest }: KubeObject) =>
    kind.hasStatus ? rest : { ...rest, status }
  const counted = subresource === '' ? kind.generationCounts : undefined
  const isSameMetadata = !counted || deepEqual(next.metadata[counted] ?? {}, previous.metadata[counted] ?? {})
  if (isSameMetadata && deepEqual(restOf(next), restOf(previous))) return next
  return withMetadata(next, { generation: (previous.metadata.generation ?? 0) + 1 })
}

/** Whether two objects are equal, ignoring managedFields timestamps. */
export function isSameState(a: KubeObject, b: KubeObject): boolean {
  return deepEqual(comparable(a), comparable(b))
}

function comparable(object: KubeObject): unknown {
  const { resourceVersion: _resourceVersion, managedFields, ...meta } = object.metadata
  const fields = (managedFields ?? []).map(({ time: _time, ...entry }) => entry)
  return { ...object, metadata: { ...meta, managedFields: fields } }
}
