/**
 * Evicts pods that do not tolerate their node's NoExecute taints, or whose toleration has expired.
 *
 * `tolerationSeconds` counts from when this leader first saw the taint, or from when the pod arrived if that
 * is later. Counting from the taint's own `timeAdded` would shorten the toleration, because that time is set
 * before the Node is written, and the write can be slow.
 *
 * Source: Kubernetes pkg/controller/tainteviction.
 */
import { nodes } from '../lib/api/core/node.ts'
import { pods as podResource } from '../lib/api/core/pod.ts'
import { isSameTaint, toleratesTaint } from '../lib/api/core/taints.ts'
import { findCondition } from '../lib/api/meta/conditions.ts'
import { parseApiTime } from '../lib/api/meta/time.ts'
import type { Node, Pod } from '../lib/api/persisted.ts'
import type { Taint } from '../lib/api/types.ts'
import { keyOf } from '../lib/client/index.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import { isDefined } from '../lib/platform/narrowing.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from './framework/controller.ts'
import { withDisruptionTarget } from './framework/disruption-target.ts'
import { throwIfFailed } from './framework/errors.ts'
import { nodeNameIndex, watchPodsByNode } from './framework/pods-by-node.ts'
import { inBatches } from './framework/slow-start.ts'

/** The eviction time in Unix milliseconds; undefined if the taints are tolerated forever. Pure. */
export function evictionMs(
  pod: Pod,
  taints: readonly Taint[],
  nowMs: number,
  all = pod.spec.tolerations ?? [],
): number | undefined {
  const boundAt = findCondition(pod.status.conditions, 'PodScheduled')?.lastTransitionTime
  const startedMs = parseApiTime(pod.status.startTime ?? boundAt ?? pod.metadata.creationTimestamp) ?? nowMs
  let earliest: number | undefined
  for (const taint of taints) {
    if (taint.effect !== 'NoExecute') continue
    // Only the first toleration that matches counts.
    const toleration = all.find((each) => toleratesTaint(each, taint))
    if (!toleration) return nowMs
    const seconds = toleration.tolerationSeconds ?? undefined
    if (seconds === undefined) continue
    const sinceMs = Math.max(parseApiTime(taint.timeAdded) ?? nowMs, startedMs)
    const untilMs = sinceMs + Math.max(seconds, 0) * 1000
    earliest = Math.min(earliest ?? untilMs, untilMs)
  }
  return earliest
}

/** A taint whose `timeAdded` is when this controller first saw it. Tolerations count from then. */
interface SeenTaint extends Taint {
  /**
   * The taint's `timeAdded` as it is stored in the Node. It is set only if an earlier leader may have seen
   * the taint.
   */
  readonly inheritedAt?: string | undefined
}

/** The NoExecute taints of the nodes that have some. */
type TaintsByNode = Map<string, readonly SeenTaint[]>

/** A new leader gives a node this long to come back, because the whole cluster may have been down. */
const takeoverGraceMs = 30_000

const controllerName = 'taint-eviction-controller'
const taintManager = { manager: 'TaintManager', component: controllerName, label: 'Taint manager' }

export const taintEvictionController: ControllerDefinition = {
  name: controllerName,
  start: (setup) => {
    watchPodsByNode(setup)
    const tainted: TaintsByNode = new Map()
    // Use event handlers here. A reconcile could miss that a taint was removed and added again, which
    // restarts the tolerations.
    const noteTaints = (node: Node, isInherited: boolean): void => {
      const taints = datedTaints(node, tainted.get(keyOf(node)) ?? [], { now: setup.now(), isInherited })
      if (taints.length === 0) tainted.delete(keyOf(node))
      else tainted.set(keyOf(node), taints)
    }
    setup.watch(nodes).onChange({
      add: (node) => noteTaints(node, true),
      update: (_, node) => noteTaints(node, false),
      delete: (node) => tainted.delete(keyOf(node)),
    })
    setup.reconcileEach(nodes, {
      name: 'taint-eviction',
      only: ({ spec }) => spec.taints,
      reconcile: (context, node) => reconcile(context, node, tainted.get(keyOf(node)) ?? []),
    })
  },
}

function datedTaints(
  node: Node,
  known: readonly SeenTaint[],
  { now, isInherited }: { readonly now: string; readonly isInherited: boolean },
): readonly SeenTaint[] {
  return (node.spec.taints ?? [])
    .filter(({ effect }) => effect === 'NoExecute')
    .map((taint) => {
      const { timeAdded, inheritedAt } = known.find((other) => isSameTaint(other, taint)) ?? {
        timeAdded: now,
        inheritedAt: isInherited ? taint.timeAdded : undefined,
      }
      return { ...taint, timeAdded, inheritedAt }
    })
}

/**
 * When to evict the pod. An inherited taint counts from its stored time, because leaders can change within
 * seconds here, and each new one must not restart the pod's toleration.
 */
function dueMs(pod: Pod, taints: readonly SeenTaint[], nowMs: number): number | undefined {
  const times = taints
    .map((taint) => {
      const bySight = evictionMs(pod, [taint], nowMs)
      if (bySight === undefined || taint.inheritedAt === undefined) return bySight
      const byRecord = evictionMs(pod, [{ ...taint, timeAdded: taint.inheritedAt }], nowMs) ?? bySight
      return Math.min(bySight, Math.max(byRecord, (parseApiTime(taint.timeAdded) ?? nowMs) + takeoverGraceMs))
    })
    .filter(isDefined)
  return times.length > 0 ? Math.min(...times) : undefined
}

/** By uid, the pods that wait for their eviction, and the evicted ones that are still terminating. */
const noEvictions = () => ({ pending: new Map<string, Pod>(), evicted: new Set<string>() })

async function reconcile(
  context: ReconcileContext,
  node: Node,
  taints: readonly SeenTaint[],
): Promise<ReconcileResult | void> {
  const memory = context.memory(noEvictions)
  const nowMs = context.nowMs()
  const pods = taints.length > 0 ? context.read(podResource).byIndex(nodeNameIndex, keyOf(node)) : []
  const uidOf = ({ metadata }: Pod): string => metadata.uid
  memory.evicted = new Set(pods.map(uidOf).filter((uid) => memory.evicted.has(uid)))
  const timesMs = new Map<Pod, number>()
  for (const pod of pods) {
    const atMs = memory.evicted.has(uidOf(pod)) ? undefined : dueMs(pod, taints, nowMs)
    if (atMs !== undefined) timesMs.set(pod, atMs)
  }
  const condemned = new Set([...timesMs.keys()].map(uidOf))
  for (const [uid, pod] of memory.pending) if (!condemned.has(uid)) reportCancellation(context, pod)
  const later = [...timesMs].filter(([, atMs]) => atMs > nowMs)
  sometimes('taint eviction: a toleration delays an eviction', later.length > 0)
  memory.pending = new Map(later.map(([pod]) => [uidOf(pod), pod]))
  const due = [...timesMs].filter(([, atMs]) => atMs <= nowMs).map(([pod]) => pod)
  const errors = await inBatches(due, async (pod) => {
    await evictPod(context, pod, taintManager)
    memory.evicted.add(uidOf(pod))
  })
  throwIfFailed(errors[0])
  if (later.length > 0)
    return { requeueAfterMs: Math.min(...later.map(([, atMs]) => atMs)) - context.nowMs() }
}

function reportCancellation(context: ReconcileContext, pod: Pod): void {
  const message = `Cancelling deletion of Pod ${keyOf(pod)}`
  context.recorder(controllerName).event(pod, 'Normal', 'TaintManagerEviction', message)
}

/**
 * Marks a pod as a disruption target, and deletes it. The third argument has the controller's names as they
 * appear in upstream's events and conditions.
 */
export async function evictPod(
  context: ReconcileContext,
  pod: Pod,
  { manager, component, label }: Readonly<Record<'manager' | 'component' | 'label', string>>,
): Promise<void> {
  const { name, namespace, deletionTimestamp } = pod.metadata
  const reason = `DeletionBy${manager}`
  // An earlier leader has already evicted the pod.
  if (deletionTimestamp && findCondition(pod.status.conditions, 'DisruptionTarget')?.reason === reason) return
  const message = `Marking for deletion Pod ${namespace}/${name}`
  context.recorder(component).event(pod, 'Normal', `${manager}Eviction`, message)
  const conditions = withDisruptionTarget(context, pod, {
    status: 'True',
    reason,
    message: `${label}: deleting due to NoExecute taint`,
  })
  const marked = await context.setFields(podResource, pod, { status: { conditions } })
  if (marked) await context.delete(podResource, marked)
}
