/**
 * Ranks pods for eviction: first by whether usage exceeds the request, then by priority, then by the amount
 * of the excess. Pure.
 * Source: kubelet `eviction/helpers.go` (rankMemoryPressure, rankDiskPressureFunc, evictionMessage).
 */
import { podRequests } from '../../lib/api/core/pod-resources.ts'
import { toWhole } from '../../lib/api/meta/quantity.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { Shortage } from './thresholds.ts'
import { isCriticalPod } from '../pods/pod-model.ts'

export interface RankedPod {
  readonly pod: KubeletPod
  /** Usage of the starved resource, in bytes, inodes or processes. */
  readonly used: number
}

/** The evictable pods, best candidate first. */
export function evictionOrder(
  pods: readonly RankedPod[],
  { resource }: Pick<Shortage, 'resource'>,
): readonly RankedPod[] {
  const excess = ({ pod, used }: RankedPod) => used - requestOf(pod, resource)
  const priority = ({ pod }: RankedPod) => pod.spec.priority ?? 0
  return pods
    .filter(({ pod }) => !isCriticalPod(pod))
    .sort((a, b) => {
      const areAbove = Number(excess(b) > 0) - Number(excess(a) > 0)
      return areAbove || priority(a) - priority(b) || excess(b) - excess(a)
    })
}

/** The message for the evicted pod's status and event. */
export function evictionMessage({ pod, used }: RankedPod, { resource, threshold, left }: Shortage): string {
  const format = (amount: number) =>
    resource === 'pids' || resource === 'inodes' ? String(amount) : `${Math.floor(amount / 1024)}Ki`
  const more =
    used > requestOf(pod, resource)
      ? `The pod was using ${format(used)}, request is ${format(requestOf(pod, resource))}, has larger consumption of ${resource}. `
      : ''
  return `The node was low on resource: ${resource}. Threshold quantity: ${threshold}, available: ${format(left)}. ${more}`
}

function requestOf(pod: KubeletPod, resource: Shortage['resource']): number {
  const request = podRequests(pod).get(resource)
  return request === undefined ? 0 : toWhole(request)
}
