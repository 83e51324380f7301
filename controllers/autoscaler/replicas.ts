/**
 * The HPA replica calculator. Pure.
 *
 *   desired = ceil(pods × usage / target), unless usage / target is within the tolerance of 1
 *
 * Unready pods and pods without a metric dampen the result. They are assumed to be idle for a scale-up, and
 * pods without a metric fully loaded for a scale-down. If that reverses the direction, the count is
 * unchanged.
 * Source: Kubernetes pkg/controller/podautoscaler/replica_calculator.go, metrics/utilization.go.
 */
import { isPodReady, podCondition } from '../../lib/api/core/pod-conditions.ts'
import { milliOf, tryParseQuantity } from '../../lib/api/meta/quantity.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { Pod } from '../../lib/api/persisted.ts'

/** Upstream's `--horizontal-pod-autoscaler-cpu-initialization-period`. */
const cpuInitializationMs = 300_000
/** Upstream's `--horizontal-pod-autoscaler-initial-readiness-delay`. */
const initialReadinessMs = 30_000

/** A metric cannot yield a recommendation. The messages are upstream's. */
export class MetricError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'MetricError'
  }
}

/** One pod's metric, in milli-units. */
export interface PodReading {
  readonly milli: bigint
  readonly atMs: number
  readonly windowMs: number
}

/** Readings by the pods' names. */
export type PodReadings = ReadonlyMap<string, PodReading>

/** The relative deviation from the target that does not cause scaling. */
export interface Tolerance {
  readonly up: number
  readonly down: number
}

export interface ScaledPods {
  readonly pods: readonly Pod[]
  readonly currentReplicas: number
  readonly tolerance: Tolerance
  readonly nowMs: number
}

function isWithin(ratio: number, { up, down }: Tolerance): boolean {
  return 1 - down <= ratio && ratio <= 1 + up
}

interface Groups {
  readonly readyCount: number
  /** Pending, or still in their CPU initialization period. */
  readonly unready: readonly string[]
  readonly missing: readonly string[]
  /** Terminating or failed. */
  readonly ignored: readonly string[]
}

function groupPods({ pods, nowMs }: ScaledPods, readings: PodReadings, resource: string): Groups {
  const groups = { unready: [] as string[], missing: [] as string[], ignored: [] as string[] }
  let readyCount = 0
  for (const pod of pods) {
    const { name, deletionTimestamp } = pod.metadata
    const reading = readings.get(name)
    if (deletionTimestamp !== undefined || pod.status.phase === 'Failed') groups.ignored.push(name)
    else if (pod.status.phase === 'Pending') groups.unready.push(name)
    else if (!reading) groups.missing.push(name)
    else if (resource === 'cpu' && isCpuInitializing(pod, reading, nowMs)) groups.unready.push(name)
    else readyCount += 1
  }
  return { ...groups, readyCount }
}

/** Whether the pod's CPU sample reflects startup rather than steady load. */
function isCpuInitializing(pod: Pod, reading: PodReading, nowMs: number): boolean {
  const ready = podCondition(pod, 'Ready')
  const startMs = parseApiTime(pod.status.startTime)
  if (!ready || startMs === undefined) return true
  const changedMs = parseApiTime(ready.lastTransitionTime) ?? 0
  const isUnready = ready.status === 'False'
  if (startMs + cpuInitializationMs > nowMs) return isUnready || reading.atMs < changedMs + reading.windowMs
  return isUnready && startMs + initialReadinessMs > changedMs
}

interface Usage {
  /** Usage divided by the target. */
  readonly ratio: number
  readonly averageMilli: bigint
}

interface Calculation<U extends Usage> {
  readonly readings: PodReadings
  /** `cpu` has special rules for starting pods. Empty for non-resource metrics. */
  readonly resource: string
  readonly usageOf: (values: ReadonlyMap<string, bigint>) => U
  /** The usage to assume for a pod without a metric when scaling down. */
  readonly fullUsageOf: (name: string) => bigint
}

/** Computes the replica count and current usage from per-pod metrics. @throws MetricError */
function replicasByPods<U extends Usage>(
  scaled: ScaledPods,
  { readings, resource, usageOf, fullUsageOf }: Calculation<U>,
): { readonly replicas: number; readonly usage: U } {
  const { pods, currentReplicas, tolerance } = scaled
  if (pods.length === 0) throw new MetricError('no pods returned by selector while calculating replica count')
  const { readyCount, unready, missing, ignored } = groupPods(scaled, readings, resource)
  const values = new Map(Array.from(readings, ([name, { milli }]) => [name, milli]))
  for (const name of [...unready, ...ignored]) values.delete(name)
  if (values.size === 0) throw new MetricError('did not receive metrics for any ready pods')
  const usage = usageOf(values)
  const isRebalanced = unready.length > 0 && usage.ratio > 1
  if (!isRebalanced && missing.length === 0) {
    const isSame = isWithin(usage.ratio, tolerance)
    return { replicas: isSame ? currentReplicas : Math.ceil(usage.ratio * readyCount), usage }
  }
  for (const name of missing)
    if (usage.ratio !== 1) values.set(name, usage.ratio < 1 ? fullUsageOf(name) : 0n)
  if (isRebalanced) for (const name of unready) values.set(name, 0n)
  const { ratio } = usageOf(values)
  const replicas = Math.ceil(ratio * values.size)
  const isReversed = (usage.ratio < 1 && ratio > 1) || (usage.ratio > 1 && ratio < 1)
  const scalesWrongWay =
    (ratio < 1 && replicas > currentReplicas) || (ratio > 1 && replicas < currentReplicas)
  const isUnchanged = isWithin(ratio, tolerance) || isReversed || scalesWrongWay
  return { replicas: isUnchanged ? currentReplicas : replicas, usage }
}

export interface PodsProposal {
  readonly replicas: number
  readonly averageMilli: bigint
}

/** For an `averageValue` target of a Pods or Resource metric. @throws MetricError */
export function replicasByAverage(
  scaled: ScaledPods,
  metric: { readonly readings: PodReadings; readonly resource: string; readonly targetMilli: bigint },
): PodsProposal {
  const { targetMilli } = metric
  const { replicas, usage } = replicasByPods(scaled, {
    ...metric,
    fullUsageOf: () => targetMilli,
    usageOf: (values) => {
      const averageMilli = sumOf(values.values()) / BigInt(values.size)
      return { averageMilli, ratio: Number(averageMilli) / Number(targetMilli) }
    },
  })
  return { replicas, averageMilli: usage.averageMilli }
}

/** For an `averageUtilization` target, a percentage of the requests. @throws MetricError */
export function replicasByUtilization(
  scaled: ScaledPods,
  metric: {
    readonly readings: PodReadings
    readonly resource: string
    /** Absent: all containers. */
    readonly container?: string | undefined
    readonly targetPercent: number
  },
): PodsProposal & { readonly percent: number } {
  const { targetPercent } = metric
  const requests = new Map(
    scaled.pods.map((pod) => [pod.metadata.name, requestOf(pod, metric.resource, metric.container)]),
  )
  const fullPercent = BigInt(Math.max(100, targetPercent))
  const { replicas, usage } = replicasByPods(scaled, {
    ...metric,
    fullUsageOf: (name) => ((requests.get(name) ?? 0n) * fullPercent) / 100n,
    usageOf: (values) => {
      const known = [...values].filter(([name]) => requests.has(name))
      const used = sumOf(known.map(([, milli]) => milli))
      const requested = sumOf(known.map(([name]) => requests.get(name) ?? 0n))
      if (requested === 0n) throw new MetricError('no metrics returned matched known pods')
      const percent = Number((used * 100n) / requested)
      return { percent, averageMilli: used / BigInt(known.length), ratio: percent / targetPercent }
    },
  })
  return { replicas, averageMilli: usage.averageMilli, percent: usage.percent }
}

function sumOf(values: Iterable<bigint>): bigint {
  let sum = 0n
  for (const value of values) sum += value
  return sum
}

/** The request of one container, or the sum over all containers and sidecars. @throws MetricError */
function requestOf(pod: Pod, resource: string, container: string | undefined): bigint {
  const sidecars = (pod.spec.initContainers ?? []).filter(({ restartPolicy }) => restartPolicy === 'Always')
  const containers = [...pod.spec.containers, ...sidecars]
  return sumOf(
    containers
      .filter(({ name }) => container === undefined || name === container)
      .map(({ name, resources }) => {
        const request = tryParseQuantity(resources?.requests?.[resource])
        if (request) return milliOf(request)
        throw new MetricError(
          `missing request for ${resource} in container ${name} of Pod ${pod.metadata.name}`,
        )
      }),
  )
}

/** For a `value` target. It can scale up from zero. @throws MetricError */
export function replicasByValue(
  { pods, currentReplicas, tolerance }: ScaledPods,
  metric: { readonly milli: bigint; readonly targetMilli: bigint },
): number {
  const ratio = Number(metric.milli) / Number(metric.targetMilli)
  if (currentReplicas === 0) return Math.ceil(ratio)
  if (isWithin(ratio, tolerance)) return currentReplicas
  if (pods.length === 0) {
    throw new MetricError(
      'unable to calculate ready pods: no pods returned by selector while calculating replica count',
    )
  }
  const ready = pods.filter((pod) => pod.status.phase === 'Running' && isPodReady(pod))
  return Math.ceil(ratio * ready.length)
}

/**
 * For an `averageValue` target of an Object or External metric. Within the tolerance, the result is the
 * current `spec.replicas`. Kubernetes returns `status.replicas` instead, which makes the extra pods of a
 * rollout's surge permanent.
 */
export function replicasByShare(
  { currentReplicas, tolerance }: ScaledPods,
  metric: {
    readonly milli: bigint
    readonly targetMilli: bigint
    /** The target's `status.replicas`. */
    readonly statusReplicas: number
  },
): PodsProposal {
  const { milli, targetMilli, statusReplicas } = metric
  const ratio = Number(milli) / (Number(targetMilli) * statusReplicas)
  const replicas = isWithin(ratio, tolerance)
    ? currentReplicas
    : Math.ceil(Number(milli) / Number(targetMilli))
  const averageMilli = statusReplicas === 0 ? milli : BigInt(Math.ceil(Number(milli) / statusReplicas))
  return { replicas, averageMilli }
}
