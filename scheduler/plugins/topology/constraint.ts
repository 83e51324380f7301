/**
 * A topology spread constraint with its selector parsed and defaults applied.
 * Source: `pkg/scheduler/framework/plugins/podtopologyspread/common.go`.
 */
import { matchesRequiredNodeAffinity } from '../../../lib/api/core/node-affinity.ts'
import { findUntoleratedTaint } from '../../../lib/api/core/taints.ts'
import {
  labelSelectorFrom,
  matchesLabels,
  type Selector,
  selectorFromLabels,
} from '../../../lib/api/meta/selector.ts'
import type { TopologySpreadConstraint } from '../../../lib/api/types.ts'
import type { NodeInfo } from '../../cache/node-info.ts'
import type { PodInfo } from '../../cache/pod-info.ts'
import type { Handle } from '../../framework/handle.ts'

export const hostnameKey = 'kubernetes.io/hostname'
const zoneKey = 'topology.kubernetes.io/zone'

export interface Constraint {
  readonly maxSkew: number
  readonly topologyKey: string
  readonly selector: Selector
  readonly minDomains: number
  /** Nodes that the pod's affinity excludes do not count. */
  readonly honorsAffinity: boolean
  /** Nodes with taints that the pod does not tolerate do not count. */
  readonly honorsTaints: boolean
}

/** Replicas of one owner spread over nodes and zones. */
const systemDefaults: readonly TopologySpreadConstraint[] = [
  { maxSkew: 3, topologyKey: hostnameKey, whenUnsatisfiable: 'ScheduleAnyway' },
  { maxSkew: 5, topologyKey: zoneKey, whenUnsatisfiable: 'ScheduleAnyway' },
]

/**
 * The pod's constraints with one `whenUnsatisfiable` value. A pod without constraints gets the profile's
 * defaults, which select the pods of its Services and controller.
 */
export function constraintsOf(
  pod: PodInfo,
  whenUnsatisfiable: 'DoNotSchedule' | 'ScheduleAnyway',
  { args, listers }: Handle,
): readonly Constraint[] {
  const own = pod.pod.spec.topologySpreadConstraints ?? []
  const isSelected = (constraint: TopologySpreadConstraint) =>
    constraint.whenUnsatisfiable === whenUnsatisfiable
  if (own.length > 0)
    return own.filter(isSelected).map((constraint) => parsed(constraint, selectorOf(constraint, pod)))
  const { defaultConstraints } = args.PodTopologySpread
  const defaults = (defaultConstraints === 'System' ? systemDefaults : defaultConstraints).filter(isSelected)
  if (defaults.length === 0) return []
  const selector = listers.defaultSelector(pod)
  return selector.requirements.length === 0 ? [] : defaults.map((constraint) => parsed(constraint, selector))
}

function parsed(constraint: TopologySpreadConstraint, selector: Selector): Constraint {
  return {
    maxSkew: constraint.maxSkew,
    topologyKey: constraint.topologyKey,
    selector,
    minDomains: constraint.minDomains ?? 1,
    honorsAffinity: constraint.nodeAffinityPolicy !== 'Ignore',
    honorsTaints: constraint.nodeTaintsPolicy === 'Honor',
  }
}

/** Whether the node has every topology key. */
export function hasAllKeys(node: NodeInfo, constraints: readonly Constraint[]): boolean {
  return constraints.every(({ topologyKey }) => node.labels[topologyKey] !== undefined)
}

/** Whether pods of this node count for the constraint. */
export function countsNode(constraint: Constraint, pod: PodInfo, { node }: NodeInfo): boolean {
  if (constraint.honorsAffinity && !matchesRequiredNodeAffinity(pod.pod, node)) return false
  if (!constraint.honorsTaints) return true
  const { tolerations } = pod.pod.spec
  return findUntoleratedTaint(node.spec.taints, tolerations, ['NoSchedule', 'NoExecute']) === undefined
}

/** Counts the matching pods of the namespace on the node, excluding terminating ones. */
export function countMatching(node: NodeInfo, selector: Selector, namespace: string): number {
  let count = 0
  for (const { pod, namespace: theirs, labels } of node.pods) {
    if (!matchesLabels(selector, labels)) continue
    if (theirs === namespace && pod.metadata.deletionTimestamp === undefined) count += 1
  }
  return count
}

function selectorOf(constraint: TopologySpreadConstraint, pod: PodInfo): Selector {
  const selector = labelSelectorFrom(constraint.labelSelector)
  const own: Record<string, string> = {}
  for (const key of constraint.matchLabelKeys ?? []) {
    const value = pod.labels[key]
    if (value !== undefined) own[key] = value
  }
  const more = selectorFromLabels(own).requirements
  return more.length === 0 ? selector : { ...selector, requirements: [...selector.requirements, ...more] }
}
