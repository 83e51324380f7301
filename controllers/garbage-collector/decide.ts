/**
 * Decides what to do with an object from the live state of its owners. Pure.
 *
 *   solid      the owner exists and is not waiting
 *   dangling   it does not exist, or has a different uid
 *   waiting    it is in foreground deletion, waiting for its dependents
 *   orphaning  it was deleted with the orphan policy while this object could not be listed
 *
 * An object with any solid or orphaning owner is never deleted.
 * Source: Kubernetes pkg/controller/garbagecollector/garbagecollector.go (attemptToDeleteItem).
 */
import type { OwnerReference } from '../../lib/api/types.ts'
import type { ApiObject } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { foregroundFinalizer, type GraphNode, orphanFinalizer } from './graph.ts'

/** The result of a live read of an owner. `unknown` means that its kind cannot be resolved. */
export type OwnerState = 'solid' | 'dangling' | 'waiting' | 'orphaning' | 'unknown'

export interface OwnerFinding {
  readonly reference: OwnerReference
  readonly state: OwnerState
}

export type PropagationPolicy = 'Background' | 'Foreground' | 'Orphan'

export type CollectAction =
  | { readonly type: 'none' }
  | { readonly type: 'drop-references'; readonly uids: readonly string[] }
  | {
      readonly type: 'delete'
      readonly policy: PropagationPolicy
      /** Clear `blockOwnerDeletion` on the object's references, to break a possible cycle. */
      readonly unblock: boolean
    }

export interface ObservedItem {
  /** From a live read. */
  readonly live: ApiObject
  readonly owners: readonly OwnerFinding[]
  readonly dependents: readonly Pick<GraphNode, 'isWaiting'>[]
}

export function decideCollection({ live, owners, dependents }: ObservedItem): CollectAction {
  if (owners.length === 0 || owners.some(({ state }) => state === 'unknown')) return { type: 'none' }
  const gone = owners.filter(({ state }) => state !== 'solid')
  if (gone.length === 0) return { type: 'none' }
  if (gone.length < owners.length || gone.some(({ state }) => state === 'orphaning')) {
    sometimes('garbage collector: an object keeps one of its owners')
    return { type: 'drop-references', uids: gone.map(({ reference }) => reference.uid) }
  }
  // Do not delete the object again. A second deletion would replace the propagation policy of the first, and
  // could delete dependents that a user chose to orphan.
  if (live.metadata.deletionTimestamp !== undefined) return { type: 'none' }
  if (owners.some(({ state }) => state === 'waiting') && dependents.length > 0) {
    return { type: 'delete', policy: 'Foreground', unblock: dependents.some(({ isWaiting }) => isWaiting) }
  }
  return { type: 'delete', policy: policyOf(live), unblock: false }
}

/** The propagation policy that the object's finalizers imply, so that deleting it does not override them. */
function policyOf({ metadata }: ApiObject): PropagationPolicy {
  if (metadata.finalizers?.includes(orphanFinalizer)) return 'Orphan'
  return metadata.finalizers?.includes(foregroundFinalizer) ? 'Foreground' : 'Background'
}

/** The dependents that block a foreground deletion. */
export function blockingDependents(uid: string, dependents: readonly GraphNode[]): readonly GraphNode[] {
  // An object that owns itself would wait forever.
  return dependents.filter(
    ({ owners, identity }) =>
      identity.uid !== uid && owners.some((owner) => owner.uid === uid && owner.blockOwnerDeletion === true),
  )
}
