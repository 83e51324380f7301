/**
 * Names the new ReplicaSet and maintains the revision numbers for `kubectl rollout history` and `undo`. A
 * rollback needs no special handling: the old ReplicaSet matches the template again and gets the next number.
 * Source: Kubernetes pkg/controller/deployment/util/deployment_util.go, sync.go (getNewReplicaSet).
 */
import { replicaSets as replicaSetResource } from '../../lib/api/apps/replica-set.ts'
import { deployments } from '../../lib/api/apps/deployment.ts'
import { podTemplateHash } from '../../lib/api/meta/hash.ts'
import { podTemplateHashLabel } from '../../lib/api/meta/labels.ts'
import { apiVersionOf, ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import type { Deployment, Named } from '../../lib/api/persisted.ts'
import type { ReplicaSet } from '../../lib/api/types.ts'
import {
  annotatedNumber,
  type RolloutDraft,
  desiredReplicas,
  replaceSet,
  replicaAnnotations,
  revisionAnnotation,
  revisionHistoryAnnotation,
  desiredReplicasAnnotation,
  maxReplicasAnnotation,
} from './draft.ts'
import { newSetSize } from './rolling.ts'
import { hasProgressDeadline, withCondition } from './status.ts'

/** The history annotation is kept below this (upstream: maxRevHistoryLengthInChars). */
const revisionHistoryCharactersMax = 2000

/** Deployment annotations that are not copied to ReplicaSets. */
const ownAnnotations: ReadonlySet<string> = new Set([
  'kubectl.kubernetes.io/last-applied-configuration',
  revisionAnnotation,
  revisionHistoryAnnotation,
  desiredReplicasAnnotation,
  maxReplicasAnnotation,
  'deprecated.deployment.rollback.to',
])

/** A ReplicaSet's revision, or 0. It is an int64, hence the bigint. */
export function replicaSetRevisionOf(set: ReplicaSet): bigint {
  const text = set.metadata.annotations?.[revisionAnnotation] ?? ''
  return /^-?\d{1,19}$/.test(text) ? BigInt(text) : 0n
}

/** One more than the highest old revision. */
function nextRevision(old: readonly ReplicaSet[]): bigint {
  return old.map(replicaSetRevisionOf).reduce((highest, each) => (each > highest ? each : highest), 0n) + 1n
}

/** Updates the new ReplicaSet's annotations and minReadySeconds. Returns true if anything changed. */
export function syncCurrentSet(draft: RolloutDraft): boolean {
  const { current, deployment } = draft
  if (!current) return false
  const annotations = currentAnnotations(deployment, current, nextRevision(draft.old))
  const minReadySeconds = deployment.spec.minReadySeconds ?? 0
  const isReady = (current.spec?.minReadySeconds ?? 0) === minReadySeconds
  if (annotations === current.metadata.annotations && isReady) {
    setFoundCondition(draft, current)
    return false
  }
  const next: ReplicaSet = {
    ...current,
    metadata: { ...current.metadata, annotations },
    spec: { ...current.spec, selector: current.spec?.selector ?? {}, minReadySeconds },
  }
  replaceSet(draft, current, next)
  draft.actions.push({ type: 'update-replica-set', replicaSet: next })
  return true
}

/** Plans the new ReplicaSet of a Deployment that has none. */
export function createCurrentSet(draft: RolloutDraft): void {
  const { deployment } = draft
  const empty = newReplicaSet(draft, 0)
  const size = newSetSize({ ...draft, current: empty })
  const replicaSet = newReplicaSet(draft, size)
  draft.current = replicaSet
  draft.actions.push({ type: 'create-replica-set', replicaSet })
  annotateRevision(draft, replicaSet)
  if (!hasProgressDeadline(deployment)) return
  draft.status = withCondition(draft.status, {
    type: 'Progressing',
    status: 'True',
    reason: 'NewReplicaSetCreated',
    message: `Created new replica set "${replicaSet.metadata.name}"`,
    nowMs: draft.observed.nowMs,
  })
}

/** Builds the ReplicaSet for the Deployment's template, named after its hash. Pure. */
function newReplicaSet(draft: RolloutDraft, replicas: number): Named<ReplicaSet> {
  const { deployment, old } = draft
  const { template, selector, minReadySeconds } = deployment.spec
  const hash = podTemplateHash(template, deployment.status.collisionCount)
  const labels = { ...template.metadata.labels, [podTemplateHashLabel]: hash }
  return {
    apiVersion: apiVersionOf(replicaSetResource),
    kind: replicaSetResource.kind,
    metadata: {
      name: `${deployment.metadata.name.slice(0, 252 - hash.length)}-${hash}`,
      namespace: deployment.metadata.namespace,
      labels,
      annotations: {
        ...inheritedAnnotations(deployment),
        ...replicaAnnotations(deployment),
        [revisionAnnotation]: String(nextRevision(old)),
      },
      ownerReferences: [ownerReferenceFor(deployment, deployments)],
    },
    spec: {
      replicas,
      minReadySeconds,
      selector: { ...selector, matchLabels: { ...selector.matchLabels, [podTemplateHashLabel]: hash } },
      template: { ...template, metadata: { ...template.metadata, labels } },
    },
  }
}

function inheritedAnnotations(deployment: Deployment): Record<string, string> {
  const all = Object.entries(deployment.metadata.annotations ?? {})
  return Object.fromEntries(all.filter(([key]) => !ownAnnotations.has(key)))
}

/** Returns the same map if nothing changes. */
function currentAnnotations(
  deployment: Deployment,
  current: ReplicaSet,
  revision: bigint,
): Readonly<Record<string, string>> | undefined {
  const known = current.metadata.annotations ?? {}
  const next: Record<string, string> = { ...known, ...inheritedAnnotations(deployment) }
  const oldRevision = known[revisionAnnotation]
  if (replicaSetRevisionOf(current) < revision) {
    next[revisionAnnotation] = String(revision)
    if (oldRevision !== undefined) {
      next[revisionHistoryAnnotation] = appendHistory(known[revisionHistoryAnnotation], oldRevision)
    }
  }
  const isSame = Object.entries(next).every(([key, value]) => known[key] === value)
  return isSame ? current.metadata.annotations : next
}

function appendHistory(history: string | undefined, revision: string): string {
  if (!history) return revision
  const revisions = [...history.split(','), revision]
  while (revisions.length > 1 && revisions.join(',').length > revisionHistoryCharactersMax) revisions.shift()
  return revisions.join(',')
}

function annotateRevision(draft: RolloutDraft, current: ReplicaSet): void {
  const revision = current.metadata.annotations?.[revisionAnnotation]
  if (revision === undefined || draft.deployment.metadata.annotations?.[revisionAnnotation] === revision)
    return
  draft.actions.push({ type: 'annotate', annotations: { [revisionAnnotation]: revision } })
}

/** Records on the Deployment that its new ReplicaSet already existed, as after a rollback or an adoption. */
function setFoundCondition(draft: RolloutDraft, current: ReplicaSet): void {
  annotateRevision(draft, current)
  const { conditions } = draft.status
  if (!hasProgressDeadline(draft.deployment) || conditions?.some(({ type }) => type === 'Progressing')) return
  draft.status = withCondition(draft.status, {
    type: 'Progressing',
    status: 'True',
    reason: 'FoundNewReplicaSet',
    message: `Found new replica set "${current.metadata.name}"`,
    nowMs: draft.observed.nowMs,
  })
}

/**
 * Deletes the oldest ReplicaSets beyond `revisionHistoryLimit`, if they are empty and their status is
 * current.
 */
export function planCleanup(draft: RolloutDraft): void {
  const limit = draft.deployment.spec.revisionHistoryLimit
  if (limit === 2147483647) return
  const alive = draft.old.filter((set) => set.metadata.deletionTimestamp === undefined)
  const byRevision = [...alive].sort((a, b) => (replicaSetRevisionOf(a) < replicaSetRevisionOf(b) ? -1 : 1))
  for (const replicaSet of byRevision.slice(0, Math.max(alive.length - limit, 0))) {
    const { status, spec, metadata } = replicaSet
    const isBusy = (status?.replicas ?? 0) !== 0 || (spec?.replicas ?? 1) !== 0
    if (isBusy || (metadata.generation ?? 0) > (status?.observedGeneration ?? 0)) continue
    draft.actions.push({ type: 'delete-replica-set', replicaSet })
  }
}

/** Whether `spec.replicas` differs from the desired-replicas annotation of an active ReplicaSet. */
export function isScalingEvent(draft: RolloutDraft): boolean {
  const sets = draft.current ? [...draft.old, draft.current] : draft.old
  return sets.some((set) => {
    const desired = annotatedNumber(set, desiredReplicasAnnotation)
    const isActive = (set.spec?.replicas ?? 1) > 0
    return isActive && desired !== undefined && desired !== desiredReplicas(draft.deployment)
  })
}
