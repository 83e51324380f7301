/**
 * Says which writes may be based on stale caches, because the next reconcile would correct them. Every other
 * write is irreversible and waits for the barrier, so leaving a kind out of these lists only makes its writes
 * slower. Pure.
 */
import { deepEqual, valueAt } from '../../lib/api/meta/json.ts'
import type { ApiObject } from '../../lib/client/index.ts'

/** The kinds whose status is computed afresh by each reconcile. */
const reportedKinds = new Set([
  'DaemonSet',
  'Deployment',
  'HorizontalPodAutoscaler',
  'ReplicaSet',
  'ReplicationController',
])
/** The kinds that only hold data which a controller derives from other objects. */
const derivedKinds = new Set(['ClusterRole', 'ConfigMap', 'CSIStorageCapacity', 'Endpoints', 'EndpointSlice'])

export function isReversibleCreate(kind: string): boolean {
  return derivedKinds.has(kind) || kind === 'ServiceAccount'
}

/** `before` is undefined if the version that the update replaces is unknown. */
export function isReversibleUpdate(kind: string, before: ApiObject | undefined, after: ApiObject): boolean {
  if (!before || !derivedKinds.has(kind)) return false
  return (
    deepEqual(before.metadata.ownerReferences, after.metadata.ownerReferences) &&
    deepEqual(before.metadata.finalizers, after.metadata.finalizers)
  )
}

/**
 * A change of `collisionCount` is irreversible, because the count is never lowered again, and it changes the
 * names of later revisions.
 */
export function isReversibleStatus(kind: string, before: ApiObject | undefined, after: ApiObject): boolean {
  const path = ['status', 'collisionCount']
  return before !== undefined && reportedKinds.has(kind) && valueAt(before, path) === valueAt(after, path)
}
