/**
 * The StatefulSet controller; `plan.ts` has the logic.
 * Source: Kubernetes pkg/controller/statefulset.
 */
import { controllerRevisions } from '../../lib/api/apps/controller-revision.ts'
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { labelSelectorFrom } from '../../lib/api/meta/selector.ts'
import type { PersistentVolumeClaim, Pod, StatefulSet } from '../../lib/api/persisted.ts'
import { addOwnerIndexes, adoptAndRelease, controllerIndex } from '../framework/adoption.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { throwIfFailed } from '../framework/errors.ts'
import type { CacheView } from '../framework/reads.ts'
import { untilAvailableMs } from '../framework/pod-control.ts'
import { deleteRevisions, revisionHashLabel, surplusRevisions, syncHistory } from '../framework/revisions.ts'
import { alreadyExists, conflict } from '../../lib/api/meta/status.ts'
import { slowStart } from '../framework/slow-start.ts'
import { revisionTemplateOf } from '../framework/template-patch.ts'
import { isSameStatus } from '../framework/status.ts'
import {
  ClaimBeingDeleted,
  ensureClaims,
  hasStaleClaim,
  hasAllClaims,
  planClaimOwners,
  reportConflicts,
  watchClaims,
  writeClaimOwners,
} from './claims.ts'
import { reported } from './events.ts'
import { firstOrdinal, ordinalOf, podName, relabelled, statefulPod, wantedReplicas } from './identity.ts'
import { planStatefulSet, type StatefulSetPlan } from './plan.ts'

export const statefulSetController: ControllerDefinition = {
  name: 'statefulset-controller',
  start: (setup) => {
    addOwnerIndexes(setup.watch(podResource))
    addOwnerIndexes(setup.watch(controllerRevisions))
    watchClaims(setup)
    setup.reconcileEach(statefulSets, { name: 'statefulset', reconcile })
  },
}

async function reconcile(context: ReconcileContext, set: StatefulSet): Promise<ReconcileResult | void> {
  const history = await syncHistory(context, statefulSets, set, { replicas: 0 })
  if (!history) return
  const pods = await adoptAndRelease(context, {
    owner: set,
    ownerResource: statefulSets,
    resource: podResource,
    selector: labelSelectorFrom(set.spec.selector),
    isCandidate: (pod) => ordinalOf(set, pod) !== undefined,
  })
  if (!pods) return
  const update = { name: history.latest.metadata.name, template: set.spec.template }
  const before = history.known.find(({ metadata }) => metadata.name === set.status.currentRevision)
  const current = before ? { name: before.metadata.name, template: revisionTemplateOf(before) } : update
  const plan = planStatefulSet({ set, pods, current, update, nowMs: context.nowMs() })
  const claims = context.read(persistentVolumeClaims)
  const owners = planClaimOwners(claims, set, pods)
  // Pods of a StatefulSet are labelled with the revision's name, not its hash.
  const live = new Set([update.name, current.name, ...revisionNamesInUse(context, set)])
  const unused = history.known.filter(({ metadata }) => !live.has(metadata.name))
  const surplus = surplusRevisions(set, unused)
  const repairs = plan.repair.filter((pod) => needsRepair(claims, set, pod))
  reportConflicts(context, set, pods)
  try {
    await writeClaimOwners(context, set, owners)
    await execute(context, set, { ...plan, repair: repairs })
  } finally {
    // The status describes the pods that exist, so write it even if another write was refused.
    if (!isSameStatus(plan.status, set.status))
      await context.updateStatus(statefulSets, { ...set, status: plan.status })
  }
  await deleteRevisions(context, surplus)
  const { readyReplicas: ready, availableReplicas: available } = plan.status
  return { requeueAfterMs: untilAvailableMs(set.spec.minReadySeconds, { ready, available }) }
}

function revisionNamesInUse(context: ReconcileContext, set: StatefulSet): readonly (string | undefined)[] {
  const pods = context.read(podResource).byIndex(controllerIndex, set.metadata.uid)
  return pods.map(({ metadata }) => metadata.labels?.[revisionHashLabel])
}

function needsRepair(claims: CacheView<PersistentVolumeClaim>, set: StatefulSet, pod: Pod): boolean {
  const ordinal = ordinalOf(set, pod) ?? 0
  const lacksClaim = pod.status.phase === 'Pending' && !hasAllClaims(claims, set, pod)
  return lacksClaim || relabelled(set, ordinal, pod) !== undefined
}

/**
 * Handles the desired ordinals first, in batches. The deletions for scaling down and updating follow only if
 * none of those has failed.
 */
async function execute(context: ReconcileContext, set: StatefulSet, plan: StatefulSetPlan): Promise<void> {
  const { namespace } = set.metadata

  const remove = (pod: Pod) =>
    reported(context, { set, verb: 'Delete', pod: pod.metadata.name }, () => context.delete(podResource, pod))
  const byOrdinal = (pods: readonly Pod[]) => new Map(pods.map((pod) => [ordinalOf(set, pod), pod]))
  const toDelete = byOrdinal(plan.delete)
  const toRepair = byOrdinal(plan.repair)
  const toCreate = new Map(plan.create.map(({ ordinal, revision }) => [ordinal, revision]))
  const ordinals = Array.from({ length: wantedReplicas(set) }, (_, index) => firstOrdinal(set) + index)
  const [error] = await slowStart(ordinals, async (ordinal) => {
    const revision = toCreate.get(ordinal)
    const outgoing = toDelete.get(ordinal)
    const kept = toRepair.get(ordinal)
    const pod = podName(set, ordinal)
    if (revision) {
      if (hasStaleClaim(context, set, ordinal)) return
      await reported(context, { set, verb: 'Create', pod }, async () => {
        await ensureClaims(context, set, ordinal)
        // If a pod that the set does not own has this name, fail. That also blocks the higher ordinals until
        // the pod is deleted.
        if (context.read(podResource).get(namespace, pod)) throw alreadyExists(podResource, pod)
        await context.create(podResource, statefulPod(set, ordinal, revision))
      })
    } else if (outgoing && isPodTerminal(outgoing)) {
      toDelete.delete(ordinal)
      await remove(outgoing)
    } else if (kept) {
      if (kept.status.phase === 'Pending') await ensureClaims(context, set, ordinal)
      const next = relabelled(set, ordinal, kept)
      if (next) await reported(context, { set, verb: 'Update', pod }, () => context.update(podResource, next))
    }
  })
  throwIfFailed(
    error instanceof ClaimBeingDeleted ? conflict(statefulSets, set.metadata.name, error.message) : error,
  )
  for (const pod of toDelete.values()) await remove(pod)
}
