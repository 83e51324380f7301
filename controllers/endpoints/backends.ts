/**
 * Converts a Service's pods to endpoints, grouped by port list, because a named targetPort can resolve
 * differently in each pod. Used for both EndpointSlices and Endpoints. Pure.
 * Source: Kubernetes staging/src/k8s.io/endpointslice, pkg/controller/endpoint.
 */
import { isPodReady, isPodTerminal, isPodTerminating } from '../../lib/api/core/pod-conditions.ts'
import { canonicalJson } from '../../lib/api/meta/json.ts'
import type { Pod, Service } from '../../lib/api/persisted.ts'
import type { ServicePort } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { compareTexts } from '../framework/adoption.ts'

export interface BackendPort {
  readonly name: string
  readonly port: number
  readonly protocol: string
  readonly appProtocol?: string | undefined
}

export interface PodBackend {
  readonly pod: Pod
  readonly address: string
  /** May get new connections. */
  readonly ready: boolean
  /** Like `ready`, but also true for a terminating pod. */
  readonly serving: boolean
  readonly terminating: boolean
  readonly hostname?: string | undefined
}

/** Backends that share one list of ports, sorted by address. */
export interface BackendGroup {
  readonly ports: readonly BackendPort[]
  readonly backends: readonly PodBackend[]
}

export type AddressType = 'IPv4' | 'IPv6'

export function isHeadlessService(service: Service): boolean {
  return service.spec.clusterIP === 'None'
}

/** The address types that the Service needs slices for. */
export function addressTypes(service: Service): readonly AddressType[] {
  const families = service.spec.ipFamilies ?? []
  if (families.length === 0) return [service.spec.clusterIP?.includes(':') ? 'IPv6' : 'IPv4']
  return families.map((family) => (family === 'IPv6' ? 'IPv6' : 'IPv4'))
}

/** The pods' addresses of one family, grouped and sorted by port list. */
export function backendGroups(
  service: Service,
  pods: readonly Pod[],
  type: AddressType,
): readonly BackendGroup[] {
  const groups = new Map<string, { ports: readonly BackendPort[]; backends: PodBackend[] }>()
  for (const pod of pods) {
    const backend = backendOf(service, pod, type)
    if (!backend) continue
    const ports = portsOf(service, pod)
    const key = canonicalJson(ports)
    const group = groups.get(key) ?? { ports, backends: [] }
    groups.set(key, group)
    group.backends.push(backend)
  }
  return [...groups]
    .sort(([a], [b]) => compareTexts(a, b))
    .map(([, { ports, backends }]) => ({ ports, backends: backends.sort(compareBackends) }))
}

function compareBackends(a: PodBackend, b: PodBackend): number {
  return compareTexts(a.address, b.address) || compareTexts(a.pod.metadata.uid, b.pod.metadata.uid)
}

/** Undefined for a terminal pod, or one without an address of this family. */
function backendOf(service: Service, pod: Pod, type: AddressType): PodBackend | undefined {
  if (isPodTerminal(pod)) return undefined
  const ips = pod.status.podIPs?.map(({ ip }) => ip) ?? (pod.status.podIP ? [pod.status.podIP] : [])
  const address = ips.find((ip) => ip.includes(':') === (type === 'IPv6'))
  if (!address) return undefined
  const terminating = isPodTerminating(pod)
  const serving = isPodReady(pod)
  const ready = service.spec.publishNotReadyAddresses === true || (serving && !terminating)
  const { hostname, subdomain } = pod.spec
  const isNamed = hostname && subdomain === service.metadata.name
  return { pod, address, ready, serving, terminating, ...(isNamed ? { hostname } : {}) }
}

function portsOf(service: Service, pod: Pod): readonly BackendPort[] {
  return (service.spec.ports ?? [])
    .map((servicePort) => {
      const port = targetPort(servicePort, pod)
      if (port === undefined) return undefined
      const { name = '', protocol, appProtocol } = servicePort
      return { name, port, protocol, ...(appProtocol === undefined ? {} : { appProtocol }) }
    })
    .filter(isDefined)
}

/** Resolves a targetPort in this pod; undefined if no container has a port with that name. */
export function targetPort(servicePort: ServicePort, pod: Pod): number | undefined {
  const target = servicePort.targetPort ?? servicePort.port
  if (typeof target === 'number') return target === 0 ? servicePort.port : target
  const containers = [
    ...pod.spec.containers,
    ...(pod.spec.initContainers ?? []).filter(({ restartPolicy }) => restartPolicy === 'Always'),
  ]
  const named = containers
    .flatMap(({ ports }) => ports ?? [])
    .find(({ name, protocol }) => name === target && protocol === (servicePort.protocol ?? 'TCP'))
  return named?.containerPort
}
