/**
 * ReplicaSet: keeps `spec.replicas` pods that match its selector. ReplicationControllers are kept by the same
 * controller (see replication-controller.ts).
 *
 *   observed (set, its pods) ──planReplicaSet──► create n | delete these | nothing;  and its status
 *
 * Safe with a stale cache: nothing is created or deleted until the cache shows what was done before
 * (expectations), deletions name uids, and each look starts from the caches, not from the event.
 * Source: Kubernetes pkg/controller/replicaset/replica_set.go.
 */
import { replicaSets } from '../api/apps/replica-set.ts'
import { isPodActive, isPodAvailable, isPodReady } from '../api/core/pod-conditions.ts'
import { pods as podResource } from '../api/core/pod.ts'
import type { Resource } from '../api/kind.ts'
import { removeCondition } from '../api/meta/conditions.ts'
import { deepEqual } from '../api/meta/json.ts'
import { controllerOf } from '../api/meta/owner.ts'
import { labelSelectorFrom, matchesLabels, selectorFromLabels } from '../api/meta/selector.ts'
import { isNamespaceTerminating } from '../api/meta/status.ts'
import type { Persisted, Pod, ReplicaSet } from '../api/persisted.ts'
import type { ReplicaSetCondition, ReplicaSetStatus } from '../api/types.ts'
import { type ApiObject, keyOf, splitKey } from '../client/index.ts'
import { messageOf } from '../platform/assert.ts'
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

export interface ObservedReplicaSet {
  readonly replicaSet: ReplicaSet
  /** The active pods that it owns. */
  readonly pods: readonly Pod[]
  /** Active pods of all sets with the same owner: their spread over nodes ranks deletions. */
  readonly siblings: readonly Pod[]
  readonly nowMs: number
}

export type ReplicaSetAction =
  | { readonly type: 'create'; readonly count: number }
  | { readonly type: 'delete'; readonly pods: readonly Pod[] }
  | { readonly type: 'none' }

/** What brings the number of pods to `spec.replicas`, at most a burst at once. */
export function planReplicaSet(observed: ObservedReplicaSet): ReplicaSetAction {
  const { replicaSet, pods, siblings, nowMs } = observed
  if (replicaSet.metadata.deletionTimestamp !== undefined) return { type: 'none' }
  const missing = (replicaSet.spec?.replicas ?? 1) - pods.length
  if (missing > 0) return { type: 'create', count: Math.min(missing, podBurstMax) }
  if (missing === 0) return { type: 'none' }
  const count = Math.min(-missing, podBurstMax)
  return { type: 'delete', pods: rankForDeletion(pods, siblings, nowMs).slice(0, count) }
}

/** The status that the observed pods give; `failure` is what managing them met. */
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

/** What ReplicaSets and their predecessor, ReplicationControllers, differ in. */
export interface ReplicaKind<O extends ApiObject> {
  /** Upstream's name of the controller. */
  readonly name: string
  /** Source of its events. */
  readonly component: string
  readonly resource: Resource<O>
  /** The same object as a ReplicaSet: plans and status are those of ReplicaSets. */
  readonly asReplicaSet: (object: Persisted<O>) => ReplicaSet
}

/** The controller of one of the two kinds. */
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
        delete: (set) => {
          expectations.forget(keyOf(set))
          queue.add(keyOf(set))
        },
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

/** The controller of ReplicaSets. */
export const replicaSetController = replicaController({
  name: 'replicaset-controller',
  component: 'replicaset-controller',
  resource: replicaSets,
  asReplicaSet: (set) => set,
})

/** One look at one object. */
interface Look<O extends ApiObject> {
  readonly context: ControllerContext
  readonly kind: ReplicaKind<O>
  readonly expectations: Expectations
  readonly key: string
  readonly signal: AbortSignal
}

async function reconcile<O extends ApiObject>(look: Look<O>): Promise<ReconcileResult | undefined> {
  const { context, kind, expectations, key, signal } = look
  const { namespace, name } = splitKey(key)
  const object = context.informer(kind.resource).get(namespace, name)
  if (!object) {
    expectations.forget(key)
    return undefined
  }
  const mayAct = expectations.isSatisfied(key)
  const observed = await observe(look, object)
  const failure = mayAct ? await act(look, object, observed) : undefined
  const status = replicaSetStatus(observed, failure, context.now())
  if (!deepEqual(status, observed.replicaSet.status)) {
    await context.client.resource(kind.resource, namespace).updateStatus({ ...object, status }, { signal })
  }
  if (!isNamespaceTerminating(failure)) throwIfFailed(failure)
  const retryAfterMs = expectations.retryAfterMs(key)
  if (retryAfterMs !== undefined) return { requeueAfterMs: retryAfterMs }
  const { readyReplicas: ready, availableReplicas: available } = status
  return { requeueAfterMs: untilAvailableMs(observed.replicaSet.spec?.minReadySeconds, { ready, available }) }
}

async function observe<O extends ApiObject>(
  { context, kind, signal }: Look<O>,
  object: Persisted<O>,
): Promise<ObservedReplicaSet> {
  const pods = context.informer(podResource)
  const replicaSet = kind.asReplicaSet(object)
  const owned = await adoptAndRelease({
    client: context.client,
    owner: object,
    ownerResource: kind.resource,
    resource: podResource,
    selector: labelSelectorFrom(replicaSet.spec?.selector),
    candidates: candidatesFor(pods, object).filter(isPodActive),
    signal,
  })
  // The sets of the same Deployment, this one among them.
  const owner = controllerOf(object)
  const sets = owner ? context.informer(kind.resource).byIndex(controllerIndex, owner.uid) : [object]
  const siblings = sets.flatMap(({ metadata }) => pods.byIndex(controllerIndex, metadata.uid))
  return { replicaSet, pods: owned, siblings: siblings.filter(isPodActive), nowMs: context.nowMs() }
}

async function act<O extends ApiObject>(
  { context, kind, expectations, key, signal }: Look<O>,
  owner: O,
  observed: ObservedReplicaSet,
): Promise<unknown> {
  const action = planReplicaSet(observed)
  const recorder = context.recorder(kind.component)
  const control = { client: context.client, recorder, expectations }
  switch (action.type) {
    case 'create': {
      const pod = podFromTemplate(observed.replicaSet.spec?.template, owner, kind.resource)
      const pods = Array.from({ length: action.count }, () => pod)
      return createPods(control, { owner, key, pods, signal })
    }
    case 'delete':
      return deletePods(control, { owner, key, pods: action.pods, signal })
    case 'none':
      return undefined
  }
}
