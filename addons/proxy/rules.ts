/**
 * Computes virtual services from Services, EndpointSlices and the Node, for one IP family at a time. Pure,
 * and independent of the backend: port names, readiness and policy defaults are all resolved here.
 *
 * Ready endpoints get the traffic; if there are none, serving terminating endpoints do. A `Local` policy
 * applies the same rule to this node's endpoints. Zone or node hints narrow the choice if every usable
 * endpoint has one and at least one matches this node.
 *
 * Source: `pkg/proxy/topology.go`, `pkg/proxy/endpointslicecache.go`, KEP-1669, KEP-2433, KEP-4444.
 */
import { type IpFamily, parseIpAddress, parseIpBlock } from '../../lib/api/meta/ip-address.ts'
import type { EndpointSlice, Service } from '../../lib/api/persisted.ts'
import type { Endpoint, ServicePort } from '../../lib/api/types.ts'

export type Protocol = 'tcp' | 'udp' | 'sctp'

export interface ServiceTarget {
  readonly ip: string
  readonly port: number
}

/** One port of one Service, with its resolved endpoints. */
export interface VirtualService {
  /** `namespace/name/protocol/portName`: unique, and stable while the Service lives. */
  readonly id: string
  readonly protocol: Protocol
  readonly clusterIp: string
  readonly port: number
  /** externalIPs and load balancer addresses. */
  readonly externalIps: readonly string[]
  readonly nodePort: number | undefined
  /** The ClientIP session affinity timeout. */
  readonly affinitySeconds: number | undefined
  /** For traffic to the cluster IP. */
  readonly internal: readonly ServiceTarget[]
  /** For traffic to node ports and external addresses. */
  readonly external: readonly ServiceTarget[]
  /** For in-cluster traffic to an external address when the external policy is Local. */
  readonly cluster: readonly ServiceTarget[]
  /** The endpoints that keep their open UDP flows. They include terminating endpoints that still serve. */
  readonly serving: readonly ServiceTarget[]
  /** Local preserves the client address and uses no other node. */
  readonly externalPolicy: 'Cluster' | 'Local'
  /** Traffic without a target is dropped if this is true, and rejected otherwise. */
  readonly hasTargetsSomewhere: boolean
  /** `loadBalancerSourceRanges`. Empty allows all clients. */
  readonly sourceRanges: readonly string[]
  /** The external addresses to which `sourceRanges` applies. */
  readonly guardedIps: readonly string[]
}

export interface ProxyNode {
  readonly family: IpFamily
  readonly name: string
  readonly zone: string
  /** Cluster IPs that this node serves itself while they have no endpoints. */
  readonly ownAddresses: readonly string[]
}

const serviceNameLabel = 'kubernetes.io/service-name'
const headlessLabel = 'service.kubernetes.io/headless'
const otherProxyLabel = 'service.kubernetes.io/service-proxy-name'
const defaultAffinitySeconds = 10_800

/** All virtual services, sorted by id. */
export function virtualServices(
  services: readonly Service[],
  slices: readonly EndpointSlice[],
  node: ProxyNode,
): readonly VirtualService[] {
  const slicesOf = groupSlices(slices, node.family)
  const found: VirtualService[] = []
  for (const service of services) {
    const clusterIp = clusterIpOf(service, node.family)
    if (clusterIp === undefined) continue
    const key = `${service.metadata.namespace}/${service.metadata.name}`
    const ports = (service.spec.ports ?? []).map((port) =>
      virtualService({ service, clusterIp, port, slices: slicesOf.get(key) ?? [], node }),
    )
    const isOwn = node.ownAddresses.includes(clusterIp)
    if (!isOwn || ports.some(({ hasTargetsSomewhere }) => hasTargetsSomewhere)) found.push(...ports)
  }
  return found.sort((a, b) => (a.id < b.id ? -1 : 1))
}

/** Headless Services, ExternalName Services and those that another proxy serves have no rules. */
function clusterIpOf({ metadata, spec }: Service, family: IpFamily): string | undefined {
  if (spec.type === 'ExternalName' || metadata.labels?.[otherProxyLabel] !== undefined) return undefined
  return (spec.clusterIPs ?? [spec.clusterIP ?? '']).find((address) => isOf(family, address))
}

/** Slices of headless Services need no rules. */
export function isHeadlessSlice({ metadata }: EndpointSlice): boolean {
  return metadata.labels?.[headlessLabel] !== undefined
}

/** Groups the slices that need rules by the `namespace/name` of their Service. */
export function groupSlices(
  slices: readonly EndpointSlice[],
  family: IpFamily,
): ReadonlyMap<string, readonly EndpointSlice[]> {
  const groups = new Map<string, EndpointSlice[]>()
  for (const slice of slices) {
    const { namespace, labels = {} } = slice.metadata
    const name = labels[serviceNameLabel]
    if (slice.addressType !== family || name === undefined || isHeadlessSlice(slice)) continue
    const key = `${namespace}/${name}`
    const group = groups.get(key)
    if (group) group.push(slice)
    else groups.set(key, [slice])
  }
  return groups
}

interface Candidate extends ServiceTarget {
  readonly isReady: boolean
  readonly isServing: boolean
  readonly isTerminating: boolean
  readonly isLocal: boolean
  readonly zones: readonly string[]
  readonly nodes: readonly string[]
}

function virtualService(options: {
  readonly service: Service
  readonly clusterIp: string
  readonly port: ServicePort
  readonly slices: readonly EndpointSlice[]
  readonly node: ProxyNode
}): VirtualService {
  const { service, clusterIp, port, slices, node } = options
  const { family } = node
  const { metadata, spec } = service
  const protocol = protocolOf(port.protocol)
  const candidates = candidatesFor(port, slices, node)
  const cluster = usable(narrowedByHints(candidates, node))
  const local = usable(candidates.filter(({ isLocal }) => isLocal))
  const isExternal = spec.type === 'NodePort' || spec.type === 'LoadBalancer'
  const externalPolicy = isExternal && spec.externalTrafficPolicy === 'Local' ? 'Local' : 'Cluster'
  const loadBalancerIps = loadBalancerIpsOf(service, family)
  return {
    id: `${metadata.namespace}/${metadata.name}/${protocol}/${port.name ?? ''}`,
    protocol,
    clusterIp,
    port: port.port,
    externalIps: [...(spec.externalIPs ?? []).filter((address) => isOf(family, address)), ...loadBalancerIps],
    nodePort: port.nodePort || undefined,
    affinitySeconds: affinityOf(service),
    internal: spec.internalTrafficPolicy === 'Local' ? local : cluster,
    external: externalPolicy === 'Local' ? local : cluster,
    cluster,
    serving: candidates.filter((one) => one.isReady || one.isServing).map(({ ip, port }) => ({ ip, port })),
    externalPolicy,
    hasTargetsSomewhere: usable(candidates).length > 0,
    sourceRanges: (spec.loadBalancerSourceRanges ?? [])
      .map((range) => range.trim())
      .filter((range) => isRangeOf(family, range)),
    guardedIps: loadBalancerIps,
  }
}

function candidatesFor(
  port: ServicePort,
  slices: readonly EndpointSlice[],
  node: ProxyNode,
): readonly Candidate[] {
  const byTarget = new Map<string, Candidate>()
  for (const slice of slices) {
    const matching = (slice.ports ?? []).find(
      (other) =>
        (other.name ?? '') === (port.name ?? '') && protocolOf(other.protocol) === protocolOf(port.protocol),
    )
    if (matching?.port === undefined) continue
    for (const endpoint of slice.endpoints) {
      const [ip] = endpoint.addresses
      if (ip === undefined || !isOf(node.family, ip)) continue
      const candidate = candidateOf(endpoint, { ip, port: matching.port }, node)
      const key = `${ip}:${matching.port}`
      // An endpoint that is moving between slices appears in both. Prefer the ready copy.
      if (!byTarget.get(key)?.isReady) byTarget.set(key, candidate)
    }
  }
  return Array.from(byTarget.values()).sort(byTargetOrder)
}

function candidateOf(endpoint: Endpoint, target: ServiceTarget, node: ProxyNode): Candidate {
  const { conditions, hints } = endpoint
  const isReady = conditions?.ready !== false
  return {
    ...target,
    isReady,
    isServing: conditions?.serving ?? isReady,
    isTerminating: conditions?.terminating === true,
    isLocal: endpoint.nodeName === node.name,
    zones: (hints?.forZones ?? []).map(({ name }) => name),
    nodes: (hints?.forNodes ?? []).map(({ name }) => name),
  }
}

/** Ready endpoints, or else serving terminating ones, so that a rollout drops no traffic. */
function usable(candidates: readonly Candidate[]): readonly ServiceTarget[] {
  const ready = candidates.filter(({ isReady }) => isReady)
  const chosen = ready.length > 0 ? ready : candidates.filter((one) => one.isServing && one.isTerminating)
  return chosen.map(({ ip, port }) => ({ ip, port }))
}

function narrowedByHints(candidates: readonly Candidate[], node: ProxyNode): readonly Candidate[] {
  const ready = candidates.filter(({ isReady }) => isReady)
  const narrowed = (hintsOf: (candidate: Candidate) => readonly string[], own: string) => {
    if (own === '' || ready.some((candidate) => hintsOf(candidate).length === 0)) return []
    return ready.filter((candidate) => hintsOf(candidate).includes(own))
  }
  for (const choice of [
    narrowed(({ nodes }) => nodes, node.name),
    narrowed(({ zones }) => zones, node.zone),
  ]) {
    if (choice.length > 0) return choice
  }
  return candidates
}

function loadBalancerIpsOf({ spec, status }: Service, family: IpFamily): readonly string[] {
  if (spec.type !== 'LoadBalancer') return []
  return (status.loadBalancer?.ingress ?? [])
    .filter(({ ip, ipMode }) => ip !== undefined && isOf(family, ip) && ipMode !== 'Proxy')
    .map(({ ip = '' }) => ip)
}

function affinityOf({ spec }: Service): number | undefined {
  if (spec.sessionAffinity !== 'ClientIP') return undefined
  return spec.sessionAffinityConfig?.clientIP?.timeoutSeconds ?? defaultAffinitySeconds
}

export function protocolOf(text: string | undefined): Protocol {
  return text === 'UDP' ? 'udp' : text === 'SCTP' ? 'sctp' : 'tcp'
}

function byTargetOrder(a: ServiceTarget, b: ServiceTarget): number {
  return a.ip === b.ip ? a.port - b.port : a.ip < b.ip ? -1 : 1
}

/** Validating addresses also prevents injection into the ruleset. */
function isOf(family: IpFamily, text: string): boolean {
  return parseIpAddress(text)?.family === family
}

/** Accepts a CIDR or a single address. */
export function isRangeOf(family: IpFamily, text: string): boolean {
  return isOf(family, text) || parseIpBlock(text)?.family === family
}
