/**
 * Plans a Service's EndpointSlices from the pods that it selects, grouped by address family and ports. Pure.
 */
import { isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import { services } from '../../lib/api/core/service.ts'
import { serviceNameLabel } from '../../lib/api/meta/labels.ts'
import { ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import type { EndpointSlice, Node, Pod, Service } from '../../lib/api/persisted.ts'
import type { Endpoint } from '../../lib/api/types.ts'
import { addressTypes, type PodBackend, backendGroups, isHeadlessService } from './backends.ts'
import {
  type EndpointGroup,
  isTerminating,
  managedByLabel,
  planFamily,
  type SliceOwner,
  type SlicePlan,
} from './slices.ts'
import { hintedZones, isTopologyAware, zoneLabel } from './zone-hints.ts'

export const managedBy = 'endpointslice-controller.k8s.io'
export const headlessLabel = 'service.kubernetes.io/headless'

export interface ObservedService {
  readonly service: Service
  /** Pods that the Service selects. */
  readonly pods: readonly Pod[]
  /** The Service's slices that this controller manages. */
  readonly slices: readonly EndpointSlice[]
  readonly node: (name: string) => Node | undefined
  readonly nodes: () => readonly Node[]
}

export function planSlices(observed: ObservedService): SlicePlan {
  const { service, pods, slices } = observed
  const placed = pods.filter((pod) => !isStranded(pod, observed))
  const types = addressTypes(service)
  const plans = types.map((type) => {
    const groups = backendGroups(service, placed, type).map(({ ports, backends }): EndpointGroup => {
      return {
        ports,
        endpoints: backends.map((backend) => endpointOf(backend, observed)),
      }
    })
    return planFamily(ownerOf(service), type, {
      // A Service without endpoints gets an empty placeholder slice.
      groups: groups.length > 0 ? withHints(groups, observed) : [{ ports: [], endpoints: [] }],
      slices: slices.filter((slice) => slice.addressType === type && !isTerminating(slice)),
    })
  })
  const foreign = slices.filter(({ addressType }) => !types.some((type) => type === addressType))
  return {
    // The garbage collector would delete a new slice of a Service that is being deleted.
    create: service.metadata.deletionTimestamp ? [] : plans.flatMap((plan) => plan.create),
    update: plans.flatMap((plan) => plan.update),
    delete: [...plans.flatMap((plan) => plan.delete), ...foreign.filter((slice) => !isTerminating(slice))],
  }
}

/** Whether the pod has an address, but is left out because its node does not exist. */
export function isStranded(pod: Pod, { service, node }: ObservedService): boolean {
  if (service.spec.publishNotReadyAddresses || !pod.status.podIP || isPodTerminal(pod)) return false
  return node(pod.spec.nodeName ?? '') === undefined
}

function ownerOf(service: Service): SliceOwner {
  const { name, namespace, uid, labels } = service.metadata
  const own = { [serviceNameLabel]: name, [managedByLabel]: managedBy }
  const { [headlessLabel]: _, ...inherited } = labels ?? {}
  return {
    name,
    uid,
    metadata: {
      namespace,
      labels: { ...inherited, ...own, ...(isHeadlessService(service) ? { [headlessLabel]: '' } : {}) },
      ownerReferences: [ownerReferenceFor(service, services)],
    },
  }
}

function endpointOf(backend: PodBackend, { node }: ObservedService): Endpoint {
  const { pod, address, ready, serving, terminating, hostname } = backend
  const { name, namespace, uid } = pod.metadata
  const nodeName = pod.spec.nodeName
  const zone = nodeName ? node(nodeName)?.metadata.labels?.[zoneLabel] : undefined
  return {
    addresses: [address],
    conditions: { ready, serving, terminating },
    ...(hostname === undefined ? {} : { hostname }),
    ...(nodeName ? { nodeName } : {}),
    ...(zone === undefined ? {} : { zone }),
    targetRef: { kind: 'Pod', namespace, name, uid },
  }
}

function withHints(
  groups: readonly EndpointGroup[],
  { service, nodes }: ObservedService,
): readonly EndpointGroup[] {
  const zones = hintedZones(
    service,
    groups.flatMap(({ endpoints }) => endpoints),
    nodes,
  )
  const prefersNode = service.spec.trafficDistribution === 'PreferSameNode' && !isTopologyAware(service)
  const hinted = (endpoint: Endpoint): Endpoint => {
    const name = zones.get(endpoint)
    const { nodeName, conditions } = endpoint
    const hints = {
      ...(name !== undefined && { forZones: [{ name }] }),
      ...(prefersNode && nodeName && conditions?.ready && { forNodes: [{ name: nodeName }] }),
    }
    return Object.keys(hints).length === 0 ? endpoint : { ...endpoint, hints }
  }
  return groups.map(({ ports, endpoints }) => ({ ports, endpoints: endpoints.map(hinted) }))
}
