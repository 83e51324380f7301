/**
 * Maps events on dependents to the keys of their owners.
 *
 *   add, update or delete ─┬─ has a controller reference of this kind ──► that owner (and the previous one)
 *                          └─ is an orphan ──► all owners whose selector matches it
 *
 * Source: Kubernetes pkg/controller/replicaset (addPod, updatePod, deletePod), and its equivalents.
 */
import { controllerOf } from '../../lib/api/meta/owner.ts'
import { matchesLabels, type Selector } from '../../lib/api/meta/selector.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { type ApiObject, type Informer, keyOf, type WorkQueue } from '../../lib/client/index.ts'
import type { Expectations } from './expectations.ts'

export interface OwnedHandlerOptions<O extends ApiObject, T extends Persisted<ApiObject>> {
  readonly owners: Informer<O>
  /** The owners' kind, as controller references name it. */
  readonly kind: string
  readonly selectorOf: (owner: O) => Selector
  readonly owned: Informer<T>
  readonly queue: WorkQueue
  /** Updated as events arrive. Not needed if dependents have deterministic names. */
  readonly expectations?: Expectations | undefined
}

/** Registers handlers that enqueue owners and update expectations. */
export function handleOwned<O extends ApiObject, T extends Persisted<ApiObject>>(
  options: OwnedHandlerOptions<O, T>,
): void {
  const { owners, owned, queue, expectations } = options
  const ownerKey = ownerKeyIn(owners, options.kind)
  const adoptersOf = (object: T): readonly O[] =>
    controllerOf(object) === undefined
      ? owners
          .list(object.metadata.namespace)
          .filter((owner) => matchesLabels(options.selectorOf(owner), object.metadata.labels))
      : []
  const enqueueOrphan = (object: T) => {
    for (const owner of adoptersOf(object)) queue.add(keyOf(owner))
  }
  const markDeleted = (object: T, ownerUid = controllerOf(object)?.uid ?? '') =>
    expectations?.deletionObserved(ownerUid, object.metadata.uid)
  owners.onChange({ delete: ({ metadata }) => expectations?.forget(metadata.uid ?? '') })
  owned.onChange({
    add: (object) => {
      const key = ownerKey(object)
      if (key === undefined) {
        if (!isTerminating(object)) enqueueOrphan(object)
        return
      }
      if (isTerminating(object)) markDeleted(object)
      else expectations?.creationObserved(controllerOf(object)?.uid ?? '')
      queue.add(key)
    },
    update: (previous, next) => {
      const previousKey = ownerKey(previous)
      const key = ownerKey(next)
      if (previousKey !== undefined && previousKey !== key) queue.add(previousKey)
      if (key === undefined) {
        enqueueOrphan(next)
        return
      }
      if (isTerminating(next)) markDeleted(next)
      queue.add(key)
    },
    delete: (object) => {
      markDeleted(object)
      // After a new list, the last cached version can predate the object's adoption.
      for (const { metadata } of adoptersOf(object)) markDeleted(object, metadata.uid)
      const key = ownerKey(object)
      if (key === undefined) enqueueOrphan(object)
      else queue.add(key)
    },
  })
}

function isTerminating(object: ApiObject): boolean {
  return object.metadata.deletionTimestamp !== undefined
}

/** Resolves a controller reference to a key: the owner of that kind must be cached under the same uid. */
export function ownerKeyIn<O extends ApiObject>(
  owners: Informer<O>,
  kind: string,
): (object: ApiObject) => string | undefined {
  return (object) => {
    const controller = controllerOf(object)
    if (controller?.kind !== kind) return undefined
    const owner = owners.get(object.metadata.namespace, controller.name)
    return owner?.metadata.uid === controller.uid ? keyOf(owner) : undefined
  }
}
