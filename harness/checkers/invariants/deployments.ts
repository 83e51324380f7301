/**
 * The invariants of Deployments and of the autoscaler. Each `rule` says what is guaranteed. Most limits of a
 * rollout are excused while the spec keeps changing (`steadyOwner`). `invariant.ts` defines *recent*.
 */
import { deployments } from '../../../lib/api/apps/deployment.ts'
import { replicaSets } from '../../../lib/api/apps/replica-set.ts'
import { horizontalPodAutoscalers } from '../../../lib/api/autoscaling/horizontal-pod-autoscaler.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { isPodActive, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { findCondition } from '../../../lib/api/meta/conditions.ts'
import { resolveIntOrPercent } from '../../../lib/api/meta/int-or-string.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import { parseApiTime } from '../../../lib/api/meta/time.ts'
import type { Deployment, Pod, ReplicaSet } from '../../../lib/api/persisted.ts'
import type { HPAScalingRules } from '../../../lib/api/types.ts'
import type { ObjectChange } from '../../../lib/client/model/object-log.ts'
import {
  authorOf,
  changeTermOf,
  countUids,
  firstProblem,
  type ControllerInvariant,
  isLive,
  on,
  onCreate,
  onDelete,
  onUpdate,
  ownedBy,
  type ReadProblem,
  unless,
  type ComponentView,
} from './invariant.ts'
import { desiredReplicasOf, wantedImage } from './pod-owners.ts'

const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0)

const hasTimedOut = ({ status }: Deployment): boolean =>
  findCondition(status.conditions, 'Progressing')?.reason === 'ProgressDeadlineExceeded'

function isComplete(deployment: Deployment): boolean {
  const { observedGeneration, replicas = 0, updatedReplicas = 0, availableReplicas = 0 } = deployment.status
  const counts = [replicas, updatedReplicas, availableReplicas]
  return (
    observedGeneration === deployment.metadata.generation &&
    counts.every((count) => count === desiredReplicasOf(deployment))
  )
}

/**
 * The Deployment, if all recent writes of its controller belong to one rollout between two ReplicaSets. While
 * the spec keeps changing, a stale cache can lead Kubernetes' algorithm beyond its bounds.
 */
function steadyOwner(view: ComponentView, set: ReplicaSet): Deployment | undefined {
  const versions = view.owners(deployments, set)
  const first = versions[0]
  const last = versions.at(-1)
  if (!first || !last || desiredReplicasOf(first) !== desiredReplicasOf(last) || last.spec.paused)
    return undefined
  const changeCount = (last.metadata.generation ?? 0) - (first.metadata.generation ?? 0)
  const sets = ownedBy(view.all(replicaSets, set.metadata.namespace), last.metadata.uid)
  const isUndisturbed = sets.every(
    (each) =>
      isLive(each) &&
      view.objects.get(replicaSets, `${each.metadata.namespace}/${each.metadata.name}`)?.metadata.uid ===
        each.metadata.uid,
  )
  return isUndisturbed && (changeCount === 0 || (changeCount === 1 && isComplete(first))) ? last : undefined
}

/**
 * Proportional scaling takes no account of availability. It is in progress until every active ReplicaSet
 * records the Deployment's new size, which can be long after the change of the spec.
 */
function isScaling(before: ReplicaSet, after: ReplicaSet, view: ComponentView): boolean {
  const recordedSize = ({ metadata }: ReplicaSet): unknown =>
    metadata.annotations?.['deployment.kubernetes.io/desired-replicas']
  const sets = ownedBy(view.objects.list(replicaSets, after.metadata.namespace), controllerOf(after)?.uid)
  return [before, ...sets].some(
    (set) => desiredReplicasOf(set) > 0 && recordedSize(set) !== recordedSize(after),
  )
}

/**
 * Whether another leader has recently written a ReplicaSet of the same Deployment. Without fencing, which
 * client-go's leader election does not provide, a paused leader's write can arrive in its successor's term.
 * The horizon is never before the term began, so the same write of a fenced leader fails the check `fencing`.
 */
function hasRivalWrite(change: ObjectChange<ReplicaSet>, view: ComponentView): boolean {
  const ownerOf = ({ after }: typeof change): string | undefined => after && controllerOf(after)?.uid
  return view.objects
    .changesOf(replicaSets)
    .filter((each) => each.revision > view.horizon && ownerOf(each) === ownerOf(change))
    .some((each) => authorOf(each) === authorOf(change) && changeTermOf(each) !== changeTermOf(change))
}

function scalingProblem(change: ObjectChange<ReplicaSet>, view: ComponentView): ReadProblem {
  const { before: previous, after: set } = change
  if (!set) return undefined
  const deployment = steadyOwner(view, set)
  const before = previous ? desiredReplicasOf(previous) : 0
  if (!deployment || desiredReplicasOf(set) === before || hasRivalWrite(change, view)) return undefined
  const { namespace, uid } = deployment.metadata
  const wanted = desiredReplicasOf(deployment)
  const sets = ownedBy(view.objects.list(replicaSets, namespace), uid)
  const old = sets.filter((each) => wantedImage(each) !== wantedImage(deployment))
  const { type, rollingUpdate } = deployment.spec.strategy
  const isGrowing = desiredReplicasOf(set) > before
  if (type === 'Recreate') {
    // As in Kubernetes, a change of `replicas` first scales the active ReplicaSet, even an old one that was
    // adopted.
    const rivals = before > 0 ? sets.filter((each) => wantedImage(each) !== wantedImage(set)) : old
    // A rollout also waits for terminating pods, whose containers still run.
    const isRunning = (pod: Pod): boolean => (before > 0 ? isPodActive(pod) : !isPodTerminal(pod))
    // A pod that was adopted only recently may still be an orphan in the cache.
    const running = view.matchingInEveryRecentState(
      pods,
      namespace,
      (pod) => isRunning(pod) && rivals.some(({ metadata }) => metadata.uid === controllerOf(pod)?.uid),
    )
    return unless(
      !isGrowing || sum(rivals.map(desiredReplicasOf)) + running.length === 0,
      'was scaled up before the old pods were gone',
    )
  }
  const total = sum(sets.map(desiredReplicasOf))
  const limit = wanted + resolveIntOrPercent(rollingUpdate?.maxSurge ?? 0, wanted, true)
  if (isGrowing)
    return unless(total <= limit, `was scaled up to a total of ${total} replicas, where ${limit} are allowed`)
  const updated = ownedBy(view.all(replicaSets, namespace), uid).filter(
    (each) => wantedImage(each) === wantedImage(deployment),
  )
  // Only one ReplicaSet with the wanted template is current. An adopted one with the same template counts as
  // old (kubernetes#40415).
  const availableWith = ({ metadata, status }: ReplicaSet): number =>
    sum(sets.filter((each) => each.metadata.uid !== metadata.uid).map(desiredReplicasOf)) +
    (status.availableReplicas ?? 0)
  const available = Math.max(sum(old.map(desiredReplicasOf)), ...updated.map(availableWith))
  const needed = minAvailableOf(deployment)
  const isOld = wantedImage(set) !== wantedImage(deployment)
  return unless(
    !isOld || available >= needed || (previous !== undefined && isScaling(previous, set, view)),
    `was scaled down to ${available} available replicas, where the rollout must keep ${needed}`,
  )
}

/** Checks that a step of a rollout leaves enough available pods, even while the spec keeps changing. */
function availabilityProblem(before: ReplicaSet, after: ReplicaSet, view: ComponentView): ReadProblem {
  const availableOf = (set: ReplicaSet): number =>
    Math.min(desiredReplicasOf(set), set.status.availableReplicas ?? 0)
  if (availableOf(after) >= availableOf(before)) return undefined
  const { namespace, uid } = after.metadata
  const versions = view.owners(deployments, after)
  const owner = controllerOf(after)?.uid
  const isRolling =
    versions.length > 0 && versions.every(({ spec }) => !spec.paused && spec.strategy.rollingUpdate)
  if (!isRolling || isScaling(before, after, view)) return undefined
  const most = new Map<unknown, number>()
  for (const set of ownedBy(view.all(replicaSets, namespace), owner))
    most.set(set.metadata.uid, Math.max(most.get(set.metadata.uid) ?? 0, availableOf(set)))
  const left = sum([...most.set(uid, availableOf(after)).values()])
  const needed = Math.min(...versions.map(minAvailableOf))
  return unless(left >= needed, `gave up working pods, leaving ${left} where the rollout must keep ${needed}`)
}

function oldSetCountMax(deployment: Deployment, view: ComponentView): number {
  const { namespace, uid } = deployment.metadata
  const isCurrent = (set: ReplicaSet): boolean =>
    controllerOf(set)?.uid === uid && wantedImage(set) === wantedImage(deployment)
  const hasCurrent = view.matchingInEveryRecentState(replicaSets, namespace, isCurrent).length > 0
  return countUids(ownedBy(view.all(replicaSets, namespace), uid)) - Number(hasCurrent)
}

function minAvailableOf(deployment: Deployment): number {
  const wanted = desiredReplicasOf(deployment)
  return (
    wanted - resolveIntOrPercent(deployment.spec.strategy.rollingUpdate?.maxUnavailable ?? 0, wanted, false)
  )
}

export const deploymentInvariant: ControllerInvariant = {
  rule: 'A Deployment has one ReplicaSet for each template, and rolls out within maxSurge and maxUnavailable.',
  safety: [
    onCreate(replicaSets, (set, view) => {
      const isWanted = view
        .owners(deployments, set)
        .some((each) => isLive(each) && !each.spec.paused && wantedImage(each) === wantedImage(set))
      const twins = view.matchingInEveryRecentState(
        replicaSets,
        set.metadata.namespace,
        (each) =>
          isLive(each) &&
          controllerOf(each)?.uid === controllerOf(set)?.uid &&
          wantedImage(each) === wantedImage(set),
      )
      return (
        unless(isWanted, 'has a template that no active Deployment wants') ??
        unless(twins.length === 0, 'duplicates another')
      )
    }),
    on(replicaSets, (change, view) => scalingProblem(change, view)),
    onUpdate(replicaSets, availabilityProblem),
    onUpdate(deployments, (before, after, { wallMs }) => {
      const sinceMs =
        parseApiTime(findCondition(before.status.conditions, 'Progressing')?.lastUpdateTime) ?? wallMs
      const isLate = wallMs - sinceMs >= after.spec.progressDeadlineSeconds * 1000
      return unless(
        isLate || hasTimedOut(before) || !hasTimedOut(after),
        'timed out before its progress deadline',
      )
    }),
    onDelete(replicaSets, (set, view) => {
      // Of several adopted sets with the wanted template, only the oldest is current (kubernetes#40415).
      const hasOlderTwin = ownedBy(
        view.all(replicaSets, set.metadata.namespace),
        controllerOf(set)?.uid ?? '',
      ).some(
        (each) =>
          each.metadata.uid !== set.metadata.uid &&
          wantedImage(each) === wantedImage(set) &&
          each.metadata.creationTimestamp <= set.metadata.creationTimestamp,
      )
      const owners = view.owners(deployments, set)
      const isOld = hasOlderTwin || owners.some((each) => wantedImage(each) !== wantedImage(set))
      return (
        unless(
          isOld && desiredReplicasOf(set) + (set.status.replicas ?? 0) === 0,
          'was deleted while in use',
        ) ??
        unless(
          owners.some((owner) => oldSetCountMax(owner, view) > owner.spec.revisionHistoryLimit),
          'was deleted within the revisionHistoryLimit',
        )
      )
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(deployments).filter(isLive), (deployment) => {
      const { metadata, spec, status } = deployment
      if (spec.paused)
        return unless(status.observedGeneration === metadata.generation, 'has an outdated status')
      const sets = ownedBy(objects.list(replicaSets, metadata.namespace), metadata.uid)
      const old = sets.filter((set) => wantedImage(set) !== wantedImage(deployment))
      const isScaled =
        sum(sets.map(desiredReplicasOf)) === desiredReplicasOf(deployment) &&
        sum(old.map(desiredReplicasOf)) === 0
      return (
        unless(
          isScaled && isComplete(deployment) && !hasTimedOut(deployment),
          `has not rolled out: ${JSON.stringify({ ...status, conditions: undefined })}`,
        ) ?? unless(old.length <= spec.revisionHistoryLimit, 'has too many old ReplicaSets')
      )
    }),
}

/**
 * The largest step that the scaling rules allow. The workloads' only policy is a number of pods. An earlier
 * step in the other direction adds to that number, so only the first step is limited.
 */
function stepMaxOf(rules: HPAScalingRules | undefined, isFirstStep: boolean): number {
  const [policy, ...others] = rules?.policies ?? []
  if (rules?.selectPolicy === 'Disabled') return 0
  return isFirstStep && policy?.type === 'Pods' && others.length === 0 ? policy.value : Infinity
}

export const autoscalerInvariant: ControllerInvariant = {
  rule: 'An autoscaler keeps its target between minReplicas and maxReplicas.',
  safety: [
    {
      kind: undefined,
      check: ({ kind, key, before, after, causes }, view) => {
        if (!kind.scale || !before || !after) return undefined
        const replicas = desiredReplicasOf(after)
        const [direction, limit] =
          replicas > desiredReplicasOf(before)
            ? (['scaleUp', 'minReplicas'] as const)
            : (['scaleDown', 'maxReplicas'] as const)
        const steps = view.objects
          .history(kind, key)
          .filter((each) => each.causes[0]?.origin.author === causes[0]?.origin.author)
        const step = Math.abs(replicas - desiredReplicasOf(before))
        const isAllowed = view
          .all(horizontalPodAutoscalers, after.metadata.namespace)
          .some(
            ({ spec }) =>
              spec.scaleTargetRef.name === after.metadata.name &&
              replicas >= spec.minReplicas &&
              replicas <= spec.maxReplicas &&
              (step <= stepMaxOf(spec.behavior?.[direction], steps.length === 1) || replicas === spec[limit]),
          )
        return unless(isAllowed, `was scaled to ${replicas}, outside the limits of its autoscaler`)
      },
    },
  ],
}
