/**
 * An inverted index from pod labels to nodes, so that the cost of topology spread and affinity depends on the
 * size of the workload instead of the cluster. Results are a superset; callers still match each pod.
 *
 * A pod is indexed under each of its labels (`app=web`). A pod with affinity terms is also indexed under the
 * labels that those terms require, or under `anyLabel` if a term requires no particular value.
 */
import type { Requirement, Selector } from '../../lib/api/meta/selector.ts'
import type { PodInfo } from './pod-info.ts'

/** Label → node → entry count. */
type Postings = Map<string, Map<string, number>>

const anyLabel = '*'

export class LabelIndex {
  readonly #nodesWith: Postings = new Map()
  readonly #selecting: Postings = new Map()

  /** Adds (1) or removes (-1) a pod. */
  count(nodeName: string, pod: PodInfo, delta: 1 | -1): void {
    const { required, requiredAnti, preferred } = pod.affinity
    for (const label of labelsOf(pod)) post(this.#nodesWith, { label, nodeName, delta })
    for (const { selector } of [...required, ...requiredAnti, ...preferred.map(({ term }) => term)]) {
      for (const label of demandsOf(selector).flat()) post(this.#selecting, { label, nodeName, delta })
    }
  }

  /**
   * Nodes that may hold a pod which one of `selectors` matches, or a pod with an affinity term that matches
   * `pod`.
   */
  nodesFor(selectors: readonly Selector[], pod?: PodInfo): ReadonlySet<string> {
    const size = (labels: readonly string[]) =>
      labels.reduce((sum, label) => sum + (this.#nodesWith.get(label)?.size ?? 0), 0)
    const rarest = (selector: Selector) => demandsOf(selector).sort((a, b) => size(a) - size(b))[0] ?? []
    const lists = [
      ...selectors.flatMap(rarest).map((label) => this.#nodesWith.get(label)),
      ...(pod ? labelsOf(pod) : []).map((label) => this.#selecting.get(label)),
    ]
    const names = new Set<string>()
    for (const nodes of new Set(lists)) for (const name of nodes?.keys() ?? []) names.add(name)
    return names
  }
}

function labelsOf({ labels }: PodInfo): readonly string[] {
  return [anyLabel, ...Object.entries(labels).map(([key, value]) => `${key}=${value}`)]
}

/** Returns lists of labels. A pod that matches the selector has at least one label from every list. */
function demandsOf({ requirements }: Selector): (readonly string[])[] {
  const demands = requirements
    .filter(demandsValue)
    .map(({ key, values }) => values.map((value) => `${key}=${value}`))
  return demands.length > 0 ? demands : [[anyLabel]]
}

function demandsValue({ operator }: Requirement): boolean {
  return operator === '=' || operator === '==' || operator === 'in'
}

function post(
  postings: Postings,
  { label, nodeName, delta }: { label: string; nodeName: string; delta: number },
): void {
  const nodes = postings.get(label) ?? new Map<string, number>()
  const count = (nodes.get(nodeName) ?? 0) + delta
  if (count === 0) nodes.delete(nodeName)
  else nodes.set(nodeName, count)
  if (nodes.size === 0) postings.delete(label)
  else postings.set(label, nodes)
}
