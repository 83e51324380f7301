/**
 * Inter-pod affinity and anti-affinity. Filtering checks the pod's required terms and the required
 * anti-affinity of existing pods. Scoring uses the preferred terms of both.
 *
 * A domain is a topology key and value, such as (zone, a). The state counts, per domain:
 *   affinity              pods that match all required affinity terms of the incoming pod
 *   antiAffinity          pods that match a required anti-affinity term of the incoming pod
 *   existingAntiAffinity  pods whose required anti-affinity matches the incoming pod
 *
 * Source: `pkg/scheduler/framework/plugins/interpodaffinity`, KEP-2249 (namespaceSelector).
 */
import { type AffinityTerm, termMatchesPod } from '../cache/affinity-terms.ts'
import type { NodeInfo } from '../cache/node-info.ts'
import { type PodInfo, podInfoOf } from '../cache/pod-info.ts'
import { StateSlot } from '../framework/cycle-state.ts'
import {
  type ClusterChange,
  maxNodeScore,
  type NodeScore,
  type Plugin,
} from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'
import { type SchedulingRejection, unresolvable, unschedulable } from '../framework/rejection.ts'

const name = 'InterPodAffinity'

/** Counts by topology key, then by value. Zero counts are removed. */
type Counts = Map<string, Map<string, number>>

interface FilterState {
  readonly affinity: Counts
  readonly antiAffinity: Counts
  readonly existingAntiAffinity: Counts
}

export function interPodAffinity(handle: Handle): Plugin {
  const { namespaceLabels } = handle.listers
  const matchesTerm = (term: AffinityTerm, other: PodInfo) => termMatchesPod(term, other, namespaceLabels)
  const filterState = new StateSlot<FilterState>((state) => ({
    affinity: copyOf(state.affinity),
    antiAffinity: copyOf(state.antiAffinity),
    existingAntiAffinity: copyOf(state.existingAntiAffinity),
  }))
  const scores = new StateSlot<Counts>()
  const shouldRequeue = (pod: PodInfo, change: ClusterChange) => concerns(pod, change, matchesTerm)
  return {
    name,
    hints: [
      { resource: 'assignedPod', actions: ['add', 'delete', 'updateLabel'], shouldRequeue },
      { resource: 'node', actions: ['add', 'updateLabel'] },
      { resource: 'ownPod', actions: ['updateLabel'] },
      { resource: 'namespace', actions: ['add', 'update'] },
    ],
    preFilter(state, pod) {
      const found: FilterState = {
        affinity: new Map(),
        antiAffinity: new Map(),
        existingAntiAffinity: new Map(),
      }
      const { required, requiredAnti } = pod.affinity
      const selectors = [...required, ...requiredAnti].map(({ selector }) => selector)
      for (const node of handle.snapshot().nodesWithPods(selectors, pod))
        count(found, { pod, node, matchesTerm })
      if (required.length + requiredAnti.length + found.existingAntiAffinity.size === 0)
        return { kind: 'skip' }
      filterState.write(state, found)
      return undefined
    },
    adjust(state, pod, { kind, other, node }) {
      const current = filterState.read(state)
      if (current) countPod(current, { pod, other, node, matchesTerm, delta: kind === 'added' ? 1 : -1 })
    },
    filter(state, pod, node) {
      const current = filterState.read(state)
      return current && check(current, pod, node, matchesTerm)
    },
    preScore(state, pod) {
      const found = scoreDomains(pod, handle, matchesTerm)
      if (found.size === 0) return 'skip'
      scores.write(state, found)
      return undefined
    },
    score: (state, _pod, node) => sumAt(scores.read(state), node),
    normalizeScore: (_state, _pod, list) => spreadOut(list),
  }
}

type TermMatcher = (term: AffinityTerm, other: PodInfo) => boolean

function count(
  state: FilterState,
  scope: { readonly pod: PodInfo; readonly node: NodeInfo; readonly matchesTerm: TermMatcher },
): void {
  const { pod, node, matchesTerm } = scope
  const { required, requiredAnti } = pod.affinity
  // Most pods have no terms, so only existing pods with anti-affinity matter.
  const others = required.length + requiredAnti.length > 0 ? node.pods : node.podsWithAffinity
  for (const other of others) countPod(state, { pod, other, node, matchesTerm, delta: 1 })
}

function countPod(
  state: FilterState,
  change: {
    readonly pod: PodInfo
    readonly other: PodInfo
    readonly node: NodeInfo
    readonly matchesTerm: TermMatcher
    readonly delta: 1 | -1
  },
): void {
  const { pod, other, node, matchesTerm, delta } = change
  const { required, requiredAnti } = pod.affinity
  if (required.length > 0 && required.every((term) => matchesTerm(term, other))) {
    for (const term of required) add(state.affinity, node, term, delta)
  }
  for (const term of requiredAnti) if (matchesTerm(term, other)) add(state.antiAffinity, node, term, delta)
  for (const term of other.affinity.requiredAnti) {
    if (matchesTerm(term, pod)) add(state.existingAntiAffinity, node, term, delta)
  }
}

function check(
  state: FilterState,
  pod: PodInfo,
  node: NodeInfo,
  matchesTerm: TermMatcher,
): SchedulingRejection | undefined {
  const { required, requiredAnti } = pod.affinity
  const has = (counts: Counts, { topologyKey }: AffinityTerm) => {
    const value = node.labels[topologyKey]
    return value !== undefined && counts.get(topologyKey)?.has(value) === true
  }
  if (required.some((term) => node.labels[term.topologyKey] === undefined)) return affinityUnmet()
  // The first pod of a group with affinity to itself has no match yet, so it may go anywhere.
  const isFirst = state.affinity.size === 0 && required.every((term) => matchesTerm(term, pod))
  if (!isFirst && !required.every((term) => has(state.affinity, term))) return affinityUnmet()
  if (requiredAnti.some((term) => has(state.antiAffinity, term))) {
    return unschedulable(name, "node(s) didn't match pod anti-affinity rules")
  }
  if (sumAt(state.existingAntiAffinity, node) > 0) {
    return unschedulable(name, "node(s) didn't satisfy existing pods anti-affinity rules")
  }
  return undefined
}

function affinityUnmet(): SchedulingRejection {
  return unresolvable(name, "node(s) didn't match pod affinity rules")
}

/** Scores each domain by the preferred terms of the incoming pod and of existing pods. */
function scoreDomains(pod: PodInfo, handle: Handle, matchesTerm: TermMatcher): Counts {
  const scores: Counts = new Map()
  const { preferred } = pod.affinity
  const { hardPodAffinityWeight, ignorePreferredTermsOfExistingPods } = handle.args.InterPodAffinity
  if (ignorePreferredTermsOfExistingPods && preferred.length === 0) return scores
  const selectors = preferred.map(({ term }) => term.selector)
  for (const node of handle.snapshot().nodesWithPods(selectors, pod)) {
    for (const other of preferred.length > 0 ? node.pods : node.podsWithAffinity) {
      for (const { term, weight } of preferred) if (matchesTerm(term, other)) add(scores, node, term, weight)
      for (const term of other.affinity.required) {
        if (matchesTerm(term, pod)) add(scores, node, term, hardPodAffinityWeight)
      }
      for (const { term, weight } of other.affinity.preferred) {
        if (matchesTerm(term, pod)) add(scores, node, term, weight)
      }
    }
  }
  return scores
}

/** Min-max normalization. If all scores are equal, they become 0. */
function spreadOut(list: readonly NodeScore[]): void {
  const sums = list.map(({ score }) => score)
  const least = Math.min(...sums)
  const range = Math.max(...sums) - least
  for (const entry of list) {
    entry.score = range === 0 ? 0 : Math.floor((maxNodeScore * (entry.score - least)) / range)
  }
}

/** An added or updated pod may satisfy affinity. A deleted or updated one may resolve anti-affinity. */
function concerns(pod: PodInfo, change: ClusterChange, matchesTerm: TermMatcher): boolean {
  if (change.resource !== 'assignedPod') return true
  const { required, requiredAnti } = pod.affinity
  const added = change.next && podInfoOf(change.next)
  if (added && required.some((term) => matchesTerm(term, added))) return true
  const removed = change.previous && podInfoOf(change.previous)
  if (removed === undefined) return false
  return (
    requiredAnti.some((term) => matchesTerm(term, removed)) ||
    removed.affinity.requiredAnti.some((term) => matchesTerm(term, pod))
  )
}

/** The sum over the domains that the node is in. */
function sumAt(counts: Counts | undefined, node: NodeInfo): number {
  let sum = 0
  for (const [topologyKey, byValue] of counts ?? []) {
    const value = node.labels[topologyKey]
    if (value !== undefined) sum += byValue.get(value) ?? 0
  }
  return sum
}

function add(counts: Counts, node: NodeInfo, { topologyKey }: AffinityTerm, delta: number): void {
  const value = node.labels[topologyKey]
  if (value === undefined) return
  const byValue = counts.get(topologyKey) ?? new Map<string, number>()
  const sum = (byValue.get(value) ?? 0) + delta
  if (sum === 0) byValue.delete(value)
  else byValue.set(value, sum)
  if (byValue.size === 0) counts.delete(topologyKey)
  else counts.set(topologyKey, byValue)
}

function copyOf(counts: Counts): Counts {
  return new Map(Array.from(counts, ([topologyKey, byValue]) => [topologyKey, new Map(byValue)]))
}
