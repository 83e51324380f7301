/**
 * Computes a PodDisruptionBudget's status, which the eviction API enforces. It fails safe: if the expected
 * count is unknown, no disruptions are allowed.
 * Source: Kubernetes pkg/controller/disruption/disruption.go.
 */
import { isPodReady, isPodTerminating } from '../../lib/api/core/pod-conditions.ts'
import { setCondition } from '../../lib/api/meta/conditions.ts'
import { resolveIntOrPercent } from '../../lib/api/meta/int-or-string.ts'
import { controllerOf } from '../../lib/api/meta/owner.ts'
import { formatApiTime, parseApiTime } from '../../lib/api/meta/time.ts'
import type { Pod, PodDisruptionBudget } from '../../lib/api/persisted.ts'
import type { Condition, PodDisruptionBudgetStatus } from '../../lib/api/types.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'

/** If a pod has not been deleted this long after its eviction, the eviction is assumed to have failed. */
export const disruptedTimeoutMs = 120_000

/** A workload's identity and desired replicas. */
export interface OwnerScale {
  readonly uid: string
  readonly replicas: number
}

export interface ObservedBudget {
  readonly budget: PodDisruptionBudget
  /** The pods that the budget selects. */
  readonly pods: readonly Pod[]
  /** Returns the scale of the workload that controls a pod, or undefined if it has none. */
  readonly scaleOf: (pod: Pod) => OwnerScale | undefined
  readonly nowMs: number
}

export interface BudgetPlan {
  readonly status: PodDisruptionBudgetStatus
  /** When the next `disruptedPods` entry expires. */
  readonly requeueAfterMs?: number | undefined
  /** Pods whose entry expired before they were deleted. */
  readonly notDeleted: readonly string[]
  /** Why the counts are unknown or incomplete. */
  readonly warning?: { readonly reason: string; readonly message: string } | undefined
}

/** Pure. */
export function planBudget(observed: ObservedBudget): BudgetPlan {
  const { budget, pods, nowMs } = observed
  const disrupted = stillDisrupted(observed)
  const counts = expectedCounts(observed)
  if (!counts) return planUnknown(observed)
  const currentHealthy = pods.filter(
    (pod) => !isPodTerminating(pod) && disrupted.pods[pod.metadata.name] === undefined && isPodReady(pod),
  ).length
  const { expectedPods, desiredHealthy } = counts
  const surplus = currentHealthy - desiredHealthy
  const disruptionsAllowed = expectedPods > 0 ? Math.max(surplus, 0) : 0
  const status: PodDisruptionBudgetStatus = {
    ...budget.status,
    currentHealthy,
    desiredHealthy,
    expectedPods,
    disruptionsAllowed,
    disruptedPods: Object.keys(disrupted.pods).length > 0 ? disrupted.pods : undefined,
    observedGeneration: budget.metadata.generation,
    conditions: setCondition(
      budget.status.conditions,
      allowedCondition(budget, disruptionsAllowed),
      formatApiTime(nowMs),
    ),
  }
  const requeueAfterMs = disrupted.untilMs === undefined ? undefined : disrupted.untilMs - nowMs + 1
  const hasUnmanaged = needsScale(budget) && pods.some((pod) => !controllerOf(pod))
  return {
    status,
    requeueAfterMs,
    notDeleted: disrupted.overdue,
    warning: hasUnmanaged ? unmanaged : undefined,
  }
}

const unmanaged = {
  reason: 'UnmanagedPods',
  message:
    'Some selected pods have no controller, so they are not expected. Only an integer ".spec.minAvailable" accounts for them',
}

/** The plan if a scale is unknown. It keeps the last counts and the generation that they belong to. */
function planUnknown({ budget, pods, scaleOf, nowMs }: ObservedBudget): BudgetPlan {
  const { conditions, observedGeneration } = budget.status
  // Sort the names, so that the message does not depend on the order of the pods in the cache.
  const [name] = pods
    .filter((pod) => controllerOf(pod) && !scaleOf(pod))
    .map(({ metadata }) => metadata.name)
    .sort()
  const message = `found no controllers for pod "${name}"`
  const failed: Condition = {
    type: 'DisruptionAllowed',
    status: 'False',
    reason: 'SyncFailed',
    message,
    observedGeneration,
    lastTransitionTime: '',
  }
  return {
    status: {
      ...budget.status,
      disruptionsAllowed: 0,
      conditions: setCondition(conditions, failed, formatApiTime(nowMs)),
    },
    notDeleted: [],
    warning: {
      reason: 'CalculateExpectedPodCountFailed',
      message: `Failed to calculate the number of expected pods: ${message}`,
    },
  }
}

/** Whether the budget is relative to the replicas of its pods' workloads. */
export function needsScale({ spec }: PodDisruptionBudget): boolean {
  return spec.maxUnavailable !== undefined || typeof spec.minAvailable === 'string'
}

function allowedCondition(budget: PodDisruptionBudget, allowed: number): Condition {
  const base = {
    type: 'DisruptionAllowed',
    lastTransitionTime: '',
    observedGeneration: budget.metadata.generation,
  }

  return allowed > 0
    ? { ...base, status: 'True', reason: 'SufficientPods', message: '' }
    : { ...base, status: 'False', reason: 'InsufficientPods', message: '' }
}

/** Pods that the eviction API has recorded but whose deletion has not been observed yet. */
function stillDisrupted({ budget, pods, nowMs }: ObservedBudget) {
  const disrupted = budget.status.disruptedPods ?? {}
  const kept: Record<string, string> = {}
  const overdue: string[] = []
  let untilMs: number | undefined
  for (const pod of pods) {
    const { name } = pod.metadata
    const at = disrupted[name]
    if (at === undefined || isPodTerminating(pod)) continue
    const endMs = (parseApiTime(at) ?? 0) + disruptedTimeoutMs
    // An entry far in the future has expired too, because it shows that the clock has been set back.
    if (endMs < nowMs || endMs - nowMs > 2 * disruptedTimeoutMs) {
      overdue.push(name)
      continue
    }
    sometimes('disruption: an eviction is not in the cache yet')
    kept[name] = at
    untilMs = Math.min(untilMs ?? endMs, endMs)
  }
  return { pods: kept, overdue, untilMs }
}

/** The expected and desired healthy counts; undefined if they cannot be determined. */
function expectedCounts(
  observed: ObservedBudget,
): { expectedPods: number; desiredHealthy: number } | undefined {
  const { maxUnavailable, minAvailable } = observed.budget.spec
  if (maxUnavailable !== undefined && maxUnavailable !== null) {
    const expectedPods = expectedScale(observed)
    if (expectedPods === undefined) return undefined
    const unavailable = resolveIntOrPercent(maxUnavailable, expectedPods, true)
    return { expectedPods, desiredHealthy: Math.max(expectedPods - unavailable, 0) }
  }
  if (typeof minAvailable === 'string') {
    const expectedPods = expectedScale(observed)
    if (expectedPods === undefined) return undefined
    return { expectedPods, desiredHealthy: resolveIntOrPercent(minAvailable, expectedPods, true) }
  }
  return {
    expectedPods: minAvailable === undefined ? 0 : observed.pods.length,
    desiredHealthy: minAvailable ?? 0,
  }
}

/** The total scale of the pods' workloads. Pods without a controller are ignored. */
function expectedScale({ pods, scaleOf }: ObservedBudget): number | undefined {
  const scales = new Map<string, number>()
  for (const pod of pods) {
    if (!controllerOf(pod)) continue
    const scale = scaleOf(pod)
    if (!scale) return undefined
    scales.set(scale.uid, scale.replicas)
  }
  return [...scales.values()].reduce((sum, replicas) => sum + replicas, 0)
}
