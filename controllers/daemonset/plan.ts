/**
 * Computes the next actions for a DaemonSet: one pod of the current revision on each eligible node. Pure.
 *
 * In a rolling update without surge, unavailable old pods are deleted immediately, and available ones while
 * fewer than maxUnavailable nodes lack an available pod. With surge, new pods are created first on up to
 * maxSurge nodes, and each old pod is deleted once its replacement is available. An unavailable old pod is
 * replaced regardless of that limit.
 * Source: Kubernetes pkg/controller/daemon/daemon_controller.go, update.go.
 */
import { isPodAvailable, isPodReady, isPodTerminal, isPodTerminating } from '../../api/core/pod-conditions.ts'
import { resolveIntOrPercent } from '../../api/meta/int-or-string.ts'
import { parseTime } from '../../api/meta/time.ts'
import type { DaemonSet, Node, Pod } from '../../api/persisted.ts'
import type { DaemonSetStatus } from '../../api/types.ts'
import { byName, compareTexts } from '../framework/adoption.ts'
import { podBurstMax } from '../framework/pod-control.ts'
import { revisionHashLabel } from '../framework/revisions.ts'
import { fitOf, type NodeFit, targetNode } from './node-fit.ts'

export interface ObservedDaemonSet {
  readonly set: DaemonSet
  readonly nodes: readonly Node[]
  /** The pods that it controls, including terminating ones. */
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
  readonly hasTerminating: boolean
}

export function planDaemonSet(observed: ObservedDaemonSet): DaemonSetPlan {
  const views = viewsOf(observed)
  const known = new Set(views.map(({ nodeName }) => nodeName))
  const stray = observed.pods.filter(
    (pod) => !isPodTerminating(pod) && !pod.spec?.nodeName && !known.has(targetNode(pod) ?? ''),
  )
  const status = statusOf(observed, views)
  if (observed.set.metadata.deletionTimestamp !== undefined)
    return { create: [], delete: [], failed: [], status }
  const managed = views.map((view) => manageNode(observed, view))
  const update =
    observed.set.spec?.updateStrategy?.type === 'OnDelete' ? none : rollingUpdate(observed, views)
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

function viewsOf({ set, nodes, pods }: ObservedDaemonSet): readonly NodeView[] {
  const byNode = new Map<string, Pod[]>()
  for (const pod of pods) {
    const name = targetNode(pod)
    if (name !== undefined) byNode.set(name, [...(byNode.get(name) ?? []), pod])
  }
  return [...nodes].sort(byName).map((node) => {
    const nodeName = node.metadata.name
    const here = byNode.get(nodeName) ?? []
    const active = here.filter((pod) => !isPodTerminating(pod)).sort(byAge)
    return { nodeName, fit: fitOf(set, node), pods: active, hasTerminating: active.length < here.length }
  })
}

function byAge(a: Pod, b: Pod): number {
  const difference =
    (parseTime(a.metadata.creationTimestamp) ?? 0) - (parseTime(b.metadata.creationTimestamp) ?? 0)
  return difference || compareTexts(a.metadata.name, b.metadata.name)
}

/** Creates a missing pod, replaces a terminated one and deletes duplicates. */
function manageNode(observed: ObservedDaemonSet, view: NodeView): NodePlan {
  const { nodeName, fit, pods, hasTerminating } = view
  if (!fit.mayStay) return { ...none, delete: pods }
  const ended = pods.filter(isPodTerminal)
  const running = pods.filter((pod) => !isPodTerminal(pod))
  const replaceable = ended.filter(
    (pod) => pod.status?.phase === 'Succeeded' || observed.mayReplaceFailed(nodeName),
  )
  const failed = replaceable.filter((pod) => pod.status?.phase === 'Failed').map((pod) => ({ pod, nodeName }))
  const surplus = surplusOf(observed, running)
  // A terminating pod still holds its host ports, so its replacement waits until it is gone.
  const create = fit.shouldRun && pods.length === 0 && !hasTerminating ? [nodeName] : []
  return { create, delete: [...replaceable, ...surplus], failed }
}

/** The duplicates: all but the oldest pod or, during a surge, all but the oldest of each revision. */
function surplusOf(observed: ObservedDaemonSet, running: readonly Pod[]): readonly Pod[] {
  if (limitsOf(observed, 1).maxSurge === 0) return running.slice(1)
  const isNew = (pod: Pod) => isUpdated(pod, observed.hash)
  const updated = running.filter(isNew)
  const old = running.filter((pod) => !isNew(pod))
  const isReplaced = updated[0] !== undefined && isAvailable(observed, updated[0])
  return [...updated.slice(1), ...old.slice(isReplaced ? 0 : 1)]
}

function isUpdated(pod: Pod, hash: string): boolean {
  return pod.metadata.labels?.[revisionHashLabel] === hash
}

function isAvailable({ set, nowMs }: ObservedDaemonSet, pod: Pod): boolean {
  return isPodAvailable(pod, set.spec?.minReadySeconds ?? 0, nowMs)
}

/**
 * Resolves maxSurge and maxUnavailable for `desired` nodes, rounding up. If both are 0, maxUnavailable is 1.
 */
function limitsOf({ set }: ObservedDaemonSet, desired: number): { maxSurge: number; maxUnavailable: number } {
  const { maxSurge = 0, maxUnavailable = 1 } = set.spec?.updateStrategy?.rollingUpdate ?? {}
  const surge = resolveIntOrPercent(maxSurge, desired, true)
  const unavailable = resolveIntOrPercent(maxUnavailable, desired, true)
  return { maxSurge: surge, maxUnavailable: surge === 0 && unavailable === 0 ? 1 : unavailable }
}

function rollingUpdate(observed: ObservedDaemonSet, views: readonly NodeView[]): NodePlan {
  const wanted = views.filter(({ fit }) => fit.shouldRun)
  const limits = limitsOf(observed, wanted.length)
  const live = wanted.map((view) => ({ ...view, pods: view.pods.filter((pod) => !isPodTerminal(pod)) }))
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
    if (pods.length !== 1 || !pod || isUpdated(pod, observed.hash)) continue
    if (isAvailable(observed, pod)) candidates.push(pod)
    else unavailable.push(pod)
  }
  return { ...none, delete: [...unavailable, ...candidates.slice(0, Math.max(maxUnavailable - missing, 0))] }
}

function surge(observed: ObservedDaemonSet, views: readonly NodeView[], maxSurge: number): NodePlan {
  const candidates: string[] = []
  const urgent: string[] = []
  let surging = 0
  for (const { nodeName, pods, hasTerminating } of views) {
    const updated = pods.some((pod) => isUpdated(pod, observed.hash))
    const old = pods.some((pod) => !isUpdated(pod, observed.hash))
    if (updated && old) surging += 1
    if (!old || updated || hasTerminating) continue
    if (pods.some((pod) => isAvailable(observed, pod))) candidates.push(nodeName)
    else urgent.push(nodeName)
  }
  return { ...none, create: [...urgent, ...candidates.slice(0, Math.max(maxSurge - surging, 0))] }
}

function statusOf(observed: ObservedDaemonSet, views: readonly NodeView[]): DaemonSetStatus {
  const { set, hash } = observed
  const wanted = views.filter(({ fit }) => fit.shouldRun)
  const nodesWithPod = (list: readonly NodeView[]) =>
    list.filter(({ pods, hasTerminating }) => pods.length > 0 || hasTerminating)
  // One pod stands for each node. During a surge it is the old one, so that the rollout is not yet complete.
  const counted = wanted.flatMap(({ pods }) => pods.find((pod) => !isUpdated(pod, hash)) ?? pods[0] ?? [])
  const has = (test: (pod: Pod) => boolean) => counted.filter(test).length
  const available = has((pod) => isAvailable(observed, pod))
  return {
    ...set.status,
    desiredNumberScheduled: wanted.length,
    currentNumberScheduled: nodesWithPod(wanted).length,
    numberMisscheduled: nodesWithPod(views.filter(({ fit }) => !fit.shouldRun)).length,
    numberReady: has(isPodReady),
    numberAvailable: available,
    numberUnavailable: wanted.length - available,
    updatedNumberScheduled: has((pod) => isUpdated(pod, hash)),
    observedGeneration: set.metadata.generation,
  }
}
