/** Derives the keys of a queue from the objects of a cache. */
import type { Resource } from '../../lib/api/kind.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { type ApiObject, type Informer, keyOf, splitKey } from '../../lib/client/index.ts'
import type { KeyOptions, KeyReconciler, ReconcileKeySource, ObjectReconciler } from './controller.ts'
import { ignoreChanges } from './reads.ts'

/** `index` is an unused name for an index of the cache. */
export function keySource<T extends ApiObject>(
  cache: Informer<T>,
  { keys, when = () => true, only }: KeyOptions<T>,
  index: string,
): ReconcileKeySource {
  const keysOf = (object: T): readonly string[] => (when(object) ? (keys?.(object) ?? [keyOf(object)]) : [])
  if (keys) cache.addIndex(index, keysOf)
  return {
    onChange: (enqueue) => {
      cache.onChange({
        add: (object) => keysOf(object).forEach(enqueue),
        update: (before, after) => {
          const left = keysOf(before)
          const entered = keysOf(after)
          if (only && deepEqual([left, only(before)], [entered, only(after)])) return
          for (const key of entered) enqueue(key)
          for (const key of left) if (!entered.includes(key)) enqueue(key)
        },
        delete: (object) => keysOf(object).forEach(enqueue),
      })
    },
    find: (key) => {
      if (keys) return cache.byIndex(index, key).length > 0 ? key : undefined
      const { namespace, name } = splitKey(key)
      const object = cache.get(namespace, name)
      return object && when(object) ? object.metadata.uid : undefined
    },
  }
}

/**
 * Turns a reconciler of objects into one of keys, by looking up each key's object. That read is not recorded,
 * because `source` already queues the key when the object changes.
 */
export function byObjectKey<T extends ApiObject>(
  resource: Resource<T>,
  { reconcile, scope, when, ...reconciler }: ObjectReconciler<Persisted<T>>,
  source: ReconcileKeySource,
): KeyReconciler {
  return {
    ...reconciler,
    sources: [source],
    reconcile: async (context, key) => {
      const { namespace, name } = splitKey(key)
      const object = context.read(resource, scope).only(ignoreChanges).get(namespace, name)
      if (!object || when?.(object) === false) return
      return await reconcile(context, object)
    },
  }
}
