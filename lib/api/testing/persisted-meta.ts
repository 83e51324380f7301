/** Test objects that stand in for those read from the API server. */
import { findKindByGvk } from '../catalog.ts'
import type { KubeObject } from '../kind.ts'
import { trusted } from '../meta/json.ts'
import { parseApiVersion } from '../meta/owner.ts'
import { withSpecAndStatus } from '../meta/spec-and-status.ts'
import type { NamespacedMeta, Persisted, PersistedMeta } from '../persisted.ts'
import type { ObjectMeta } from '../types.ts'

export function persistedMeta(metadata: ObjectMeta): PersistedMeta {
  const { name = 'unnamed', uid = `uid-${name}`, resourceVersion = '1' } = metadata
  const { creationTimestamp = '1970-01-01T00:00:00Z' } = metadata
  return { ...metadata, name, uid, resourceVersion, creationTimestamp }
}

export function namespacedMeta(metadata: ObjectMeta): NamespacedMeta {
  return { ...persistedMeta(metadata), namespace: metadata.namespace ?? 'default' }
}

/** `object` with the metadata and defaults that the API server would give it. It is not validated. */
export function persisted<T extends Pick<KubeObject, 'apiVersion' | 'kind' | 'metadata'>>(
  object: T,
): Persisted<T> {
  const { group, version } = parseApiVersion(object.apiVersion)
  const kind = findKindByGvk(group, version, object.kind)
  const metadata = kind?.namespaced ? namespacedMeta(object.metadata) : persistedMeta(object.metadata)
  const identified = withSpecAndStatus({ ...object, metadata })
  return trusted(kind ? kind.setDefaults(identified) : identified)
}
