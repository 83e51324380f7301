/**
 * What holds for every owner of pods, and the invariants of ReplicaSets and ReplicationControllers. A stale
 * cache excuses a write that a *recent* state justifies (see `invariant.ts`), but not a miscount of the
 * leader's own acknowledged creations and deletions.
 */
import { controllerRevisions } from '../../../lib/api/apps/controller-revision.ts'
import { replicaSets } from '../../../lib/api/apps/replica-set.ts'
import { isPodActive, isPodReady, podCondition } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { replicationControllers } from '../../../lib/api/core/replication-controller.ts'
import { resourceQuotas } from '../../../lib/api/core/resource-quota.ts'
import type { Kind } from '../../../lib/api/kind.ts'
import { trusted, valueAt } from '../../../lib/api/meta/json.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import { matchesLabels, selectorFromLabels } from '../../../lib/api/meta/selector.ts'
import { parseApiTime } from '../../../lib/api/meta/time.ts'
import type { Pod, ReplicaSet, Unsaved } from '../../../lib/api/persisted.ts'
import type { PodTemplateSpec } from '../../../lib/api/types.ts'
import { type ApiObject, keyOf, objectKey } from '../../../lib/client/index.ts'
import type { ObjectChange, ObjectLog } from '../../../lib/client/model/object-log.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import {
  beginsDeletion,
  countUids,
  firstProblem,
  type ControllerInvariant,
  isLive,
  onCreate,
  onDelete,
  onUpdate,
  ownedBy,
  type ReadProblem,
  type SafetyRule,
  changeTermOf,
  problemIf,
  unless,
  type ComponentView,
} from './invariant.ts'

interface Templated {
  readonly spec?: { readonly template?: PodTemplateSpec | undefined } | undefined
}

export const podImageOf = (pod: Pick<Unsaved<Pod>, 'spec'> | undefined): string | undefined =>
  pod?.spec?.containers[0]?.image
export const wantedImage = ({ spec }: Templated): string | undefined => podImageOf(spec?.template)
export const desiredReplicasOf = (owner: ApiObject): number =>
  Number(valueAt(owner, ['spec', 'replicas']) ?? 1)

/** Whether the owner selects the pod. Every workload selects exactly the labels of its template. */
function selects({ spec }: Templated, pod: Pod): boolean {
  return matchesLabels(selectorFromLabels(spec?.template?.metadata?.labels), pod.metadata.labels)
}

/** Whether the pod has been ready for its owner's `minReadySeconds`. */
export function isAvailableAt(wallMs: number, owner: ApiObject, pod: Pod): boolean {
  const minReadyMs = Number(valueAt(owner, ['spec', 'minReadySeconds']) ?? 0) * 1000
  const readyMs = parseApiTime(podCondition(pod, 'Ready')?.lastTransitionTime) ?? 0
  return isPodReady(pod) && (minReadyMs === 0 || readyMs + minReadyMs <= wallMs)
}

/** The uids of the pods whose deletion the author of `change` must know of, including that of `change`. */
export function knownDeletions(
  change: ObjectChange<Pod>,
  view: ComponentView,
): ReadonlySet<string | undefined> {
  // All controllers run in one leader process, but they learn of each other's writes only from the cache.
  const author = change.causes[0]?.origin.author
  const isKnown = (each: ObjectChange<Pod>): boolean =>
    each.causes[0]?.origin.author === author
      ? view.isKnown(each, changeTermOf(change))
      : each.revision <= view.horizon
  const deletions = view.objects
    .changesOf(pods)
    .filter((each) => each === change || (beginsDeletion(each) && isKnown(each)))
  return new Set(deletions.map(({ before }) => before?.metadata.uid))
}

export function podsOf(objects: ObjectLog, { metadata }: ApiObject): Pod[] {
  return ownedBy(objects.list(pods, metadata.namespace), metadata.uid)
}

/**
 * A controller must not create a pod while `limit` pods that it knows of are active, however stale its cache
 * is. The limit rises by one for each creation that the controller could not account for, because the
 * response was lost or because another leader or a user created the pod.
 */
export function surplusProblem(
  change: ObjectChange<Pod>,
  view: ComponentView,
  limit: number,
  counts: (pod: Pod) => boolean = () => true,
): ReadProblem {
  const term = changeTermOf(change)
  const uid = change.after && controllerOf(change.after)?.uid
  const creations = view.objects
    .changesOf(pods)
    .filter(
      ({ before, after }) =>
        after && controllerOf(after)?.uid === uid && (!before || controllerOf(before)?.uid !== uid),
    )
  const isKnown = (each: ObjectChange<Pod>): boolean =>
    each.revision <= (term?.startRevision ?? 0) || (!each.before && view.isKnown(each, term))
  const known = creations
    .filter(isKnown)
    .map(({ key, after }) => {
      const now = view.objects.get(pods, key)
      const isCounted = now && now.metadata.uid === after?.metadata.uid && controllerOf(now)?.uid === uid
      return isCounted && isPodActive(now) && counts(now) ? now : undefined
    })
    .filter(isDefined)
  const allowance = creations.filter((each) => !isKnown(each)).length
  const count = countUids(known)
  return unless(
    !isKnown(change) || count <= limit + allowance,
    `is one of ${count} active pods, where ${limit} are wanted`,
  )
}

/**
 * Checks that the owner was live at some time after the pod became an orphan. A controller must confirm that
 * with a live read before it adopts the pod.
 */
function adoptionProblem<T extends ApiObject>(kind: Kind<T>, pod: Pod, objects: ObjectLog): ReadProblem {
  const owner = controllerOf(pod)
  const orphaning = objects
    .history(pods, keyOf(pod))
    .find(({ after }) => after?.metadata.uid === pod.metadata.uid && !controllerOf(after))
  const states = objects.states(
    kind,
    objectKey(pod.metadata.namespace, owner?.name ?? ''),
    orphaning?.revision ?? 0,
  )
  return problemIf(
    owner && !states.some((state) => isLive(state) && state?.metadata.uid === owner.uid),
    'was adopted by an owner that was deleted before',
  )
}

/** What holds for every controller that adopts and releases pods. */
export function ownershipRules<T extends ApiObject & Templated>(kind: Kind<T>): readonly SafetyRule[] {
  return [
    onCreate(pods, (pod, view) =>
      unless(view.owners(kind, pod).some(isLive), 'was created for an owner that is being deleted'),
    ),
    onCreate(controllerRevisions, (revision, view) =>
      unless(view.owners(kind, revision).some(isLive), 'was created for an owner that is being deleted'),
    ),
    onDelete(pods, (pod, view) =>
      unless(
        view.owners(kind, pod).some((owner) => selects(owner, pod)),
        `was deleted, but belongs to no ${kind.kind}`,
      ),
    ),
    onUpdate(pods, (before, after, view) => {
      const had = controllerOf(before)
      const has = controllerOf(after)
      if (had?.uid === has?.uid) return undefined
      const owners = view.owners(kind, has ? after : before).filter(isLive)
      const isRight = view
        .versionsOf(pods, after)
        .some((pod) => owners.some((owner) => selects(owner, pod) === Boolean(has)))
      return (
        unless(
          isRight && !(had && has),
          `was ${has ? 'adopted' : 'released'} against its owner's selector or state`,
        ) ?? adoptionProblem(kind, after, view.objects)
      )
    }),
    onUpdate(kind, (before, after, view) => {
      const seen = ownedBy(view.all(pods, after.metadata.namespace), after.metadata.uid)
      const reported = (object: ApiObject, fields: readonly string[]): number =>
        Math.max(...fields.map((field) => Number(valueAt(object, ['status', field]) ?? 0)))
      const fields = ['readyReplicas', 'availableReplicas', 'numberReady', 'numberAvailable', 'ready']
      const ready = reported(after, fields)
      const seasoned = seen.filter((pod) => isAvailableAt(view.wallMs, after, pod))
      const available = (object: ApiObject): number =>
        reported(object, ['availableReplicas', 'numberAvailable'])
      if (
        valueAt(after, ['spec', 'minReadySeconds']) &&
        available(after) > Math.max(countUids(seasoned), available(before))
      )
        return 'counts a pod as available before its minReadySeconds'
      return unless(
        ready <= Math.max(countUids(seen.filter(isPodReady)), reported(before, fields)),
        `reports ${ready} ready pods, which it never had`,
      )
    }),
  ]
}

function replicaInvariant(kind: Kind<Unsaved<ReplicaSet>>): ControllerInvariant {
  return {
    rule: `A ${kind.kind} creates and deletes only as many pods as its replicas require, and adopts only matching pods while it exists.`,
    safety: [
      ...ownershipRules(kind),
      onCreate(pods, (pod, view, change) => {
        const owners = view.owners(kind, pod)
        // The controller does not count a pod that it is about to release.
        const isSelected = (each: Pod): boolean =>
          view.versionsOf(pods, each).every((version) => owners.every((owner) => selects(owner, version)))
        return surplusProblem(change, view, Math.max(...owners.map(desiredReplicasOf)), isSelected)
      }),
      onDelete(pods, (pod, view, change) => {
        const wanted = Math.min(...view.owners(kind, pod).map(desiredReplicasOf))
        if (
          wanted === Infinity ||
          view.versionsOf(pods, pod).some((version) => controllerOf(version)?.uid !== controllerOf(pod)?.uid)
        )
          return undefined
        const deleted = knownDeletions(change, view)
        const seen = ownedBy(view.all(pods, pod.metadata.namespace), controllerOf(pod)?.uid).filter(
          isPodActive,
        )
        const left = countUids(seen.filter(({ metadata }) => !deleted.has(metadata.uid)))
        return unless(
          left >= wanted || !view.isKnown(change, changeTermOf(change)),
          `was deleted, which leaves ${left} of ${wanted} pods`,
        )
      }),
    ],
    findPendingWork: (objects) =>
      firstProblem(objects.list(kind).filter(isLive), (set) => {
        const { namespace, generation } = set.metadata
        const active = podsOf(objects, set).filter(isPodActive)
        const isFull = objects
          .list(resourceQuotas, namespace)
          .some(({ status }) => Number(status.used?.['pods']) >= Number(status.hard?.['pods']))
        const ready = active.filter(isPodReady).length
        const { replicas, readyReplicas = 0, availableReplicas = 0, observedGeneration } = set.status
        const orphan = objects
          .list(pods, namespace)
          .find((pod) => isPodActive(pod) && !controllerOf(pod) && selects(set, pod))
        return (
          unless(
            active.length === desiredReplicasOf(set) || (isFull && active.length < desiredReplicasOf(set)),
            `has ${active.length} of ${desiredReplicasOf(set)} pods`,
          ) ??
          problemIf(orphan || active.some((pod) => !selects(set, pod)), 'has a pod to adopt or release') ??
          unless(
            observedGeneration === generation &&
              replicas === active.length &&
              readyReplicas === ready &&
              availableReplicas === ready,
            'has an outdated status',
          )
        )
      }),
  }
}

export const replicaSetInvariant: ControllerInvariant = replicaInvariant(replicaSets)
export const replicationControllerInvariant: ControllerInvariant = replicaInvariant(
  trusted(replicationControllers),
)
