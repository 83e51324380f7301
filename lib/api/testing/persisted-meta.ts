/** Metadata for a test object that stands in for one read from the API server. */
import type { Persisted, PersistedMeta } from '../persisted.ts'
import type { ObjectMeta } from '../types.ts'

export function persistedMeta(metadata: ObjectMeta): PersistedMeta {
  const { name = 'unnamed', uid = `uid-${name}`, resourceVersion = '1' } = metadata
  return { ...metadata, name, uid, resourceVersion }
}

/** `object` as the API server would return it after a create. */
export function persisted<T extends { readonly metadata: ObjectMeta }>(object: T): Persisted<T> {
  return { ...object, metadata: persistedMeta(object.metadata) }
}
