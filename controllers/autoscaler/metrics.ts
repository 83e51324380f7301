/**
 * A client for metrics.k8s.io, custom.metrics.k8s.io and external.metrics.k8s.io.
 * Source: k8s.io/metrics; Kubernetes pkg/controller/podautoscaler/metrics/client.go.
 */
import { isArray, valueAt } from '../../lib/api/meta/json.ts'
import { milliOf, tryParseQuantity } from '../../lib/api/meta/quantity.ts'
import { formatLabelSelector } from '../../lib/api/meta/selector.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import { parseDuration, parseApiTime } from '../../lib/api/meta/time.ts'
import type { CrossVersionObjectReference, MetricIdentifier } from '../../lib/api/types.ts'
import type { ReadClient } from '../framework/read-client.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { findResource } from '../framework/resource-lookup.ts'
import { MetricError, type PodReading, type PodReadings } from './replicas.ts'

export interface MetricsScope {
  readonly client: ReadClient
  readonly namespace: string
  /** The label selector of the target's pods. */
  readonly selector: string
}

/** The window of a custom metric that does not specify one. */
const windowMsDefault = 60_000

function query(parameters: Readonly<Record<string, string>>): string {
  const pairs = Object.entries(parameters).filter(([, value]) => value !== '')
  const texts = pairs.map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
  return texts.length === 0 ? '' : `?${texts.join('&')}`
}

function itemsOf(response: unknown): readonly unknown[] {
  const items = valueAt(response, ['items'])
  return isArray(items) ? items : []
}

function textAt(value: unknown, ...path: readonly string[]): string {
  const found = valueAt(value, path)
  return typeof found === 'string' ? found : ''
}

function milliAt(value: unknown, ...path: readonly string[]): bigint | undefined {
  const quantity = tryParseQuantity(valueAt(value, path))
  return quantity && milliOf(quantity)
}

/** Usage of a resource by pod: of all containers, or of one. @throws MetricError */
export async function readResourceMetric(
  { client, namespace, selector }: MetricsScope,
  { resource, container }: { readonly resource: string; readonly container?: string | undefined },
): Promise<PodReadings> {
  const path = `/apis/metrics.k8s.io/v1beta1/namespaces/${namespace}/pods${query({ labelSelector: selector })}`
  const items = itemsOf(await fetchMetrics(client, path, 'unable to fetch metrics from resource metrics API'))
  if (items.length === 0) throw new MetricError('no metrics returned from resource metrics API')
  const readings = new Map<string, PodReading>()
  for (const item of items) {
    const name = textAt(item, 'metadata', 'name')
    const milli = usageOf(item, { name, resource, container })
    if (milli === undefined) continue
    const atMs = parseApiTime(textAt(item, 'timestamp')) ?? 0
    readings.set(name, { milli, atMs, windowMs: parseDuration(textAt(item, 'window')) ?? windowMsDefault })
  }
  return readings
}

/** Undefined if any container lacks the metric, in which case the pod counts as missing. */
function usageOf(
  item: unknown,
  { name, resource, container }: { name: string; resource: string; container: string | undefined },
): bigint | undefined {
  const all = valueAt(item, ['containers'])
  const containers = isArray(all) ? all : []
  const wanted = containers.filter((each) => container === undefined || textAt(each, 'name') === container)
  if (container !== undefined && wanted.length === 0)
    throw new MetricError(`container ${container} not present in metrics for pod ${name}`)
  let sum = 0n
  for (const each of wanted) {
    const milli = milliAt(each, 'usage', resource)
    if (milli === undefined) return undefined
    sum += milli
  }
  return wanted.length === 0 ? undefined : sum
}

/** A custom metric of each of the target's pods. @throws MetricError */
export async function readPodsMetric(scope: MetricsScope, metric: MetricIdentifier): Promise<PodReadings> {
  const parameters = { labelSelector: scope.selector, metricLabelSelector: selectorText(metric) }
  const path = `namespaces/${scope.namespace}/pods/*/${encodeURIComponent(metric.name)}${query(parameters)}`
  const items = itemsOf(await queryCustomMetric(scope, path))
  if (items.length === 0) throw new MetricError('no metrics returned from custom metrics API')
  const readings = new Map<string, PodReading>()
  for (const item of items) {
    const seconds = valueAt(item, ['windowSeconds'])
    readings.set(textAt(item, 'describedObject', 'name'), {
      milli: milliAt(item, 'value') ?? 0n,
      atMs: parseApiTime(textAt(item, 'timestamp')) ?? 0,
      windowMs: typeof seconds === 'number' ? seconds * 1000 : windowMsDefault,
    })
  }
  return readings
}

/** A custom metric of one object. @throws MetricError */
export async function readObjectMetric(
  scope: MetricsScope,
  metric: MetricIdentifier,
  object: CrossVersionObjectReference,
): Promise<bigint> {
  const { namespace } = scope
  const parameters = query({ metricLabelSelector: selectorText(metric) })
  const isNamespace = object.kind === 'Namespace' && object.name === namespace
  const place = isNamespace
    ? 'metrics'
    : `${await resourceNameOf(scope, object)}/${encodeURIComponent(object.name)}`
  const path = `namespaces/${namespace}/${place}/${encodeURIComponent(metric.name)}${parameters}`
  const [item] = itemsOf(await queryCustomMetric(scope, path))
  const milli = milliAt(item, 'value')
  if (milli === undefined) throw new MetricError('no metrics returned from custom metrics API')
  return milli
}

/** The sum of an external metric. @throws MetricError */
export async function readExternalMetric(scope: MetricsScope, metric: MetricIdentifier): Promise<bigint> {
  const { client, namespace } = scope
  const name = encodeURIComponent(metric.name)
  const parameters = query({ labelSelector: selectorText(metric) })
  const path = `/apis/external.metrics.k8s.io/v1beta1/namespaces/${namespace}/${name}${parameters}`
  const items = itemsOf(await fetchMetrics(client, path, 'unable to fetch metrics from external metrics API'))
  if (items.length === 0) throw new MetricError('no metrics returned from external metrics API')
  return items.reduce<bigint>((sum, item) => sum + (milliAt(item, 'value') ?? 0n), 0n)
}

function selectorText({ selector }: MetricIdentifier): string {
  return selector === undefined ? '' : formatLabelSelector(selector)
}

/** `services`, `ingresses.networking.k8s.io`: how the custom metrics API names a kind of object. */
async function resourceNameOf(
  { client }: MetricsScope,
  reference: CrossVersionObjectReference,
): Promise<string> {
  const found = await findResource(client, reference)
  if (!found)
    throw new MetricError(`no matches for kind "${reference.kind}" in "${reference.apiVersion ?? 'v1'}"`)
  return found.group === '' ? found.resource : `${found.resource}.${found.group}`
}

/** Queries the newer API version, and falls back to the older one if it is not served. */
async function queryCustomMetric({ client }: MetricsScope, path: string): Promise<unknown> {
  const failed = 'unable to fetch metrics from custom metrics API'
  try {
    return await client.read(`/apis/custom.metrics.k8s.io/v1beta2/${path}`)
  } catch (error) {
    if (!isNotFound(error)) throw new MetricError(`${failed}: ${messageOf(error)}`)
    return await fetchMetrics(client, `/apis/custom.metrics.k8s.io/v1beta1/${path}`, failed)
  }
}

async function fetchMetrics(client: ReadClient, path: string, failed: string): Promise<unknown> {
  try {
    return await client.read(path)
  } catch (error) {
    throw new MetricError(`${failed}: ${messageOf(error)}`)
  }
}
