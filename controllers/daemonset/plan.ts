/**
 * Computes the next actions for a DaemonSet: one pod of the current revision on each eligible node. Pure.
 *
 * In a rolling update without surge, unavailable old pods are deleted immediately, and available ones while
 * fewer than maxUnavailable nodes lack an available pod. With surge, new pods are created first on up to
 * maxSurge nodes, and each old pod is deleted once its replacement is available. An unavailable old pod is
 * replaced regardless of that limit.
 * Source: Kubernetes pkg/controller/daemon/daemon_controller.go, update.go.
 */
import { templateGeneration } from '../../lib/api/apps/daemon-set.ts'
import {
  isPodAvailable,
  isPodReady,
  isPodScheduled,
  isPodTerminal,
  isPodTerminating,
} from '../../lib/api/core/pod-conditions.ts'
import { resolveIntOrPercent } from '../../lib/api/meta/int-or-string.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { DaemonSet, Node, Pod } from '../../lib/api/persisted.ts'
import type { DaemonSetStatus } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { byNameAndUid, compareTexts } from '../framework/adoption.ts'
import { podBurstMax } from '../framework/pod-control.ts'
import { revisionHashLabel } from '../framework/revisions.ts'
import { fitOf, generationLabel, type NodeFit, targetNode } from './node-fit.ts'

export interface ObservedDaemonSet {
  readonly set: DaemonSet
  readonly nodes: readonly Node[]
  /** The pods that the DaemonSet controls, including terminating ones. */
  readonly pods: readonly Pod[]
  /** The hash of the current revision. */
  readonly hash: string
  readonly nowMs: number
  /** Whether the backoff for replacing a failed pod on this node has expired. */
  readonly mayReplaceFailed: (nodeName: string) => boolean
}

export interface DaemonSetPlan {
  /** The nodes that need a new pod. */
  readonly create: readonly string[]
  readonly delete: readonly Pod[]
  /** The failed pods to delete, and their nodes. */
  readonly failed: readonly { readonly pod: Pod; readonly nodeName: string }[]
  readonly status: DaemonSetStatus
}

interface NodeView {
  readonly nodeName: string
  readonly fit: NodeFit
  /** Non-terminating pods, oldest first. */
  readonly pods: readonly Pod[]
  /**
   * The pod that represents the node in the status. During a surge, that is the old pod for as long as it
   * exists.
   */
  readonly oldest: Pod | undefined
}

export function planDaemonSet(observed: ObservedDaemonSet): DaemonSetPlan {
  const views = viewsOf(observed)
  const known = new Set(views.map(({ nodeName }) => nodeName))
  const stray = observed.pods.filter(
    (pod) => !isPodTerminating(pod) && !pod.spec.nodeName && !known.has(targetNode(pod) ?? ''),
  )
  const status = statusOf(observed, views)
  if (observed.set.metadata.deletionTimestamp !== undefined) return { ...none, status: observed.set.status }
  const managed = views.map((view) => manageNode(observed, view))
  // A rollout goes on only once every node has the right number of pods.
  const isRepairing = managed.some((each) => each.create.length + each.delete.length > 0)
  const update =
    isRepairing || observed.set.spec.updateStrategy.type === 'OnDelete'
      ? none
      : rollingUpdate(observed, views)
  const failed = managed.flatMap(({ failed: list }) => list)
  const toDelete = new Set([...managed.flatMap((each) => each.delete), ...stray, ...update.delete])
  const create = new Set([...managed.flatMap((each) => each.create), ...update.create])
  return {
    create: [...create].slice(0, podBurstMax),
    delete: [...toDelete].slice(0, podBurstMax),
    failed,
    status,
  }
}

interface NodePlan {
  readonly create: readonly string[]
  readonly delete: readonly Pod[]
  readonly failed: DaemonSetPlan['failed']
}

const none: NodePlan = { create: [], delete: [], failed: [] }

function viewsOf(observed: ObservedDaemonSet): readonly NodeView[] {
  const { set, nodes, pods } = observed
  const byNode = new Map<string, Pod[]>()
  for (const pod of pods) {
    if (isPodTerminal(pod) && isPodTerminating(pod)) continue
    const name = targetNode(pod)
    if (name !== undefined) byNode.set(name, [...(byNode.get(name) ?? []), pod])
  }
  return [...nodes].sort(byNameAndUid).map((node) => {
    const nodeName = node.metadata.name
    const here = (byNode.get(nodeName) ?? []).sort((a, b) => byAge(observed, a, b))
    return {
      nodeName,
      fit: fitOf(set, node),
      pods: here.filter((pod) => !isPodTerminating(pod)),
      oldest: here[0],
    }
  })
}

/**
 * Sorts scheduled pods first, and then the oldest first. Among pods that were created in the same second, an
 * outdated pod counts as older.
 */
function byAge(observed: ObservedDaemonSet, a: Pod, b: Pod): number {
  const difference =
    (parseApiTime(a.metadata.creationTimestamp) ?? 0) - (parseApiTime(b.metadata.creationTimestamp) ?? 0)
  return (
    Number(isPodScheduled(b)) - Number(isPodScheduled(a)) ||
    difference ||
    Number(isUpdated(observed, a)) - Number(isUpdated(observed, b)) ||
    compareTexts(a.metadata.name, b.metadata.name)
  )
}

/** Creates a missing pod, replaces a terminated one and deletes duplicates. */
function manageNode(observed: ObservedDaemonSet, view: NodeView): NodePlan {
  const { nodeName, fit, pods, oldest } = view
  if (!fit.mayStay) return { ...none, delete: pods }
  const ended = pods.filter(isPodTerminal)
  const running = pods.filter((pod) => !isPodTerminal(pod))
  const replaceable = ended.filter(
    (pod) => pod.status.phase === 'Succeeded' || observed.mayReplaceFailed(nodeName),
  )
  const failed = replaceable.filter((pod) => pod.status.phase === 'Failed').map((pod) => ({ pod, nodeName }))
  const surplus = surplusOf(observed, running)
  // A terminating pod still holds its host ports, so without a surge its replacement waits until it is gone.
  const isVacant = limitsOf(observed, 1).maxSurge > 0 ? running.length === 0 : oldest === undefined
  const create = fit.shouldRun && isVacant ? [nodeName] : []
  return { create, delete: [...replaceable, ...surplus], failed }
}

/**
 * The duplicates: all but the oldest pod or, during a surge, all but one current and one outdated pod. Unlike
 * in Kubernetes, an available pod is kept in preference to an older one during a surge, because a surge
 * promises that the node never loses its available pod.
 */
function surplusOf(observed: ObservedDaemonSet, oldestFirst: readonly Pod[]): readonly Pod[] {
  if (limitsOf(observed, 1).maxSurge === 0) return oldestFirst.slice(1)
  const rankOf = (pod: Pod): number => Number(isAvailable(observed, pod)) + Number(isPodReady(pod))
  const running = oldestFirst.toSorted((a, b) => rankOf(b) - rankOf(a))
  const isNew = (pod: Pod) => isUpdated(observed, pod)
  const updated = running.filter(isNew)
  const old = running.filter((pod) => !isNew(pod))
  const isUseless = old[0] !== undefined && !isPodReady(old[0]) && mayGoUnreplaced(old[0])
  const isReplaced = updated[0] !== undefined && (isAvailable(observed, updated[0]) || isUseless)
  return [...updated.slice(1), ...old.slice(isReplaced ? 0 : 1)]
}

/**
 * Whether an outdated pod may be deleted although no working pod takes its place. A pod without the
 * generation label was created by an earlier release, which kept such pods, and upgrading a cluster must not
 * delete it.
 */
function mayGoUnreplaced(pod: Pod): boolean {
  return pod.metadata.labels?.[generationLabel] !== undefined
}

/**
 * Whether a pod has the current template. The generation label also counts, because a name collision can
 * change the hash of an unchanged template.
 */
function isUpdated({ set, hash }: ObservedDaemonSet, { metadata: { labels } }: Pod): boolean {
  const generation = set.metadata.annotations?.[templateGeneration]
  return (
    labels?.[revisionHashLabel] === hash ||
    (generation !== undefined && labels?.[generationLabel] === generation)
  )
}

function isAvailable({ set, nowMs }: ObservedDaemonSet, pod: Pod): boolean {
  return isPodAvailable(pod, set.spec.minReadySeconds ?? 0, nowMs)
}

/**
 * Resolves maxSurge and maxUnavailable for `desired` nodes, rounding up. If both are 0, maxUnavailable is 1,
 * unless no node could run a replacement.
 */
function limitsOf({ set }: ObservedDaemonSet, desired: number): { maxSurge: number; maxUnavailable: number } {
  const { type, rollingUpdate: limits } = set.spec.updateStrategy
  const { maxSurge = 0, maxUnavailable = 1 } = (type === 'OnDelete' ? undefined : limits) ?? {}
  const surge = resolveIntOrPercent(maxSurge, desired, true)
  const unavailable = resolveIntOrPercent(maxUnavailable, desired, true)
  return {
    maxSurge: surge,
    maxUnavailable: surge === 0 && unavailable === 0 ? Math.min(desired, 1) : unavailable,
  }
}

function rollingUpdate(observed: ObservedDaemonSet, views: readonly NodeView[]): NodePlan {
  const wanted = views.filter(({ fit }) => fit.shouldRun)
  const limits = limitsOf(observed, wanted.length)
  const live = views
    .filter(({ fit, oldest }) => fit.shouldRun || (oldest && mayGoUnreplaced(oldest)))
    .map((view) => ({ ...view, pods: view.pods.filter((pod) => !isPodTerminal(pod)) }))
  return limits.maxSurge > 0
    ? surge(observed, live, limits.maxSurge)
    : replace(observed, live, limits.maxUnavailable)
}

function replace(observed: ObservedDaemonSet, views: readonly NodeView[], maxUnavailable: number): NodePlan {
  const unavailable: Pod[] = []
  const candidates: Pod[] = []
  let missing = 0
  for (const { pods } of views) {
    const [pod] = pods
    if (pods.length !== 1 || !pod || !isAvailable(observed, pod)) missing += 1
    if (pods.length !== 1 || !pod || isUpdated(observed, pod)) continue
    if (isAvailable(observed, pod)) candidates.push(pod)
    else unavailable.push(pod)
  }
  return { ...none, delete: [...unavailable, ...candidates.slice(0, Math.max(maxUnavailable - missing, 0))] }
}

function surge(observed: ObservedDaemonSet, views: readonly NodeView[], maxSurge: number): NodePlan {
  const isOld = (pod: Pod) => !isUpdated(observed, pod)
  const isServed = ({ pods }: NodeView) => pods.some((pod) => isAvailable(observed, pod))
  const withOld = views.filter(({ pods }) => pods.some(isOld))
  const waiting = withOld.filter(({ pods }) => pods.every(isOld))
  // A node whose pod is unavailable has nothing to lose, so the limits do not apply to it.
  const choose = (shouldRun: boolean, limit: number) => {
    const nodes = waiting.filter(({ fit }) => fit.shouldRun === shouldRun)
    return [
      ...nodes.filter((view) => !isServed(view)),
      ...nodes.filter(isServed).slice(0, Math.max(limit, 0)),
    ]
  }
  const spare = views.filter(isServed).length - views.filter(({ fit }) => fit.shouldRun).length
  return {
    ...none,
    create: choose(true, maxSurge - (withOld.length - waiting.length)).map(({ nodeName }) => nodeName),
    delete: choose(false, spare).flatMap(({ pods }) => pods),
  }
}

function statusOf(observed: ObservedDaemonSet, views: readonly NodeView[]): DaemonSetStatus {
  const { set } = observed
  const wanted = views.filter(({ fit }) => fit.shouldRun)
  const counted = wanted.map(({ oldest }) => oldest).filter(isDefined)
  const has = (test: (pod: Pod) => boolean) => counted.filter(test).length
  const available = has((pod) => isAvailable(observed, pod))
  return {
    ...set.status,
    desiredNumberScheduled: wanted.length,
    currentNumberScheduled: counted.length,
    numberMisscheduled: views.filter(({ fit, oldest }) => !fit.shouldRun && oldest).length,
    numberReady: has(isPodReady),
    numberAvailable: available,
    numberUnavailable: wanted.length - available,
    updatedNumberScheduled: has((pod) => isUpdated(observed, pod)),
    observedGeneration: set.metadata.generation,
  }
}
