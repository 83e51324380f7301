/**
 * Evicts pods that do not tolerate their node's NoExecute taints, or whose toleration has expired.
 *
 * `tolerationSeconds` counts from when this leader first saw the taint, or from when the pod arrived if that
 * is later. A node taint's own `timeAdded` would shorten it: it is set before the write, which can be slow.
 *
 * Source: Kubernetes pkg/controller/tainteviction.
 */
import { nodes } from '../api/core/node.ts'
import { isPodTerminating } from '../api/core/pod-conditions.ts'
import { pods as podResource } from '../api/core/pod.ts'
import { isSameTaint, toleratesTaint } from '../api/core/taints.ts'
import { findCondition, setCondition } from '../api/meta/conditions.ts'
import { deepEqual } from '../api/meta/json.ts'
import { parseTime } from '../api/meta/time.ts'
import type { Node, Pod } from '../api/persisted.ts'
import type { Taint } from '../api/types.ts'
import { keyOf, splitKey } from '../client/index.ts'
import { sometimes } from '../platform/coverage.ts'
import type { Controller, ControllerContext, ReconcileResult } from './framework/controller.ts'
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
    const tolerations = all.filter((toleration) => toleratesTaint(toleration, taint))
    if (tolerations.length === 0) return nowMs
    const seconds = tolerations.flatMap(({ tolerationSeconds }) =>
      tolerationSeconds === undefined || tolerationSeconds === null ? [] : [Math.max(tolerationSeconds, 0)],
    )
    if (seconds.length === 0) continue
    const sinceMs = Math.max(parseTime(taint.timeAdded) ?? nowMs, startedMs)
    const untilMs = sinceMs + Math.min(...seconds) * 1000
    earliest = Math.min(earliest ?? untilMs, untilMs)
  }
  return earliest
}

/** The NoExecute taints of the nodes that have some, each with the time of its first sight. */
type TaintsByNode = Map<string, readonly Taint[]>

interface State {
  readonly tainted: TaintsByNode
  /** The uids of the pods that are going to be evicted. */
  readonly pending: Set<string>
}

const controllerName = 'taint-eviction-controller'

export const taintEvictionController: Controller = {
  name: controllerName,
  start: (context) => {
    addNodeNameIndex(context)
    const pods = context.informer(podResource)
    const tainted: TaintsByNode = new Map()
    const pending = new Set<string>()
    const queue = context.reconciler('taint-eviction', {
      reconcile: (key, signal) => reconcile(context, { tainted, pending }, key, signal),
    })
    const enqueueForNode = (node: Node) => {
      const name = keyOf(node)
      const known = tainted.get(name) ?? []
      const taints = datedTaints(node, known, context.now())
      if (deepEqual(taints, known)) return
      if (taints.length === 0) tainted.delete(name)
      else tainted.set(name, taints)
      for (const pod of pods.byIndex(nodeNameIndex, name)) queue.add(keyOf(pod))
    }
    context.informer(nodes).onChange({
      add: enqueueForNode,
      update: (_, node) => enqueueForNode(node),
      delete: (node) => tainted.delete(keyOf(node)),
    })
    const enqueueForPod = (pod: Pod) => {
      if (tainted.has(pod.spec?.nodeName ?? '')) queue.add(keyOf(pod))
    }
    pods.onChange({
      add: enqueueForPod,
      update: (_, pod) => enqueueForPod(pod),
      delete: (pod) => pending.delete(pod.metadata.uid),
    })
  },
}

function datedTaints(node: Node, known: readonly Taint[], now: string): readonly Taint[] {
  return (node.spec?.taints ?? [])
    .filter(({ effect }) => effect === 'NoExecute')
    .map((taint) => ({
      ...taint,
      timeAdded: known.find((other) => isSameTaint(other, taint))?.timeAdded ?? now,
    }))
}

async function reconcile(
  context: ControllerContext,
  { tainted, pending }: State,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const pod = context.informer(podResource).get(namespace, name)
  if (!pod || isPodTerminating(pod)) return undefined
  const atMs = evictionMs(pod, tainted.get(pod.spec?.nodeName ?? '') ?? [], context.nowMs())
  if (atMs === undefined) {
    if (pending.delete(pod.metadata.uid))
      context
        .recorder(controllerName)
        .event(pod, 'Normal', 'TaintManagerEviction', `Cancelling deletion of Pod ${key}`)
    return undefined
  }
  pending.add(pod.metadata.uid)
  sometimes('taint eviction: a toleration delays an eviction', atMs > context.nowMs())
  if (atMs > context.nowMs()) return { requeueAfterMs: atMs - context.nowMs() }
  await evictPod(
    context,
    pod,
    { manager: 'TaintManager', component: controllerName, label: 'Taint manager' },
    signal,
  )
  return undefined
}

/** The third argument holds the names by which upstream's events and conditions call the controller. */
export async function evictPod(
  context: ControllerContext,
  pod: Pod,
  { manager, component, label }: Readonly<Record<'manager' | 'component' | 'label', string>>,
  signal: AbortSignal,
): Promise<void> {
  const { name, namespace, uid } = pod.metadata
  const resource = context.client.resource(podResource, namespace)
  const message = `Marking for deletion Pod ${namespace}/${name}`
  context.recorder(component).event(pod, 'Normal', `${manager}Eviction`, message)
  const target = {
    type: 'DisruptionTarget',
    status: 'True',
    reason: `DeletionBy${manager}`,
    message: `${label}: deleting due to NoExecute taint`,
  }
  const conditions = setCondition(pod.status?.conditions, target, context.now())
  const marked = { ...pod, status: { ...pod.status, conditions } }
  if (!(await ignoreNotFound(resource.updateStatus(marked, { signal })))) return
  await ignoreNotFound(resource.delete(name, { preconditions: { uid }, signal }))
}
