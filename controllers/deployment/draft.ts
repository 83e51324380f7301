/**
 * The working state while a Deployment is planned: its ReplicaSets and the actions so far. Each step updates
 * the draft, so later steps see its effect, as in upstream's code. Nothing is written until the plan is
 * complete.
 */
import { withReturnedFields } from '../../lib/api/meta/go-form.ts'
import { podTemplateHashLabel } from '../../lib/api/meta/labels.ts'
import { resolveIntOrPercent } from '../../lib/api/meta/int-or-string.ts'
import { deepEqual, isArray, isObject } from '../../lib/api/meta/json.ts'
import { canonicalAmount } from '../../lib/api/meta/quantity.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { Deployment, Identified, Named } from '../../lib/api/persisted.ts'
import type { DeploymentStatus, ObjectMeta, PodTemplateSpec, ReplicaSet } from '../../lib/api/types.ts'
import { compareTexts } from '../framework/adoption.ts'

export const revisionAnnotation = 'deployment.kubernetes.io/revision'
export const revisionHistoryAnnotation = 'deployment.kubernetes.io/revision-history'
export const desiredReplicasAnnotation = 'deployment.kubernetes.io/desired-replicas'
export const maxReplicasAnnotation = 'deployment.kubernetes.io/max-replicas'

/** Actions are performed in order. */
export type DeploymentAction =
  | { readonly type: 'create-replica-set'; readonly replicaSet: Named<ReplicaSet> }
  | {
      readonly type: 'update-replica-set'
      readonly replicaSet: ReplicaSet
      /** Set if the replica count changes, for the event. */
      readonly scaled?: { readonly from: number; readonly to: number } | undefined
    }
  | { readonly type: 'delete-replica-set'; readonly replicaSet: ReplicaSet }
  | { readonly type: 'annotate'; readonly annotations: Readonly<Record<string, string>> }

export interface DeploymentPlan {
  readonly actions: readonly DeploymentAction[]
  /** The status to be written when it differs. */
  readonly status: DeploymentStatus
  /** When to check the progress deadline. */
  readonly requeueAfterMs?: number | undefined
}

export interface ObservedDeployment {
  readonly deployment: Deployment
  /** The ReplicaSets that the Deployment controls, in any order. */
  readonly replicaSets: readonly Identified<ReplicaSet>[]
  /** Whether the ReplicaSet with this uid has any non-terminal pod. */
  readonly hasRunningPods: (uid: string) => boolean
  readonly nowMs: number
}

export interface RolloutDraft {
  readonly deployment: Deployment
  /** The ReplicaSets with another template, oldest first. */
  old: ReplicaSet[]
  /** The ReplicaSet with the Deployment's template, which upstream calls the new one. */
  current: ReplicaSet | undefined
  readonly actions: DeploymentAction[]
  /** The deployment's conditions as the plan changes them. */
  status: DeploymentStatus
  readonly observed: ObservedDeployment
}

export function draftOf(observed: ObservedDeployment): RolloutDraft {
  const { deployment } = observed
  const sets = [...observed.replicaSets].sort(byAge)
  const current = sets.find((set) => isSameTemplate(set.spec?.template, deployment.spec.template))
  return {
    deployment,
    old: sets.filter((set) => set !== current),
    current,
    actions: [],
    status: deployment.status,
    observed,
  }
}

/** Oldest first, then by name. */
export function byAge(a: ReplicaSet, b: ReplicaSet): number {
  const difference =
    (parseApiTime(a.metadata.creationTimestamp) ?? 0) - (parseApiTime(b.metadata.creationTimestamp) ?? 0)
  return difference || compareTexts(a.metadata.name, b.metadata.name)
}

/** All ReplicaSets, oldest first, with the new one last. */
export function allSets(draft: RolloutDraft): readonly ReplicaSet[] {
  return draft.current ? [...draft.old, draft.current] : draft.old
}

export function replicaSetSize(set: ReplicaSet | undefined): number {
  return set ? (set.spec?.replicas ?? 1) : 0
}

export function availableOf(set: ReplicaSet | undefined): number {
  return set?.status?.availableReplicas ?? 0
}

export function sum(sets: readonly ReplicaSet[], value: (set: ReplicaSet) => number): number {
  return sets.reduce((total, set) => total + value(set), 0)
}

export function desiredReplicas(deployment: Deployment): number {
  return deployment.spec.replicas
}

export function isRollingUpdate(deployment: Deployment): boolean {
  return deployment.spec.strategy.type === 'RollingUpdate'
}

/** maxSurge and maxUnavailable as absolute numbers. */
export interface Fenceposts {
  readonly maxSurge: number
  readonly maxUnavailable: number
}

/** maxSurge rounds up and maxUnavailable down. If both are 0, maxUnavailable becomes 1 to allow progress. */
export function fenceposts(deployment: Deployment): Fenceposts {
  if (!isRollingUpdate(deployment)) return { maxSurge: 0, maxUnavailable: 0 }
  const replicas = desiredReplicas(deployment)
  const { maxSurge: surge = '25%', maxUnavailable: unavailable = '25%' } =
    deployment.spec.strategy.rollingUpdate ?? {}
  const maxSurge = resolveIntOrPercent(surge, replicas, true)
  const resolved = resolveIntOrPercent(unavailable, replicas, false)
  const maxUnavailable = maxSurge === 0 && resolved === 0 ? 1 : resolved
  return { maxSurge, maxUnavailable: Math.min(maxUnavailable, replicas) }
}

/** Compares templates, ignoring the pod-template-hash label. */
export function isSameTemplate(a: PodTemplateSpec | undefined, b: PodTemplateSpec | undefined): boolean {
  const left = withoutHash(a)
  const right = withoutHash(b)
  return deepEqual(left, right) || deepEqual(inCurrentForm(left), inCurrentForm(right))
}

/**
 * The template as the apiserver would store it today. An earlier release may have stored the same template in
 * another form.
 */
function inCurrentForm(template: PodTemplateSpec): unknown {
  return withRoundedAmounts(withReturnedFields(template, 'io.k8s.api.core.v1.PodTemplateSpec'))
}

const resourceLists = new Set(['limits', 'requests', 'overhead'])

/** Rounds quantities as the apiserver does. A Deployment stored before 0.3.0 may still hold `62500u`. */
function withRoundedAmounts(value: unknown, field = ''): unknown {
  if (isArray(value)) return value.map((item) => withRoundedAmounts(item))
  if (!isObject(value)) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, child]) => [
      key,
      resourceLists.has(field) ? canonicalAmount(String(child)) : withRoundedAmounts(child, key),
    ]),
  )
}

function withoutHash(template: PodTemplateSpec | undefined): PodTemplateSpec {
  const labels = { ...template?.metadata?.labels }
  delete labels[podTemplateHashLabel]
  const metadata: ObjectMeta = { ...template?.metadata, labels }
  return { ...template, metadata: dropEmpty(metadata) }
}

/** Absent, empty and null metadata fields are the same template. */
function dropEmpty(metadata: ObjectMeta): ObjectMeta {
  const { creationTimestamp: _, ...rest } = metadata
  return {
    ...rest,
    labels: isEmpty(rest.labels) ? undefined : rest.labels,
    annotations: isEmpty(rest.annotations) ? undefined : rest.annotations,
  }
}

function isEmpty(map: Readonly<Record<string, string>> | undefined): boolean {
  return map === undefined || map === null || Object.keys(map).length === 0
}

/** The desired-replicas and max-replicas annotations, which are used to detect scaling events. */
export function replicaAnnotations(deployment: Deployment): Record<string, string> {
  const replicas = desiredReplicas(deployment)
  return {
    [desiredReplicasAnnotation]: String(replicas),
    [maxReplicasAnnotation]: String(replicas + fenceposts(deployment).maxSurge),
  }
}

/** Parses a numeric annotation. Undefined if it is missing. */
export function annotatedNumber(set: ReplicaSet, annotation: string): number | undefined {
  const text = set.metadata.annotations?.[annotation]
  return text !== undefined && /^-?\d+$/.test(text) ? Number(text) : undefined
}

/** Replaces a ReplicaSet in the draft. */
export function replaceSet(draft: RolloutDraft, previous: ReplicaSet, next: ReplicaSet): void {
  if (draft.current === previous) draft.current = next
  else draft.old = draft.old.map((set) => (set === previous ? next : set))
}

/**
 * Scales a ReplicaSet and updates its annotations. Returns true if the count changes. Repeated calls for one
 * ReplicaSet are merged into one action, which takes the position of the last call.
 */
export function scaleReplicaSet(draft: RolloutDraft, set: ReplicaSet, replicas: number): boolean {
  const annotations = replicaAnnotations(draft.deployment)
  const isSized = replicaSetSize(set) === replicas
  const isAnnotated = Object.entries(annotations).every(
    ([key, value]) => set.metadata.annotations?.[key] === value,
  )
  if (isSized && isAnnotated) return false
  const next: ReplicaSet = {
    ...set,
    metadata: { ...set.metadata, annotations: { ...set.metadata.annotations, ...annotations } },
    spec: { ...set.spec, selector: set.spec?.selector ?? {}, replicas },
  }
  replaceSet(draft, set, next)
  const scaled = { from: replicaSetSize(set), to: replicas }
  const pending = draft.actions.findIndex((action) => 'replicaSet' in action && action.replicaSet === set)
  const earlier = draft.actions[pending]
  if (earlier?.type === 'update-replica-set') {
    const from = earlier.scaled?.from ?? scaled.from
    draft.actions.splice(pending, 1)
    draft.actions.push({
      ...earlier,
      replicaSet: next,
      scaled: isSized ? earlier.scaled : { from, to: replicas },
    })
  } else {
    draft.actions.push({ type: 'update-replica-set', replicaSet: next, scaled: isSized ? undefined : scaled })
  }
  return !isSized
}
