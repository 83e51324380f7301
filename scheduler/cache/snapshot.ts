/** An immutable view of the cluster for one scheduling cycle. */
import type { Selector } from '../../lib/api/meta/selector.ts'
import type { NodeInfo } from './node-info.ts'
import type { PodInfo } from './pod-info.ts'

export interface SchedulingSnapshot {
  /** All nodes, interleaved by zone. */
  readonly nodes: readonly NodeInfo[]
  get(nodeName: string): NodeInfo | undefined
  /** The number of nodes that have an image. */
  nodesWithImage(image: string): number
  /**
   * A superset of the nodes with a pod that matches one of `selectors`, or whose affinity terms match `pod`.
   * Pods that were removed after the snapshot may be missed.
   */
  nodesWithPods(selectors: readonly Selector[], pod?: PodInfo): readonly NodeInfo[]
}

export const emptySnapshot: SchedulingSnapshot = snapshotOf([])

/** Builds a snapshot from a list of nodes, for tests and dry runs. */
export function snapshotOf(nodes: readonly NodeInfo[]): SchedulingSnapshot {
  const byName = new Map(nodes.map((node) => [node.name, node]))
  return {
    nodes,
    get: (name) => byName.get(name),
    nodesWithImage: (image) => nodes.filter((node) => node.imageBytes.has(image)).length,
    nodesWithPods: () => nodes,
  }
}
