/**
 * Mirrors the user-created Endpoints of selectorless Services to EndpointSlices, which proxies and DNS read.
 * Pure.
 * Source: Kubernetes pkg/controller/endpointslicemirroring; KEP-752.
 */
import { endpoints as endpointsResource } from '../../lib/api/core/endpoints.ts'
import { canonicalJson, withValueAt } from '../../lib/api/meta/json.ts'
import { serviceNameLabel } from '../../lib/api/meta/labels.ts'
import { ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import type { Endpoints, EndpointSlice, Service } from '../../lib/api/persisted.ts'
import type { Endpoint, EndpointAddress, EndpointSubset } from '../../lib/api/types.ts'
import type { AddressType } from './backends.ts'
import { type EndpointGroup, isTerminating, managedByLabel, planFamily, type SlicePlan } from './slices.ts'
import { triggerTimeAnnotation } from './trigger-times.ts'

export const mirrorManager = 'endpointslicemirroring-controller.k8s.io'
const skipLabel = 'endpointslice.kubernetes.io/skip-mirror'
const leaderAnnotation = 'control-plane.alpha.kubernetes.io/leader'
const ownAnnotations: ReadonlySet<string> = new Set([
  'kubectl.kubernetes.io/last-applied-configuration',
  triggerTimeAnnotation,
])
/** The maximum number of mirrored addresses per subset. */
export const mirroredMax = 1000
const types: readonly AddressType[] = ['IPv4', 'IPv6']

export interface ObservedEndpoints {
  readonly endpoints: Endpoints | undefined
  /** The Service of the same name. */
  readonly service: Service | undefined
  /** The slices that mirror the Endpoints so far. */
  readonly slices: readonly EndpointSlice[]
}

function isMirrored(endpoints: Endpoints, service: Service): boolean {
  const { labels, annotations } = endpoints.metadata
  const isLock = annotations?.[leaderAnnotation] !== undefined
  return labels?.[skipLabel] !== 'true' && !isLock && service.spec.selector === undefined
}

/**
 * Plans the writes that make the slices match the Endpoints. Deletes them all if there is nothing to mirror.
 */
export function planMirror({ endpoints, service, slices }: ObservedEndpoints): SlicePlan {
  const present = slices.filter((slice) => !isTerminating(slice))
  if (!endpoints || !service || !isMirrored(endpoints, service))
    return { create: [], update: [], delete: present }
  const { name, namespace, uid, labels, annotations } = endpoints.metadata
  const kept = Object.entries(annotations ?? {}).filter(([key]) => !ownAnnotations.has(key))
  const owner = {
    name,
    uid,
    metadata: {
      namespace,
      labels: { ...labels, [serviceNameLabel]: name, [managedByLabel]: mirrorManager },
      annotations: kept.length > 0 ? Object.fromEntries(kept) : undefined,
      ownerReferences: [ownerReferenceFor(endpoints, endpointsResource)],
    },
  }
  const plans = types.map((type) =>
    planFamily(owner, type, {
      groups: mergedByPorts((endpoints.subsets ?? []).flatMap((subset) => groupOf(subset, type))),
      slices: present.filter(({ addressType }) => addressType === type),
    }),
  )
  return {
    // Create no slices for Endpoints that are being deleted. A foreground deletion might never end if each
    // deleted slice were replaced.
    create: endpoints.metadata.deletionTimestamp ? [] : plans.flatMap((plan) => plan.create),
    // As in Kubernetes, an updated slice loses its `generateName`.
    update: plans
      .flatMap((plan) => plan.update)
      .map((slice) => withValueAt(slice, ['metadata', 'generateName'], undefined)),
    delete: plans.flatMap((plan) => plan.delete),
  }
}

/** Returns the subset's addresses of one family, as at most one group. */
function groupOf(subset: EndpointSubset, type: AddressType): readonly EndpointGroup[] {
  const ready = (subset.addresses ?? []).map((address) => endpointOf(address, true))
  const unready = (subset.notReadyAddresses ?? []).map((address) => endpointOf(address, false))
  const endpoints = [...ready, ...unready]
    .slice(0, mirroredMax)
    .filter(({ addresses }) => addresses[0]?.includes(':') === (type === 'IPv6'))
  if (endpoints.length === 0) return []
  const ports = (subset.ports ?? []).map(({ name = '', port, protocol = 'TCP', appProtocol }) => {
    return { name, port, protocol, ...(appProtocol === undefined ? {} : { appProtocol }) }
  })
  return [{ ports, endpoints }]
}

function endpointOf({ ip, hostname, nodeName, targetRef }: EndpointAddress, ready: boolean): Endpoint {
  return {
    addresses: [ip],
    conditions: { ready },
    ...(hostname ? { hostname } : {}),
    ...(nodeName ? { nodeName } : {}),
    ...(targetRef ? { targetRef } : {}),
  }
}

function mergedByPorts(groups: readonly EndpointGroup[]): readonly EndpointGroup[] {
  const merged = new Map<string, EndpointGroup>()
  for (const { ports, endpoints } of groups) {
    const key = canonicalJson(ports)
    merged.set(key, { ports, endpoints: [...(merged.get(key)?.endpoints ?? []), ...endpoints] })
  }
  return [...merged.values()]
}
