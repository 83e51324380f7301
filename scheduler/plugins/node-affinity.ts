/**
 * `nodeSelector` and node affinity: required terms filter, and preferred terms score by weight. If every
 * required term names a node, as in DaemonSet pods, only those nodes are evaluated. A profile's
 * `addedAffinity` applies in addition to the pod's own.
 */
import {
  matchesNodeSelector,
  matchesRequiredNodeAffinity,
  preferredNodeWeight,
} from '../../lib/api/core/node-affinity.ts'
import type { NodeSelectorTerm } from '../../lib/api/types.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { Plugin } from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'
import { unresolvable } from '../framework/rejection.ts'
import { normalizeScores } from '../framework/normalize-scores.ts'

const name = 'NodeAffinity'

export function nodeAffinity({ args }: Handle): Plugin {
  const {
    requiredDuringSchedulingIgnoredDuringExecution: enforced,
    preferredDuringSchedulingIgnoredDuringExecution: added = [],
  } = args.NodeAffinity.addedAffinity
  return {
    name,
    hints: [
      {
        resource: 'node',
        actions: ['add', 'updateLabel'],
        shouldRequeue: (pod, change) =>
          change.resource !== 'node' ||
          change.next === undefined ||
          matchesRequiredNodeAffinity(pod.pod, change.next),
      },
    ],
    preFilter(_state, pod) {
      const required = requiredTerms(pod)
      if (!enforced && !required && Object.keys(pod.pod.spec.nodeSelector ?? {}).length === 0) {
        return { kind: 'skip' }
      }
      const names = namedNodes(required ?? [])
      if (names === undefined) return undefined
      if (names.size > 0) return { kind: 'only', nodeNames: names }
      return { kind: 'rejected', rejection: unresolvable(name, 'pod affinity terms conflict') }
    },
    filter(_state, pod, { node }) {
      if (enforced && !matchesNodeSelector(enforced, node))
        return unresolvable(name, "node(s) didn't match scheduler-enforced node affinity")
      if (matchesRequiredNodeAffinity(pod.pod, node)) return undefined
      return unresolvable(name, "node(s) didn't match Pod's node affinity/selector")
    },
    preScore: (_state, pod) => (preferredTerms(pod).length + added.length === 0 ? 'skip' : undefined),
    score: (_state, pod, { node }) =>
      preferredNodeWeight(preferredTerms(pod), node) + preferredNodeWeight(added, node),
    normalizeScore: (_state, _pod, scores) => normalizeScores(scores, false),
  }
}

function requiredTerms(pod: PodInfo): readonly NodeSelectorTerm[] | undefined {
  return pod.pod.spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution
    ?.nodeSelectorTerms
}

function preferredTerms(pod: PodInfo) {
  return pod.pod.spec.affinity?.nodeAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? []
}

/** The union of the nodes that the terms name, or undefined if a term names none. */
function namedNodes(terms: readonly NodeSelectorTerm[]): ReadonlySet<string> | undefined {
  if (terms.length === 0) return undefined
  const names = new Set<string>()
  for (const term of terms) {
    let ofTerm: readonly string[] | undefined
    for (const { key, operator, values = [] } of term.matchFields ?? []) {
      if (key !== 'metadata.name' || operator !== 'In') continue
      ofTerm = ofTerm === undefined ? values : ofTerm.filter((value) => values.includes(value))
    }
    if (ofTerm === undefined) return undefined
    for (const value of ofTerm) names.add(value)
  }
  return names
}
