/** Object lookups for admission plugins. */
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { CacherSet } from '../cacher/cacher-set.ts'
import { storageKeyOf, type StoredKind } from '../storage/keys.ts'
import type { ObjectStorage } from '../storage/object-storage.ts'

export interface Lookup {
  readonly storage: ObjectStorage
  readonly cachers: CacherSet
}

/** Reads from the watch cache, so a hit may be stale. A miss is confirmed against the store. */
export async function lookUpObject<T>(
  lookup: Lookup,
  kind: StoredKind<T>,
  namespace: string,
  name: string,
): Promise<(Persisted<T> & KubeObject) | undefined> {
  const key = storageKeyOf(kind, namespace, name)
  const cacher = lookup.cachers.for(kind)
  const cached = cacher.isReady ? cacher.get(key) : undefined
  const stored = cached ?? (await lookup.storage.get(key))
  sometimes('admission: the store has an object that the cache lacks', cacher.isReady && stored !== cached)
  return stored?.objectOf(kind)
}

/** Lists one namespace, or all, from the watch cache. The result may be stale. */
export async function listObjectsOf<T>(
  lookup: Lookup,
  kind: StoredKind<T>,
  namespace: string | undefined,
): Promise<readonly (Persisted<T> & KubeObject)[]> {
  await lookup.cachers.stale(kind)
  return lookup.cachers.objectsOf(kind, namespace)
}
