/** The invariants of ReplicaSets, ReplicationControllers, StatefulSets and DaemonSets. */
import { controllerRevisions } from '../../api/apps/controller-revision.ts'
import { daemonSets, templateGeneration } from '../../api/apps/daemon-set.ts'
import { replicaSets } from '../../api/apps/replica-set.ts'
import { statefulSets } from '../../api/apps/stateful-set.ts'
import { nodes } from '../../api/core/node.ts'
import { isPodActive, isPodReady, isPodTerminal } from '../../api/core/pod-conditions.ts'
import { pods } from '../../api/core/pod.ts'
import { replicationControllers } from '../../api/core/replication-controller.ts'
import { resourceQuotas } from '../../api/core/resource-quota.ts'
import { findUntoleratedTaint } from '../../api/core/taints.ts'
import type { Kind } from '../../api/kind.ts'
import { deepEqual, trusted, valueAt } from '../../api/meta/json.ts'
import { controllerOf } from '../../api/meta/owner.ts'
import { matchesLabels, selectorFromLabels } from '../../api/meta/selector.ts'
import type { Persisted } from '../../api/persisted.ts'
import type { DaemonSet, Node, Pod, PodTemplateSpec, ReplicaSet, StatefulSet } from '../../api/types.ts'
import { type ApiObject, keyOf, objectKey } from '../../client/index.ts'
import type { ObjectChange, ObjectLog } from '../../client/model/object-log.ts'
import {
  beginsDeletion,
  countUids,
  firstProblem,
  type Invariant,
  isLive,
  onCreate,
  onDelete,
  onUpdate,
  ownedBy,
  type Problem,
  type Rule,
  termOf,
  unless,
  type View,
} from './invariant.ts'

interface Templated {
  readonly spec?: { readonly template?: PodTemplateSpec | undefined } | undefined
}

export const imageOf = (pod: Pick<Pod, 'spec'> | undefined): string | undefined =>
  pod?.spec?.containers[0]?.image
export const wantedImage = ({ spec }: Templated): string | undefined => imageOf(spec?.template)
export const replicasOf = (owner: ApiObject): number => Number(valueAt(owner, ['spec', 'replicas']) ?? 1)

/** Every workload selects exactly the labels of its template. */
function selects({ spec }: Templated, pod: Pod): boolean {
  return matchesLabels(selectorFromLabels(spec?.template?.metadata?.labels), pod.metadata.labels)
}

export function podsOf(objects: ObjectLog, { metadata }: ApiObject): Pod[] {
  return ownedBy(objects.list(pods, metadata.namespace), metadata.uid)
}

/**
 * A controller must not create a pod while `limit` pods that it knows of are active, however stale its cache.
 * Each creation that it could not account for, because the response was lost or another leader or a user made
 * it, can satisfy one of its expectations early, and raises the limit by one.
 */
export function surplusProblem(
  change: ObjectChange<Pod>,
  view: View,
  limit: number,
  counts: (pod: Persisted<Pod>) => boolean = () => true,
): Problem {
  const term = termOf(change)
  const uid = change.after && controllerOf(change.after)?.uid
  const creations = view.objects
    .changesOf(pods)
    .filter(
      ({ before, after }) =>
        after && controllerOf(after)?.uid === uid && (!before || controllerOf(before)?.uid !== uid),
    )
  const isKnown = (each: ObjectChange<Pod>): boolean =>
    each.revision <= (term?.startRevision ?? 0) || (!each.before && view.isKnown(each, term))
  const known = creations.filter(isKnown).flatMap(({ key, after }) => {
    const now = view.objects.get(pods, key)
    const isCounted = now && now.metadata.uid === after?.metadata.uid && controllerOf(now)?.uid === uid
    return isCounted && isPodActive(now) && counts(now) ? [now] : []
  })
  const allowance = creations.filter((each) => !isKnown(each)).length
  const count = countUids(known)
  return unless(
    !isKnown(change) || count <= limit + allowance,
    `is one of ${count} active pods, where ${limit} are wanted`,
  )
}

/** An adoption follows a live read of the owner, so the owner was live after the pod became an orphan. */
function adoptionProblem<T extends ApiObject>(
  kind: Kind<T>,
  pod: Persisted<Pod>,
  objects: ObjectLog,
): Problem {
  const owner = controllerOf(pod)
  const orphaning = objects
    .history(pods, keyOf(pod))
    .find(({ after }) => after?.metadata.uid === pod.metadata.uid && !controllerOf(after))
  const states = objects.states(
    kind,
    objectKey(pod.metadata.namespace, owner?.name ?? ''),
    orphaning?.revision ?? 0,
  )
  return unless(
    !owner || states.some((state) => isLive(state) && state?.metadata.uid === owner.uid),
    'was adopted by an owner that was deleted before',
  )
}

/** What holds for every controller that adopts and releases pods. */
export function ownershipRules<T extends ApiObject & Templated>(kind: Kind<T>): readonly Rule[] {
  return [
    onCreate(pods, (pod, view) =>
      unless(view.owners(kind, pod).some(isLive), 'was created for an owner that is being deleted'),
    ),
    onCreate(controllerRevisions, (revision, view) =>
      unless(view.owners(kind, revision).some(isLive), 'was created for an owner that is being deleted'),
    ),
    onDelete(pods, (pod, view) =>
      unless(
        view.versionsOf(pods, pod).some((version) => view.owners(kind, version).length > 0),
        `was deleted, but belongs to no ${kind.kind}`,
      ),
    ),
    onUpdate(pods, (before, after, view) => {
      const [had, has] = [controllerOf(before), controllerOf(after)]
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
      return unless(
        ready <= Math.max(countUids(seen.filter(isPodReady)), reported(before, fields)),
        `reports ${ready} ready pods, which it never had`,
      )
    }),
  ]
}

function replicaInvariant(kind: Kind<ReplicaSet>): Invariant {
  return {
    safety: [
      ...ownershipRules(kind),
      onCreate(pods, (pod, view, change) => {
        const owners = view.owners(kind, pod)
        // The controller does not count a pod that it is about to release.
        const isSelected = (each: Persisted<Pod>): boolean =>
          view.versionsOf(pods, each).every((version) => owners.every((owner) => selects(owner, version)))
        return surplusProblem(change, view, Math.max(...owners.map(replicasOf)), isSelected)
      }),
      onDelete(pods, (pod, view, change) => {
        const wanted = Math.min(...view.owners(kind, pod).map(replicasOf))
        if (
          wanted === Infinity ||
          view.versionsOf(pods, pod).some((version) => controllerOf(version)?.uid !== controllerOf(pod)?.uid)
        )
          return undefined
        // Controllers share a leader, but learn of each other's writes only from the cache.
        const author = change.causes[0]?.origin.author
        const isKnown = (each: ObjectChange<Pod>): boolean =>
          each.causes[0]?.origin.author === author
            ? view.isKnown(each, termOf(change))
            : each.revision <= view.horizon
        const deleted = view.objects
          .changesOf(pods)
          .filter((each) => each === change || (beginsDeletion(each) && isKnown(each)))
          .map(({ before }) => before?.metadata.uid)
        const seen = ownedBy(view.all(pods, pod.metadata.namespace), controllerOf(pod)?.uid).filter(
          isPodActive,
        )
        const left = countUids(seen.filter(({ metadata }) => !deleted.includes(metadata.uid)))
        return unless(
          left >= wanted || !view.isKnown(change, termOf(change)),
          `was deleted, which leaves ${left} of ${wanted} pods`,
        )
      }),
    ],
    findWork: (objects) =>
      firstProblem(objects.list(kind).filter(isLive), (set) => {
        const { namespace, generation } = set.metadata
        const active = podsOf(objects, set).filter(isPodActive)
        const isFull = objects
          .list(resourceQuotas, namespace)
          .some(({ status }) => Number(status?.used?.['pods']) >= Number(status?.hard?.['pods']))
        const ready = active.filter(isPodReady).length
        const {
          replicas = 0,
          readyReplicas = 0,
          availableReplicas = 0,
          observedGeneration,
        } = set.status ?? {}
        const orphan = objects
          .list(pods, namespace)
          .find((pod) => isPodActive(pod) && !controllerOf(pod) && selects(set, pod))
        return (
          unless(
            active.length === replicasOf(set) || (isFull && active.length < replicasOf(set)),
            `has ${active.length} of ${replicasOf(set)} pods`,
          ) ??
          unless(!orphan && active.every((pod) => selects(set, pod)), 'has a pod to adopt or release') ??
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

export const replicaSetInvariant: Invariant = replicaInvariant(replicaSets)
export const replicationControllerInvariant: Invariant = replicaInvariant(trusted(replicationControllers))

const ordinalOf = ({ metadata }: Pod): number => Number(metadata.name?.split('-').at(-1))
const isOrdered = ({ spec }: StatefulSet): boolean => spec?.podManagementPolicy !== 'Parallel'

/** The first ordinal that the rolling update replaces. */
function partitionOf({ spec }: StatefulSet): number {
  return spec?.updateStrategy?.type === 'OnDelete'
    ? Infinity
    : (spec?.updateStrategy?.rollingUpdate?.partition ?? 0)
}

function unreadyProblem(view: View, set: StatefulSet, count: number, except?: number): Problem {
  const { namespace, name } = set.metadata
  const unready = Array.from({ length: count }, (_, ordinal) => ordinal).find(
    (ordinal) =>
      ordinal !== except &&
      !view
        .states(pods, namespace, `${name}-${ordinal}`)
        .some((pod) => pod && isLive(pod) && isPodReady(pod)),
  )
  return unless(unready === undefined, `did not wait for ${name}-${unready} to be ready`)
}

/**
 * As in Kubernetes, a revision that is created again after a collision has a new hash, and rolls out.
 * See "a StatefulSet rolls out after a hash collision" in `transcripts/exemptions.txt`.
 */
function hasLostRevision({ metadata }: Pod, set: StatefulSet | DaemonSet, view: View): boolean {
  const hash = metadata.labels?.['controller-revision-hash'] ?? ''
  const isLost = view.objects
    .changesOf(controllerRevisions)
    .some(({ key, after }) => !after && key.endsWith(hash))
  // A successor of the same name adopts the revision, but not the count.
  // See "a successor rolls out after a hash collision" in `transcripts/exemptions.txt`.
  const versions = [statefulSets, daemonSets].flatMap((kind) =>
    view.objects.history<ApiObject>(kind, objectKey(metadata.namespace, set.metadata?.name ?? '')),
  )
  return isLost && versions.some(({ after }) => valueAt(after, ['status', 'collisionCount']))
}

export const statefulSetInvariant: Invariant = {
  safety: [
    ...ownershipRules(statefulSets),
    onCreate(pods, (pod, view) => {
      const set = view.owners(statefulSets, pod).find((each) => ordinalOf(pod) < replicasOf(each))
      if (!set) return 'is beyond the replicas'
      return isOrdered(set) ? unreadyProblem(view, set, ordinalOf(pod)) : undefined
    }),
    onDelete(pods, (pod, view, { after }) => {
      const sets = view.owners(statefulSets, pod)
      const [set] = sets
      const ordinal = ordinalOf(pod)
      if (!set || isPodTerminal(pod)) return undefined
      if (pod.spec?.nodeName && !after?.metadata.deletionGracePeriodSeconds)
        return 'was deleted without a grace period'
      if (sets.some((each) => ordinal >= replicasOf(each))) return undefined
      const isOutdated = sets.some(
        (each) =>
          (wantedImage(each) !== imageOf(pod) || hasLostRevision(pod, each, view)) &&
          ordinal >= partitionOf(each),
      )
      if (!isOutdated) return 'was deleted, although it is wanted and up to date'
      return isOrdered(set)
        ? unreadyProblem(view, set, Math.min(...sets.map(replicasOf)), ordinal)
        : undefined
    }),
  ],
  findWork: (objects) =>
    firstProblem(objects.list(statefulSets).filter(isLive), (set) => {
      const owned = podsOf(objects, set)
      const wanted = replicasOf(set)
      const { observedGeneration, availableReplicas = 0 } = set.status ?? {}
      return (
        unless(
          owned.length === wanted && owned.every((pod) => ordinalOf(pod) < wanted && isPodReady(pod)),
          `does not have ${wanted} ready pods`,
        ) ??
        unless(
          owned.every((pod) => ordinalOf(pod) < partitionOf(set) || imageOf(pod) === wantedImage(set)),
          'has an outdated pod',
        ) ??
        unless(
          objects.get(
            controllerRevisions,
            objectKey(set.metadata.namespace, set.status?.updateRevision ?? ''),
          ),
          'lacks its revision',
        ) ??
        unless(
          observedGeneration === set.metadata.generation && availableReplicas === wanted,
          'has an outdated status',
        )
      )
    }),
}

function targetOf({ spec }: Pod): string {
  const [term] =
    spec?.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? []
  return term?.matchFields?.[0]?.values?.[0] ?? ''
}

/** Daemons tolerate the taints of node conditions, and no others. */
function isEligible({ spec }: DaemonSet, node: Node | undefined, effects: readonly string[]): boolean {
  const isTolerated = (key: string, effect: string): boolean =>
    key === 'node.kubernetes.io/unschedulable' ||
    (key.startsWith('node.kubernetes.io/') && effect === 'NoExecute')
  const taints = node?.spec?.taints?.filter(({ key, effect }) => !isTolerated(key, effect))
  const selector = selectorFromLabels(spec?.template.spec?.nodeSelector)
  return (
    node !== undefined &&
    matchesLabels(selector, node.metadata.labels) &&
    !findUntoleratedTaint(taints, [], effects)
  )
}

const surgeOf = ({ spec }: DaemonSet): number => Number(spec?.updateStrategy?.rollingUpdate?.maxSurge ?? 0)

/**
 * Such a pod counts as current whatever its hash. See "a DaemonSet keeps its pods after a hash collision" and
 * "a DaemonSet keeps an adopted pod of its template generation" in `transcripts/exemptions.txt`.
 */
function hasGeneration({ metadata }: Pod, set: DaemonSet): boolean {
  return metadata.labels?.['pod-template-generation'] === set.metadata.annotations?.[templateGeneration]
}

export const daemonSetInvariant: Invariant = {
  safety: [
    ...ownershipRules(daemonSets),
    onCreate(pods, (pod, view, change) => {
      const sets = view.owners(daemonSets, pod)
      const states = view.states(nodes, undefined, targetOf(pod))
      return (
        unless(
          sets.some((set) => states.some((node) => isEligible(set, node, ['NoSchedule', 'NoExecute']))),
          'is for a node that is not eligible',
        ) ??
        surplusProblem(
          change,
          view,
          1 + Math.max(...sets.map(surgeOf)),
          (each) => targetOf(each) === targetOf(pod),
        )
      )
    }),
    onDelete(pods, (pod, view) => {
      const sets = view.owners(daemonSets, pod)
      const states = view.states(nodes, undefined, targetOf(pod))
      const siblings = ownedBy(view.all(pods, pod.metadata.namespace), controllerOf(pod)?.uid).filter(
        isPodActive,
      )
      const isDoubled = countUids(siblings.filter((each) => targetOf(each) === targetOf(pod))) > 1
      const isMisplaced = sets.some((set) => states.some((node) => !isEligible(set, node, ['NoExecute'])))
      if (sets.length === 0 || isPodTerminal(pod) || isDoubled || isMisplaced) return undefined
      const isAvailable = view.versionsOf(pods, pod).every(isPodReady)
      return (
        unless(
          // A pod that was adopted from an earlier DaemonSet can differ in its node selector.
          sets.some(
            (set) =>
              !hasGeneration(pod, set) &&
              (wantedImage(set) !== imageOf(pod) ||
                hasLostRevision(pod, set, view) ||
                !deepEqual(set.spec?.template.spec?.nodeSelector, pod.spec?.nodeSelector)),
          ),
          'was deleted, although it is wanted and up to date',
        ) ??
        // A node that takes no new pod cannot have a replacement.
        unless(
          !isAvailable ||
            sets.some(
              (set) => surgeOf(set) === 0 || states.some((node) => !isEligible(set, node, ['NoSchedule'])),
            ),
          'was deleted before it had a replacement',
        )
      )
    }),
  ],
  findWork: (objects) =>
    firstProblem(objects.list(daemonSets).filter(isLive), (set) => {
      const owned = podsOf(objects, set)
      const wanted = objects.list(nodes).filter((node) => isEligible(set, node, ['NoSchedule', 'NoExecute']))
      const isServed = ({ metadata }: Node): boolean => {
        const here = owned.filter((pod) => targetOf(pod) === metadata.name)
        return (
          here.length === 1 &&
          here.every(
            (pod) => isPodReady(pod) && (imageOf(pod) === wantedImage(set) || hasGeneration(pod, set)),
          )
        )
      }
      const { observedGeneration, numberAvailable = 0, numberMisscheduled } = set.status ?? {}
      return (
        unless(wanted.every(isServed), 'lacks a current pod on a node') ??
        unless(
          owned.every((pod) => isEligible(set, objects.get(nodes, targetOf(pod)), ['NoExecute'])),
          'has a pod on a node that is not eligible',
        ) ??
        unless(
          observedGeneration === set.metadata.generation &&
            numberAvailable === wanted.length &&
            numberMisscheduled === owned.length - wanted.length,
          'has an outdated status',
        )
      )
    }),
}
