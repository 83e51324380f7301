/** The cluster as one scheduling cycle sees it. */
import type { Selector } from '../../api/meta/selector.ts'
import type { NodeInfo } from './node-info.ts'
import type { PodInfo } from './pod-info.ts'

export interface Snapshot {
  /** Every node, neighbours from different zones where there are several. */
  readonly nodes: readonly NodeInfo[]
  get(nodeName: string): NodeInfo | undefined
  /** On how many nodes an image lies. */
  nodesWithImage(image: string): number
  /**
   * At least the nodes with a pod that one of `selectors` matches, or whose affinity terms match `pod`. A pod
   * that has left since the snapshot was taken may be missed.
   */
  nodesWithPods(selectors: readonly Selector[], pod?: PodInfo): readonly NodeInfo[]
}

/** Nothing scheduled yet, nothing known. */
export const emptySnapshot: Snapshot = snapshotOf([])

/** A snapshot of given nodes, for tests and for trying things out. */
export function snapshotOf(nodes: readonly NodeInfo[]): Snapshot {
  const byName = new Map(nodes.map((node) => [node.name, node]))
  return {
    nodes,
    get: (name) => byName.get(name),
    nodesWithImage: (image) => nodes.filter((node) => node.imageBytes.has(image)).length,
    nodesWithPods: () => nodes,
  }
}
