/**
 * Computes topology hints for ready endpoints. Pure.
 *
 * With `trafficDistribution: PreferClose`, an endpoint serves its own zone. With the annotation
 * `service.kubernetes.io/topology-mode: Auto`, zones get endpoints in proportion to their CPU, preferring
 * local ones. If no balanced allocation exists, no hints are set.
 *
 * Source: KEP-4444; KEP-2433, kubernetes.io/docs/concepts/services-networking/topology-aware-routing.
 */
import { parseQuantity, toMilli } from '../../lib/api/meta/quantity.ts'
import type { Node, Service } from '../../lib/api/persisted.ts'
import type { Endpoint } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { compareTexts } from '../framework/adoption.ts'
import { isNodeReady } from '../framework/node-state.ts'

export const zoneLabel = 'topology.kubernetes.io/zone'
const controlPlaneLabels = ['node-role.kubernetes.io/control-plane', 'node-role.kubernetes.io/master']
/** The maximum expected load of an endpoint, relative to an even share. */
const loadMax = 1.2

/** A node's contribution to its zone's capacity. */
interface Capacity {
  readonly zone: string | undefined
  readonly milliCpu: number
}

/** The zone of each endpoint that gets a hint. `endpoints` are all of one address family. */
export function hintedZones(
  service: Service,
  endpoints: readonly Endpoint[],
  nodes: () => readonly Node[],
): ReadonlyMap<Endpoint, string | undefined> {
  const ready = endpoints.filter(({ conditions }) => conditions?.ready)
  if (isTopologyAware(service)) return proportionalZones(ready, nodes())
  return new Map(
    ['PreferClose', 'PreferSameZone', 'PreferSameNode'].includes(service.spec.trafficDistribution ?? '')
      ? ready.map((endpoint) => [endpoint, endpoint.zone])
      : [],
  )
}

export function isTopologyAware({ metadata: { annotations } }: Service): boolean {
  const mode =
    annotations?.['service.kubernetes.io/topology-aware-hints'] ??
    annotations?.['service.kubernetes.io/topology-mode']
  return mode === 'Auto' || mode === 'auto'
}

/** Undefined for a node that is not expected to send traffic. */
export function zoneCapacityOf(node: Node): Capacity | undefined {
  const { labels = {} } = node.metadata
  if (!isNodeReady(node) || controlPlaneLabels.some((label) => label in labels)) return undefined
  return { zone: labels[zoneLabel], milliCpu: toMilli(parseQuantity(node.status.allocatable?.['cpu'] ?? 0)) }
}

function proportionalZones(
  ready: readonly Endpoint[],
  nodes: readonly Node[],
): ReadonlyMap<Endpoint, string | undefined> {
  const quotas = ready.every(({ zone }) => zone) ? quotasOf(ready, nodes) : undefined
  const zones = new Map<Endpoint, string | undefined>()
  if (quotas === undefined) return zones
  const sorted = ready.toSorted((a, b) => compareTexts(a.addresses[0], b.addresses[0]))
  for (const [zone, quota] of quotas)
    for (const endpoint of sorted.filter((one) => one.zone === zone).slice(0, quota))
      zones.set(endpoint, zone)
  const spare = sorted.filter((endpoint) => !zones.has(endpoint))
  for (const [zone, quota] of quotas)
    for (const endpoint of spare.splice(0, quota - countIn(ready, zone))) zones.set(endpoint, zone)
  for (const endpoint of spare) zones.set(endpoint, endpoint.zone)
  return zones
}

/** The minimum endpoints per zone. Undefined if there are too few endpoints, or a node has no zone or CPU. */
function quotasOf(
  ready: readonly Endpoint[],
  nodes: readonly Node[],
): ReadonlyMap<string, number> | undefined {
  const cpu = new Map<string, number>()
  for (const { zone, milliCpu } of nodes.map((node) => zoneCapacityOf(node)).filter(isDefined)) {
    if (!zone || milliCpu === 0) return undefined
    cpu.set(zone, (cpu.get(zone) ?? 0) + milliCpu)
  }
  const perEndpoint = (loadMax * sum(cpu.values())) / ready.length
  const byName = [...cpu].sort(([a], [b]) => compareTexts(a, b))
  const quotas = new Map(byName.map(([zone, milliCpu]) => [zone, Math.ceil(milliCpu / perEndpoint)]))
  return quotas.size < 2 || sum(quotas.values()) > ready.length ? undefined : quotas
}

function countIn(endpoints: readonly Endpoint[], zone: string): number {
  return endpoints.filter((endpoint) => endpoint.zone === zone).length
}

function sum(values: Iterable<number>): number {
  return [...values].reduce((total, value) => total + value, 0)
}
