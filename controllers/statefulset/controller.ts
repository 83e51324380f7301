/**
 * The StatefulSet controller; `plan.ts` has the logic. It needs no expectations, because pod names are
 * deterministic and a stale cache cannot cause duplicates.
 * Source: Kubernetes pkg/controller/statefulset.
 */
import { controllerRevisions } from '../../lib/api/apps/controller-revision.ts'
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { labelSelectorFrom } from '../../lib/api/meta/selector.ts'
import type { ControllerRevision, Pod, StatefulSet } from '../../lib/api/persisted.ts'
import { keyOf, splitKey } from '../../lib/client/index.ts'
import { addOwnerIndexes, adoptAndRelease, candidatesFor, controllerIndex } from '../framework/adoption.ts'
import {
  afterCreate,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from '../framework/controller.ts'
import { ignoreNotFound, throwIfFailed } from '../framework/errors.ts'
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
import { conflict } from '../../lib/api/meta/status.ts'
import { slowStart } from '../framework/slow-start.ts'
import { templateOf } from '../framework/template-patch.ts'
import { isSameStatus } from '../framework/status.ts'
import {
  ClaimBeingDeleted,
  ensureClaims,
  hasStaleClaim,
  reconcileClaimOwners,
  requeueOnClaimChange,
} from './claims.ts'
import { reported } from './events.ts'
import {
  firstOrdinal,
  ordinalOf,
  podName,
  relabelled,
  type Revision,
  statefulPod,
  wantedReplicas,
} from './identity.ts'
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
    // A pod that the set does not own may have held a name that it needs.
    pods.onChange({
      delete: (pod) => {
        const set = sets.get(pod.metadata.namespace, pod.metadata.name.replace(/-\d+$/, ''))
        if (set) queue.add(keyOf(set))
      },
    })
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
    await execute(context, set, plan, signal)
  } finally {
    // The status describes the pods that exist, so it is due even if a write was refused.
    if (!isSameStatus(plan.status, set.status)) {
      await context.client
        .resource(statefulSets, namespace)
        .updateStatus({ ...set, status: plan.status }, { signal })
    }
  }
  await trimHistory(context, set, revisions, signal)
  const { readyReplicas: ready, availableReplicas: available } = plan.status
  const requeueAfterMs = untilAvailableMs(set.spec?.minReadySeconds, { ready, available })
  return requeueAfterMs === undefined && plan.create.length > 0 ? afterCreate : { requeueAfterMs }
}

interface Revisions {
  readonly known: readonly ControllerRevision[]
  readonly current: Revision
  readonly update: Revision
}

/** Returns the current and update revisions; undefined after a collision, or if the cache is stale. */
async function syncRevisions(
  context: ControllerContext,
  set: StatefulSet,
  signal: AbortSignal,
): Promise<Revisions | undefined> {
  const { namespace } = set.metadata
  const known = await ownedRevisions(context, statefulSets, set)
  const { collisionCount, currentRevision, updateRevision } = set.status ?? {}
  const { template } = set.spec ?? {}
  const history = planHistory({
    owner: set,
    resource: statefulSets,
    template,
    collisionCount,
    revisions: known,
    features: context.features,
  })
  // A cache that lacks the last update revision may show a deleted one, to which all pods would be rolled.
  const lacksLast = updateRevision && known.every(({ metadata }) => metadata.name !== updateRevision)
  if (history.type === 'keep' && lacksLast) {
    const { name, uid } = history.revision.metadata
    const resource = context.client.resource(controllerRevisions, namespace)
    if ((await ignoreNotFound(resource.get(name, { signal })))?.metadata.uid !== uid) return undefined
  }
  const found = await syncHistory(context.client, history, signal)
  if (!found) {
    const status = { replicas: 0, ...set.status, collisionCount: (collisionCount ?? 0) + 1 }
    await context.client.resource(statefulSets, namespace).updateStatus({ ...set, status }, { signal })
    return undefined
  }
  const update = { name: found.metadata.name, template }
  const before = known.find(({ metadata }) => metadata.name === currentRevision)
  const current = before ? { name: before.metadata.name, template: templateOf(before) } : update
  return { known, current, update }
}

async function trimHistory(
  context: ControllerContext,
  set: StatefulSet,
  { known, current, update }: Revisions,
  signal: AbortSignal,
): Promise<void> {
  const pods = context.informer(podResource).byIndex(controllerIndex, set.metadata.uid)
  const live = new Set([
    update.name,
    current.name,
    ...pods.map(({ metadata }) => metadata.labels?.[revisionHashLabel]),
  ])
  // Pods of a StatefulSet are labelled with the revision's name, not its hash.
  const unused = known.filter(({ metadata }) => !live.has(metadata.name))
  const limit = set.spec?.revisionHistoryLimit ?? 10
  await cleanHistory(context.client, { revisions: unused, limit, isLive: () => false, signal })
}

/** The desired ordinals come first, in batches. Scaling down and updating wait until none of them fails. */
async function execute(
  context: ControllerContext,
  set: StatefulSet,
  plan: StatefulSetPlan,
  signal: AbortSignal,
): Promise<void> {
  const resource = context.client.resource(podResource, set.metadata.namespace)
  const remove = ({ metadata: { name, uid } }: Pod) =>
    reported(context, { set, verb: 'Delete', pod: name }, () =>
      resource.delete(name, { preconditions: { uid }, signal }),
    )
  const byOrdinal = (pods: readonly Pod[]) => new Map(pods.map((pod) => [ordinalOf(set, pod), pod]))
  const [toDelete, toRepair] = [byOrdinal(plan.delete), byOrdinal(plan.repair)]
  const toCreate = new Map(plan.create.map(({ ordinal, revision }) => [ordinal, revision]))
  const { errors } = await slowStart(wantedReplicas(set), async (index) => {
    const ordinal = firstOrdinal(set) + index
    const [revision, outgoing, kept] = [toCreate.get(ordinal), toDelete.get(ordinal), toRepair.get(ordinal)]
    const pod = podName(set, ordinal)
    if (revision) {
      if (hasStaleClaim(context, set, ordinal)) return
      await reported(context, { set, verb: 'Create', pod }, async () => {
        await ensureClaims(context, set, ordinal, signal)
        await resource.create(statefulPod(set, ordinal, revision), { signal })
      })
    } else if (outgoing && isPodTerminal(outgoing)) {
      toDelete.delete(ordinal)
      await remove(outgoing)
    } else if (kept) {
      if (kept.status?.phase === 'Pending') await ensureClaims(context, set, ordinal, signal)
      const next = relabelled(set, ordinal, kept)
      if (next) await reported(context, { set, verb: 'Update', pod }, () => resource.update(next, { signal }))
    }
  })
  const [error] = errors
  throwIfFailed(
    error instanceof ClaimBeingDeleted ? conflict(statefulSets, set.metadata.name, error.message) : error,
  )
  for (const pod of toDelete.values()) await remove(pod)
}
