/**
 * Rejects nodes that cannot satisfy the pod's requests, and scores the rest with the profile's strategy.
 * The default is LeastAllocated, with equal weights for CPU and memory.
 */
import { type Amounts, amountsOf } from '../cache/amounts.ts'
import type { NodeInfo } from '../cache/node-info.ts'
import { type PodInfo, podInfoOf } from '../cache/pod-info.ts'
import type { ClusterChange, Plugin } from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'
import type { SchedulingRejection } from '../framework/rejection.ts'
import { allocationScore } from './resources/scoring.ts'

const name = 'NodeResourcesFit'

/** An insufficient resource. `isUnresolvable` means that the request exceeds the node's total allocatable. */
interface Shortage {
  readonly reason: string
  readonly isUnresolvable: boolean
}

/** Whether an extended resource is managed elsewhere, such as by an extender. */
type IsIgnored = (resource: string) => boolean

export function nodeResourcesFit(handle: Handle): Plugin {
  const args = handle.args.NodeResourcesFit
  const isIgnored: IsIgnored = (resource) =>
    args.ignoredResources.includes(resource) ||
    args.ignoredResourceGroups.some((group) => resource.startsWith(`${group}/`))
  return {
    name,
    hints: [
      { resource: 'assignedPod', actions: ['delete', 'updateScaleDown'], shouldRequeue: freesResources },
      { resource: 'ownPod', actions: ['updateScaleDown'] },
      {
        resource: 'node',
        actions: ['add', 'updateAllocatable'],
        shouldRequeue: (pod, change) => couldFitEmptyNode(pod, change, isIgnored),
      },
    ],
    filter(_state, pod, node) {
      const shortages = findShortages(pod, node, isIgnored)
      if (shortages.length === 0) return undefined
      const code = shortages.some(({ isUnresolvable }) => isUnresolvable) ? 'unresolvable' : 'unschedulable'
      return {
        code,
        plugin: name,
        reasons: shortages.map(({ reason }) => reason),
      } satisfies SchedulingRejection
    },
    score: (_state, pod, node) => allocationScore(args, pod, node),
  }
}

/** The insufficient resources, in the order in which they are reported. */
function findShortages(pod: PodInfo, node: NodeInfo, isIgnored: IsIgnored): readonly Shortage[] {
  const shortages: Shortage[] = []
  if (node.pods.length + 1 > node.podsMax) shortages.push({ reason: 'Too many pods', isUnresolvable: false })
  const { requests } = pod
  const { allocatable, requested } = node
  const check = (resource: string, wanted: number, capacity: number, used: number) => {
    if (wanted === 0 || wanted <= capacity - used) return
    shortages.push({ reason: `Insufficient ${resource}`, isUnresolvable: wanted > capacity })
  }
  check('cpu', requests.milliCpu, allocatable.milliCpu, requested.milliCpu)
  check('memory', requests.memoryBytes, allocatable.memoryBytes, requested.memoryBytes)
  check('ephemeral-storage', requests.ephemeralBytes, allocatable.ephemeralBytes, requested.ephemeralBytes)
  for (const [resource, wanted] of requests.scalars) {
    if (isIgnored(resource)) continue
    check(resource, wanted, allocatable.scalars.get(resource) ?? 0, requested.scalars.get(resource) ?? 0)
  }
  return shortages
}

/**
 * Whether a deleted or downsized pod freed a resource that `pod` requests. A freed pod slot always counts.
 */
function freesResources(pod: PodInfo, change: ClusterChange): boolean {
  if (change.resource !== 'assignedPod' || change.previous === undefined) return true
  if (change.action === 'delete') return true
  const before = podInfoOf(change.previous).requests
  const after = change.next ? podInfoOf(change.next).requests : before
  return overlaps(pod.requests, before, after)
}

function overlaps(wanted: Amounts, before: Amounts, after: Amounts): boolean {
  if (wanted.milliCpu > 0 && after.milliCpu < before.milliCpu) return true
  if (wanted.memoryBytes > 0 && after.memoryBytes < before.memoryBytes) return true
  if (wanted.ephemeralBytes > 0 && after.ephemeralBytes < before.ephemeralBytes) return true
  for (const [name] of wanted.scalars) {
    if ((after.scalars.get(name) ?? 0) < (before.scalars.get(name) ?? 0)) return true
  }
  return false
}

/** Whether the pod would fit the changed node if that were empty. */
function couldFitEmptyNode({ requests }: PodInfo, change: ClusterChange, isIgnored: IsIgnored): boolean {
  if (change.resource !== 'node' || change.next === undefined) return true
  const has = amountsOf(change.next.status.allocatable)
  if (requests.milliCpu > has.milliCpu || requests.memoryBytes > has.memoryBytes) return false
  if (requests.ephemeralBytes > has.ephemeralBytes) return false
  for (const [resource, wanted] of requests.scalars)
    if (!isIgnored(resource) && wanted > (has.scalars.get(resource) ?? 0)) return false
  return true
}
