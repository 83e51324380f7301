/**
 * Computes the recommendation and status for one HPA metric. Pure.
 * Source: Kubernetes pkg/controller/podautoscaler/horizontal.go (computeStatusFor…Metric).
 */
import { formatQuantity, milliOf, quantityOfMilli, tryParseQuantity } from '../../lib/api/meta/quantity.ts'
import { formatLabelSelector } from '../../lib/api/meta/selector.ts'
import type { MetricIdentifier, MetricSpec, MetricStatus, MetricTarget } from '../../lib/api/types.ts'
import {
  MetricError,
  type PodReadings,
  replicasByAverage,
  replicasByShare,
  replicasByUtilization,
  replicasByValue,
  type ScaledPods,
} from './replicas.ts'

/** The result of fetching a metric: per-pod values, a single value, or an error. */
export type Reading =
  | { readonly type: 'pods'; readonly readings: PodReadings }
  | { readonly type: 'value'; readonly milli: bigint }
  | { readonly type: 'error'; readonly message: string }

export interface Proposal {
  readonly replicas: number
  /** Used in the message "… above target". */
  readonly name: string
  readonly status: MetricStatus
}

/** The failure reason for each metric type. */
export const failureReasons: Readonly<Record<string, string>> = {
  Resource: 'FailedGetResourceMetric',
  ContainerResource: 'FailedGetContainerResourceMetric',
  Pods: 'FailedGetPodsMetric',
  Object: 'FailedGetObjectMetric',
  External: 'FailedGetExternalMetric',
}

interface Evaluated {
  readonly metric: MetricSpec
  readonly reading: Reading
  readonly scaled: ScaledPods
  readonly statusReplicas: number
}

/** @throws MetricError */
export function propose(evaluated: Evaluated): Proposal {
  const { resource, containerResource, pods, object, external } = evaluated.metric
  if (resource) return byResource(evaluated, resource)
  if (containerResource) return byResource(evaluated, containerResource)
  if (pods) return byPods(evaluated, pods)
  if (object) {
    const { describedObject, metric, target } = object
    const { replicas, current } = byValue(evaluated, metric, target)
    const status = { type: 'Object', object: { describedObject, metric, current } }
    return { replicas, name: `${describedObject.kind} metric ${metric.name}`, status }
  }
  if (external) {
    const { metric, target } = external
    const { replicas, current } = byValue(evaluated, metric, target)
    const selector = metric.selector === undefined ? 'nil' : formatLabelSelector(metric.selector)
    const status = { type: 'External', external: { metric, current } }
    return { replicas, name: `external metric ${metric.name}(${selector})`, status }
  }
  throw new MetricError(`unknown metric source type "${evaluated.metric.type}"`)
}

function milliTarget(value: string | number | undefined): bigint | undefined {
  const quantity = value === undefined ? undefined : tryParseQuantity(value)
  return quantity && milliOf(quantity)
}

function text(milli: bigint): string {
  return formatQuantity(quantityOfMilli(milli))
}

function readingsOf(reading: Reading, failed: string): PodReadings {
  if (reading.type === 'pods') return reading.readings
  throw new MetricError(`${failed}: ${reading.type === 'error' ? reading.message : 'no values of pods'}`)
}

function byResource(
  { metric: { type }, reading, scaled }: Evaluated,
  source: { readonly name: string; readonly target: MetricTarget; readonly container?: string },
): Proposal {
  const { name: resource, target, container } = source
  const targetMilli = milliTarget(target.averageValue)
  const isUsage = targetMilli !== undefined
  const failed = `failed to get ${resource} ${isUsage ? 'usage' : 'utilization'}`
  const statusWith = (current: NonNullable<MetricStatus['resource']>['current']): MetricStatus =>
    container === undefined
      ? { type, resource: { name: resource, current } }
      : { type, containerResource: { name: resource, container, current } }
  try {
    const readings = readingsOf(reading, `unable to get metrics for resource ${resource}`)
    if (isUsage) {
      const found = replicasByAverage(scaled, { readings, resource, targetMilli })
      const status = statusWith({ averageValue: text(found.averageMilli) })
      return { replicas: found.replicas, name: `${resource} resource`, status }
    }
    const { averageUtilization: targetPercent } = target
    if (targetPercent === undefined) {
      throw new MetricError(
        'invalid resource metric source: neither an average utilization target nor an average value (usage) target was set',
      )
    }
    const found = replicasByUtilization(scaled, { readings, resource, container, targetPercent })
    const status = statusWith({
      averageUtilization: found.percent,
      averageValue: text(found.averageMilli),
    })
    const name = `${resource} resource utilization (percentage of request)`
    return { replicas: found.replicas, name, status }
  } catch (error) {
    if (error instanceof MetricError) throw new MetricError(`${failed}: ${error.message}`)
    throw error
  }
}

function byPods(
  { reading, scaled }: Evaluated,
  { metric, target }: { readonly metric: MetricIdentifier; readonly target: MetricTarget },
): Proposal {
  const readings = readingsOf(reading, `unable to get metric ${metric.name}`)
  const targetMilli = milliTarget(target.averageValue)
  if (targetMilli === undefined) throw new MetricError('invalid pods metric source: no average value target')
  const found = replicasByAverage(scaled, { readings, resource: '', targetMilli })
  const status = { type: 'Pods', pods: { metric, current: { averageValue: text(found.averageMilli) } } }
  return { replicas: found.replicas, name: `pods metric ${metric.name}`, status }
}

/** Handles Object and External metrics, whose target is a total value or an average per pod. */
function byValue(
  { reading, scaled, statusReplicas }: Evaluated,
  { name }: MetricIdentifier,
  target: MetricTarget,
): { readonly replicas: number; readonly current: { value?: string; averageValue?: string } } {
  if (reading.type !== 'value') {
    const cause = reading.type === 'error' ? reading.message : 'no value'
    throw new MetricError(`unable to get metric ${name}: ${cause}`)
  }
  const { milli } = reading
  const averageTarget = milliTarget(target.averageValue)
  if (averageTarget !== undefined) {
    const found = replicasByShare(scaled, { milli, targetMilli: averageTarget, statusReplicas })
    return { replicas: found.replicas, current: { averageValue: text(found.averageMilli) } }
  }
  const targetMilli = milliTarget(target.value)
  if (targetMilli === undefined)
    throw new MetricError('invalid metric source: neither a value target nor an average value target was set')
  return { replicas: replicasByValue(scaled, { milli, targetMilli }), current: { value: text(milli) } }
}
