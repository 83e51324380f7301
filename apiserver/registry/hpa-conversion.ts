/**
 * Converts HorizontalPodAutoscalers between autoscaling/v1 and v2. v1 has only a CPU target, so the other v2
 * fields are preserved in annotations, with metrics in v1's flat format.
 * Source: k8s.io/kubernetes pkg/apis/autoscaling/v1/conversion.go, annotations.go.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import { fieldOf, isArray, isObject, type JsonObject, valueAt } from '../../lib/api/meta/json.ts'
import { lookupTable } from '../../lib/platform/encoding/lookup-table.ts'

const prefix = 'autoscaling.alpha.kubernetes.io/'
const metricsAnnotation = `${prefix}metrics`
const currentMetricsAnnotation = `${prefix}current-metrics`
const conditionsAnnotation = `${prefix}conditions`
const behaviorAnnotation = `${prefix}behavior`

export function hpaV1ToV2(hpa: KubeObject): KubeObject {
  const { targetCPUUtilizationPercentage: target, ...spec } = recordOf(hpa['spec'])
  const { currentCPUUtilizationPercentage: current, ...status } = recordOf(hpa['status'])
  const {
    [metricsAnnotation]: metrics,
    [currentMetricsAnnotation]: currentMetrics,
    [conditionsAnnotation]: conditions,
    [behaviorAnnotation]: behavior,
    ...annotations
  } = { ...hpa.metadata.annotations }
  const cpu = (field: string, value: JsonObject) => ({
    type: 'Resource',
    resource: { name: 'cpu', [field]: value },
  })
  const wanted =
    target === undefined ? [] : [cpu('target', { type: 'Utilization', averageUtilization: target })]
  const found = current === undefined ? [] : [cpu('current', { averageUtilization: current })]
  return {
    ...hpa,
    apiVersion: 'autoscaling/v2',
    metadata: withAnnotations(hpa, annotations),
    spec: {
      ...spec,
      metrics: [...wanted, ...listIn(metrics).map(specToV2)],
      ...(behavior === undefined ? {} : { behavior: parseOr(behavior, {}) }),
    },
    status: {
      desiredReplicas: 0,
      ...status,
      currentMetrics: [...found, ...listIn(currentMetrics).map(statusToV2)],
      ...(conditions === undefined ? {} : { conditions: parseOr(conditions, []) }),
    },
  }
}

export function hpaV2ToV1(hpa: KubeObject): KubeObject {
  const { metrics, behavior, ...spec } = recordOf(hpa['spec'])
  const { currentMetrics, conditions, ...status } = recordOf(hpa['status'])
  const [target, rest] = takeCpu(listOf(metrics), 'target')
  const [current, restCurrent] = takeCpu(listOf(currentMetrics), 'current')
  const annotations = {
    ...hpa.metadata.annotations,
    ...annotation(metricsAnnotation, rest.map(specToV1)),
    ...annotation(currentMetricsAnnotation, restCurrent.map(statusToV1)),
    ...annotation(conditionsAnnotation, listOf(conditions)),
    ...(behavior === undefined ? {} : { [behaviorAnnotation]: JSON.stringify(behavior) }),
  }
  return {
    ...hpa,
    apiVersion: 'autoscaling/v1',
    metadata: withAnnotations(hpa, annotations),
    spec: { ...spec, ...(target === undefined ? {} : { targetCPUUtilizationPercentage: target }) },
    status: {
      currentReplicas: 0,
      desiredReplicas: 0,
      ...status,
      ...(current === undefined ? {} : { currentCPUUtilizationPercentage: current }),
    },
  }
}

function annotation(name: string, values: readonly unknown[]): Readonly<Record<string, string>> {
  return values.length === 0 ? {} : { [name]: JSON.stringify(values) }
}

/** Separates the first CPU utilization metric from the rest. */
function takeCpu(
  metrics: readonly unknown[],
  field: 'target' | 'current',
): readonly [value: unknown, rest: readonly unknown[]] {
  const utilization = (metric: unknown) =>
    fieldOf(metric, 'type') === 'Resource' && valueAt(metric, ['resource', 'name']) === 'cpu'
      ? valueAt(metric, ['resource', field, 'averageUtilization'])
      : undefined
  const cpu = metrics.find((metric) => utilization(metric) !== undefined)
  return [utilization(cpu), metrics.filter((metric) => metric !== cpu)]
}

/** Maps each metric type to its source field, as in `{type: 'Pods', pods: {…}}`. */
const sources = lookupTable<string>({
  Resource: 'resource',
  ContainerResource: 'containerResource',
  Pods: 'pods',
  Object: 'object',
  External: 'external',
})

type Change = (source: JsonObject, isObjectMetric: boolean) => JsonObject

/** Transforms a metric's source, if it has one. */
function withSource(metric: unknown, change: Change): unknown {
  const type = fieldOf(metric, 'type')
  const name = sources[typeof type === 'string' ? type : '']
  const source = name === undefined ? undefined : fieldOf(metric, name)
  if (name === undefined || !isObject(source)) return metric
  return { type, [name]: defined(change(source, type === 'Object')) }
}

function defined(fields: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined))
}

/**
 * Copies the common fields and flattens `metric: {name, selector}`. For external metrics, v1 names the
 * selector `metricSelector`.
 */
function flatMetric(source: JsonObject, isExternal: boolean): JsonObject {
  const { name, container, metric, describedObject } = source
  return {
    name,
    container,
    target: describedObject,
    metricName: fieldOf(metric, 'name'),
    [isExternal ? 'metricSelector' : 'selector']: fieldOf(metric, 'selector'),
  }
}

function specToV1(metric: unknown): unknown {
  const isExternal = fieldOf(metric, 'type') === 'External'
  return withSource(metric, (source, isObjectMetric) => {
    const { averageUtilization, averageValue, value } = recordOf(source['target'])
    return {
      ...flatMetric(source, isExternal),
      targetAverageUtilization: averageUtilization,
      [isObjectMetric ? 'averageValue' : 'targetAverageValue']: averageValue,
      // v1 requires this field, so an object metric with an average target gets zero.
      targetValue: isObjectMetric ? (value ?? '0') : value,
    }
  })
}

function statusToV1(metric: unknown): unknown {
  const isExternal = fieldOf(metric, 'type') === 'External'
  return withSource(metric, (source, isObjectMetric) => {
    const { averageUtilization, averageValue, value } = recordOf(source['current'])
    return {
      ...flatMetric(source, isExternal),
      currentAverageUtilization: averageUtilization,
      [isObjectMetric ? 'averageValue' : 'currentAverageValue']: averageValue,
      currentValue: isObjectMetric || isExternal ? (value ?? '0') : value,
    }
  })
}

function identifierOf({ metricName, selector, metricSelector }: JsonObject): JsonObject | undefined {
  return metricName === undefined
    ? undefined
    : defined({ name: metricName, selector: selector ?? metricSelector })
}

function specToV2(metric: unknown): unknown {
  return withSource(metric, (source, isObjectMetric) => {
    // Already in the v2 format.
    if (isObject(source['metric']) || (!isObjectMetric && isObject(source['target']))) return source
    const averageValue = source[isObjectMetric ? 'averageValue' : 'targetAverageValue']
    const { targetAverageUtilization, targetValue, name, container, target } = source
    const value = averageValue === undefined ? targetValue : undefined
    const type =
      targetAverageUtilization !== undefined
        ? 'Utilization'
        : averageValue !== undefined
          ? 'AverageValue'
          : 'Value'
    return {
      name,
      container,
      describedObject: isObjectMetric ? target : undefined,
      metric: identifierOf(source),
      target: defined({ type, averageUtilization: targetAverageUtilization, averageValue, value }),
    }
  })
}

function statusToV2(metric: unknown): unknown {
  return withSource(metric, (source, isObjectMetric) => {
    if (isObject(source['current'])) return source
    const averageValue = source[isObjectMetric ? 'averageValue' : 'currentAverageValue']
    const { currentAverageUtilization, currentValue, name, container, target } = source
    return {
      name,
      container,
      describedObject: isObjectMetric ? target : undefined,
      metric: identifierOf(source),
      current: defined({
        averageUtilization: currentAverageUtilization,
        averageValue,
        value: averageValue === undefined ? currentValue : undefined,
      }),
    }
  })
}

function recordOf(value: unknown): JsonObject {
  return isObject(value) ? value : {}
}

function listOf(value: unknown): readonly unknown[] {
  return isArray(value) ? value : []
}

function listIn(text: string | undefined): readonly unknown[] {
  return text === undefined ? [] : listOf(parseOr(text, []))
}

function parseOr(text: string, fallback: unknown): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return fallback
  }
}

/**
 * Returns the metadata with these annotations. An empty map is omitted, because field management would
 * otherwise not record who adds the first annotation.
 */
function withAnnotations({ metadata }: KubeObject, annotations: JsonObject): JsonObject {
  const { annotations: _previous, ...rest } = metadata
  return Object.keys(annotations).length === 0 ? rest : { ...rest, annotations }
}
