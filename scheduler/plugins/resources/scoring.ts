/**
 * Scores a node by how full it would be with a pod: NodeResourcesFit's three strategies.
 *
 * Source: kubernetes.io/docs/concepts/scheduling-eviction/resource-bin-packing.
 */
import { amountOf } from '../../cache/amounts.ts'
import type { NodeInfo } from '../../cache/node-info.ts'
import type { PodInfo } from '../../cache/pod-info.ts'
import type { PluginArguments, ScoringStrategy, ShapePoint } from '../../configuration/settings.ts'
import { maxNodeScore } from '../../framework/extension-points.ts'

const maxShapeScore = 10

/** The weighted mean over the resources that count. */
export function allocationScore(
  { strategy, resources }: PluginArguments['NodeResourcesFit'],
  pod: PodInfo,
  node: NodeInfo,
): number {
  const isShaped = strategy.type === 'RequestedToCapacityRatio'
  let sum = 0
  let weights = 0
  for (const { name, weight } of resources) {
    const capacity = scoredCapacity(name, pod, node)
    if (capacity === 0) continue
    const score = scoreOf(strategy, (100 * Math.min(capacity, usedWith(name, pod, node))) / capacity)
    // kube-scheduler ignores a resource that the shape scores as 0.
    if (isShaped && score === 0) continue
    sum += score * weight
    weights += weight
  }
  if (weights === 0) return 0
  return isShaped ? Math.round(sum / weights) : Math.floor(sum / weights)
}

/** The node's allocatable amount. An extended resource that the pod does not request counts as absent. */
export function scoredCapacity(name: string, pod: PodInfo, { allocatable }: NodeInfo): number {
  const isBasic = name === 'cpu' || name === 'memory' || name === 'ephemeral-storage'
  return isBasic || amountOf(pod.requests, name) > 0 ? amountOf(allocatable, name) : 0
}

function usedWith(name: string, pod: PodInfo, node: NodeInfo): number {
  if (name === 'cpu') return node.scoredMilliCpu + pod.scoredMilliCpu
  if (name === 'memory') return node.scoredMemoryBytes + pod.scoredMemoryBytes
  return amountOf(node.requested, name) + amountOf(pod.requests, name)
}

function scoreOf(strategy: ScoringStrategy, usedPercent: number): number {
  if (strategy.type === 'RequestedToCapacityRatio') return shapeAt(strategy.shape, Math.floor(usedPercent))
  return Math.floor(strategy.type === 'MostAllocated' ? usedPercent : 100 - usedPercent)
}

/** Interpolates linearly between points, and is constant outside them. */
function shapeAt(shape: readonly ShapePoint[], utilization: number): number {
  const scale = maxNodeScore / maxShapeScore
  const left = shape.findLast((point) => point.utilization < utilization)
  const right = shape.find((point) => point.utilization >= utilization)
  if (!left || !right) return scale * ((left ?? right)?.score ?? 0)
  const rise = scale * (right.score - left.score) * (utilization - left.utilization)
  return scale * left.score + Math.trunc(rise / (right.utilization - left.utilization))
}
