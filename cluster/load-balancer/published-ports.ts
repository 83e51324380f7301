/** Decides which ports of a cluster appear on the host, and where their connections go. Pure. */
import { isPodTerminal } from '../../api/core/pod-conditions.ts'
import { isInBlock, parseIpAddress, parseIpBlock } from '../../api/meta/ip-address.ts'
import type { Pod, Service } from '../../api/persisted.ts'
import type { EndpointSlice, Node, ServicePort } from '../../api/types.ts'
import { type Address, formatAddress } from '../../platform/network.ts'
import { isLoopback } from '../../platform/resolver-file.ts'

export interface PublishedPort {
  readonly kind: 'NodePort' | 'LoadBalancerPort' | 'HostPort'
  readonly protocol: 'TCP' | 'UDP'
  readonly listen: Address
  /** Gets the events. */
  readonly owner: Service | Pod
  /** Where to connect. Any of them will do. */
  readonly targets: () => readonly Address[]
  /** The CIDRs of permitted clients. Empty permits all. */
  readonly sourceRanges: readonly string[]
  /** How to reach it if its port cannot be opened. */
  readonly alternative: string
}

export interface ClusterView {
  /** The address to listen on. */
  readonly host: string
  readonly services: readonly Service[]
  /** Those of this machine's nodes. */
  readonly pods: readonly Pod[]
  readonly nodeAddresses: () => readonly string[]
  readonly slicesOf: (service: Service) => readonly EndpointSlice[]
}

/** Where several want one port, the first in this list gets it: a NodePort, and then the oldest. */
export function publishedPorts(view: ClusterView): readonly PublishedPort[] {
  const ports = [
    ...view.services.flatMap((service) =>
      (service.spec?.ports ?? []).flatMap((port) => ofService(view, service, port)),
    ),
    ...view.pods.flatMap((pod) => ofPod(view.host, pod)),
  ]
  const rank = ({ kind, owner: { metadata } }: PublishedPort): string =>
    `${kind === 'NodePort' ? 0 : 1} ${metadata.creationTimestamp} ${metadata.uid}`
  return ports.sort((one, other) => (rank(one) < rank(other) ? -1 : Number(rank(one) > rank(other))))
}

/** Such as `127.0.0.1:80/TCP`. */
export function nameOf({ listen, protocol }: PublishedPort): string {
  return `${formatAddress(listen)}/${protocol}`
}

/** This machine's own programs are always permitted. */
export function permits({ sourceRanges }: PublishedPort, client: string): boolean {
  if (sourceRanges.length === 0 || isLoopback(client)) return true
  const address = parseIpAddress(client)
  return sourceRanges.some((range) => {
    const block = parseIpBlock(range.trim())
    return address !== undefined && block !== undefined && isInBlock(block, address)
  })
}

/** Undefined for a simulated node, whose loopback address would lead back to the host. */
export function addressOf({ status }: Node): string | undefined {
  const address = status?.addresses?.find(({ type }) => type === 'InternalIP')?.address
  return address === undefined || isLoopback(address) ? undefined : address
}

function ofService(view: ClusterView, owner: Service, servicePort: ServicePort): readonly PublishedPort[] {
  const { protocol = 'TCP', port, nodePort, name = '' } = servicePort
  if (protocol !== 'TCP' && protocol !== 'UDP') return []
  const { host } = view
  const { metadata, spec = {} } = owner
  const targets = (): readonly Address[] =>
    nodePort
      ? view.nodeAddresses().map((address) => ({ host: address, port: nodePort }))
      : endpointsOf(view.slicesOf(owner), name)
  const annotation = metadata.annotations?.['service.beta.kubernetes.io/load-balancer-source-ranges']
  const sourceRanges = spec.loadBalancerSourceRanges ?? (annotation ? annotation.split(',') : [])
  const common = { protocol, owner, targets, sourceRanges } as const
  const forward = portForward(`service/${metadata.name}`, metadata.namespace, port)
  const found: PublishedPort[] = []
  if (nodePort)
    found.push({ ...common, kind: 'NodePort', listen: { host, port: nodePort }, alternative: forward })
  if (spec.type === 'LoadBalancer' && spec.loadBalancerClass === undefined && port !== nodePort) {
    const alternative = nodePort ? `use its NodePort, ${formatAddress({ host, port: nodePort })}` : forward
    found.push({ ...common, kind: 'LoadBalancerPort', listen: { host, port }, alternative })
  }
  return found
}

function endpointsOf(slices: readonly EndpointSlice[], portName: string): readonly Address[] {
  return slices.flatMap(({ ports, endpoints }) => {
    const port = ports?.find(({ name = '' }) => name === portName)?.port
    const ready = (endpoints ?? []).filter(({ conditions }) => conditions?.ready !== false)
    return port ? ready.flatMap(({ addresses }) => addresses.slice(0, 1).map((host) => ({ host, port }))) : []
  })
}

function ofPod(host: string, owner: Pod): readonly PublishedPort[] {
  const { metadata, spec, status } = owner
  const podIP = status?.podIP
  if (!podIP || isPodTerminal(owner)) return []
  const ports = [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])].flatMap(
    (one) => one.ports ?? [],
  )
  return ports.flatMap(
    ({ protocol = 'TCP', hostPort, hostIP = '', containerPort }): readonly PublishedPort[] => {
      if (!hostPort || (protocol !== 'TCP' && protocol !== 'UDP')) return []
      // A port that names an address must not become reachable at others.
      const isUnbound = ['', '0.0.0.0', '::'].includes(hostIP)
      return [
        {
          kind: 'HostPort',
          protocol,
          listen: { host: isUnbound || isLoopback(host) ? host : '127.0.0.1', port: hostPort },
          owner,
          targets: () => [{ host: podIP, port: containerPort }],
          sourceRanges: [],
          alternative: portForward(`pod/${metadata.name}`, metadata.namespace, containerPort),
        },
      ]
    },
  )
}

function portForward(object: string, namespace: string | undefined, port: number): string {
  return `run "kubectl port-forward -n ${namespace} ${object} :${port}"`
}
