/**
 * Evicts pods that do not tolerate their node's NoExecute taints, or whose toleration has expired.
 *
 * `tolerationSeconds` counts from when this leader first saw the taint, or from when the pod arrived if that
 * is later. A node taint's own `timeAdded` would shorten it: it is set before the write, which can be slow.
 *
 * Source: Kubernetes pkg/controller/tainteviction.
 */
import { nodes } from '../lib/api/core/node.ts'
import { pods as podResource } from '../lib/api/core/pod.ts'
import { isSameTaint, toleratesTaint } from '../lib/api/core/taints.ts'
import { findCondition } from '../lib/api/meta/conditions.ts'
import { deepEqual } from '../lib/api/meta/json.ts'
import { parseTime } from '../lib/api/meta/time.ts'
import type { Node, Pod } from '../lib/api/persisted.ts'
import type { Taint } from '../lib/api/types.ts'
import { keyOf, splitKey } from '../lib/client/index.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import type { Controller, ControllerContext, ReconcileResult } from './framework/controller.ts'
import { withDisruptionTarget } from './framework/disruption-target.ts'
import { ignoreNotFound } from './framework/errors.ts'
import { addNodeNameIndex, nodeNameIndex } from './framework/pods-by-node.ts'

/** The eviction time in Unix milliseconds; undefined if the taints are tolerated forever. Pure. */
export function evictionMs(
  pod: Pod,
  taints: readonly Taint[],
  nowMs: number,
  all = pod.spec?.tolerations ?? [],
): number | undefined {
  const boundAt = findCondition(pod.status?.conditions, 'PodScheduled')?.lastTransitionTime
  const startedMs = parseTime(pod.status?.startTime ?? boundAt ?? pod.metadata.creationTimestamp) ?? nowMs
  let earliest: number | undefined
  for (const taint of taints) {
    if (taint.effect !== 'NoExecute') continue
    // Only the first toleration that matches counts.
    const toleration = all.find((each) => toleratesTaint(each, taint))
    if (!toleration) return nowMs
    const seconds = toleration.tolerationSeconds ?? undefined
    if (seconds === undefined) continue
    const sinceMs = Math.max(parseTime(taint.timeAdded) ?? nowMs, startedMs)
    const untilMs = sinceMs + Math.max(seconds, 0) * 1000
    earliest = Math.min(earliest ?? untilMs, untilMs)
  }
  return earliest
}

/**
 * As in Kubernetes, a toleration counts from when the controller first saw the taint: that is `timeAdded`.
 */
interface SeenTaint extends Taint {
  /** The taint's own time, if an earlier leader may have seen it. */
  readonly inheritedAt?: string | undefined
}

/** The NoExecute taints of the nodes that have some. */
type TaintsByNode = Map<string, readonly SeenTaint[]>

/** A new leader gives a node this long to come back, because the whole cluster may have been down. */
const takeoverGraceMs = 30_000

interface State {
  readonly tainted: TaintsByNode
  /** The uids of the pods that are going to be evicted. */
  readonly pending: Set<string>
  /** The uids of evicted pods that are still terminating. */
  readonly evicted: Set<string>
}

const controllerName = 'taint-eviction-controller'

export const taintEvictionController: Controller = {
  name: controllerName,
  start: (context) => {
    addNodeNameIndex(context)
    const pods = context.informer(podResource)
    const tainted: TaintsByNode = new Map()
    const pending = new Set<string>()
    const evicted = new Set<string>()
    const queue = context.reconciler('taint-eviction', {
      reconcile: (key, signal) => reconcile(context, { tainted, pending, evicted }, key, signal),
    })
    const enqueueForNode = (node: Node, isInherited = false) => {
      const name = keyOf(node)
      const known = tainted.get(name) ?? []
      const taints = datedTaints(node, known, { now: context.now(), isInherited })
      if (deepEqual(taints, known)) return
      if (taints.length === 0) tainted.delete(name)
      else tainted.set(name, taints)
      for (const pod of pods.byIndex(nodeNameIndex, name)) queue.add(keyOf(pod))
    }
    context.informer(nodes).onChange({
      add: (node) => enqueueForNode(node, true),
      update: (_, node) => enqueueForNode(node),
      delete: (node) => tainted.delete(keyOf(node)),
    })
    const enqueueForPod = (pod: Pod) => {
      if (tainted.has(pod.spec?.nodeName ?? '')) queue.add(keyOf(pod))
    }
    pods.onChange({
      add: enqueueForPod,
      update: (_, pod) => enqueueForPod(pod),
      delete: (pod) => {
        evicted.delete(pod.metadata.uid)
        cancel(context, pending, pod)
      },
    })
  },
}

function datedTaints(
  node: Node,
  known: readonly SeenTaint[],
  { now, isInherited }: { readonly now: string; readonly isInherited: boolean },
): readonly SeenTaint[] {
  return (node.spec?.taints ?? [])
    .filter(({ effect }) => effect === 'NoExecute')
    .map((taint) => {
      const { timeAdded, inheritedAt } = known.find((other) => isSameTaint(other, taint)) ?? {
        timeAdded: now,
        inheritedAt: isInherited ? taint.timeAdded : undefined,
      }
      return { ...taint, timeAdded, inheritedAt }
    })
}

/** Leaders can change within seconds here, and each must not restart the pod's toleration. */
function dueMs(pod: Pod, taints: readonly SeenTaint[], nowMs: number): number | undefined {
  const times = taints.flatMap((taint) => {
    const bySight = evictionMs(pod, [taint], nowMs)
    if (bySight === undefined || taint.inheritedAt === undefined) return bySight ?? []
    const byRecord = evictionMs(pod, [{ ...taint, timeAdded: taint.inheritedAt }], nowMs) ?? bySight
    return Math.min(bySight, Math.max(byRecord, (parseTime(taint.timeAdded) ?? nowMs) + takeoverGraceMs))
  })
  return times.length > 0 ? Math.min(...times) : undefined
}

async function reconcile(
  context: ControllerContext,
  { tainted, pending, evicted }: State,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const pod = context.informer(podResource).get(namespace, name)
  if (!pod || evicted.has(pod.metadata.uid)) return undefined
  const atMs = dueMs(pod, tainted.get(pod.spec?.nodeName ?? '') ?? [], context.nowMs())
  if (atMs === undefined) {
    cancel(context, pending, pod)
    return undefined
  }
  pending.add(pod.metadata.uid)
  sometimes('taint eviction: a toleration delays an eviction', atMs > context.nowMs())
  if (atMs > context.nowMs()) return { requeueAfterMs: atMs - context.nowMs() }
  pending.delete(pod.metadata.uid)
  await evictPod(
    context,
    pod,
    { manager: 'TaintManager', component: controllerName, label: 'Taint manager' },
    signal,
  )
  if (context.informer(podResource).get(namespace, name)?.metadata.uid === pod.metadata.uid)
    evicted.add(pod.metadata.uid)
  return undefined
}

function cancel(context: ControllerContext, pending: Set<string>, pod: Pod): void {
  if (!pending.delete(pod.metadata.uid)) return
  context
    .recorder(controllerName)
    .event(pod, 'Normal', 'TaintManagerEviction', `Cancelling deletion of Pod ${keyOf(pod)}`)
}

/** The third argument holds the names by which upstream's events and conditions call the controller. */
export async function evictPod(
  context: ControllerContext,
  pod: Pod,
  { manager, component, label }: Readonly<Record<'manager' | 'component' | 'label', string>>,
  signal: AbortSignal,
): Promise<void> {
  const { name, namespace, uid, deletionTimestamp } = pod.metadata
  const reason = `DeletionBy${manager}`
  // An earlier leader has evicted it.
  if (deletionTimestamp && findCondition(pod.status?.conditions, 'DisruptionTarget')?.reason === reason)
    return
  const resource = context.client.resource(podResource, namespace)
  const message = `Marking for deletion Pod ${namespace}/${name}`
  context.recorder(component).event(pod, 'Normal', `${manager}Eviction`, message)
  const marked = withDisruptionTarget(context, pod, {
    status: 'True',
    reason,
    message: `${label}: deleting due to NoExecute taint`,
  })
  if (!(await ignoreNotFound(resource.updateStatus(marked, { signal })))) return
  await ignoreNotFound(resource.delete(name, { preconditions: { uid }, signal }))
}
