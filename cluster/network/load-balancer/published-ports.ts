/**
 * Decides which ports of a cluster appear on the host, and where their connections go. Pure.
 *
 * The endpoints of a Service are the proxy's choice (`addons/proxy/rules.ts`). The host connects to them
 * directly, so a flow depends on no node but that of its pod, which also satisfies `externalTrafficPolicy:
 * Local`. `entry-nodes.ts` finds the exceptions.
 */
import { isPodReady, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { isInBlock, parseIpAddress, parseIpBlock } from '../../../lib/api/meta/ip-address.ts'
import type { EndpointSlice, Node, Pod, Service } from '../../../lib/api/persisted.ts'
import type { ServicePort } from '../../../lib/api/types.ts'
import { isBalancerNode } from '../../../controllers/cloud/index.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { type Address, formatAddress } from '../../../lib/platform/network.ts'
import { isLoopbackAddress } from '../../../lib/platform/host/resolver-file.ts'
import {
  type BalancedPort,
  protocolOf,
  type ServiceTarget,
  type VirtualService,
  virtualServices,
} from '../../../addons/proxy/index.ts'
import { entryChooserOf, type IngressView } from './entry-nodes.ts'

export interface PublishedEndpoint extends ServiceTarget {
  /** The address of the endpoint's node. Undefined if the endpoint is not on a real node. */
  readonly node?: string | undefined
}

export interface Destination {
  /** Ports with the same id share their clients' session affinity. A hostPort's id names its workload. */
  readonly id: string
  /** The endpoints that get new flows. */
  readonly targets: readonly PublishedEndpoint[]
  /** The endpoints that keep their open UDP flows, even if they are terminating and get no new ones. */
  readonly serving: readonly PublishedEndpoint[]
  readonly affinitySeconds: number | undefined
  /** The CIDRs of permitted clients. Empty permits all. */
  readonly sourceRanges: readonly string[]
}

export interface PublishedPort extends Destination {
  readonly kind: 'NodePort' | 'LoadBalancerPort' | 'HostPort'
  readonly protocol: 'TCP' | 'UDP'
  readonly listen: Address
}

export interface PortClaim {
  readonly port: PublishedPort
  /** The object that wants the port. Events about the port are reported on it. */
  readonly owner: Service | Pod
  /** Advice on how to reach the owner if the port cannot be opened. */
  readonly alternative: string
  /** The owner is a pod that is terminating, or on a node that is not Ready. */
  readonly isLeaving?: boolean
}

export type Balancer = Destination & Omit<BalancedPort, keyof Destination>

export interface PublishingInput {
  /** The address to listen on. */
  readonly host: string
  readonly services: readonly Service[]
  readonly slices: readonly EndpointSlice[]
  readonly nodes: readonly Node[]
  /** The pods of this machine's nodes. */
  readonly pods: readonly Pod[]
  /** Undefined while no policy has an `ipBlock` for ingress. */
  readonly ingress?: IngressView | undefined
}

/**
 * Returns the claims in order of precedence: if several claim one port, the first gets it. NodePorts come
 * first, then the workload whose hostPort is already `published`, and then the oldest owner. Pods that are
 * leaving come last.
 */
export function portClaims(
  view: PublishingInput,
  published: readonly PublishedPort[] = [],
): readonly PortClaim[] {
  const destinationOf = destinationsIn(view)
  const ofServices = view.services.flatMap((service) =>
    (service.spec.ports ?? []).flatMap((port) =>
      ofService(view.host, service, port, destinationOf(service, port)),
    ),
  )
  const rank = ({ port, owner: { metadata }, isLeaving }: PortClaim): string => {
    const merits = [port.kind === 'NodePort', !isLeaving, published.some((one) => areReplicas(one, port))]
    return `${merits.map((merit) => (merit ? 0 : 1)).join('')} ${metadata.creationTimestamp} ${metadata.uid}`
  }
  const claims = [...ofServices, ...view.pods.flatMap((pod) => ofPod(view, pod))]
  return claims
    .sort((one, other) => (rank(one) < rank(other) ? -1 : Number(rank(one) > rank(other))))
    .map(withReplicas)
}

/**
 * The ports on the load balancers' addresses. Addresses outside `cidr` do not belong to this cluster, and are
 * ignored.
 */
export function balancersOf(view: PublishingInput, cidr: string): readonly Balancer[] {
  const destinationOf = destinationsIn(view, isBalancerNode)
  const all = view.services.filter(isBalanced).flatMap((service) => {
    const address = service.status.loadBalancer?.ingress?.find(({ ip = '' }) => contains(cidr, ip))?.ip
    if (address === undefined) return []
    return (service.spec.ports ?? []).map((port): Balancer => {
      const { targets, sourceRanges, ...rest } = destinationOf(service, port)
      return {
        ...{ ...rest, address, port: port.port, protocol: protocolOf(port.protocol) },
        targets: targets.filter(({ ip }) => parseIpAddress(ip)?.family === 'IPv4'),
        sourceRanges: sourceRanges.filter((range) => parseIpBlock(range)?.family === 'IPv4'),
      }
    })
  })
  return all.sort((one, other) => (one.id < other.id ? -1 : 1))
}

export function isPublished(service: Service): boolean {
  return isBalanced(service) || (service.spec.ports ?? []).some(({ nodePort }) => nodePort)
}

/** The name of a port, such as `127.0.0.1:80/TCP`. */
export function publishedPortName({ listen, protocol }: PublishedPort): string {
  return `${formatAddress(listen)}/${protocol}`
}

/** Whether the port's source ranges admit a client. This machine's own programs are always admitted. */
export function permits({ sourceRanges }: PublishedPort, client: string): boolean {
  return (
    sourceRanges.length === 0 ||
    isLoopbackAddress(client) ||
    sourceRanges.some((range) => contains(range, client))
  )
}

/** Undefined for a simulated node, whose loopback address would lead back to the host. */
export function addressOf({ status }: Node): string | undefined {
  const address = status.addresses?.find(({ type }) => type === 'InternalIP')?.address
  return address === undefined || isLoopbackAddress(address) ? undefined : address
}

export function isReady({ status }: Node): boolean {
  return status.conditions?.some((one) => one.type === 'Ready' && one.status === 'True') ?? false
}

/** Whether two ports are the same hostPort of one workload, so that either pod can serve it. */
export function areReplicas(one: PublishedPort, other: PublishedPort): boolean {
  return one.kind === 'HostPort' && one.id === other.id && publishedPortName(one) === publishedPortName(other)
}

/**
 * `isEntry` says at which nodes traffic may enter. With `externalTrafficPolicy: Cluster`, the traffic goes on
 * from those nodes to the pods of all nodes.
 */
function destinationsIn(
  { services, slices, nodes, ingress }: PublishingInput,
  isEntry: (node: Node) => boolean = () => true,
): (service: Service, port: ServicePort) => Destination {
  // IPv4 comes last and replaces IPv6, so a dual-stack Service is reached over IPv4.
  const resolved = new Map<string, VirtualService>()
  for (const family of ['IPv6', 'IPv4'] as const)
    for (const one of virtualServices(services, slices, { family, name: '', zone: '', ownAddresses: [] }))
      resolved.set(one.id, one)
  const real = nodes.filter(addressOf)
  const addresses = new Map(real.map((node) => [node.metadata.name, addressOf(node)]))
  const endpoints = slices.flatMap((slice) => slice.endpoints ?? [])
  const nodeAt = new Map(
    endpoints
      .map(({ addresses: [ip], nodeName }) =>
        nodeName ? ([ip, addresses.get(nodeName)] as const) : undefined,
      )
      .filter(isDefined),
  )
  const located = (all: readonly ServiceTarget[] = []) =>
    all.map((target) => ({ ...target, node: nodeAt.get(target.ip) }))
  const entries = real.filter(isEntry)
  const excluded = new Set(real.filter((node) => !isEntry(node)).map(addressOf))
  // Prefer the Ready nodes, because the others may have outdated rules.
  const gateways = (entries.some(isReady) ? entries.filter(isReady) : entries)
    .map((node) => addressOf(node))
    .filter(isDefined)
  const chooseEntries = ingress && entryChooserOf(ingress)
  return ({ metadata, spec }, { name = '', protocol = 'TCP', nodePort }) => {
    const id = `${metadata.namespace}/${metadata.name}/${protocolOf(protocol)}/${name}`
    const found = resolved.get(id)
    const annotation = metadata.annotations?.['service.beta.kubernetes.io/load-balancer-source-ranges']
    const ranges = spec.loadBalancerSourceRanges ?? (annotation ? annotation.split(',') : [])
    const common = {
      id,
      affinitySeconds: found?.affinitySeconds,
      sourceRanges: ranges.map((range) => range.trim()),
    }
    const isLocal = found?.externalPolicy === 'Local'
    const canForward = !isLocal && entries.length > 0
    const targets = located(found?.cluster).filter(({ node }) => canForward || !excluded.has(node))
    const direct = { ...common, targets, serving: located(found?.serving) }
    if (!nodePort) return direct
    const through = (ips: readonly string[]) => ips.map((ip) => ({ ip, port: nodePort, node: ip }))
    // Enter through a node if only the nodes can reach the endpoints: when another proxy implements the
    // Service, or when an endpoint is on no node, as `host.skedia.internal` is.
    if (!found || targets.some(({ node }) => !node))
      return { ...common, targets: through(gateways), serving: through(gateways) }
    const chosen = canForward && chooseEntries ? chooseEntries({ protocol, targets, gateways }) : []
    return chosen.length === 0 ? direct : { ...common, targets: through(chosen), serving: through(gateways) }
  }
}

function ofService(
  host: string,
  owner: Service,
  servicePort: ServicePort,
  destination: Destination,
): readonly PortClaim[] {
  const { protocol = 'TCP', port, nodePort } = servicePort
  if (protocol !== 'TCP' && protocol !== 'UDP') return []
  const forward = portForward(`service/${owner.metadata.name}`, owner.metadata.namespace, port)
  const claim = (kind: PublishedPort['kind'], number: number, alternative: string): PortClaim => {
    return { owner, alternative, port: { ...destination, kind, protocol, listen: { host, port: number } } }
  }
  const alternative = nodePort ? `use its NodePort, ${formatAddress({ host, port: nodePort })}` : forward
  return [
    ...(nodePort ? [claim('NodePort', nodePort, forward)] : []),
    ...(isBalanced(owner) && port !== nodePort ? [claim('LoadBalancerPort', port, alternative)] : []),
  ]
}

function ofPod({ host, nodes }: PublishingInput, owner: Pod): readonly PortClaim[] {
  const { metadata, spec, status } = owner
  const ip = status.podIP
  if (!ip || isPodTerminal(owner)) return []
  const ports = [...(spec.initContainers ?? []), ...spec.containers].flatMap((one) => one.ports ?? [])
  return ports
    .map(({ protocol, hostPort, hostIP = '', containerPort }): PortClaim | undefined => {
      if (!hostPort || (protocol !== 'TCP' && protocol !== 'UDP')) return undefined
      // A hostPort with a `hostIP` must not become reachable at other addresses, so it stays on the loopback.
      const isUnbound = ['', '0.0.0.0', '::'].includes(hostIP)
      const serving = [{ ip, port: containerPort, node: status.hostIP }]
      const port: PublishedPort = {
        id: workloadOf(owner),
        kind: 'HostPort',
        protocol,
        listen: { host: isUnbound || isLoopbackAddress(host) ? host : '127.0.0.1', port: hostPort },
        targets: isPodReady(owner) ? serving : [],
        serving,
        affinitySeconds: undefined,
        sourceRanges: [],
      }
      const node = nodes.find((one) => one.metadata.name === spec.nodeName)
      const isLeaving = metadata.deletionTimestamp !== undefined || (node !== undefined && !isReady(node))
      const alternative = portForward(`pod/${metadata.name}`, metadata.namespace, containerPort)
      return { port, owner, alternative, isLeaving }
    })
    .filter(isDefined)
}

/**
 * Returns a name that a pod shares with its successors. A Deployment names each ReplicaSet after itself and
 * the template's hash.
 */
function workloadOf({ metadata: { namespace, name, labels, ownerReferences } }: Pod): string {
  const owner = ownerReferences?.[0] ?? { kind: 'Pod', name }
  const suffix = `-${labels?.['pod-template-hash']}`
  return `${owner.kind} ${namespace}/${owner.name.endsWith(suffix) ? owner.name.slice(0, -suffix.length) : owner.name}`
}

/**
 * Lets a hostPort use all replicas of its workload. New flows go to the ready replicas that are not leaving,
 * or else to those that are ready, or else to any replica.
 */
function withReplicas(claim: PortClaim, _index: number, all: readonly PortClaim[]): PortClaim {
  if (claim.port.kind !== 'HostPort') return claim
  const replicas = all.filter(({ port }) => areReplicas(claim.port, port))
  const serving = replicas.flatMap(({ port }) => port.serving)
  const ready = replicas.flatMap(({ port }) => port.targets)
  const staying = replicas.filter(({ isLeaving }) => !isLeaving).flatMap(({ port }) => port.targets)
  const targets = [staying, ready].find((some) => some.length > 0) ?? serving
  return { ...claim, port: { ...claim.port, targets, serving } }
}

function isBalanced({ spec }: Service): boolean {
  return spec.type === 'LoadBalancer' && spec.loadBalancerClass === undefined
}

function contains(cidr: string, text: string): boolean {
  const block = parseIpBlock(cidr)
  const address = parseIpAddress(text)
  return block !== undefined && address !== undefined && isInBlock(block, address)
}

function portForward(object: string, namespace: string | undefined, port: number): string {
  return `run "kubectl port-forward -n ${namespace} ${object} :${port}"`
}
