/**
 * Merges a new pod's labels that `matchLabelKeys` and `mismatchLabelKeys` name into the adjacent label
 * selectors, so that a later change of the pod's labels does not change what those selectors match (KEP-3633,
 * KEP-3243).
 */
import { isDefined } from '../../platform/narrowing.ts'
import type { Features } from '../features.ts'
import { mapFields } from '../meta/field-pattern.ts'
import { fieldOf, trusted } from '../meta/json.ts'
import type { Pod, PodAffinityTerm } from '../types.ts'

const affinities = 'spec.affinity.podAffinity|podAntiAffinity'

export function withMergedLabelKeys(pod: Pod, { gates }: Features): Pod {
  const merge = (value: unknown): unknown => {
    const term = trusted<Partial<PodAffinityTerm>>(value)
    const requirements = (keys: readonly string[] | undefined, operator: string) =>
      (keys ?? [])
        .map((key) => {
          const label = fieldOf(pod.metadata.labels, key)
          return typeof label === 'string' ? { key, operator, values: [label] } : undefined
        })
        .filter(isDefined)
    const added = [
      ...requirements(term.matchLabelKeys, 'In'),
      ...requirements(term.mismatchLabelKeys, 'NotIn'),
    ]
    if (!term.labelSelector || added.length === 0) return term
    const matchExpressions = [...(term.labelSelector.matchExpressions ?? []), ...added]
    return { ...term, labelSelector: { ...term.labelSelector, matchExpressions } }
  }
  return [
    `${affinities}.requiredDuringSchedulingIgnoredDuringExecution.*`,
    `${affinities}.preferredDuringSchedulingIgnoredDuringExecution.*.podAffinityTerm`,
    ...(gates.MatchLabelKeysInPodTopologySpreadSelectorMerge ? ['spec.topologySpreadConstraints.*'] : []),
  ].reduce((merged, pattern) => mapFields(merged, pattern, merge), pod)
}
