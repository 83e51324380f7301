/**
 * A component that disrupts a pod sets its DisruptionTarget condition and then deletes it. If the deletion
 * never happens, the condition is reset; otherwise a Job could later mistake a real failure for a disruption.
 * Source: KEP-3329.
 */
import { isPodTerminal, isPodTerminating } from '../../lib/api/core/pod-conditions.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { findCondition } from '../../lib/api/meta/conditions.ts'
import { parseTime } from '../../lib/api/meta/time.ts'
import type { Pod } from '../../lib/api/persisted.ts'
import { keyOf, splitKey } from '../../lib/client/index.ts'
import type { ControllerContext, ReconcileResult } from '../framework/controller.ts'
import { withDisruptionTarget } from '../framework/disruption-target.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { disruptedTimeoutMs } from './plan.ts'

/** Registers a reconciler keyed by pod. */
export function resetStaleTargets(context: ControllerContext): void {
  const queue = context.reconciler('stale-disruption', {
    reconcile: (key, signal) => reconcile(context, key, signal),
    workers: 1,
  })
  const enqueue = (pod: Pod) => {
    if (staleAtMs(pod) !== undefined) queue.add(keyOf(pod))
  }
  context.informer(pods).onChange({ add: enqueue, update: (_, pod) => enqueue(pod) })
}

/** Undefined if it never becomes stale, as when the kubelet terminates a pod without deleting it. */
function staleAtMs(pod: Pod): number | undefined {
  const target = findCondition(pod.status?.conditions, 'DisruptionTarget')
  if (target?.status !== 'True' || target.reason === 'TerminationByKubelet') return undefined
  if (isPodTerminating(pod) || isPodTerminal(pod)) return undefined
  return (parseTime(target.lastTransitionTime) ?? 0) + disruptedTimeoutMs
}

async function reconcile(
  context: ControllerContext,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const pod = context.informer(pods).get(namespace, name)
  const atMs = pod && staleAtMs(pod)
  if (pod === undefined || atMs === undefined) return undefined
  if (atMs > context.nowMs()) return { requeueAfterMs: atMs - context.nowMs() }
  const reset = withDisruptionTarget(context, pod, { status: 'False' })
  await ignoreNotFound(context.client.resource(pods, namespace).updateStatus(reset, { signal }))
  return undefined
}
