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
import type { Node, Pod } from '../../lib/api/persisted.ts'
import { TokenBucket } from '../../lib/client/index.ts'
import { livenessClock } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { byNameAndUid } from '../framework/adoption.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'
import type { ControllerRecorder } from '../framework/run.ts'
import { catchRejection, throwIfFailed, unlessChanged } from '../framework/errors.ts'
import { isNodeReady } from '../framework/node-state.ts'
import { nodeNameIndex, watchPodsByNode } from '../framework/pods-by-node.ts'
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
  failureDomainOf,
  zoneState,
} from './plan.ts'

const monitorPeriodMs = 5000
const nodeLeases = { namespace: 'kube-node-lease' }
const component = 'node-controller'

interface Zone {
  readonly rate: number
  readonly bucket: TokenBucket
}

interface Monitor {
  /** The heartbeats of each node, by its uid. */
  readonly health: Map<string, NodeHealth & { readonly node: Node }>
  readonly zones: Map<string, Zone>
  /**
   * Records the Events for changes to `health`. It is not the run's recorder, because those changes persist
   * even if the run that made them is interrupted.
   */
  readonly recorder: ControllerRecorder
  /** If every node is down, the control plane is probably partitioned, so nothing is evicted. */
  isAllDown: boolean
}

export const nodeLifecycleController: ControllerDefinition = {
  name: 'node-lifecycle-controller',
  start: (setup) => {
    const monitor: Monitor = {
      health: new Map(),
      zones: new Map(),
      recorder: setup.recorder(component),
      isAllDown: false,
    }
    watchPodsByNode(setup)
    setup.watch(leases, nodeLeases)
    setup.reconcileEach(nodeResource, {
      name: 'node-taints',
      reconcile: (context, node) => syncTaints(context, monitor, node),
    })
    const periodMs = setup.config.nodeMonitor?.periodMs || monitorPeriodMs
    setup.every('node-monitor', periodMs, (context) => monitorNodes(context, monitor))
  },
}

/** Checks all nodes, in name order. */
async function monitorNodes(context: ReconcileContext, monitor: Monitor): Promise<void> {
  const nodes = context.read(nodeResource).list().toSorted(byNameAndUid)
  forgetRemovedNodes(monitor, nodes)
  const unresponsive = nodes.filter((node) => !noteHeartbeat(context, monitor, node))
  // A node or pod whose writes are refused must not keep the others from being checked.
  let refusal: unknown
  for (const node of unresponsive)
    refusal = (await catchRejection(markUnresponsive(context, node))) ?? refusal
  rateZones(context, monitor, nodes)
  for (const node of nodes) refusal = (await catchRejection(syncTaints(context, monitor, node))) ?? refusal
  throwIfFailed(refusal)
}

function forgetRemovedNodes({ health, recorder }: Monitor, nodes: readonly Node[]): void {
  const present = new Set(nodes.map(({ metadata }) => metadata.uid))
  for (const [uid, { node }] of health) {
    if (present.has(uid)) continue
    health.delete(uid)
    const message = `Node ${node.metadata.name} event: Removing Node ${node.metadata.name} from Controller`
    recorder.event(node, 'Normal', 'RemovingNode', message)
  }
}

/** Returns false if the node's grace period has expired. */
function noteHeartbeat(context: ReconcileContext, { health, recorder }: Monitor, node: Node): boolean {
  const { name, uid } = node.metadata
  const { clock } = context.platform
  const monotonicMs = livenessClock(clock).monotonicMs()
  if (!health.has(uid)) {
    const message = `Node ${name} event: Registered Node ${name} in Controller`
    recorder.event(node, 'Normal', 'RegisteredNode', message)
  }
  const lease = context.read(leases, nodeLeases).get(nodeLeases.namespace, name)
  const next = nextHealth(health.get(uid), { node, lease, monotonicMs })
  health.set(uid, { ...next, node })
  const limits = { slowdown: clock.slowdown(), chosenGraceMs: context.config.nodeMonitor?.graceMs }
  return !isUnresponsive(node, next, monotonicMs, limits)
}

async function markUnresponsive(context: ReconcileContext, node: Node): Promise<void> {
  const { name } = node.metadata
  const conditions = unknownConditions(node, context.now())
  const isMarked = conditions === node.status.conditions
  const readyPods = context.read(podResource).byIndex(nodeNameIndex, name, isPodReady)
  if (!isMarked) {
    if (!(await context.setFields(nodeResource, node, { status: { conditions } }))) return
    sometimes('node lifecycle: a node stops responding')
    if (isNodeReady(node))
      context
        .recorder(component)
        .event(node, 'Normal', 'NodeNotReady', `Node ${name} status is now: NodeNotReady`)
  }
  for (const pod of readyPods) await markNotReady(context, pod)
}

/**
 * Marks a pod as not ready, which removes it from Services. Its kubelet cannot do that while the node is
 * unresponsive.
 */
async function markNotReady(context: ReconcileContext, pod: Pod): Promise<void> {
  const ready = { ...podCondition(pod, 'Ready'), type: 'Ready', status: 'False' }
  const conditions = setCondition(pod.status.conditions, ready, context.now())
  if (await context.setFields(podResource, pod, { status: { conditions } }))
    context.recorder(component).event(pod, 'Warning', 'NodeNotReady', 'Node is not ready')
}

/** Sets each zone's eviction rate from its fraction of unhealthy nodes. */
function rateZones(context: ReconcileContext, monitor: Monitor, nodes: readonly Node[]): void {
  const { zones, health } = monitor
  const byZone = new Map<string, Node[]>()
  for (const node of nodes) {
    const members = byZone.get(failureDomainOf(node))
    if (members) members.push(node)
    else byZone.set(failureDomainOf(node), [node])
  }
  const states = [...byZone].map(([zone, members]) => ({ zone, members, state: zoneState(members) }))
  const wasAllDown = monitor.isAllDown
  monitor.isAllDown = states.length > 0 && states.every(({ state }) => state === 'FullDisruption')
  if (wasAllDown && !monitor.isAllDown) {
    const seenMs = livenessClock(context.platform.clock).monotonicMs()
    for (const [uid, known] of health) health.set(uid, { ...known, seenMs })
  }
  for (const { zone, members, state } of states) {
    const rate = evictionRate(state, members.length)
    if (zones.get(zone)?.rate === rate) continue
    zones.set(zone, { rate, bucket: new TokenBucket(context.platform.clock, { perSecond: rate, burst: 1 }) })
  }
}

async function syncTaints(
  context: ReconcileContext,
  { zones, isAllDown }: Monitor,
  node: Node,
): Promise<void> {
  const desired = isAllDown ? undefined : desiredNoExecute(node)
  const labels = staleBetaLabels(node)
  const withTaint = (noExecute: string | undefined): Node | undefined => {
    const taints = nextTaints(node, { noExecute, now: context.now() })
    if (labels.length === 0 && deepEqual(taints, node.spec.taints ?? [])) return undefined
    const metadata = { ...node.metadata, labels: { ...node.metadata.labels, ...Object.fromEntries(labels) } }
    return { ...node, metadata, spec: { ...node.spec, taints } }
  }
  if (!withTaint(desired)) return
  // A node's first NoExecute taint is subject to the zone's rate limit.
  const isFirst = desired !== undefined && currentNoExecute(node) === undefined
  const isDue =
    !isFirst || (await context.irreversibly(() => zones.get(failureDomainOf(node))?.bucket.tryTake()))
  const next = withTaint(isDue ? desired : undefined)
  if (next) await unlessChanged(context.update(nodeResource, next))
}
