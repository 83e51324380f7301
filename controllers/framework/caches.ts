/** The caches of one term, and those among them that one controller has declared. */
import type { Resource } from '../../lib/api/kind.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { ApiObject, Informers, InformerScope, Syncable } from '../../lib/client/index.ts'
import { assert } from '../../lib/platform/assert.ts'
import type { DiscoveredKinds } from './discovered-kinds.ts'
import { type TrackedCache, trackedCache } from './snapshot.ts'

export type CacheOf = <T extends ApiObject>(
  resource: Resource<T>,
  scope?: InformerScope,
) => TrackedCache<Persisted<T>>

export function sharedCaches(informers: Informers): CacheOf {
  const known = new Map<Syncable, unknown>()
  return (resource, scope) => {
    const informer = informers.for(resource, scope)
    if (!known.has(informer)) known.set(informer, trackedCache(informer))
    return trusted(known.get(informer))
  }
}

export interface ControllerCaches {
  readonly shared: CacheOf
  /** Like `shared`, but only for the caches that the controller has declared. */
  readonly declared: CacheOf
  readonly discovered: DiscoveredKinds
}

/**
 * Asserts that a controller reads only the caches that it has declared. Nothing has waited for an undeclared
 * cache to load, and an empty cache would look as if all its objects were deleted.
 */
export function restrictedTo(declared: ReadonlySet<Syncable>, name: string, cacheOf: CacheOf): CacheOf {
  return (resource, scope) => {
    const cache = cacheOf(resource, scope)
    assert(
      declared.has(cache.informer),
      () => `${name} reads ${resource.resource}, so its start must call setup.watch for them`,
    )
    return cache
  }
}
