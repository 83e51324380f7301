/**
 * The invariant of StatefulSets: one pod per ordinal with its own claims, created and updated in order. A
 * write is excused if any *recent* version of the StatefulSet justifies it (see `invariant.ts`). In this
 * file, `sets` are those versions of one StatefulSet.
 */
import { controllerRevisions } from '../../../lib/api/apps/controller-revision.ts'
import { statefulSets } from '../../../lib/api/apps/stateful-set.ts'
import { persistentVolumeClaims } from '../../../lib/api/core/persistent-volume-claim.ts'
import { isPodReady, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { volumeClaimNamesOf } from '../../../lib/api/core/volume-claims.ts'
import { deepEqual } from '../../../lib/api/meta/json.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import type { ControllerRevision, Pod, StatefulSet } from '../../../lib/api/persisted.ts'
import { type ApiObject, objectKey } from '../../../lib/client/index.ts'
import { type ObjectChange, type ObjectLog, storeRevisionOf } from '../../../lib/client/model/object-log.ts'
import { sometimes } from '../../../lib/platform/instrumentation/coverage.ts'
import {
  firstProblem,
  type ControllerInvariant,
  isLive,
  on,
  onCreate,
  onDelete,
  onUpdate,
  ownedBy,
  type ReadProblem,
  changeTermOf,
  problemIf,
  unless,
  type ComponentView,
} from './invariant.ts'
import {
  podImageOf,
  isAvailableAt,
  knownDeletions,
  ownershipRules,
  podsOf,
  desiredReplicasOf,
  wantedImage,
} from './pod-owners.ts'
import { revisionHashOf, hasLostRevision, historyProblem, historyRule, imageIn } from './revisions.ts'

const ordinalOf = ({ metadata }: ApiObject): number => Number(metadata.name?.split('-').at(-1))
const startOf = ({ spec }: StatefulSet): number => spec.ordinals?.start ?? 0
const endOf = (set: StatefulSet): number => startOf(set) + desiredReplicasOf(set)
const wants = (set: StatefulSet, object: ApiObject): boolean =>
  ordinalOf(object) >= startOf(set) && ordinalOf(object) < endOf(set)
const deletesClaims = ({ spec }: StatefulSet, when: 'whenDeleted' | 'whenScaled'): boolean =>
  spec.persistentVolumeClaimRetentionPolicy?.[when] === 'Delete'
const isOrdered = ({ spec }: StatefulSet): boolean => spec.podManagementPolicy !== 'Parallel'

/** The first ordinal that the rolling update replaces. */
function partitionOf(set: StatefulSet): number {
  const { type, rollingUpdate } = set.spec.updateStrategy
  return type === 'OnDelete' ? Infinity : startOf(set) + (rollingUpdate?.partition ?? 0)
}

/** A write is right if any recent version of the set allows it. */
function problemOfAll(sets: readonly StatefulSet[], find: (set: StatefulSet) => ReadProblem): ReadProblem {
  const problems = sets.map(find)
  return problems.includes(undefined) ? undefined : problems.at(-1)
}

/**
 * The pod names with ordinals from `start` to `end - 1` that have had no available pod in any recent state. A
 * pod whose uid is in `deleted` does not count as available.
 */
function unavailableIn(
  view: ComponentView,
  set: StatefulSet,
  [start, end]: readonly [number, number],
  deleted: ReadonlySet<unknown> = new Set(),
): string[] {
  const isAvailable = (pod: Pod | undefined): unknown =>
    pod && isLive(pod) && !deleted.has(pod.metadata.uid) && isAvailableAt(view.wallMs, set, pod)
  return Array.from({ length: end - start }, (_, index) => `${set.metadata.name}-${start + index}`).filter(
    (name) => !view.states(pods, set.metadata.namespace, name).some(isAvailable),
  )
}

function orderProblem(view: ComponentView, set: StatefulSet, end: number, except?: string): ReadProblem {
  const waited = isOrdered(set) ? unavailableIn(view, set, [startOf(set), end]) : []
  const unavailable = waited.find((name) => name !== except)
  return unavailable && `did not wait for ${unavailable} to be available`
}

/** An update goes from the highest ordinal down, also with `podManagementPolicy: Parallel`. */
function updateProblem(
  view: ComponentView,
  set: StatefulSet,
  pod: Pod,
  change: ObjectChange<Pod>,
): ReadProblem {
  const limit = Number(set.spec.updateStrategy.rollingUpdate?.maxUnavailable ?? 1)
  const deleted = view.isKnown(change, changeTermOf(change)) ? knownDeletions(change, view) : undefined
  const count = unavailableIn(view, set, [ordinalOf(pod) + 1, endOf(set)], deleted).length + 1
  sometimes('limits: a StatefulSet updates several pods at once', count > 1)
  return (
    orderProblem(view, set, endOf(set), pod.metadata.name) ??
    unless(count <= limit, `is one of ${count} pods that are being updated, where maxUnavailable is ${limit}`)
  )
}

/** The recent states of the set's `currentRevision`. Undefined where it was missing or had another owner. */
function currentRevisions(
  view: ComponentView,
  { metadata, status }: StatefulSet,
): (ControllerRevision | undefined)[] {
  return view
    .states(controllerRevisions, metadata.namespace, status.currentRevision ?? '')
    .map((each) => (each && controllerOf(each)?.uid === metadata.uid ? each : undefined))
}

/**
 * Below the partition, a deleted pod must be recreated in the current revision, unless that revision is lost.
 * During faults, some recent state would excuse any revision. But a cache never moves backwards, so only the
 * states since the leader's last write of the status count.
 */
function revisionProblem(pod: Pod, view: ComponentView, change: ObjectChange<Pod>): ReadProblem {
  const term = changeTermOf(change)
  const isOwn = ({ causes }: ObjectChange<ApiObject>): boolean =>
    causes.length > 0 &&
    causes.every(
      ({ origin, outcome }) =>
        origin.author === 'statefulset-controller' && origin.term === term && outcome !== 'unknown',
    )
  const report = view.objects
    .changesOf(statefulSets)
    .findLast((each) => each.after?.metadata.uid === controllerOf(pod)?.uid && isOwn(each) && isOwn(change))
  const { currentRevision, updateRevision, collisionCount } = report?.after?.status ?? {}
  // A status that reports a collision only repeats the earlier status, and says nothing about the cache.
  const cached = currentRevision === updateRevision || collisionCount ? undefined : currentRevision
  const sets = view
    .owners(statefulSets, pod)
    .filter((set) => storeRevisionOf(set) >= storeRevisionOf(report?.before ?? set))
  return problemOfAll(sets, (set) => {
    const isUpdated = podImageOf(pod) === wantedImage(set)
    if (set.spec.updateStrategy.type === 'OnDelete' || ordinalOf(pod) >= partitionOf(set))
      return unless(isUpdated, 'was created from an outdated template')
    const name = set.status.currentRevision
    const history = view.objects.history(controllerRevisions, objectKey(set.metadata.namespace, name ?? ''))
    const isCached =
      cached &&
      name === cached &&
      history.every(({ after }) => after && controllerOf(after)?.uid === set.metadata.uid)
    return unless(
      currentRevisions(view, set).some((each) =>
        each ? revisionHashOf(pod) === name && podImageOf(pod) === imageIn(each) : isUpdated && !isCached,
      ),
      `is below the partition, but was not created from the revision ${name}`,
    )
  })
}

function identityProblem(view: ComponentView, { spec }: StatefulSet, pod: Pod): ReadProblem {
  const { namespace, name } = pod.metadata
  const claims = (spec.volumeClaimTemplates ?? []).map(({ metadata }) => `${metadata.name}-${name}`)
  return (
    unless(
      pod.spec.hostname === name && (pod.spec.subdomain ?? '') === spec.serviceName,
      'has the wrong DNS name',
    ) ??
    unless(deepEqual(volumeClaimNamesOf(pod), claims), 'has the wrong claims') ??
    unless(
      claims.every((claim) => view.states(persistentVolumeClaims, namespace, claim).some(isLive)),
      'was created before its claims',
    ) ??
    unless(
      claims.every((claim) =>
        view
          .states(persistentVolumeClaims, namespace, claim)
          .some((each) => each && controllerOf(each)?.kind !== 'Pod'),
      ),
      'has a claim that belongs to an earlier pod, and that the garbage collector will delete',
    )
  )
}

/**
 * An owner reference makes the garbage collector delete the claim, so the controller may add one only if the
 * retention policy says so.
 */
const claimOwnerRule = on(persistentVolumeClaims, ({ before, after }, view) => {
  if (!after) return 'was deleted by the StatefulSet controller'
  const owner = controllerOf(after)
  if (!owner || (before && controllerOf(before)?.uid === owner.uid)) return undefined
  const allows = (set: StatefulSet): boolean =>
    owner.kind === 'Pod'
      ? deletesClaims(set, 'whenScaled') && !wants(set, after)
      : deletesClaims(set, 'whenDeleted')
  return unless(
    view.all(statefulSets, after.metadata.namespace).some(allows),
    `was given to ${owner.kind} ${owner.name} against the retention policy`,
  )
})

function retentionProblem(objects: ObjectLog, set: StatefulSet): ReadProblem {
  const owner = deletesClaims(set, 'whenDeleted') ? set.metadata.uid : undefined
  const wrong = (set.spec.volumeClaimTemplates ?? [])
    .flatMap(({ metadata }) => podsOf(objects, set).map((pod) => `${metadata.name}-${pod.metadata.name}`))
    .find((name) => {
      const claim = objects.get(persistentVolumeClaims, objectKey(set.metadata.namespace, name))
      return !claim || controllerOf(claim)?.uid !== owner
    })
  const [doomed] = owner ? [] : ownedBy(objects.list(persistentVolumeClaims), set.metadata.uid)
  return (
    problemIf(wrong, `lacks the claim ${wrong}, or has not applied its retention policy to it`) ??
    problemIf(doomed, `still owns the claim ${doomed?.metadata.name}, which it should retain`)
  )
}

export const statefulSetInvariant: ControllerInvariant = {
  rule: 'A StatefulSet has at most one pod for each ordinal, with its own claims, and creates, updates and gracefully deletes them in order and within its partition.',
  safety: [
    ...ownershipRules(statefulSets),
    historyRule(statefulSets),
    claimOwnerRule,
    onCreate(pods, revisionProblem),
    onUpdate(statefulSets, (before, after, view) =>
      unless(
        before.status.currentRevision === after.status.currentRevision ||
          currentRevisions(view, before).includes(undefined) ||
          [after.status.updatedReplicas, after.status.readyReplicas].every(
            (count = 0) => count === desiredReplicasOf(after),
          ),
        'changed its current revision before the rollout had ended',
      ),
    ),
    onCreate(pods, (pod, view) =>
      problemOfAll(
        view.owners(statefulSets, pod),
        (set) =>
          unless(wants(set, pod), 'is beyond the replicas') ??
          orderProblem(view, set, ordinalOf(pod)) ??
          identityProblem(view, set, pod),
      ),
    ),
    onDelete(pods, (pod, view, change) => {
      const sets = view.owners(statefulSets, pod)
      const ordinal = ordinalOf(pod)
      if (sets.length === 0 || isPodTerminal(pod)) return undefined
      if (pod.spec.nodeName && !change.after?.metadata.deletionGracePeriodSeconds)
        return 'was deleted without a grace period'
      if (!sets.every((each) => wants(each, pod))) return undefined
      const isOutdated = sets.some(
        (each) =>
          (wantedImage(each) !== podImageOf(pod) || hasLostRevision(pod, each, view)) &&
          ordinal >= partitionOf(each),
      )
      if (!isOutdated) return 'was deleted, although it is wanted and up to date'
      return problemOfAll(sets, (set) => updateProblem(view, set, pod, change))
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(statefulSets).filter(isLive), (set) => {
      const owned = podsOf(objects, set)
      const wanted = desiredReplicasOf(set)
      // The claims of the workloads never bind, so a pod with claims never becomes ready.
      const hasClaims = set.spec.volumeClaimTemplates !== undefined
      const { observedGeneration, availableReplicas = 0 } = set.status
      return (
        unless(
          owned.length === wanted && owned.every((pod) => wants(set, pod) && (hasClaims || isPodReady(pod))),
          `does not have ${wanted} ready pods`,
        ) ??
        unless(
          owned.every((pod) => ordinalOf(pod) < partitionOf(set) || podImageOf(pod) === wantedImage(set)),
          'has an outdated pod',
        ) ??
        unless(
          objects.get(
            controllerRevisions,
            objectKey(set.metadata.namespace, set.status.updateRevision ?? ''),
          ),
          'lacks its revision',
        ) ??
        historyProblem(objects, set) ??
        retentionProblem(objects, set) ??
        unless(
          observedGeneration === set.metadata.generation && availableReplicas === (hasClaims ? 0 : wanted),
          'has an outdated status',
        )
      )
    }),
}
