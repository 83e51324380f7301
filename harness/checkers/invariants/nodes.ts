/**
 * The invariants of the scheduler and of the controllers of nodes. Each `rule` says what is guaranteed.
 * `invariant.ts` says which *recent* states excuse a write. The scheduler's scores are not checked.
 */
import { leases } from '../../../lib/api/coordination/lease.ts'
import { matchesRequiredNodeAffinity } from '../../../lib/api/core/node-affinity.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { persistentVolumeClaims } from '../../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../../lib/api/core/persistent-volume.ts'
import { isPodActive, isPodReady, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { findUntoleratedTaint, isTaintTolerated, toleratesTaint } from '../../../lib/api/core/taints.ts'
import { volumeClaimNameOf, volumeClaimNamesOf } from '../../../lib/api/core/volume-claims.ts'
import { findCondition, isConditionTrue } from '../../../lib/api/meta/conditions.ts'
import { deepEqual } from '../../../lib/api/meta/json.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import type { Lease, Node, Pod } from '../../../lib/api/persisted.ts'
import { podDisruptionBudgets } from '../../../lib/api/policy/pod-disruption-budget.ts'
import { resourceClaims } from '../../../lib/api/resource/resource-claim.ts'
import type { Taint } from '../../../lib/api/types.ts'
import { keyOf } from '../../../lib/client/index.ts'
import type { ObjectChange, ObjectLog } from '../../../lib/client/model/object-log.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { outOfServiceTaint, protectedApp, silentZone, workloadZoneLabel } from './workload-names.ts'
import { allocationRules, waitsForDevices } from './devices.ts'
import {
  beginsDeletion,
  firstProblem,
  type ControllerInvariant,
  isLive,
  on,
  onDelete,
  onUpdate,
  type ReadProblem,
  changeTermOf,
  problemIf,
  unless,
  type ComponentView,
} from './invariant.ts'
import {
  crowdingProblem,
  meetsAffinity,
  assignedNodeOf,
  placementProblem,
  type Surroundings,
} from './placement.ts'

const isReady = ({ status }: Node): boolean => isConditionTrue(status.conditions, 'Ready')
export const hasKubelet = (objects: ObjectLog, name: string): boolean =>
  objects.history(leases, `kube-node-lease/${name}`).length > 0
const priorityOf = ({ spec }: Pod): number => spec.priority ?? 0
const canPreempt = (pod: Pod, victim: Pod): boolean =>
  pod.spec.preemptionPolicy !== 'Never' && priorityOf(pod) > priorityOf(victim)
const hasOtherScheduler = ({ spec }: Pod): boolean => spec.schedulerName !== 'default-scheduler'
const cordonTaint: Taint = { key: 'node.kubernetes.io/unschedulable', effect: 'NoSchedule' }

function accepts(node: Node | undefined, pod: Pod): boolean {
  const { tolerations } = pod.spec
  if (!node || (node.spec.unschedulable && !isTaintTolerated(tolerations, cordonTaint))) return false
  return (
    matchesRequiredNodeAffinity(pod, node) &&
    !findUntoleratedTaint(node.spec.taints, tolerations, ['NoSchedule', 'NoExecute'])
  )
}

/** Whether the node affinity of the pod's volumes allows the node. `at` is a revision. */
function reachesVolumes(objects: ObjectLog, pod: Pod, node: Node, at?: number): boolean {
  return volumeClaimNamesOf(pod).every((name) => {
    const claim = objects.get(persistentVolumeClaims, `${pod.metadata.namespace}/${name}`, at)
    const volume = objects.get(persistentVolumes, claim?.spec.volumeName ?? '', at)
    const nodeAffinity = {
      requiredDuringSchedulingIgnoredDuringExecution: volume?.spec.nodeAffinity?.required,
    }
    return matchesRequiredNodeAffinity({ spec: { containers: [], affinity: { nodeAffinity } } }, node)
  })
}

/**
 * Whether all claims of the pod are bound and not terminating, and the pod owns its ephemeral ones. See
 * "a pod waits for a disowned ephemeral claim" in `transcripts/exemptions.txt`.
 */
export function hasUsableClaims(objects: ObjectLog, pod: Pod): boolean {
  return (pod.spec.volumes ?? []).every((volume) => {
    const name = volumeClaimNameOf(pod, volume)
    if (name === undefined) return true
    const claim = objects.get(persistentVolumeClaims, `${pod.metadata.namespace}/${name}`)
    if (!claim || (volume.ephemeral && controllerOf(claim)?.uid !== pod.metadata.uid)) return false
    return isLive(claim) && claim.status.phase === 'Bound'
  })
}

/**
 * As in Kubernetes, a pod waits while its generated claim is terminating or has another owner.
 * See "a pod waits for a terminating device claim" in `transcripts/exemptions.txt`.
 * See "a pod waits for a disowned device claim" in `transcripts/exemptions.txt`.
 */
function hasUnusableDeviceClaim(objects: ObjectLog, { metadata, status }: Pod): boolean {
  return (status.resourceClaimStatuses ?? []).some(({ resourceClaimName }) => {
    const claim = objects.get(resourceClaims, `${metadata.namespace}/${resourceClaimName}`)
    return claim !== undefined && (!isLive(claim) || controllerOf(claim)?.uid !== metadata.uid)
  })
}

function bindingProblem(pod: Pod, view: ComponentView, change: ObjectChange<Pod>): ReadProblem {
  if (hasOtherScheduler(pod)) return 'belongs to another scheduler'
  // For a pod with claims, accept any past state of the node. The pod's binding waits until the claims are
  // bound or attached, which can be long after the node was chosen.
  const chosenAt = volumeClaimNamesOf(pod).length > 0 || waitsForDevices(pod, view) ? 0 : view.horizon
  const node = view.objects
    .states(nodes, assignedNodeOf(pod), chosenAt)
    .findLast((each) => accepts(each, pod))
  if (!node) return `was bound to ${assignedNodeOf(pod)}, which does not accept it`
  const unbound = volumeClaimNamesOf(pod).find(
    (name) =>
      !view
        .states(persistentVolumeClaims, pod.metadata.namespace, name)
        .some((claim) => claim?.spec.volumeName),
  )
  if (unbound) return `was bound before its claim ${unbound}`
  const isKnown = (other: Pod): boolean => {
    const binding = view.objects.history(pods, keyOf(other)).findLast(({ before }) => !before?.spec.nodeName)
    return binding !== undefined && view.isKnown(binding, changeTermOf(change))
  }
  if (![view.horizon, undefined].some((at) => reachesVolumes(view.objects, pod, node, at)))
    return `was bound to ${assignedNodeOf(pod)}, which cannot reach its volume`
  if (!isKnown(pod)) return undefined
  const bound = view.objects.list(pods).filter((each) => assignedNodeOf(each) !== '' && isKnown(each))
  const isOther = (each: Pod): boolean => each.metadata.uid !== pod.metadata.uid && !isPodTerminal(each)
  // Whether the scheduler may have assumed the pod on any node. It has not if the pod was bound at its first
  // attempt.
  const mayBeAssumed = (each: Pod): boolean =>
    each.status.conditions !== undefined || !bound.some(({ metadata }) => metadata.uid === each.metadata.uid)
  return placementProblem(pod, node, {
    certain: {
      nodes: view.matchingInEveryRecentState(nodes, undefined, isLive),
      pods: bound.filter(isOther),
    },
    possible: {
      nodes: view.all(nodes),
      pods: view
        .all(pods)
        .filter((each) => isOther(each) && (assignedNodeOf(each) !== '' || mayBeAssumed(each))),
    },
  })
}

/** In a cluster at rest, whether the pod fits on the node as it is, or after a preemption. */
function fits(objects: ObjectLog, pod: Pod, node: Node): boolean {
  const among = (others: readonly Pod[]): Surroundings => {
    const seen = { nodes: objects.list(nodes), pods: others }
    return { certain: seen, possible: seen }
  }
  const bound = objects.list(pods).filter((each) => assignedNodeOf(each) !== '' && isPodActive(each))
  const staying = bound.filter(
    (each) => assignedNodeOf(each) !== node.metadata.name || !canPreempt(pod, each),
  )
  return (
    accepts(node, pod) &&
    reachesVolumes(objects, pod, node) &&
    meetsAffinity(pod, node, among(bound)) &&
    [bound, staying].some((others) => !placementProblem(pod, node, among(others)))
  )
}

/**
 * Checks that a pod that a budget protects is preempted only if removing the unprotected pods cannot make
 * enough room.
 */
function budgetProblem(victim: Pod, view: ComponentView): ReadProblem {
  const isProtected = ({ metadata }: Pod): boolean => metadata.labels?.['app'] === protectedApp
  const budgets = view.matchingInEveryRecentState(podDisruptionBudgets, victim.metadata.namespace, isLive)
  if (!isProtected(victim) || budgets.length === 0) return undefined
  // Pending pods count too, because one may be assumed on the node, or nominated for it.
  const staying = view
    .all(pods)
    .filter(
      (pod) =>
        ['', assignedNodeOf(victim)].includes(assignedNodeOf(pod)) && (isProtected(pod) || pod.spec.priority),
    )
  const distinct = new Map(staying.map((pod) => [pod.metadata.uid, pod]))
  return unless(
    crowdingProblem(view.objects.get(nodes, assignedNodeOf(victim)), [...distinct.values()]),
    'was preempted against its budget, although other victims would have been enough',
  )
}

export const schedulerInvariant: ControllerInvariant = {
  rule: 'A pod is bound to a node that has room for it and meets its constraints, and is preempted only for a pod of higher priority.',
  safety: [
    ...allocationRules,
    onUpdate(pods, (before, after, view, change) =>
      assignedNodeOf(before) === assignedNodeOf(after) ? undefined : bindingProblem(after, view, change),
    ),
    onUpdate(pods, (before, { status }) =>
      unless(
        assignedNodeOf(before) === '' ||
          !status.nominatedNodeName ||
          status.nominatedNodeName === before.status.nominatedNodeName,
        'was nominated after it was bound',
      ),
    ),
    onDelete(pods, budgetProblem),
    onDelete(pods, (victim, view) =>
      unless(
        view.all(pods).some((pod) => assignedNodeOf(pod) === '' && canPreempt(pod, victim)),
        'was preempted for no pod of higher priority',
      ),
    ),
  ],
  findPendingWork: (objects) => {
    const active = objects.list(pods).filter(isPodActive)
    return firstProblem(active, (pod) => {
      if (
        assignedNodeOf(pod) !== '' ||
        pod.spec.schedulingGates?.length ||
        hasUnusableDeviceClaim(objects, pod)
      )
        return undefined
      if (hasOtherScheduler(pod)) return undefined
      const condition = findCondition(pod.status.conditions, 'PodScheduled')
      if (!condition) return 'does not say why it is pending'
      if (condition.reason === 'SchedulerError') return 'has not been tried again after an error'
      if (!hasUsableClaims(objects, pod)) return undefined
      const free = objects.list(nodes).find((node) => fits(objects, pod, node))
      return problemIf(free, `is not scheduled, but fits on ${free?.metadata.name}`)
    })
  },
}

const userTaints = ({ spec }: Node): readonly Taint[] =>
  (spec.taints ?? []).filter(({ key }) => !key.startsWith('node.kubernetes.io/'))
const hasTaint = ({ spec }: Node, name: string): boolean =>
  Boolean(spec.taints?.some(({ key }) => key === `node.kubernetes.io/${name}`))
/** Only a new `renewTime` is a heartbeat. Another edit of the Lease, or its deletion, is not. */
const isRenewal = ({ before, after }: ObjectChange<Lease>): boolean =>
  after !== undefined && after.spec.renewTime !== before?.spec.renewTime
/** The grace period of 50 s, less the rounding of clocks. */
const silenceMsMin = 49_000

/** How long the controller may take to notice a change. It checks all nodes every five seconds. */
const noticeMsMax = 6000
/** The least time between two evictions. A zone's rate is one node in ten seconds. */
const evictionGapMsMin = 9000

/** The taints that follow from the Ready condition, as `name:effect`. */
function healthTaints(node: Node | undefined): string[] {
  return (node?.spec.taints ?? [])
    .map(({ key, effect }) => {
      const [, name] = /^node\.kubernetes\.io\/(unreachable|not-ready)$/.exec(key) ?? []
      return name ? `${name}:${effect}` : undefined
    })
    .filter(isDefined)
    .sort()
}

/**
 * Whether the change taints the node for eviction. The time of such a change is reliable, because a node
 * becomes unreachable long after the faults that delay single requests have ended.
 */
function beginsEviction({ before, after }: ObjectChange<Node>): boolean {
  return (
    healthTaints(after).includes('unreachable:NoExecute') &&
    !healthTaints(before).some((taint) => taint.endsWith(':NoExecute'))
  )
}

function evictionProblem(change: ObjectChange<Node>, { objects }: ComponentView): ReadProblem {
  const isSilent = ({ after }: ObjectChange<Node>): boolean =>
    after?.metadata.labels?.[workloadZoneLabel] === silentZone
  const previous = objects
    .changesOf(nodes)
    .findLast(
      (each) =>
        each !== change &&
        beginsEviction(each) &&
        isSilent(each) &&
        changeTermOf(each) === changeTermOf(change),
    )
  const isTooSoon = isSilent(change) && previous && change.atMs - previous.atMs < evictionGapMsMin
  return (
    unless(
      objects.versions(nodes, undefined, objects.revisionAt(change.atMs - noticeMsMax)).some(isReady),
      'was tainted for eviction while all nodes are down',
    ) ?? problemIf(isTooSoon, `was tainted for eviction too soon after ${previous?.key}`)
  )
}

/** Describes what the node controller has yet to do for a node that never sends a heartbeat. */
function silenceProblem(node: Node, objects: ObjectLog): ReadProblem {
  const ready = objects
    .list(pods)
    .find((pod) => assignedNodeOf(pod) === node.metadata.name && isPodReady(pod))
  return (
    unless(
      findCondition(node.status.conditions, 'Ready')?.status === 'Unknown',
      'is silent, but not Unknown',
    ) ??
    unless(
      deepEqual(healthTaints(node), ['unreachable:NoExecute', 'unreachable:NoSchedule']),
      `is unreachable, but has the taints [${healthTaints(node)}]`,
    ) ??
    problemIf(ready, `is unreachable, but its pod ${ready?.metadata.name} is ready`)
  )
}

export const nodeLifecycleInvariant: ControllerInvariant = {
  rule: 'A node is marked and tainted as unreachable only after its grace period, and evictions keep to their rate.',
  safety: [
    on(nodes, (change, view) => (beginsEviction(change) ? evictionProblem(change, view) : undefined)),
    onUpdate(pods, (before, after, view) =>
      problemIf(
        isPodReady(before) !== isPodReady(after) &&
          view.states(nodes, undefined, assignedNodeOf(after)).every((node) => node && isReady(node)),
        'changed its readiness, although its node is ready',
      ),
    ),
    onUpdate(nodes, (before, after, view, { key, atMs }) => {
      const renewals = [
        ...view.objects.history(leases, `kube-node-lease/${key}`).filter(isRenewal),
        ...view.objects.history(nodes, key).slice(0, 1),
      ]
      const lastSeenMs = Math.max(
        0,
        ...renewals.filter(({ revision }) => revision <= view.horizon).map((change) => change.atMs),
      )
      const isNewlyTainted = ['unreachable', 'not-ready'].some(
        (name) => hasTaint(after, name) && !hasTaint(before, name),
      )
      return (
        unless(
          !isReady(before) || isReady(after) || atMs - lastSeenMs >= silenceMsMin,
          'was marked unreachable within its grace period',
        ) ??
        problemIf(isNewlyTainted && isReady(after), 'was tainted while ready') ??
        unless(deepEqual(userTaints(before), userTaints(after)), "lost a user's taint")
      )
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(nodes), (node) =>
      !hasKubelet(objects, node.metadata.name)
        ? silenceProblem(node, objects)
        : unless(
            isReady(node) &&
              healthTaints(node).length === 0 &&
              hasTaint(node, 'unschedulable') === Boolean(node.spec.unschedulable),
            'is not ready, or has the wrong taints',
          ),
    ),
}

/** How long the pod may stay on the node. */
function toleratedMs(node: Node | undefined, { spec }: Pod): number {
  const limits = (node?.spec.taints ?? [])
    .filter(({ effect }) => effect === 'NoExecute')
    .map((taint) => {
      const matching = (spec.tolerations ?? []).filter((toleration) => toleratesTaint(toleration, taint))
      return matching.length === 0
        ? 0
        : Math.min(...matching.map(({ tolerationSeconds }) => tolerationSeconds ?? Infinity))
    })
  return Math.min(...limits) * 1000
}

export const taintEvictionInvariant: ControllerInvariant = {
  rule: 'A pod is evicted from a node with a NoExecute taint when it no longer tolerates that taint, and not before.',
  safety: [
    onDelete(pods, (pod, view, { key, atMs }) => {
      const history = view.objects
        .history(pods, key)
        .filter(({ after }) => after?.metadata.uid === pod.metadata.uid)
      if (!history.some(({ after }) => isConditionTrue(after?.status.conditions, 'DisruptionTarget')))
        return 'was evicted without the condition DisruptionTarget'
      const limitMs = Math.min(
        ...view.states(nodes, undefined, assignedNodeOf(pod)).map((node) => toleratedMs(node, pod)),
      )
      const tainted = view.objects
        .history(nodes, assignedNodeOf(pod))
        .find(({ after }) => toleratedMs(after, pod) < Infinity)
      // Allow one second, because timestamps are rounded down to seconds.
      return unless(
        atMs - Math.max(tainted?.atMs ?? atMs, history[0]?.atMs ?? 0) >= limitMs - 1000,
        'was evicted while it tolerated the taints of its node',
      )
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(pods).filter(isLive), (pod) =>
      unless(toleratedMs(objects.get(nodes, assignedNodeOf(pod)), pod) === Infinity, 'is on a tainted node'),
    ),
}

const quarantineMs = 40_000

const isShutDown = (node: Node | undefined): boolean =>
  node !== undefined &&
  !isReady(node) &&
  Boolean(node.spec.taints?.some(({ key }) => key === outOfServiceTaint))

function abandonmentProblem(pod: Pod, view: ComponentView, atMs: number): ReadProblem {
  if (assignedNodeOf(pod) === '')
    return problemIf(isLive(pod), 'was collected, although it can still be scheduled')
  const states = view.states(nodes, undefined, assignedNodeOf(pod))
  if (!isLive(pod) && states.some(isShutDown)) return undefined
  // The collector acts only after a node has been missing for `quarantineMs`. That quarantine cannot begin
  // before a pod names the node.
  const first = view.objects
    .changesOf(pods)
    .find(({ after }) => after && assignedNodeOf(after) === assignedNodeOf(pod))
  const quarantineEndMs = (first?.atMs ?? atMs) + quarantineMs
  // A live read must follow the quarantine, so no stale cache excuses a Node that has existed since then.
  const readFrom = Math.max(view.horizon, view.objects.revisionAt(quarantineEndMs))
  const wasAbsent = view.objects.states(nodes, assignedNodeOf(pod), readFrom).includes(undefined)
  return (
    unless(wasAbsent, 'was collected, although its node exists') ??
    unless(atMs >= quarantineEndMs, 'was collected during the quarantine of its node')
  )
}

export const podCollectorInvariant: ControllerInvariant = {
  rule: 'A pod is collected only if it can no longer run, and is marked as Failed first.',
  safety: [
    on(pods, ({ before, atMs }, view) => before && abandonmentProblem(before, view, atMs)),
    on(pods, (change) => {
      const { before, after } = change
      const isDeleted = !after || beginsDeletion(change)
      return problemIf(
        before && isDeleted && !isPodTerminal(before),
        'was collected before it was marked Failed',
      )
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(pods), (pod) => {
      const node = objects.get(nodes, assignedNodeOf(pod))
      return (
        unless(assignedNodeOf(pod) === '' || node, 'is on a missing node') ??
        problemIf(!isLive(pod) && isShutDown(node), 'is terminating on a node that is out of service')
      )
    }),
}

export const nodeIpamInvariant: ControllerInvariant = {
  rule: 'Each node has a pod CIDR that no other node has.',
  safety: [
    onUpdate(nodes, (before, after, view, change) => {
      const range = after.spec.podCIDR
      if (before.spec.podCIDR === range || !view.isKnown(change, changeTermOf(change))) return undefined
      const holders = view.objects.list(nodes).filter((node) => {
        const allocation = view.objects
          .history(nodes, keyOf(node))
          .findLast((each) => !each.before?.spec.podCIDR)
        return node.spec.podCIDR === range && allocation && view.isKnown(allocation, changeTermOf(change))
      })
      return unless(holders.length <= 1, `shares the pod CIDR ${range}`)
    }),
  ],
}

const ttlOf = ({ metadata }: Node): string | undefined =>
  metadata.annotations?.['node.alpha.kubernetes.io/ttl']

export const nodeTtlInvariant: ControllerInvariant = {
  rule: "Each node has the TTL annotation that suits the cluster's size.",
  safety: [
    onUpdate(nodes, (before, after) =>
      unless(
        ttlOf(after) === '0' && deepEqual(before.spec, after.spec),
        'has the wrong TTL for a small cluster',
      ),
    ),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(nodes), (node) => unless(ttlOf(node), 'has no TTL')),
}
