/**
 * The StatefulSet controller; `plan.ts` has the logic. It needs no expectations, because pod names are
 * deterministic and a stale cache cannot cause duplicates.
 * Source: Kubernetes pkg/controller/statefulset.
 */
import { controllerRevisions } from '../../api/apps/controller-revision.ts'
import { statefulSets } from '../../api/apps/stateful-set.ts'
import { isPodTerminating } from '../../api/core/pod-conditions.ts'
import { pods as podResource } from '../../api/core/pod.ts'
import { labelSelectorFrom } from '../../api/meta/selector.ts'
import type { Pod, StatefulSet } from '../../api/persisted.ts'
import { keyOf, splitKey } from '../../client/index.ts'
import { addOwnerIndexes, adoptAndRelease, candidatesFor, controllerIndex } from '../framework/adoption.ts'
import {
  afterCreate,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from '../framework/controller.ts'
import { handleOwned } from '../framework/owned.ts'
import { untilAvailableMs } from '../framework/pod-control.ts'
import {
  cleanHistory,
  ownedRevisions,
  planHistory,
  revisionHashLabel,
  syncHistory,
  requeueOnRevisionChange,
} from '../framework/revisions.ts'
import { templateOf } from '../framework/template-patch.ts'
import { isSameStatus } from '../framework/status.ts'
import { ensureClaims, reconcileClaimOwners, requeueOnClaimChange } from './claims.ts'
import { reported } from './events.ts'
import { ordinalOf, relabelled, type Revision, statefulPod } from './identity.ts'
import { planStatefulSet, type StatefulSetPlan } from './plan.ts'

export const statefulSetController: Controller = {
  name: 'statefulset-controller',
  start: (context) => {
    const sets = context.informer(statefulSets)
    const pods = context.informer(podResource)
    addOwnerIndexes(pods)
    addOwnerIndexes(context.informer(controllerRevisions))
    const queue = context.reconciler('statefulset', {
      reconcile: (key, signal) => reconcile(context, key, signal),
    })
    sets.onChange({ add: (set) => queue.add(keyOf(set)), update: (_, set) => queue.add(keyOf(set)) })
    requeueOnRevisionChange(context, 'StatefulSet', queue)
    requeueOnClaimChange(context, queue)
    handleOwned({
      owners: sets,
      kind: 'StatefulSet',
      selectorOf: ({ spec }) => labelSelectorFrom(spec?.selector),
      owned: pods,
      queue,
    })
  },
}

async function reconcile(
  context: ControllerContext,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const set = context.informer(statefulSets).get(namespace, name)
  if (!set) return undefined
  const revisions = await syncRevisions(context, set, signal)
  if (!revisions) return undefined
  const pods = await adoptAndRelease({
    client: context.client,
    owner: set,
    ownerResource: statefulSets,
    resource: podResource,
    selector: labelSelectorFrom(set.spec?.selector),
    candidates: candidatesFor(context.informer(podResource), set).filter(
      (pod) => ordinalOf(set, pod) !== undefined,
    ),
    signal,
  })
  const plan = planStatefulSet({ set, pods, ...revisions, nowMs: context.nowMs() })
  try {
    await reconcileClaimOwners(context, { set, pods }, signal)
    await execute(context, { set, pods, plan, signal })
  } finally {
    // The status describes the pods that exist, so it is due even if a write was refused.
    if (!isSameStatus(plan.status, set.status)) {
      await context.client
        .resource(statefulSets, namespace)
        .updateStatus({ ...set, status: plan.status }, { signal })
    }
  }
  const { readyReplicas: ready, availableReplicas: available } = plan.status
  const requeueAfterMs = untilAvailableMs(set.spec?.minReadySeconds, { ready, available })
  return requeueAfterMs === undefined && plan.create.length > 0 ? afterCreate : { requeueAfterMs }
}

/** Returns the current and update revisions; undefined if `collisionCount` had to be incremented. */
async function syncRevisions(
  context: ControllerContext,
  set: StatefulSet,
  signal: AbortSignal,
): Promise<{ readonly current: Revision; readonly update: Revision } | undefined> {
  const { uid, namespace } = set.metadata
  const known = await ownedRevisions(context, statefulSets, set)
  const { collisionCount, currentRevision } = set.status ?? {}
  const { template } = set.spec ?? {}
  const history = planHistory({
    owner: set,
    resource: statefulSets,
    template,
    collisionCount,
    revisions: known,
    features: context.features,
  })
  const found = await syncHistory(context.client, history, signal)
  if (!found) {
    const status = { replicas: 0, ...set.status, collisionCount: (collisionCount ?? 0) + 1 }
    await context.client.resource(statefulSets, namespace).updateStatus({ ...set, status }, { signal })
    return undefined
  }
  const update = { name: found.metadata.name, template }
  const before = known.find(({ metadata }) => metadata.name === currentRevision)
  const current = before ? { name: before.metadata.name, template: templateOf(before) } : update
  const pods = context.informer(podResource).byIndex(controllerIndex, uid)
  const live = new Set([
    update.name,
    current.name,
    ...pods.map(({ metadata }) => metadata.labels?.[revisionHashLabel]),
  ])
  // Pods of a StatefulSet are labelled with the revision's name, not its hash.
  const unused = known.filter(({ metadata }) => !live.has(metadata.name))
  const limit = set.spec?.revisionHistoryLimit ?? 10
  await cleanHistory(context.client, { revisions: unused, limit, isLive: () => false, signal })
  return { current, update }
}

async function execute(
  context: ControllerContext,
  {
    set,
    pods,
    plan,
    signal,
  }: { set: StatefulSet; pods: readonly Pod[]; plan: StatefulSetPlan; signal: AbortSignal },
): Promise<void> {
  const resource = context.client.resource(podResource, set.metadata.namespace)
  for (const { ordinal, revision } of plan.create) {
    const pod = statefulPod(set, ordinal, revision)
    await reported(context, { set, verb: 'Create', pod: pod.metadata.name }, async () => {
      await ensureClaims(context, set, ordinal, signal)
      await resource.create(pod, { signal })
    })
  }
  for (const { name, uid } of plan.delete.map(({ metadata }) => metadata))
    await reported(context, { set, verb: 'Delete', pod: name }, () =>
      resource.delete(name, { preconditions: { uid }, signal }),
    )
  for (const pod of pods) {
    const next = relabelled(set, ordinalOf(set, pod) ?? 0, pod)
    if (!next || isPodTerminating(pod) || plan.delete.includes(pod)) continue
    await reported(context, { set, verb: 'Update', pod: pod.metadata.name }, () =>
      resource.update(next, { signal }),
    )
  }
}
