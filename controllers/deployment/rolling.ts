/**
 * The RollingUpdate and Recreate strategies.
 *
 *   pods ▲ replicas + maxSurge       ─ ─ ─ ─ maximum total
 *        │ replicas
 *        │ replicas - maxUnavailable ─ ─ ─ ─ minimum available
 *
 * Source: Kubernetes pkg/controller/deployment/rolling.go, recreate.go.
 */
import type { ReplicaSet } from '../../lib/api/types.ts'
import {
  allSets,
  availableOf,
  type RolloutDraft,
  desiredReplicas,
  fenceposts,
  isRollingUpdate,
  scaleReplicaSet,
  replicaSetSize,
  sum,
} from './draft.ts'

/** The replica count that the strategy currently allows for the new ReplicaSet. */
export function newSetSize(draft: RolloutDraft): number {
  const { deployment, current } = draft
  const replicas = desiredReplicas(deployment)
  if (!isRollingUpdate(deployment)) return replicas
  const size = replicaSetSize(current)
  const total = sum(allSets(draft), replicaSetSize)
  const surgeLeft = replicas + fenceposts(deployment).maxSurge - total
  return surgeLeft <= 0 ? size : size + Math.min(surgeLeft, replicas - size)
}

/** Scales the new ReplicaSet. Returns true if its count changes. */
export function scaleCurrentSet(draft: RolloutDraft): boolean {
  const { current, deployment } = draft
  if (!current) return false
  const replicas = desiredReplicas(deployment)
  if (replicaSetSize(current) === replicas) return false
  const size = replicaSetSize(current) > replicas ? replicas : newSetSize(draft)
  return size !== replicaSetSize(current) && scaleReplicaSet(draft, current, size)
}

/** Scales old ReplicaSets down within maxUnavailable, starting with unavailable pods. */
export function scaleOldSets(draft: RolloutDraft): boolean {
  if (sum(draft.old, replicaSetSize) === 0) return false
  const { deployment, current } = draft
  const minAvailable = desiredReplicas(deployment) - fenceposts(deployment).maxUnavailable
  const unavailableNew = replicaSetSize(current) - remainingAvailable(current)
  const spare = sum(allSets(draft), replicaSetSize) - minAvailable - unavailableNew
  if (spare <= 0) return false
  const cleaned = cleanUnhealthy(draft, spare)
  return shrinkAvailable(draft, minAvailable) + cleaned > 0
}

/** After a ReplicaSet is scaled down, its status still counts the pods that it is about to delete. */
function remainingAvailable(set: ReplicaSet | undefined): number {
  return Math.min(availableOf(set), replicaSetSize(set))
}

/** Removes up to `countMax` pods that are not available from old sets, oldest first. */
function cleanUnhealthy(draft: RolloutDraft, countMax: number): number {
  let count = 0
  for (const set of [...draft.old]) {
    if (count >= countMax) break
    const unhealthy = replicaSetSize(set) - availableOf(set)
    if (replicaSetSize(set) === 0 || unhealthy <= 0) continue
    const removed = Math.min(countMax - count, unhealthy)
    scaleReplicaSet(draft, set, replicaSetSize(set) - removed)
    count += removed
  }
  return count
}

/** Removes available old pods while more than `minAvailable` remain in total. */
function shrinkAvailable(draft: RolloutDraft, minAvailable: number): number {
  const available = sum(allSets(draft), remainingAvailable)
  let count = 0
  for (const set of [...draft.old]) {
    if (available - count <= minAvailable) break
    if (replicaSetSize(set) === 0) continue
    const removed = Math.min(replicaSetSize(set), available - minAvailable - count)
    scaleReplicaSet(draft, set, replicaSetSize(set) - removed)
    count += removed
  }
  return count
}

/** The first phase of Recreate. Returns true if any old ReplicaSet was scaled down. */
export function scaleOldSetsToZero(draft: RolloutDraft): boolean {
  let isScaled = false
  for (const set of [...draft.old]) {
    if (replicaSetSize(set) > 0) isScaled = scaleReplicaSet(draft, set, 0) || isScaled
  }
  return isScaled
}

/** Recreate waits while this is true. */
export function areOldPodsRunning({ current, observed }: RolloutDraft): boolean {
  return observed.replicaSets.some(
    ({ metadata: { uid } }) => uid !== current?.metadata.uid && observed.hasRunningPods(uid),
  )
}
