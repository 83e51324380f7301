/**
 * Handles a change of `spec.replicas`. A single active ReplicaSet is simply scaled. During a rollout, all
 * active ReplicaSets are scaled proportionally, and the rounding remainder goes to the largest.
 * Source: Kubernetes pkg/controller/deployment/sync.go (scale), util (GetReplicaSetProportion).
 */
import type { Deployment } from '../../lib/api/persisted.ts'
import type { ReplicaSet } from '../../lib/api/types.ts'
import {
  allSets,
  annotatedNumber,
  availableOf,
  byAge,
  type RolloutDraft,
  desiredReplicas,
  desiredReplicasAnnotation,
  fenceposts,
  isRollingUpdate,
  maxReplicasAnnotation,
  scaleReplicaSet,
  replicaSetSize,
  sum,
} from './draft.ts'
import { isScalingEvent } from './revision.ts'

/** False for Recreate with several active ReplicaSets, where the rollout must finish first. */
export function canScale(draft: RolloutDraft): boolean {
  return isRollingUpdate(draft.deployment) || activeOrLatest(draft) !== undefined || isSaturated(draft)
}

/** Resizes the active sets to `spec.replicas`. */
export function scaleToReplicas(draft: RolloutDraft): void {
  const replicas = desiredReplicas(draft.deployment)
  const only = activeOrLatest(draft)
  if (only) {
    if (replicaSetSize(only) !== replicas || isScalingEvent(draft)) scaleReplicaSet(draft, only, replicas)
    return
  }
  if (isSaturated(draft)) {
    for (const set of draft.old) if (replicaSetSize(set) > 0) scaleReplicaSet(draft, set, 0)
    return
  }
  if (isRollingUpdate(draft.deployment)) scaleInProportion(draft)
}

/**
 * The only active ReplicaSet. If none is active, the new or else the newest one. Undefined if several are.
 */
function activeOrLatest(draft: RolloutDraft): ReplicaSet | undefined {
  const active = allSets(draft).filter((set) => replicaSetSize(set) > 0)
  if (active.length > 1) return undefined
  return active[0] ?? draft.current ?? draft.old.at(-1)
}

/** Whether the new ReplicaSet has all desired replicas available. */
function isSaturated({ current, deployment }: RolloutDraft): boolean {
  if (!current) return false
  const replicas = desiredReplicas(deployment)
  const desired = annotatedNumber(current, desiredReplicasAnnotation)
  return replicaSetSize(current) === replicas && desired === replicas && availableOf(current) === replicas
}

function scaleInProportion(draft: RolloutDraft): void {
  const { deployment } = draft
  const replicas = desiredReplicas(deployment)
  const active = allSets(draft).filter((set) => replicaSetSize(set) > 0)
  const sizeMax = replicas > 0 ? replicas + fenceposts(deployment).maxSurge : 0
  const toAdd = sizeMax - sum(active, replicaSetSize)
  const sorted = [...active].sort(
    (a, b) => replicaSetSize(b) - replicaSetSize(a) || (toAdd > 0 ? byAge(b, a) : byAge(a, b)),
  )
  let added = 0
  const sizes = sorted.map((set) => {
    const share = toAdd === 0 ? 0 : proportion(set, deployment, { toAdd, added })
    added += share
    return replicaSetSize(set) + share
  })
  const steps = sorted.map((set, index) => {
    const rest = index === 0 && toAdd !== 0 ? toAdd - added : 0
    return { set, size: Math.max((sizes[index] ?? 0) + rest, 0) }
  })
  // Rounding, or the annotations of an adopted set, can make some sets grow while others shrink. Unlike in
  // Kubernetes, a set grows only after the others have shrunk, so that no write exceeds maxSurge.
  const growing = steps.filter(({ set, size }) => size > replicaSetSize(set))
  const hasRoom = steps.reduce((total, { size }) => total + size, 0) <= sizeMax
  for (const step of steps) if (!growing.includes(step)) scaleReplicaSet(draft, step.set, step.size)
  for (const { set, size } of growing) scaleReplicaSet(draft, set, hasRoom ? size : replicaSetSize(set))
}

/** This ReplicaSet's share of `toAdd`, which may be negative, limited to what remains. */
function proportion(
  set: ReplicaSet,
  deployment: Deployment,
  { toAdd, added }: { readonly toAdd: number; readonly added: number },
): number {
  if (replicaSetSize(set) === 0 || toAdd === added) return 0
  const left = toAdd - added
  const share = fraction(set, deployment)
  return toAdd > 0 ? Math.min(share, left) : Math.max(share, left)
}

/** The change in this set's size that keeps its proportion of the Deployment's pods. */
function fraction(set: ReplicaSet, deployment: Deployment): number {
  const replicas = desiredReplicas(deployment)
  if (replicas === 0) return -replicaSetSize(set)
  const maxNow = replicas + fenceposts(deployment).maxSurge
  const maxBefore = annotatedNumber(set, maxReplicasAnnotation) || deployment.status.replicas || 0
  if (maxBefore === 0) return 0
  return Math.round((replicaSetSize(set) * maxNow) / maxBefore) - replicaSetSize(set)
}
