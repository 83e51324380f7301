/**
 * Applies an HPA's scaling behavior to a recommendation. Pure: the history is passed in and returned.
 *
 *   recommendation ─► stabilization window ─► rate policies and min/max ─► desired replicas
 *
 * Source: Kubernetes pkg/controller/podautoscaler/horizontal.go (normalizeDesiredReplicas…); KEP-853.
 */
import type { HPAScalingRules, HorizontalPodAutoscalerBehavior } from '../../lib/api/types.ts'

/** The default scale-down stabilization window (`--horizontal-pod-autoscaler-downscale-stabilization`). */
const downscaleWindowSeconds = 300

export interface TimestampedReplicas {
  readonly atMs: number
  readonly replicas: number
}

/** An HPA's recent recommendations and scale events. */
export interface ScaleHistory {
  readonly recommendations: readonly TimestampedReplicas[]
  readonly up: readonly TimestampedReplicas[]
  readonly down: readonly TimestampedReplicas[]
}

export const emptyHistory: ScaleHistory = { recommendations: [], up: [], down: [] }

export interface ScaleRequest {
  readonly behavior: HorizontalPodAutoscalerBehavior | undefined
  readonly currentReplicas: number
  /** The recommendation from the metrics. */
  readonly proposedReplicas: number
  readonly minReplicas: number
  readonly maxReplicas: number
  readonly nowMs: number
}

export interface Reason {
  readonly reason: string
  readonly message: string
}

export interface ScaleDecision {
  readonly replicas: number
  /** For the condition AbleToScale. */
  readonly stabilized: Reason
  /** For the condition ScalingLimited. */
  readonly limit: Reason & { readonly isLimited: boolean }
  readonly history: ScaleHistory
}

/** Computes the desired replica count. */
export function decideReplicas(request: ScaleRequest, history: ScaleHistory): ScaleDecision {
  const { proposedReplicas, nowMs } = request
  const { replicas: steady, stabilized, windowSeconds } = stabilize(request, history)
  const allowed = request.behavior ? limitByRules(request, steady, history) : limitByDefault(request, steady)
  const recommendations = [...history.recommendations, { atMs: nowMs, replicas: proposedReplicas }]
  return {
    replicas: allowed.replicas,
    stabilized,
    limit: { ...allowed.reason, isLimited: allowed.replicas !== steady },
    history: { ...history, recommendations: recent(recommendations, windowSeconds, nowMs) },
  }
}

/** Adds a scale event to the history. */
export function withScaleEvent(
  history: ScaleHistory,
  change: { readonly from: number; readonly to: number; readonly nowMs: number },
  behavior: HorizontalPodAutoscalerBehavior | undefined,
): ScaleHistory {
  const { from, to, nowMs } = change
  const event = { atMs: nowMs, replicas: Math.abs(to - from) }
  const rules = [behavior?.scaleUp, behavior?.scaleDown].flatMap((rule) => rule?.policies ?? [])
  const longest = Math.max(0, ...rules.map(({ periodSeconds }) => periodSeconds))
  const list = (moments: readonly TimestampedReplicas[], isSelected: boolean) =>
    recent(isSelected ? [...moments, event] : moments, longest, nowMs)
  return { ...history, up: list(history.up, to > from), down: list(history.down, to < from) }
}

function recent(
  moments: readonly TimestampedReplicas[],
  seconds: number,
  nowMs: number,
): readonly TimestampedReplicas[] {
  return moments.filter(({ atMs }) => atMs > nowMs - seconds * 1000 && atMs <= nowMs)
}

const ready: Reason = { reason: 'ReadyForNewScale', message: 'recommended size matches current size' }
const heldUp: Reason = {
  reason: 'ScaleUpStabilized',
  message: 'recent recommendations were lower than current one, applying the lowest recent recommendation',
}
const heldDown: Reason = {
  reason: 'ScaleDownStabilized',
  message: 'recent recommendations were higher than current one, applying the highest recent recommendation',
}

/** The most conservative recommendation within the stabilization window. */
function stabilize(
  { behavior, proposedReplicas, currentReplicas, nowMs }: ScaleRequest,
  { recommendations }: ScaleHistory,
): { readonly replicas: number; readonly stabilized: Reason; readonly windowSeconds: number } {
  const upSeconds = behavior?.scaleUp?.stabilizationWindowSeconds ?? 0
  const downSeconds = behavior?.scaleDown?.stabilizationWindowSeconds ?? downscaleWindowSeconds
  const isUp = behavior !== undefined && proposedReplicas >= currentReplicas
  const past = recent(recommendations, isUp ? upSeconds : downSeconds, nowMs).map(({ replicas }) => replicas)
  const extreme = isUp ? Math.min(proposedReplicas, ...past) : Math.max(proposedReplicas, ...past)
  // If the HPA has a `behavior`, stabilization may hold a change back, but never reverses its direction.
  const bound = isUp ? Math.max : Math.min
  const replicas = behavior ? bound(extreme, currentReplicas) : extreme
  const held = isUp ? heldUp : heldDown
  const windowSeconds = Math.max(upSeconds, downSeconds)
  return { replicas, stabilized: replicas === proposedReplicas ? ready : held, windowSeconds }
}

interface Allowed {
  readonly replicas: number
  readonly reason: Reason
}

const inRange: Reason = {
  reason: 'DesiredWithinRange',
  message: 'the desired count is within the acceptable range',
}
const tooMany: Reason = {
  reason: 'TooManyReplicas',
  message: 'the desired replica count is more than the maximum replica count',
}
const tooFew: Reason = {
  reason: 'TooFewReplicas',
  message: 'the desired replica count is less than the minimum replica count',
}
const tooFastUp: Reason = {
  reason: 'ScaleUpLimit',
  message: 'the desired replica count is increasing faster than the maximum scale rate',
}
const tooFastDown: Reason = {
  reason: 'ScaleDownLimit',
  message: 'the desired replica count is decreasing faster than the maximum scale rate',
}

/** Without `behavior`, one step scales up to at most max(2 × current, 4). */
function limitByDefault(
  { currentReplicas, minReplicas, maxReplicas }: ScaleRequest,
  replicas: number,
): Allowed {
  const highest = Math.max(2 * currentReplicas, 4)
  if (replicas < minReplicas) return { replicas: minReplicas, reason: tooFew }
  if (replicas > Math.min(highest, maxReplicas)) {
    return maxReplicas > highest
      ? { replicas: highest, reason: tooFastUp }
      : { replicas: maxReplicas, reason: tooMany }
  }
  return { replicas, reason: inRange }
}

function limitByRules(request: ScaleRequest, replicas: number, history: ScaleHistory): Allowed {
  const { behavior, currentReplicas, minReplicas, maxReplicas, nowMs } = request
  if (replicas > currentReplicas) {
    const highest = Math.max(
      limitOf(behavior?.scaleUp, 1, { currentReplicas, history, nowMs }),
      currentReplicas,
    )
    if (replicas > Math.min(highest, maxReplicas)) {
      return maxReplicas > highest
        ? { replicas: highest, reason: tooFastUp }
        : { replicas: maxReplicas, reason: tooMany }
    }
  }
  if (replicas < currentReplicas) {
    const lowest = Math.min(
      limitOf(behavior?.scaleDown, -1, { currentReplicas, history, nowMs }),
      currentReplicas,
    )
    if (replicas < Math.max(lowest, minReplicas)) {
      return minReplicas < lowest
        ? { replicas: lowest, reason: tooFastDown }
        : { replicas: minReplicas, reason: tooFew }
    }
  }
  return { replicas, reason: inRange }
}

/** The bound that the policies set in a direction (1 is up, -1 is down), relative to each period's start. */
function limitOf(
  rules: HPAScalingRules | undefined,
  direction: 1 | -1,
  now: { readonly currentReplicas: number; readonly history: ScaleHistory; readonly nowMs: number },
): number {
  const { currentReplicas, history, nowMs } = now
  if (rules?.selectPolicy === 'Disabled') return currentReplicas
  const limits = (rules?.policies ?? []).map(({ type, value, periodSeconds }) => {
    const changed = (moments: readonly TimestampedReplicas[]) =>
      recent(moments, periodSeconds, nowMs).reduce((sum, { replicas }) => sum + replicas, 0)
    const start = currentReplicas - changed(history.up) + changed(history.down)
    if (type === 'Pods') return start + direction * value
    const limit = start * (1 + (direction * value) / 100)
    // Scaling up rounds up, so that it always makes progress. Scaling down truncates, as upstream does.
    return direction === 1 ? Math.ceil(limit) : Math.trunc(limit)
  })
  if (limits.length === 0) return currentReplicas
  const selectsMax = rules?.selectPolicy !== 'Min'
  return selectsMax === (direction === 1) ? Math.max(...limits) : Math.min(...limits)
}
