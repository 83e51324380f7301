/** Object lookups for admission plugins. */
import type { Kind, KubeObject } from '../../api/kind.ts'
import { trusted } from '../../api/meta/json.ts'
import type { Persisted } from '../../api/persisted.ts'
import type { CacherSet } from '../cacher/cacher-set.ts'
import { collectionPrefix, objectKey } from '../storage/keys.ts'
import type { ObjectStorage } from '../storage/object-storage.ts'

const loadWaitMs = 5_000

export interface Lookup {
  readonly storage: ObjectStorage
  readonly cachers: CacherSet
}

type StorageLocation<T> = Pick<Kind<T>, 'storagePath' | 'namespaced' | '__type'>

/** Reads from the watch cache, so a hit may be stale. A miss is confirmed against the store. */
export async function findObject<T>(
  lookup: Lookup,
  kind: StorageLocation<T>,
  namespace: string,
  name: string,
): Promise<Persisted<T & KubeObject> | undefined> {
  const key = objectKey(kind, namespace, name)
  const cacher = lookup.cachers.for(kind)
  const cached = cacher.isReady ? cacher.get(key) : undefined
  const stored = cached ?? (await lookup.storage.get(key))
  return trusted(stored?.object())
}

/** Lists one namespace, or all, from the watch cache. The result may be stale. */
export async function listObjectsOf<T>(
  lookup: Lookup,
  kind: StorageLocation<T>,
  namespace: string | undefined,
): Promise<readonly Persisted<T & KubeObject>[]> {
  const cacher = lookup.cachers.for(kind)
  if (!cacher.isReady) await cacher.waitFor(0, loadWaitMs)
  return cacher.list(collectionPrefix(kind, namespace)).map((stored) => trusted(stored.object()))
}
