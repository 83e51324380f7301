/**
 * Computes the conditions and taints of a node that stops sending heartbeats. Pure.
 *
 *   heartbeat (Lease or status) ── 50 s grace period ──► conditions Unknown, taint unreachable:NoSchedule
 *                                                         └─ rate-limited per zone ─► unreachable:NoExecute
 *
 * The grace period is measured on the controller's monotonic clock, from when it observed the last change.
 * The node's timestamps are only compared for equality, so clock skew has no effect.
 * Source: Kubernetes pkg/controller/nodelifecycle/node_lifecycle_controller.go.
 */
import { findCondition } from '../../lib/api/meta/conditions.ts'
import { isSameTaint } from '../../lib/api/core/taints.ts'
import type { Lease, Node } from '../../lib/api/persisted.ts'
import type { NodeCondition, Taint } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { isNodeReady } from '../framework/node-state.ts'

export const graceMs = 50_000
/** The grace period of a node that has never posted its status. */
export const startupGraceMs = 60_000

const notReadyTaint = 'node.kubernetes.io/not-ready'
export const unreachableTaint = 'node.kubernetes.io/unreachable'
const unschedulableTaint = 'node.kubernetes.io/unschedulable'

/** The controller's record of a node's heartbeats. */
export interface NodeHealth {
  /** The monotonic time at which the last heartbeat was observed. */
  readonly seenMs: number
  readonly heartbeat: string | undefined
  readonly renewal: string | undefined
}

/** Updates the record. A changed status heartbeat or Lease renewal resets the grace period. */
export function nextHealth(
  previous: NodeHealth | undefined,
  observed: { readonly node: Node; readonly lease: Lease | undefined; readonly monotonicMs: number },
): NodeHealth {
  const heartbeat = readyCondition(observed.node)?.lastHeartbeatTime
  const renewal = observed.lease?.spec.renewTime ?? previous?.renewal
  const isAlive = !previous || heartbeat !== previous.heartbeat || renewal !== previous.renewal
  return { seenMs: isAlive ? observed.monotonicMs : previous.seenMs, heartbeat, renewal }
}

function readyCondition(node: Node): NodeCondition | undefined {
  return findCondition(node.status.conditions, 'Ready')
}

/** Whether the node's grace period has expired. */
export function isUnresponsive(
  node: Node,
  health: NodeHealth,
  monotonicMs: number,
  {
    slowdown = 1,
    chosenGraceMs,
  }: { readonly slowdown?: number; readonly chosenGraceMs?: number | undefined } = {},
): boolean {
  const limitMs = readyCondition(node)
    ? (chosenGraceMs ?? stretchMs(graceMs, slowdown))
    : stretchMs(startupGraceMs, slowdown)
  return monotonicMs - health.seenMs > limitMs
}

const silentTypes = ['Ready', 'MemoryPressure', 'DiskPressure', 'PIDPressure']

/** Sets the node's conditions to Unknown. Returns the same list if they already are. */
export function unknownConditions(node: Node, now: string): readonly NodeCondition[] {
  let conditions = node.status.conditions ?? []
  for (const type of silentTypes) {
    const known = findCondition(conditions, type)
    if (known?.status === 'Unknown') continue
    const unknown: NodeCondition = {
      type,
      status: 'Unknown',
      reason: known ? 'NodeStatusUnknown' : 'NodeStatusNeverUpdated',
      message: known ? 'Kubelet stopped posting node status.' : 'Kubelet never posted node status.',
      lastHeartbeatTime: known?.lastHeartbeatTime ?? node.metadata.creationTimestamp,
      lastTransitionTime: now,
    }
    conditions = [...conditions.filter((condition) => condition !== known), unknown]
  }
  return conditions
}

const conditionTaints: readonly (readonly [type: string, status: string, key: string])[] = [
  ['Ready', 'False', notReadyTaint],
  ['Ready', 'Unknown', unreachableTaint],
  ['MemoryPressure', 'True', 'node.kubernetes.io/memory-pressure'],
  ['DiskPressure', 'True', 'node.kubernetes.io/disk-pressure'],
  ['PIDPressure', 'True', 'node.kubernetes.io/pid-pressure'],
  ['NetworkUnavailable', 'True', 'node.kubernetes.io/network-unavailable'],
]
const ownedKeys = new Set([...conditionTaints.map(([, , key]) => key), unschedulableTaint])

/** The NoSchedule taints that follow from the node's conditions and `spec.unschedulable`. */
function noScheduleTaints(node: Node): readonly Taint[] {
  const taints: Taint[] = []
  for (const [type, status, key] of conditionTaints) {
    if (findCondition(node.status.conditions, type)?.status === status)
      taints.push({ key, effect: 'NoSchedule' })
  }
  if (node.spec.unschedulable) taints.push({ key: unschedulableTaint, effect: 'NoSchedule' })
  return taints
}

/** The NoExecute taint key for the node's Ready condition; undefined if it is ready. */
export function desiredNoExecute(node: Node): string | undefined {
  switch (readyCondition(node)?.status) {
    case 'True':
    case undefined:
      return undefined
    case 'Unknown':
      return unreachableTaint
    default:
      return notReadyTaint
  }
}

/** Updates the taints that this controller manages. Returns the same list if nothing changes. */
export function nextTaints(
  node: Node,
  wanted: { readonly noExecute: string | undefined; readonly now: string },
): readonly Taint[] {
  const current = node.spec.taints ?? []
  const ours: readonly Taint[] = [
    ...noScheduleTaints(node),
    ...(wanted.noExecute ? [{ key: wanted.noExecute, effect: 'NoExecute' }] : []),
  ]
  const kept = current.filter((taint) => !isOurs(taint) || ours.some((own) => isSameTaint(own, taint)))
  const added = ours.filter((own) => !current.some((taint) => isSameTaint(own, taint)))
  if (kept.length === current.length && added.length === 0) return current
  return [...kept, ...added.map((taint) => ({ ...taint, timeAdded: wanted.now }))]
}

function isOurs(taint: Taint): boolean {
  if (taint.effect === 'NoSchedule') return ownedKeys.has(taint.key)
  return taint.effect === 'NoExecute' && (taint.key === notReadyTaint || taint.key === unreachableTaint)
}

/** The managed NoExecute taint that the node currently has. */
export function currentNoExecute(node: Node): string | undefined {
  return node.spec.taints?.find((taint) => taint.effect === 'NoExecute' && isOurs(taint))?.key
}

export type ZoneState = 'Normal' | 'PartialDisruption' | 'FullDisruption'

const unhealthyZoneThreshold = 0.55
const largeZoneMin = 50

/** Classifies a zone's disruption. A fully unreachable zone suggests a network partition. */
export function zoneState(nodes: readonly Node[]): ZoneState {
  const notReady = nodes.filter((node) => !isNodeReady(node)).length
  if (notReady > 0 && notReady === nodes.length) return 'FullDisruption'
  return notReady > 2 && notReady / nodes.length >= unhealthyZoneThreshold ? 'PartialDisruption' : 'Normal'
}

/** Nodes per second that may get the NoExecute taint in a zone. */
export function evictionRate(state: ZoneState, nodeCount: number): number {
  if (state !== 'PartialDisruption') return 0.1
  return nodeCount > largeZoneMin ? 0.01 : 0
}

/** The node's failure domain: `region:zone`. */
export function failureDomainOf(node: Node): string {
  const labels = node.metadata.labels ?? {}
  return `${labels['topology.kubernetes.io/region'] ?? ''}:${labels['topology.kubernetes.io/zone'] ?? ''}`
}

/** The deprecated `beta.` labels to set, because they differ from the node's OS and architecture labels. */
export function staleBetaLabels({ metadata: { labels = {} } }: Node): readonly (readonly [string, string])[] {
  return ['kubernetes.io/os', 'kubernetes.io/arch']
    .map((key) => {
      const value = labels[key]
      return value === undefined || value === labels[`beta.${key}`]
        ? undefined
        : ([`beta.${key}`, value] as const)
    })
    .filter(isDefined)
}
