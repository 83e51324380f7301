/**
 * A component that disrupts a pod sets its DisruptionTarget condition and then deletes it. If the deletion
 * never happens, the condition is reset; otherwise a Job could later mistake a real failure for a disruption.
 * Source: KEP-3329.
 */
import { isPodTerminal, isPodTerminating } from '../../lib/api/core/pod-conditions.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { findCondition } from '../../lib/api/meta/conditions.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { Pod } from '../../lib/api/persisted.ts'
import type { ReconcileContext, ControllerSetup, ReconcileResult } from '../framework/controller.ts'
import { withDisruptionTarget } from '../framework/disruption-target.ts'
import { disruptedTimeoutMs } from './plan.ts'

/** Registers a reconciler keyed by pod. */
export function resetStaleTargets(setup: ControllerSetup): void {
  const when = (pod: Pod): boolean => staleAtMs(pod) !== undefined
  setup.reconcileEach(pods, { name: 'stale-disruption', when, workers: 1, reconcile })
}

/** When the condition becomes stale. Undefined if never, as when the kubelet ends an undeleted pod. */
function staleAtMs(pod: Pod): number | undefined {
  const target = findCondition(pod.status.conditions, 'DisruptionTarget')
  if (target?.status !== 'True' || target.reason === 'TerminationByKubelet') return undefined
  if (isPodTerminating(pod) || isPodTerminal(pod)) return undefined
  return (parseApiTime(target.lastTransitionTime) ?? 0) + disruptedTimeoutMs
}

async function reconcile(context: ReconcileContext, pod: Pod): Promise<ReconcileResult | void> {
  const leftMs = (staleAtMs(pod) ?? Infinity) - context.nowMs()
  if (leftMs > 0) return { requeueAfterMs: leftMs }
  const conditions = withDisruptionTarget(context, pod, { status: 'False' })
  await context.updateStatus(pods, { ...pod, status: { ...pod.status, conditions } })
}
