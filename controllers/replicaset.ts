/**
 * The ReplicaSet controller maintains `spec.replicas` pods that match the selector. It also implements
 * ReplicationControllers (see `replication-controller.ts`).
 *
 *   ReplicaSet and its pods ──planReplicaSet──► create n | delete these | nothing;  and the status
 *
 * A stale cache is safe: expectations block further writes until earlier ones are observed, deletions have
 * uid preconditions, and each reconcile reads the caches instead of the event.
 * Source: Kubernetes pkg/controller/replicaset/replica_set.go.
 */
import { replicaSets } from '../lib/api/apps/replica-set.ts'
import { isPodActive, isPodAvailable, isPodReady, isPodTerminal } from '../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../lib/api/core/pod.ts'
import type { Resource } from '../lib/api/kind.ts'
import { removeCondition } from '../lib/api/meta/conditions.ts'
import { controllerOf } from '../lib/api/meta/owner.ts'
import { labelSelectorFrom, matchesLabels, selectorFromLabels } from '../lib/api/meta/selector.ts'
import { isNamespaceTerminating } from '../lib/api/meta/status.ts'
import type { Persisted, Pod, ReplicaSet } from '../lib/api/persisted.ts'
import type { ReplicaSetCondition, ReplicaSetStatus } from '../lib/api/types.ts'
import { type ApiObject, keyOf, splitKey } from '../lib/client/index.ts'
import { messageOf } from '../lib/platform/assert.ts'
import { addOwnerIndexes, adoptAndRelease, candidatesFor, controllerIndex } from './framework/adoption.ts'
import type { Controller, ControllerContext, ReconcileResult } from './framework/controller.ts'
import { throwIfFailed } from './framework/errors.ts'
import { Expectations } from './framework/expectations.ts'
import { handleOwned } from './framework/owned.ts'
import {
  createPods,
  deletePods,
  podBurstMax,
  podFromTemplate,
  untilAvailableMs,
} from './framework/pod-control.ts'
import { rankForDeletion } from './framework/pod-ranking.ts'
import { isSameStatus } from './framework/status.ts'

export interface ObservedReplicaSet {
  readonly replicaSet: ReplicaSet
  /** The active pods that it owns. */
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
  const missing = (replicaSet.spec?.replicas ?? 1) - pods.length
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
  const templateLabels = selectorFromLabels(spec?.template?.metadata?.labels)
  const minReadySeconds = spec?.minReadySeconds ?? 0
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
  const { conditions } = replicaSet.status ?? {}
  const known = conditions?.find(({ type }) => type === 'ReplicaFailure')
  if (failure === undefined) return known ? removeCondition(conditions, 'ReplicaFailure') : conditions
  if (known) return conditions
  const reason = pods.length < (replicaSet.spec?.replicas ?? 1) ? 'FailedCreate' : 'FailedDelete'
  const message = messageOf(failure)
  return [
    ...(conditions ?? []),
    { type: 'ReplicaFailure', status: 'True', reason, message, lastTransitionTime: now },
  ]
}

/** The differences between ReplicaSets and ReplicationControllers. */
export interface ReplicaKind<O extends ApiObject> {
  /** Upstream's name of the controller. */
  readonly name: string
  /** Source of its events. */
  readonly component: string
  readonly resource: Resource<O>
  /** Converts the object, so that the ReplicaSet logic applies. */
  readonly asReplicaSet: (object: Persisted<O>) => ReplicaSet
}

/** Builds the controller for either kind. */
export function replicaController<O extends ApiObject>(kind: ReplicaKind<O>): Controller {
  return {
    name: kind.name,
    start: (context) => {
      const sets = context.informer(kind.resource)
      const pods = context.informer(podResource)
      addOwnerIndexes(pods)
      sets.addIndex(controllerIndex, (set) => {
        const owner = controllerOf(set)
        return owner ? [owner.uid] : []
      })
      const expectations = new Expectations(context.platform.clock)
      const queue = context.reconciler(kind.resource.kind.toLowerCase(), {
        reconcile: (key, signal) => reconcile({ context, kind, expectations, key, signal }),
      })
      sets.onChange({
        add: (set) => queue.add(keyOf(set)),
        update: (_, set) => queue.add(keyOf(set)),
      })
      handleOwned({
        owners: sets,
        kind: kind.resource.kind,
        selectorOf: (set) => labelSelectorFrom(kind.asReplicaSet(set).spec?.selector),
        owned: pods,
        queue,
        expectations,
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

/** The inputs of one reconcile. */
interface SyncContext<O extends ApiObject> {
  readonly context: ControllerContext
  readonly kind: ReplicaKind<O>
  readonly expectations: Expectations
  readonly key: string
  readonly signal: AbortSignal
}

async function reconcile<O extends ApiObject>(
  syncContext: SyncContext<O>,
): Promise<ReconcileResult | undefined> {
  const { context, kind, expectations, key, signal } = syncContext
  const { namespace, name } = splitKey(key)
  const object = context.informer(kind.resource).get(namespace, name)
  if (!object) return undefined
  const mayAct = expectations.isSatisfied(object.metadata.uid)
  const observed = await observe(syncContext, object)
  const failure = mayAct ? await act(syncContext, object, observed) : undefined
  const computed = replicaSetStatus(observed, failure, context.now())
  // A reconcile that has to wait for its cache does not learn whether a failure is over.
  const isWaiting = !mayAct && planReplicaSet(observed).type !== 'none'
  const status = isWaiting ? { ...computed, conditions: observed.replicaSet.status?.conditions } : computed
  if (!isSameStatus(status, observed.replicaSet.status)) {
    await context.client.resource(kind.resource, namespace).updateStatus({ ...object, status }, { signal })
  }
  if (!isNamespaceTerminating(failure)) throwIfFailed(failure)
  const retryAfterMs = expectations.retryAfterMs(object.metadata.uid)
  if (retryAfterMs !== undefined) return { requeueAfterMs: retryAfterMs }
  const { readyReplicas: ready, availableReplicas: available } = status
  return { requeueAfterMs: untilAvailableMs(observed.replicaSet.spec?.minReadySeconds, { ready, available }) }
}

async function observe<O extends ApiObject>(
  { context, kind, signal }: SyncContext<O>,
  object: Persisted<O>,
): Promise<ObservedReplicaSet> {
  const pods = context.informer(podResource)
  const replicaSet = kind.asReplicaSet(object)
  const claimed = await adoptAndRelease({
    client: context.client,
    owner: object,
    ownerResource: kind.resource,
    resource: podResource,
    selector: labelSelectorFrom(replicaSet.spec?.selector),
    candidates: candidatesFor(pods, object).filter(isPodActive),
    signal,
  })
  // An adoption returns the pod's current state, which can be newer than the cache's.
  const owned = claimed.filter(isPodActive)
  // All ReplicaSets of the same Deployment, including this one.
  const owner = controllerOf(object)
  const sets = owner ? context.informer(kind.resource).byIndex(controllerIndex, owner.uid) : [object]
  const siblings = sets.flatMap(({ metadata }) => pods.byIndex(controllerIndex, metadata.uid))
  const terminating =
    kind.resource.kind === 'ReplicaSet' && context.features.gates.DeploymentReplicaSetTerminatingReplicas
      ? pods
          .byIndex(controllerIndex, object.metadata.uid)
          .filter((pod) => pod.metadata.deletionTimestamp !== undefined && !isPodTerminal(pod)).length
      : undefined
  return {
    replicaSet,
    pods: owned,
    terminating,
    siblings: siblings.filter(isPodActive),
    nowMs: context.nowMs(),
  }
}

async function act<O extends ApiObject>(
  { context, kind, expectations, signal }: SyncContext<O>,
  owner: Persisted<O>,
  observed: ObservedReplicaSet,
): Promise<unknown> {
  const action = planReplicaSet(observed)
  const recorder = context.recorder(kind.component)
  const control = { client: context.client, recorder, expectations, random: context.platform.random }
  switch (action.type) {
    case 'create': {
      const pod = podFromTemplate(observed.replicaSet.spec?.template, owner, kind.resource)
      const pods = Array.from({ length: action.count }, () => pod)
      return createPods(control, { owner, pods, signal })
    }
    case 'delete':
      return deletePods(control, { owner, pods: action.pods, signal })
    case 'none':
      return undefined
  }
}
