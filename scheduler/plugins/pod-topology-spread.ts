/**
 * Spreads matching pods across topology domains. DoNotSchedule constraints filter, and ScheduleAnyway
 * constraints score. A pod without constraints gets the defaults, which spread the replicas of a Service or
 * controller across nodes and zones.
 *
 *   skew of a domain = its matching pods + 1 if the incoming pod matches − the global minimum
 *
 * Source: KEP-895, KEP-3022 (minDomains), KEP-3094 (node inclusion policies), KEP-3243 (matchLabelKeys).
 */
import { matchesLabels } from '../../lib/api/meta/selector.ts'
import type { NodeInfo } from '../cache/node-info.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { SchedulingSnapshot } from '../cache/snapshot.ts'
import { type CycleState, StateSlot } from '../framework/cycle-state.ts'
import {
  type ClusterChange,
  maxNodeScore,
  type NodeScore,
  type Plugin,
} from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'
import { type SchedulingRejection, unresolvable, unschedulable } from '../framework/rejection.ts'
import {
  type Constraint,
  constraintsOf,
  countMatching,
  countsNode,
  hasAllKeys,
  hostnameKey,
} from './topology/constraint.ts'

const name = 'PodTopologySpread'
const skewReason = "node(s) didn't match pod topology spread constraints"
const labelReason = `${skewReason} (missing required label)`

/** Matching pods by domain, for each hard constraint. */
interface HardState {
  readonly constraints: readonly Constraint[]
  readonly counts: readonly Map<string, number>[]
  /** The global minimum for each constraint, or 0 if there are fewer domains than `minDomains`. */
  least: readonly number[]
}

interface SoftState {
  readonly constraints: readonly Constraint[]
  readonly ignored: ReadonlySet<string>
  /** Keyed by domain, or by node name for the hostname topology. */
  readonly counts: readonly ReadonlyMap<string, number>[]
  /** Grows with the number of domains, to make topologies of different sizes comparable. */
  readonly weights: readonly number[]
}

export function podTopologySpread(handle: Handle): Plugin {
  const hard = new StateSlot<HardState>((state) => ({
    constraints: state.constraints,
    counts: state.counts.map((count) => new Map(count)),
    least: state.least,
  }))
  const soft = new StateSlot<SoftState>()
  return {
    name,
    hints: [
      {
        resource: 'assignedPod',
        actions: ['add', 'delete', 'updateLabel'],
        shouldRequeue: (pod, change) => concernsConstraints(pod, change, handle),
      },
      { resource: 'node', actions: ['add', 'delete', 'updateLabel', 'updateTaint'] },
      { resource: 'ownPod', actions: ['updateLabel', 'updateTolerations'] },
    ],
    preFilter(state, pod) {
      const constraints = constraintsOf(pod, 'DoNotSchedule', handle)
      if (constraints.length === 0) return { kind: 'skip' }
      hard.write(state, countHard(constraints, pod, handle.snapshot()))
      return undefined
    },
    adjust(state, pod, { kind, other, node }) {
      const current = hard.read(state)
      if (current) adjustHard(current, { pod, other, node, delta: kind === 'added' ? 1 : -1 })
    },
    filter(state, pod, node) {
      const current = hard.read(state)
      return current ? checkSkew(current, pod, node) : undefined
    },
    preScore(state, pod, feasible) {
      const constraints = constraintsOf(pod, 'ScheduleAnyway', handle)
      if (constraints.length === 0) return 'skip'
      // Nodes that lack a topology key are scored only under the system default constraints.
      const needsAllKeys =
        (pod.pod.spec.topologySpreadConstraints?.length ?? 0) > 0 ||
        handle.args.PodTopologySpread.defaultConstraints !== 'System'
      soft.write(state, countSoft({ constraints, needsAllKeys, pod, feasible, snapshot: handle.snapshot() }))
      return undefined
    },
    score: (state, _pod, node) => rawScore(soft.read(state), node),
    normalizeScore: (state, _pod, scores) => normalize(soft, state, scores),
  }
}

function concernsConstraints(pod: PodInfo, change: ClusterChange, handle: Handle): boolean {
  if (change.resource !== 'assignedPod') return true
  const other = change.next ?? change.previous
  if (other?.metadata.namespace !== pod.namespace) return false
  return constraintsOf(pod, 'DoNotSchedule', handle).some(
    ({ selector }) =>
      matchesLabels(selector, change.previous?.metadata.labels) ||
      matchesLabels(selector, change.next?.metadata.labels),
  )
}

function countHard(
  constraints: readonly Constraint[],
  pod: PodInfo,
  snapshot: SchedulingSnapshot,
): HardState {
  const counts = constraints.map((constraint) => {
    const { topologyKey, selector } = constraint
    const isEligible = (node: NodeInfo) => hasAllKeys(node, constraints) && countsNode(constraint, pod, node)
    const byDomain = new Map<string, number>()
    for (const node of snapshot.nodesWithPods([selector])) {
      if (isEligible(node))
        addTo(byDomain, node.labels[topologyKey], countMatching(node, selector, pod.namespace))
    }
    for (const node of snapshot.nodes) {
      const domain = node.labels[topologyKey]
      if (domain !== undefined && !byDomain.has(domain) && isEligible(node)) byDomain.set(domain, 0)
    }
    return byDomain
  })
  return { constraints, counts, least: leastCounts(constraints, counts) }
}

function leastCounts(
  constraints: readonly Constraint[],
  counts: readonly Map<string, number>[],
): readonly number[] {
  return constraints.map(({ minDomains }, index) => {
    const byDomain = counts[index] ?? new Map<string, number>()
    let least = byDomain.size < minDomains ? 0 : Number.POSITIVE_INFINITY
    for (const count of byDomain.values()) least = Math.min(least, count)
    return least
  })
}

function adjustHard(
  state: HardState,
  change: { readonly pod: PodInfo; readonly other: PodInfo; readonly node: NodeInfo; readonly delta: number },
): void {
  const { pod, other, node, delta } = change
  const { constraints, counts } = state
  if (other.namespace !== pod.namespace || !hasAllKeys(node, constraints)) return
  constraints.forEach((constraint, index) => {
    if (!matchesLabels(constraint.selector, other.labels) || !countsNode(constraint, pod, node)) return
    addTo(counts[index], node.labels[constraint.topologyKey], delta)
    state.least = leastCounts(constraints, counts)
  })
}

function addTo(counts: Map<string, number> | undefined, domain: string | undefined, value: number): void {
  if (counts && domain !== undefined) counts.set(domain, (counts.get(domain) ?? 0) + value)
}

function checkSkew(
  { constraints, counts, least }: HardState,
  pod: PodInfo,
  node: NodeInfo,
): SchedulingRejection | undefined {
  for (const [index, constraint] of constraints.entries()) {
    const domain = node.labels[constraint.topologyKey]
    if (domain === undefined) return unresolvable(name, labelReason)
    const self = matchesLabels(constraint.selector, pod.labels) ? 1 : 0
    const skew = (counts[index]?.get(domain) ?? 0) + self - (least[index] ?? 0)
    if (skew > constraint.maxSkew) return unschedulable(name, skewReason)
  }
  return undefined
}

function countSoft(options: {
  readonly constraints: readonly Constraint[]
  readonly needsAllKeys: boolean
  readonly pod: PodInfo
  readonly feasible: readonly NodeInfo[]
  readonly snapshot: SchedulingSnapshot
}): SoftState {
  const { constraints, needsAllKeys, pod, feasible, snapshot } = options
  const isIgnored = (node: NodeInfo) => needsAllKeys && !hasAllKeys(node, constraints)
  const ignored = new Set(feasible.filter(isIgnored).map((node) => node.name))
  const feasibleNames = new Set(feasible.map((node) => node.name))
  const counts = constraints.map((constraint) => {
    const byDomain = new Map<string, number>()
    for (const node of snapshot.nodesWithPods([constraint.selector])) {
      const domain = softDomainOf(node, constraint)
      // A node's own count matters only if the node is scored.
      if (domain === undefined || (constraint.topologyKey === hostnameKey && !feasibleNames.has(domain)))
        continue
      if (isIgnored(node) || !countsNode(constraint, pod, node)) continue
      addTo(byDomain, domain, countMatching(node, constraint.selector, pod.namespace))
    }
    return byDomain
  })
  const scored = feasible.filter((node) => !isIgnored(node))
  const weights = constraints.map(({ topologyKey }) => {
    const domains =
      topologyKey === hostnameKey
        ? scored.length
        : new Set(scored.map(({ labels }) => labels[topologyKey] ?? '')).size
    return Math.log(domains + 2)
  })
  return { constraints, ignored, counts, weights }
}

function softDomainOf(node: NodeInfo, { topologyKey }: Constraint): string | undefined {
  const value = node.labels[topologyKey]
  return value !== undefined && topologyKey === hostnameKey ? node.name : value
}

function rawScore(state: SoftState | undefined, node: NodeInfo): number {
  if (state === undefined || state.ignored.has(node.name)) return 0
  let score = 0
  state.constraints.forEach((constraint, index) => {
    const domain = softDomainOf(node, constraint)
    if (domain === undefined) return
    const count = state.counts[index]?.get(domain) ?? 0
    score += count * (state.weights[index] ?? 0) + (constraint.maxSkew - 1)
  })
  return Math.round(score)
}

/** Fewer matching pods give a higher score. Ignored nodes score 0. */
function normalize(slot: StateSlot<SoftState>, state: CycleState, scores: readonly NodeScore[]): void {
  const ignored = slot.read(state)?.ignored ?? new Set()
  const counted = scores.filter(({ node }) => !ignored.has(node.name))
  const least = counted.reduce((min, { score }) => Math.min(min, score), Number.POSITIVE_INFINITY)
  const most = counted.reduce((max, { score }) => Math.max(max, score), 0)
  for (const entry of scores) {
    if (ignored.has(entry.node.name)) entry.score = 0
    else if (most === 0) entry.score = maxNodeScore
    else entry.score = Math.floor((maxNodeScore * (most + least - entry.score)) / most)
  }
}
