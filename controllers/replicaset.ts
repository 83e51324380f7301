/**
 * The ReplicaSet controller maintains `spec.replicas` pods that match the selector. It also implements
 * ReplicationControllers (see `replication-controller.ts`).
 *
 *   ReplicaSet and its pods ──planReplicaSet──► create n | delete these | nothing;  and the status
 *
 * Source: Kubernetes pkg/controller/replicaset/replica_set.go.
 */
import { replicaSets } from '../lib/api/apps/replica-set.ts'
import { isPodActive, isPodAvailable, isPodReady, isPodTerminal } from '../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../lib/api/core/pod.ts'
import type { Resource } from '../lib/api/kind.ts'
import { removeCondition } from '../lib/api/meta/conditions.ts'
import { controllerOf } from '../lib/api/meta/owner.ts'
import { labelSelectorFrom, matchesLabels, selectorFromLabels } from '../lib/api/meta/selector.ts'
import type { Persisted, Pod, ReplicaSet } from '../lib/api/persisted.ts'
import type { ReplicaSetCondition, ReplicaSetStatus } from '../lib/api/types.ts'
import { messageOf } from '../lib/platform/assert.ts'
import { addOwnerIndexes, adoptAndRelease, controllerIndex } from './framework/adoption.ts'
import type { ReplicationController, Unsaved } from '../lib/api/persisted.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from './framework/controller.ts'
import { throwIfFailed } from './framework/errors.ts'
import {
  createPods,
  deletePods,
  podBurstMax,
  podFromTemplate,
  uncertainWaitMs,
  untilAvailableMs,
} from './framework/pod-control.ts'
import { rankForDeletion } from './framework/pod-ranking.ts'
import { isSameStatus } from './framework/status.ts'

export interface ObservedReplicaSet {
  readonly replicaSet: ReplicaSet
  /** The active pods that the ReplicaSet owns. */
  readonly pods: readonly Pod[]
  /**
   * The active pods of all ReplicaSets with the same owner. Their distribution affects the deletion order.
   */
  readonly siblings: readonly Pod[]
  /** How many of its pods are being deleted and still run, if the status reports that. */
  readonly terminating?: number | undefined
  readonly nowMs: number
}

export type ReplicaSetAction =
  | { readonly type: 'create'; readonly count: number }
  | { readonly type: 'delete'; readonly pods: readonly Pod[] }
  | { readonly type: 'none' }

/** Plans the creations or deletions that reach `spec.replicas`, up to the burst limit. */
export function planReplicaSet(observed: ObservedReplicaSet): ReplicaSetAction {
  const { replicaSet, pods, siblings, nowMs } = observed
  if (replicaSet.metadata.deletionTimestamp !== undefined) return { type: 'none' }
  const missing = replicaSet.spec.replicas - pods.length
  if (missing > 0) return { type: 'create', count: Math.min(missing, podBurstMax) }
  if (missing === 0) return { type: 'none' }
  const count = Math.min(-missing, podBurstMax)
  return { type: 'delete', pods: rankForDeletion(pods, siblings, nowMs).slice(0, count) }
}

/** Computes the status. `failure` is the error from creating or deleting pods, if any. */
export function replicaSetStatus(
  observed: ObservedReplicaSet,
  failure: unknown,
  now: string,
): ReplicaSetStatus {
  const { replicaSet, pods, nowMs } = observed
  const { spec, status, metadata } = replicaSet
  const templateLabels = selectorFromLabels(spec.template.metadata.labels)
  const minReadySeconds = spec.minReadySeconds ?? 0
  return {
    ...status,
    replicas: pods.length,
    fullyLabeledReplicas: pods.filter((pod) => matchesLabels(templateLabels, pod.metadata.labels)).length,
    readyReplicas: pods.filter(isPodReady).length,
    availableReplicas: pods.filter((pod) => isPodAvailable(pod, minReadySeconds, nowMs)).length,
    terminatingReplicas: observed.terminating,
    observedGeneration: metadata.generation,
    conditions: failureConditions(observed, failure, now),
  }
}

function failureConditions(
  { replicaSet, pods }: ObservedReplicaSet,
  failure: unknown,
  now: string,
): readonly ReplicaSetCondition[] | undefined {
  const { conditions } = replicaSet.status
  const known = conditions?.find(({ type }) => type === 'ReplicaFailure')
  if (failure === undefined) return known ? removeCondition(conditions, 'ReplicaFailure') : conditions
  if (known) return conditions
  const reason = pods.length < replicaSet.spec.replicas ? 'FailedCreate' : 'FailedDelete'
  const message = messageOf(failure)
  return [
    ...(conditions ?? []),
    { type: 'ReplicaFailure', status: 'True', reason, message, lastTransitionTime: now },
  ]
}

type Replicated = Unsaved<ReplicaSet | ReplicationController>

/** The differences between ReplicaSets and ReplicationControllers. */
export interface ReplicaKind<O extends Replicated> {
  /** Upstream's name of the controller. */
  readonly name: string
  /** Source of its events. */
  readonly component: string
  readonly resource: Resource<O>
  /** Converts the object, so that the ReplicaSet logic applies. */
  readonly asReplicaSet: (object: Persisted<O>) => ReplicaSet
}

/** Builds the controller for either kind. */
export function replicaController<O extends Replicated>(kind: ReplicaKind<O>): ControllerDefinition {
  return {
    name: kind.name,
    start: (setup) => {
      addOwnerIndexes(setup.watch(podResource))
      addOwnerIndexes(setup.watch(kind.resource))
      setup.reconcileEach(kind.resource, {
        name: kind.resource.kind.toLowerCase(),
        reconcile: (context, object) => reconcile(context, kind, object),
      })
    },
  }
}

export const replicaSetController = replicaController({
  name: 'replicaset-controller',
  component: 'replicaset-controller',
  resource: replicaSets,
  asReplicaSet: (set) => set,
})

async function reconcile<O extends Replicated>(
  context: ReconcileContext,
  kind: ReplicaKind<O>,
  object: Persisted<O>,
): Promise<ReconcileResult | void> {
  const observed = await observe(context, kind, object)
  if (!observed) return
  const { spec, status: stored } = observed.replicaSet
  const action = planReplicaSet(observed)
  const waitMs = action.type === 'none' ? undefined : uncertainWaitMs(context, object)
  let failure: unknown
  if (action.type !== 'none' && waitMs === undefined) {
    const owner = { owner: object, component: kind.component }
    const pod = podFromTemplate(spec.template, object, kind.resource)
    failure =
      action.type === 'create'
        ? await createPods(context, owner, Array(action.count).fill(pod))
        : await deletePods(context, owner, action.pods)
  }
  const computed = replicaSetStatus(observed, failure, context.now())
  // While waiting for a pod whose creation is uncertain, keep the conditions. This reconcile attempts no
  // write to pods, so it cannot tell whether a failure is over.
  const status = waitMs === undefined ? computed : { ...computed, conditions: stored?.conditions }
  if (!isSameStatus(status, stored)) await context.updateStatus(kind.resource, { ...object, status })
  throwIfFailed(failure)
  const { readyReplicas: ready, availableReplicas: available } = status
  return { requeueAfterMs: waitMs ?? untilAvailableMs(spec.minReadySeconds, { ready, available }) }
}

async function observe<O extends Replicated>(
  context: ReconcileContext,
  kind: ReplicaKind<O>,
  object: Persisted<O>,
): Promise<ObservedReplicaSet | undefined> {
  const replicaSet = kind.asReplicaSet(object)
  const owned = await adoptAndRelease(context, {
    owner: object,
    ownerResource: kind.resource,
    resource: podResource,
    selector: labelSelectorFrom(replicaSet.spec.selector),
    isCandidate: isPodActive,
  })
  if (!owned) return undefined
  const podsOf = ({ metadata }: Persisted<O>) =>
    context.read(podResource).byIndex(controllerIndex, metadata.uid)
  // All ReplicaSets of the same Deployment, including this one. Only a scale-down depends on their pods.
  const owner = owned.length > replicaSet.spec.replicas ? controllerOf(object) : undefined
  const sets = owner ? context.read(kind.resource).byIndex(controllerIndex, owner.uid) : undefined
  const terminating =
    kind.resource.kind === 'ReplicaSet' && context.features.gates.DeploymentReplicaSetTerminatingReplicas
      ? podsOf(object).filter((pod) => pod.metadata.deletionTimestamp !== undefined && !isPodTerminal(pod))
          .length
      : undefined
  const siblings = sets?.flatMap(podsOf).filter(isPodActive) ?? owned
  return { replicaSet, pods: owned, terminating, siblings, nowMs: context.nowMs() }
}
