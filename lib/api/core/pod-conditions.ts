/**
 * Predicates on the state of a pod.
 *
 * Source: kubernetes pkg/api/v1/pod/util.go.
 */
import { remainingWaitMs } from '../meta/time.ts'
import { findCondition } from '../meta/conditions.ts'
import type { Pod, PodCondition } from '../types.ts'

export function podCondition(pod: Pod, type: string): PodCondition | undefined {
  return findCondition(pod.status?.conditions, type)
}

/** Whether the Ready condition is True, so the pod can receive traffic. */
export function isPodReady(pod: Pod): boolean {
  return podCondition(pod, 'Ready')?.status === 'True'
}

/** Whether the pod has been ready for at least `minReadySeconds`. */
export function isPodAvailable(pod: Pod, minReadySeconds: number, nowMs: number): boolean {
  const ready = podCondition(pod, 'Ready')
  if (ready?.status !== 'True') return false
  if (minReadySeconds === 0) return true
  const since = Date.parse(ready.lastTransitionTime ?? '')
  return !Number.isNaN(since) && remainingWaitMs(since, minReadySeconds * 1000, nowMs) <= 0
}

/** A Succeeded or Failed pod never runs again. */
export function isPodTerminal(pod: Pod): boolean {
  return pod.status?.phase === 'Succeeded' || pod.status?.phase === 'Failed'
}

/** Whether deletion has been requested. */
export function isPodTerminating(pod: Pod): boolean {
  return pod.metadata.deletionTimestamp !== undefined
}

/** An active pod is neither terminal nor terminating, and counts as a replica. */
export function isPodActive(pod: Pod): boolean {
  return !isPodTerminal(pod) && !isPodTerminating(pod)
}

/** Whether the pod is bound to a node. */
export function isPodScheduled(pod: Pod): boolean {
  return (pod.spec?.nodeName ?? '') !== ''
}

/** Marks a mirror pod. */
export const mirrorAnnotation = 'kubernetes.io/config.mirror'

/** Whether this is the API representation of a static pod. */
export function isMirrorPod(pod: Pod): boolean {
  return pod.metadata.annotations?.[mirrorAnnotation] !== undefined
}
