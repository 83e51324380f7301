/**
 * Computes a Service's legacy Endpoints object. Above 1000 addresses it is truncated and annotated. Pure.
 * Source: Kubernetes pkg/controller/endpoint.
 */
import { isPodTerminating } from '../../lib/api/core/pod-conditions.ts'
import { canonicalJson, deepEqual } from '../../lib/api/meta/json.ts'
import type { Pod, Service } from '../../lib/api/persisted.ts'
import type { EndpointAddress, EndpointPort, Endpoints, EndpointSubset } from '../../lib/api/types.ts'
import {
  addressTypes,
  type PodBackend,
  type BackendGroup,
  backendGroups,
  isHeadlessService,
} from './backends.ts'
import { headlessLabel } from './slice-plan.ts'

export const addressesMax = 1000
/** Distinguishes managed Endpoints from user-created ones. */
const endpointsManagedByLabel = 'endpoints.kubernetes.io/managed-by'
const endpointsManager = 'endpoint-controller'
const overCapacityAnnotation = 'endpoints.kubernetes.io/over-capacity'

/** Whether this controller created the object. */
export function isProvisionedHere({ metadata }: Endpoints): boolean {
  return metadata.labels?.[endpointsManagedByLabel] === endpointsManager
}

/** The desired object; undefined if `existing` is up to date. */
export function planEndpoints(
  service: Service,
  pods: readonly Pod[],
  existing: Endpoints | undefined,
): Endpoints | undefined {
  const { subsets, isTruncated } = subsetsOf(service, pods)
  const { name, namespace } = service.metadata
  const labels = {
    ...service.metadata.labels,
    [endpointsManagedByLabel]: endpointsManager,
    ...(isHeadlessService(service) ? { [headlessLabel]: '' } : {}),
  }
  const { [overCapacityAnnotation]: _, ...kept } = existing?.metadata.annotations ?? {}
  const annotations = isTruncated ? { ...kept, [overCapacityAnnotation]: 'truncated' } : kept
  const isSame =
    existing &&
    deepEqual(existing.subsets ?? [], subsets) &&
    deepEqual(existing.metadata.labels ?? {}, labels) &&
    deepEqual(existing.metadata.annotations ?? {}, annotations)
  if (isSame) return undefined
  return {
    apiVersion: 'v1',
    kind: 'Endpoints',
    metadata: { ...existing?.metadata, name, namespace, labels, annotations },
    subsets,
  }
}

function subsetsOf(
  service: Service,
  pods: readonly Pod[],
): { subsets: readonly EndpointSubset[]; isTruncated: boolean } {
  let remaining = addressesMax
  let isTruncated = false
  const subsets: EndpointSubset[] = []
  for (const { ports, backends: usable } of groupsOf(service, pods)) {
    const taken = usable.slice(0, remaining)
    isTruncated ||= taken.length < usable.length
    remaining -= taken.length
    if (taken.length === 0) continue
    const ready = taken.filter((backend) => backend.ready).map(addressOf)
    const notReady = taken.filter((backend) => !backend.ready).map(addressOf)
    subsets.push({
      ...(ready.length > 0 ? { addresses: ready } : {}),
      ...(notReady.length > 0 ? { notReadyAddresses: notReady } : {}),
      ...(ports.length > 0 ? { ports: ports.map(portOf) } : {}),
    })
  }
  return { subsets, isTruncated }
}

/** Unlike in slices, each port appears once, together with the other ports that the same pods serve. */
function groupsOf(service: Service, pods: readonly Pod[]): readonly BackendGroup[] {
  // Terminating pods are omitted, because Endpoints cannot express "serving but terminating".
  const usable = service.spec.publishNotReadyAddresses ? pods : pods.filter((pod) => !isPodTerminating(pod))
  const groups = backendGroups(service, usable, addressTypes(service)[0] ?? 'IPv4')
  if (!service.spec.ports?.length) return groups
  const packed = new Map<string, BackendGroup>()
  const ports = new Map(
    groups.flatMap((group) => group.ports.map((port) => [canonicalJson(port), port] as const)),
  )
  for (const port of ports.values()) {
    const serving = groups.filter((group) => group.ports.some((own) => deepEqual(own, port)))
    const key = serving.map((group) => groups.indexOf(group)).join()
    packed.set(key, {
      ports: [...(packed.get(key)?.ports ?? []), port],
      backends: serving.flatMap(({ backends }) => backends),
    })
  }
  return [...packed.values()]
}

function addressOf({ address, pod, hostname }: PodBackend): EndpointAddress {
  const { name, namespace, uid } = pod.metadata
  return {
    ip: address,
    ...(hostname === undefined ? {} : { hostname }),
    ...(pod.spec.nodeName ? { nodeName: pod.spec.nodeName } : {}),
    targetRef: { kind: 'Pod', namespace, name, uid },
  }
}

function portOf(port: {
  name: string
  port: number
  protocol: string
  appProtocol?: string | undefined
}): EndpointPort {
  const { name, ...rest } = port
  return name === '' ? rest : { name, ...rest }
}
