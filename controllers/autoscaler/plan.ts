/**
 * Computes an HPA's desired replica count and status. Pure.
 *
 * A target with 0 replicas is not scaled. One outside min…max is clamped. Otherwise the highest
 * recommendation of all metrics applies.
 *
 * Source: Kubernetes pkg/controller/podautoscaler/horizontal.go (reconcileAutoscaler).
 */
import { setCondition } from '../../lib/api/meta/conditions.ts'
import { parseQuantity, toNumber } from '../../lib/api/meta/quantity.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { HorizontalPodAutoscaler, Pod } from '../../lib/api/persisted.ts'
import type { HorizontalPodAutoscalerStatus, MetricStatus } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { decideReplicas, type Reason, type ScaleHistory } from './behavior.ts'
import { failureReasons, propose, type Proposal, type Reading } from './proposal.ts'
import { MetricError } from './replicas.ts'

const toleranceDefault = '0.1'

/** The target's `/scale` subresource. */
export interface TargetScale {
  readonly specReplicas: number
  readonly statusReplicas: number
}

export interface ObservedAutoscaler {
  readonly autoscaler: HorizontalPodAutoscaler
  readonly scale: TargetScale
  /** The target's pods. */
  readonly pods: readonly Pod[]
  /** One reading for each of `spec.metrics`. Empty if `needsMetrics` is false. */
  readonly readings: readonly Reading[]
  readonly history: ScaleHistory
  readonly nowMs: number
}

export interface AutoscalerEvent {
  readonly type: 'Normal' | 'Warning'
  readonly reason: string
  readonly message: string
}

export interface AutoscalerPlan {
  readonly status: HorizontalPodAutoscalerStatus
  readonly events: readonly AutoscalerEvent[]
  /** The new replica count and the reason; absent if it is unchanged. */
  readonly rescale?: { readonly replicas: number; readonly reason: string } | undefined
  readonly history: ScaleHistory
}

/** Whether the size depends on metrics at all. */
export function needsMetrics(autoscaler: HorizontalPodAutoscaler, { specReplicas }: TargetScale): boolean {
  return forcedSize(autoscaler, specReplicas) === undefined
}

/** The replica count if metrics do not apply, because the target is at zero or out of bounds. */
function forcedSize(
  { spec }: HorizontalPodAutoscaler,
  current: number,
): { readonly replicas: number; readonly reason: string } | undefined {
  const { minReplicas, maxReplicas } = spec
  if (current === 0 && minReplicas !== 0) return { replicas: 0, reason: '' }
  if (current > maxReplicas)
    return { replicas: maxReplicas, reason: 'Current number of replicas above Spec.MaxReplicas' }
  if (current < minReplicas)
    return { replicas: minReplicas, reason: 'Current number of replicas below Spec.MinReplicas' }
  return undefined
}

export function withStatusCondition(
  status: HorizontalPodAutoscalerStatus,
  type: 'AbleToScale' | 'ScalingActive' | 'ScalingLimited',
  { isTrue, reason, message }: Reason & { readonly isTrue: boolean },
  nowMs: number,
): HorizontalPodAutoscalerStatus {
  const condition = { type, status: isTrue ? 'True' : 'False', reason, message }
  return { ...status, conditions: setCondition(status.conditions, condition, formatApiTime(nowMs)) }
}

/** The status once the target's scale has been read. */
export function withScale(
  { status }: HorizontalPodAutoscaler,
  currentReplicas: number,
  nowMs: number,
): HorizontalPodAutoscalerStatus {
  const message = "the HPA controller was able to get the target's current scale"
  const able = { isTrue: true, reason: 'SucceededGetScale', message }
  return withStatusCondition({ ...status, currentReplicas }, 'AbleToScale', able, nowMs)
}

export function planAutoscaler(observed: ObservedAutoscaler): AutoscalerPlan {
  const { autoscaler, scale, history, nowMs } = observed
  const current = scale.specReplicas
  const gotScale = withScale(autoscaler, current, nowMs)
  const forced = forcedSize(autoscaler, current)
  if (!forced) return planByMetrics(observed, gotScale)
  const status = { ...gotScale, desiredReplicas: forced.replicas, currentMetrics: undefined }
  if (forced.replicas !== 0) return { status, events: [], rescale: forced, history }
  const message = 'scaling is disabled since the replica count of the target is zero'
  const disabled = { isTrue: false, reason: 'ScalingDisabled', message }
  return { status: withStatusCondition(status, 'ScalingActive', disabled, nowMs), events: [], history }
}

interface Evaluation {
  readonly proposals: readonly (Proposal | undefined)[]
  readonly failures: readonly Reason[]
}

function evaluate({ autoscaler, scale, pods, readings, nowMs }: ObservedAutoscaler): Evaluation {
  const { metrics, behavior } = autoscaler.spec
  const tolerance = {
    up: toNumber(parseQuantity(behavior?.scaleUp?.tolerance ?? toleranceDefault)),
    down: toNumber(parseQuantity(behavior?.scaleDown?.tolerance ?? toleranceDefault)),
  }
  const scaled = { pods, currentReplicas: scale.specReplicas, tolerance, nowMs }
  const failures: Reason[] = []
  const proposals = metrics.map((metric, index) => {
    const reading = readings[index] ?? { type: 'error', message: 'it was not read' }
    try {
      return propose({ metric, reading, scaled, statusReplicas: scale.statusReplicas })
    } catch (error) {
      if (!(error instanceof MetricError)) throw error
      failures.push({
        reason: failureReasons[metric.type] ?? 'InvalidMetricSourceType',
        message: error.message,
      })
      return undefined
    }
  })
  return { proposals, failures }
}

function planByMetrics(
  observed: ObservedAutoscaler,
  gotScale: HorizontalPodAutoscalerStatus,
): AutoscalerPlan {
  const { autoscaler, scale, history, nowMs } = observed
  const { proposals, failures } = evaluate(observed)
  const found = proposals.map((proposal) => (proposal ? proposal : undefined)).filter(isDefined)
  const highest = found.reduce<Proposal | undefined>(
    (best, each) => (best && best.replicas >= each.replicas ? best : each),
    undefined,
  )
  const events = failures.map((failure): AutoscalerEvent => ({ type: 'Warning', ...failure }))
  const currentMetrics = proposals.map((proposal): MetricStatus => proposal?.status ?? { type: '' })
  const measured = { ...gotScale, currentMetrics }
  const [first] = failures
  // While some metrics are unavailable, scaling up is safe but scaling down is not.
  if (!highest || (first && highest.replicas < scale.specReplicas)) {
    const count = `${failures.length} invalid out of ${proposals.length}`
    const message = `invalid metrics (${count}), first error is: ${first?.message ?? 'there are none'}`
    const failure = {
      isTrue: false,
      reason: first?.reason ?? 'InvalidMetricSourceType',
      message: `the HPA was unable to compute the replica count: ${first?.message ?? 'it has no metrics'}`,
    }
    return {
      status: withStatusCondition(measured, 'ScalingActive', failure, nowMs),
      events: [...events, { type: 'Warning', reason: 'FailedComputeMetricsReplicas', message }],
      history,
    }
  }
  const valid = {
    isTrue: true,
    reason: 'ValidMetricFound',
    message: `the HPA was able to successfully calculate a replica count from ${highest.name}`,
  }
  const active = withStatusCondition(measured, 'ScalingActive', valid, nowMs)
  return { ...resize(autoscaler, { scale, highest, history, nowMs, status: active }), events }
}

/** Applies the scaling behavior to the highest recommendation. */
function resize(
  { spec }: HorizontalPodAutoscaler,
  input: {
    readonly scale: TargetScale
    readonly highest: Proposal
    readonly history: ScaleHistory
    readonly nowMs: number
    readonly status: HorizontalPodAutoscalerStatus
  },
): Omit<AutoscalerPlan, 'events'> {
  const { scale, highest, history, nowMs } = input
  const current = scale.specReplicas
  const decision = decideReplicas(
    {
      behavior: spec.behavior,
      currentReplicas: current,
      proposedReplicas: highest.replicas,
      minReplicas: spec.minReplicas,
      maxReplicas: spec.maxReplicas,
      nowMs,
    },
    history,
  )
  const able = { ...decision.stabilized, isTrue: true }
  const limited = { ...decision.limit, isTrue: decision.limit.isLimited }
  const status = withStatusCondition(
    withStatusCondition(input.status, 'AbleToScale', able, nowMs),
    'ScalingLimited',
    limited,
    nowMs,
  )
  const { replicas } = decision
  const reason = highest.replicas > current ? `${highest.name} above target` : 'All metrics below target'
  return {
    status: { ...status, desiredReplicas: replicas },
    rescale: replicas === current ? undefined : { replicas, reason },
    history: decision.history,
  }
}
