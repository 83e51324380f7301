/**
 * Checks the placement of a pod among other pods. This file shares no code with the scheduler or the
 * kubelet's admission.
 */
import { matchesRequiredNodeAffinity } from '../../../lib/api/core/node-affinity.ts'
import { findUntoleratedTaint } from '../../../lib/api/core/taints.ts'
import { parseQuantity, toMilli } from '../../../lib/api/meta/quantity.ts'
import { labelSelectorFrom, matchesLabels } from '../../../lib/api/meta/selector.ts'
import type { Node, Pod } from '../../../lib/api/persisted.ts'
import type { Container, PodAffinityTerm, TopologySpreadConstraint } from '../../../lib/api/types.ts'
import { countUids, isLive, type ReadProblem, problemIf, unless } from './invariant.ts'

/**
 * Bounds on the scheduler's view: `certain` is what it must have seen, and `possible` what it may have seen.
 * They are equal in a cluster at rest.
 */
export interface Surroundings {
  readonly certain: { readonly nodes: readonly Node[]; readonly pods: readonly Pod[] }
  /** Here, a pod without a node counts as being on every node, because it may have been assumed on any. */
  readonly possible: Surroundings['certain']
}

export const assignedNodeOf = ({ spec }: Pod): string => spec.nodeName ?? ''

/** The pod's effective request. No workload has both sidecars and ordinary init containers with requests. */
function requestOf({ spec }: Pod, resource: string): number {
  const amountOf = (holder: Pick<Container, 'resources'> | undefined): number =>
    toMilli(parseQuantity(holder?.resources?.requests?.[resource] ?? 0))
  const inits = spec.initContainers ?? []
  const lasting = [...spec.containers, ...inits.filter((init) => init.restartPolicy === 'Always')]
  return Math.max(
    amountOf(spec),
    ...inits.map(amountOf),
    lasting.reduce((total, each) => total + amountOf(each), 0),
  )
}

/**
 * Checks that the pods `together` fit on the node, considering only the resources and host ports that the
 * pods `judged` need. A pod that was created with a node name can overfill a node, and then keeps out only
 * the pods that need the same resource. Workloads use one host address, so `hostIP` is ignored.
 */
export function crowdingProblem(
  node: Node | undefined,
  together: readonly Pod[],
  judged = together,
): ReadProblem {
  const exceeded = ['cpu', 'memory', 'ephemeral-storage'].find(
    (resource) =>
      judged.some((pod) => requestOf(pod, resource) > 0) &&
      together.reduce((total, pod) => total + requestOf(pod, resource), 0) >
        toMilli(parseQuantity(node?.status.allocatable?.[resource] ?? 0)),
  )
  const ports = together.flatMap(hostPortsOf)
  const isShared = (port: string): boolean => ports.indexOf(port) !== ports.lastIndexOf(port)
  return (
    unless(exceeded === undefined, `makes the requests on its node exceed the allocatable ${exceeded}`) ??
    problemIf(judged.flatMap(hostPortsOf).some(isShared), 'shares a host port')
  )
}

function hostPortsOf({ spec }: Pod): readonly string[] {
  const ports = spec.containers[0]?.ports ?? []
  return ports.filter(({ hostPort }) => hostPort).map(({ hostPort, protocol }) => `${hostPort}/${protocol}`)
}

/** Checks that the pod may run on the node. `around` must not include the pod itself. */
export function placementProblem(pod: Pod, node: Node, around: Surroundings): ReadProblem {
  const { nodes, pods } = around.certain
  const repels = (owner: Pod, other: Pod, placed: Pod): boolean =>
    termsOf(owner, 'podAntiAffinity').some(
      (term) => selects(term, owner, other) && sharesDomain(term, node, placed, nodes),
    )
  const rival = pods.find((other) => repels(pod, other, other) || repels(other, pod, other))
  const constraints = pod.spec.topologySpreadConstraints ?? []
  return (
    crowdingProblem(
      node,
      [pod, ...pods.filter((each) => assignedNodeOf(each) === node.metadata.name)],
      [pod],
    ) ??
    problemIf(rival, `violates an anti-affinity with ${rival?.metadata.name}`) ??
    unless(meetsAffinity(pod, node, around), 'violates its affinity') ??
    unless(
      constraints.every(
        (each) =>
          each.whenUnsatisfiable === 'ScheduleAnyway' || skewOf(each, pod, node, around) <= each.maxSkew,
      ),
      'exceeds its maxSkew',
    )
  )
}

/** Whether the pod's required affinity holds. The first pod of a self-selecting group can go anywhere. */
export function meetsAffinity(pod: Pod, node: Node, { certain, possible }: Surroundings): boolean {
  return termsOf(pod, 'podAffinity').every((term) => {
    const isPlaced = (other: Pod) =>
      certain.nodes.some(({ metadata }) => metadata.name === assignedNodeOf(other))
    const isNear = (other: Pod) =>
      assignedNodeOf(other) === '' || sharesDomain(term, node, other, possible.nodes)
    return (
      possible.pods.some((other) => selects(term, pod, other) && isNear(other)) ||
      (selects(term, pod, pod) && !certain.pods.some((other) => selects(term, pod, other) && isPlaced(other)))
    )
  })
}

function termsOf({ spec }: Pod, type: 'podAffinity' | 'podAntiAffinity'): readonly PodAffinityTerm[] {
  return spec.affinity?.[type]?.requiredDuringSchedulingIgnoredDuringExecution ?? []
}

/** Whether a term of `owner` selects the pod. The workloads' only `namespaceSelector` selects everything. */
function selects(term: PodAffinityTerm, owner: Pod, { metadata }: Pod): boolean {
  const { labelSelector, namespaceSelector, namespaces = [owner.metadata.namespace] } = term
  return (
    (namespaceSelector !== undefined || namespaces.some((name) => name === metadata.namespace)) &&
    matchesLabels(labelSelectorFrom(labelSelector), metadata.labels)
  )
}

function sharesDomain(
  { topologyKey }: PodAffinityTerm,
  node: Node,
  other: Pod,
  nodes: readonly Node[],
): boolean {
  const domain = node.metadata.labels?.[topologyKey]
  return (
    domain !== undefined &&
    [node, ...nodes].some(
      ({ metadata }) => metadata.name === assignedNodeOf(other) && metadata.labels?.[topologyKey] === domain,
    )
  )
}

/** The least skew that the scheduler can have computed. The domains of the workloads are nodes. */
function skewOf(
  constraint: TopologySpreadConstraint,
  pod: Pod,
  node: Node,
  { certain, possible }: Surroundings,
): number {
  const { topologyKey, minDomains = 1, nodeAffinityPolicy, nodeTaintsPolicy } = constraint
  const isEligible = (each: Node): boolean =>
    each.metadata.labels?.[topologyKey] !== undefined &&
    (nodeAffinityPolicy === 'Ignore' || matchesRequiredNodeAffinity(pod, each)) &&
    (nodeTaintsPolicy !== 'Honor' ||
      !findUntoleratedTaint(each.spec.taints, pod.spec.tolerations, ['NoSchedule', 'NoExecute']))
  const countOn = (pods: readonly Pod[], ...names: readonly unknown[]): number =>
    countUids(
      pods.filter(
        (each) => isLive(each) && names.includes(assignedNodeOf(each)) && selects(constraint, pod, each),
      ),
    )
  if (node.metadata.labels?.[topologyKey] === undefined) return Infinity
  const counts = certain.nodes
    .filter(({ metadata }) =>
      possible.nodes.every((each) => each.metadata.name !== metadata.name || isEligible(each)),
    )
    .map(({ metadata }) => countOn(possible.pods, metadata.name, ''))
  const least = countUids(possible.nodes.filter(isEligible)) < minDomains ? 0 : Math.min(...counts)
  return countOn(certain.pods, node.metadata.name) + 1 - least
}
