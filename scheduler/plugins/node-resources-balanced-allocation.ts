/**
 * Prefers nodes whose resources (by default CPU and memory) would be evenly utilized with the pod added.
 * Skips pods that request none of these resources. Such pods would otherwise pile up on one node.
 */
import { amountOf } from '../cache/amounts.ts'
import { maxNodeScore, type Plugin } from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'
import { scoredCapacity } from './resources/scoring.ts'

export function nodeResourcesBalancedAllocation({ args }: Handle): Plugin {
  const names = args.NodeResourcesBalancedAllocation.resources.map(({ name }) => name)
  return {
    name: 'NodeResourcesBalancedAllocation',
    preScore: (_state, { requests }) =>
      names.every((name) => amountOf(requests, name) === 0) ? 'skip' : undefined,
    score(_state, pod, node) {
      const fractions: number[] = []
      for (const name of names) {
        const capacity = scoredCapacity(name, pod, node)
        const used = amountOf(node.requested, name) + amountOf(pod.requests, name)
        if (capacity > 0) fractions.push(Math.min(1, used / capacity))
      }
      return Math.floor((1 - standardDeviation(fractions)) * maxNodeScore)
    },
  }
}

function standardDeviation(values: readonly number[]): number {
  // Handle two values separately, as kube-scheduler does. The general formula rounds differently, and some
  // scores would differ by one.
  if (values.length <= 2) return Math.abs((values[0] ?? 0) - (values.at(-1) ?? 0)) / 2
  const mean = values.reduce((sum, value) => sum + value) / values.length
  return Math.sqrt(values.reduce((sum, value) => sum + (value - mean) ** 2, 0) / values.length)
}
