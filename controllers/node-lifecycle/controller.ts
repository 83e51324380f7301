/**
 * The node lifecycle controller. It checks all nodes every five seconds, and each node when it changes. Pods
 * are evicted by `taint-eviction.ts`.
 * Source: Kubernetes pkg/controller/nodelifecycle.
 */
import { leases } from '../../lib/api/coordination/lease.ts'
import { nodes as nodeResource } from '../../lib/api/core/node.ts'
import { isPodReady, podCondition } from '../../lib/api/core/pod-conditions.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { setCondition } from '../../lib/api/meta/conditions.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { isConflict } from '../../lib/api/meta/status.ts'
import type { Node, Pod } from '../../lib/api/persisted.ts'
import { keyOf, TokenBucket } from '../../lib/client/index.ts'
import { livenessClock } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { byName } from '../framework/adoption.ts'
import type { Controller, ControllerContext } from '../framework/controller.ts'
import { ignoreNotFound, isRefusal, refusalOf, throwIfFailed } from '../framework/errors.ts'
import { isNodeReady } from '../framework/node-state.ts'
import { addNodeNameIndex, nodeNameIndex } from '../framework/pods-by-node.ts'
import {
  currentNoExecute,
  desiredNoExecute,
  evictionRate,
  isUnresponsive,
  nextHealth,
  nextTaints,
  type NodeHealth,
  staleBetaLabels,
  unknownConditions,
  zoneOf,
  zoneState,
} from './plan.ts'

const monitorPeriodMs = 5000
const nodeLeaseNamespace = 'kube-node-lease'

interface Zone {
  readonly rate: number
  readonly bucket: TokenBucket
}

interface Monitor {
  readonly context: ControllerContext
  readonly health: Map<string, NodeHealth>
  readonly zones: Map<string, Zone>
  /** If every node is down, the control plane is probably partitioned, so nothing is evicted. */
  isAllDown: boolean
}

export const nodeLifecycleController: Controller = {
  name: 'node-lifecycle-controller',
  start: (context) => {
    const monitor: Monitor = { context, health: new Map(), zones: new Map(), isAllDown: false }
    addNodeNameIndex(context)
    context.informer(leases, { namespace: nodeLeaseNamespace })
    const queue = context.reconciler('node-taints', {
      reconcile: (name, signal) => syncTaints(monitor, name, signal),
    })
    const recorder = context.recorder('node-controller')
    context.informer(nodeResource).onChange({
      add: (node) => queue.add(keyOf(node)),
      update: (_, node) => queue.add(keyOf(node)),
      delete: (node) => {
        const { name } = node.metadata
        monitor.health.delete(name)
        recorder.event(
          node,
          'Normal',
          'RemovingNode',
          `Node ${name} event: Removing Node ${name} from Controller`,
        )
      },
    })
    context.every('node-monitor', context.config.nodeMonitor?.periodMs || monitorPeriodMs, (signal) =>
      monitorNodes(monitor, signal),
    )
  },
}

/** Checks all nodes, in name order. */
async function monitorNodes(monitor: Monitor, signal: AbortSignal): Promise<void> {
  const { context } = monitor
  const nodes = [...context.informer(nodeResource).list()].sort(byName)
  // A node or pod whose writes are refused must not keep the others from being checked.
  let refusal: unknown
  for (const node of nodes) refusal = (await refusalOf(enqueueForNode(monitor, node, signal))) ?? refusal
  rateZones(monitor, nodes)
  for (const node of nodes) {
    await syncTaints(monitor, node.metadata.name, signal).catch((error: unknown) => {
      if (isRefusal(error)) refusal = error
      else if (!isConflict(error)) throw error
    })
  }
  throwIfFailed(refusal)
}

async function enqueueForNode(monitor: Monitor, node: Node, signal: AbortSignal): Promise<void> {
  const { context, health } = monitor
  const name = node.metadata.name
  const monotonicMs = livenessClock(context.platform.clock).monotonicMs()
  const previous = health.get(name)
  const lease = context.informer(leases, { namespace: nodeLeaseNamespace }).get(nodeLeaseNamespace, name)
  const next = nextHealth(previous, { node, lease, monotonicMs })
  health.set(name, next)
  const recorder = context.recorder('node-controller')
  if (!previous) {
    recorder.event(
      node,
      'Normal',
      'RegisteredNode',
      `Node ${name} event: Registered Node ${name} in Controller`,
    )
  }
  const limits = {
    slowdown: context.platform.clock.slowdown(),
    chosenGraceMs: context.config.nodeMonitor?.graceMs,
  }
  if (!isUnresponsive(node, next, monotonicMs, limits)) return
  sometimes('node lifecycle: a node stops responding')
  const conditions = unknownConditions(node, context.now())
  if (conditions !== node.status?.conditions) {
    const status = { ...node.status, conditions }
    try {
      await ignoreNotFound(
        context.client.resource(nodeResource).updateStatus({ ...node, status }, { signal }),
      )
    } catch (error) {
      // Probably the kubelet has just posted its status. If not, the next round retries.
      if (isConflict(error)) return
      throw error
    }
    if (isNodeReady(node))
      recorder.event(node, 'Normal', 'NodeNotReady', `Node ${name} status is now: NodeNotReady`)
  }
  await markPodsNotReady(context, name, signal)
}

/** The kubelet cannot report its pods as not ready, so this does it to remove them from Services. */
async function markPodsNotReady(
  context: ControllerContext,
  nodeName: string,
  signal: AbortSignal,
): Promise<void> {
  for (const pod of context.informer(podResource).byIndex(nodeNameIndex, nodeName)) {
    if (!isPodReady(pod)) continue
    const ready = { ...podCondition(pod, 'Ready'), type: 'Ready', status: 'False' }
    const conditions = setCondition(pod.status?.conditions, ready, context.now())
    const next: Pod = { ...pod, status: { ...pod.status, conditions } }
    try {
      await ignoreNotFound(
        context.client.resource(podResource, pod.metadata.namespace).updateStatus(next, { signal }),
      )
      context.recorder('node-controller').event(pod, 'Warning', 'NodeNotReady', 'Node is not ready')
    } catch (error) {
      if (!isConflict(error)) throw error
    }
  }
}

/** Sets each zone's eviction rate from its fraction of unhealthy nodes. */
function rateZones(monitor: Monitor, nodes: readonly Node[]): void {
  const { context, zones, health } = monitor
  const byZone = new Map<string, Node[]>()
  for (const node of nodes) {
    const members = byZone.get(zoneOf(node))
    if (members) members.push(node)
    else byZone.set(zoneOf(node), [node])
  }
  const states = [...byZone].map(([zone, members]) => ({ zone, members, state: zoneState(members) }))
  const wasAllDown = monitor.isAllDown
  monitor.isAllDown = states.length > 0 && states.every(({ state }) => state === 'FullDisruption')
  if (wasAllDown && !monitor.isAllDown) {
    const seenMs = livenessClock(context.platform.clock).monotonicMs()
    for (const [name, known] of health) health.set(name, { ...known, seenMs })
  }
  for (const { zone, members, state } of states) {
    const rate = evictionRate(state, members.length)
    if (zones.get(zone)?.rate === rate) continue
    zones.set(zone, { rate, bucket: new TokenBucket(context.platform.clock, { perSecond: rate, burst: 1 }) })
  }
}

async function syncTaints(monitor: Monitor, name: string, signal: AbortSignal): Promise<void> {
  const { context } = monitor
  const node = context.informer(nodeResource).get(undefined, name)
  if (!node) return
  const taints = nextTaints(node, { noExecute: chooseNoExecute(monitor, node), now: context.now() })
  const labels = staleBetaLabels(node)
  if (labels.length === 0 && deepEqual(taints, node.spec?.taints ?? [])) return
  const metadata = { ...node.metadata, labels: { ...node.metadata.labels, ...Object.fromEntries(labels) } }
  const spec = { ...node.spec, taints }
  await ignoreNotFound(context.client.resource(nodeResource).update({ ...node, metadata, spec }, { signal }))
}

/** The NoExecute taint that the node should have. Adding one is subject to the zone's rate limit. */
function chooseNoExecute({ zones, isAllDown }: Monitor, node: Node): string | undefined {
  const desired = desiredNoExecute(node)
  if (desired === undefined || isAllDown) return undefined
  if (currentNoExecute(node) !== undefined) return desired
  return zones.get(zoneOf(node))?.bucket.tryTake() ? desired : undefined
}
