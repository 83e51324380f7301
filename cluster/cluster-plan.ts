/**
 * Which processes a cluster has and where they listen: a pure function of the wish. The same wish gives the
 * same plan, so a cluster that is started again finds its ports and addresses where they were.
 *
 * Ports, from the base `B` (default 6443): f1 on B, apiservers B+1…, store clients B+11…, peers B+21…, and
 * health endpoints and everything else from B+30, in the order of the processes.
 */
import type {
  ClusterFile,
  ClusterNetwork,
  ClusterShape,
  EtcdEngine,
  NodeNetworkSpec,
  ProcessKind,
  ProcessSpec,
  RuntimeChoice,
} from './cluster-file.ts'
import { clusterFileVersion } from './cluster-file.ts'
import type { NodeSettings } from './node-settings.ts'

/** Ports that one cluster may take from its base on. */
export const portBlockSize = 120
export const apiserversMax = 9
export const nodesMax = 20
export const fakeNodesMax = 500
/** Address ranges 10.(64…95) for nodes and 10.(244…213) for pods. */
export const networksMax = 32
/** The kubelet's well-known port, free in a network namespace of its own. */
const kubeletPort = 10250
const kubeletHealthPort = 10248
const proxyHealthPort = 10256
const loopback = '127.0.0.1'
const serviceCidr = '10.96.0.0/16'

export interface PlanOptions {
  readonly name: string
  readonly id: string
  readonly token: string
  readonly createdAt: string
  readonly skediaVersion: string
  readonly shape: ClusterShape
  readonly basePort: number
  readonly runtime: RuntimeChoice
  /** Which address range; undefined for a fake runtime. */
  readonly networkIndex: number | undefined
  /** The store, where it is not the cluster's own. */
  readonly etcd?: EtcdEngine | undefined
  readonly dnsUpstreams?: readonly string[] | undefined
  readonly featureGates?: ClusterFile['featureGates']
  readonly schedulerConfig?: string | undefined
  readonly nodeSettings?: NodeSettings | undefined
  /** Pods, nodes and Services have IPv6 addresses too. */
  readonly isDualStack?: boolean | undefined
}

/** The whole cluster as it should be. */
export function planCluster(options: PlanOptions): ClusterFile {
  const network = options.networkIndex === undefined ? undefined : planNetwork(options, options.networkIndex)
  return {
    version: clusterFileVersion,
    name: options.name,
    id: options.id,
    token: options.token,
    createdAt: options.createdAt,
    skediaVersion: options.skediaVersion,
    shape: options.shape,
    basePort: options.basePort,
    serviceCidr,
    runtime: options.runtime,
    network,
    ...(options.etcd ? { etcd: options.etcd } : {}),
    ...(options.featureGates ? { featureGates: options.featureGates } : {}),
    ...(options.schedulerConfig ? { schedulerConfig: options.schedulerConfig } : {}),
    ...(options.dnsUpstreams ? { dnsUpstreams: options.dnsUpstreams } : {}),
    ...(options.nodeSettings ? { nodeSettings: options.nodeSettings } : {}),
    processes: planProcesses(options, network),
  }
}

/** Every port of the host that the cluster listens on. */
export function hostPorts(cluster: ClusterFile): readonly { readonly name: string; readonly port: number }[] {
  return cluster.processes
    .filter((spec) => spec.host === loopback)
    .flatMap((spec) => Object.values(spec.ports).map((port) => ({ name: spec.name, port })))
}

function planNetwork(options: PlanOptions, index: number): ClusterNetwork {
  const subnet = `10.${64 + index}`
  const pods = `10.${244 - index}`
  // The same numbers, so that people recognise them: fd00:10:64::11, fd00:10:244:1::/64.
  const [subnet6, pods6] = [`fd00:10:${64 + index}`, `fd00:10:${244 - index}`]
  const nodes: NodeNetworkSpec[] = numbers(options.shape.nodes).map((i) => ({
    node: `n${i}`,
    namespace: `sk-${options.id}-n${i}`,
    address: `${subnet}.0.${10 + i}`,
    podCidr: `${pods}.${i}.0/24`,
    ...(options.isDualStack
      ? { ipv6: { address: `${subnet6}::${10 + i}`, podCidr: `${pods6}:${i}::/64` } }
      : {}),
  }))
  return {
    index,
    bridge: `sk${options.id}br`,
    bridgeAddress: `${subnet}.0.1`,
    nodeCidr: `${subnet}.0.0/16`,
    podCidr: `${pods}.0.0/16`,
    dnsAddress: serviceCidr.replace(/\.\d+\/\d+$/, '.10'),
    balancerCidr: `${subnet}.128.0/17`,
    nodes,
    ...(options.isDualStack
      ? {
          ipv6: { bridgeAddress: `${subnet6}::1`, podCidr: `${pods6}::/48`, serviceCidr: 'fd00:10:96::/112' },
        }
      : {}),
  }
}

function planProcesses(options: PlanOptions, network: ClusterNetwork | undefined): readonly ProcessSpec[] {
  const { shape, basePort } = options
  let next = basePort + 30
  const take = () => next++
  const spec = (name: string, kind: ProcessKind, ports: Record<string, number>): ProcessSpec => ({
    name,
    kind,
    host: loopback,
    ports: { ...ports, health: take() },
  })
  const members = numbers(shape.members).map((i) =>
    spec(`m${i}`, 'store', { client: basePort + 10 + i, peer: basePort + 20 + i }),
  )
  const apiservers = numbers(shape.apiservers).map((i) =>
    spec(`a${i}`, 'apiserver', { secure: basePort + i }),
  )
  const pair = (letter: string, kind: ProcessKind) => [1, 2].map((i) => spec(`${letter}${i}`, kind, {}))
  const managers = [...pair('c', 'controller-manager'), ...pair('s', 'scheduler')]
  const front = spec('f1', 'front', { secure: basePort })
  const nodes = numbers(shape.nodes).flatMap((i) => planNode(`${i}`, network?.nodes[i - 1], take))
  const fake: ProcessSpec[] =
    shape.fakeNodes > 0 ? [{ name: 'fake', kind: 'kubelet', host: loopback, ports: { health: take() } }] : []
  return [...members, ...apiservers, ...managers, front, ...nodes, ...fake]
}

function planNode(
  number: string,
  namespace: NodeNetworkSpec | undefined,
  take: () => number,
): readonly ProcessSpec[] {
  const node = `n${number}`
  const [host, kubelet, proxy] = namespace
    ? [namespace.address, { secure: kubeletPort, health: kubeletHealthPort }, { health: proxyHealthPort }]
    : [loopback, { secure: take(), health: take() }, { health: take() }]
  return [
    { name: node, kind: 'kubelet', host, ports: kubelet, node },
    { name: `p${number}`, kind: 'proxy', host, ports: proxy, node },
  ]
}

function numbers(count: number): readonly number[] {
  return Array.from({ length: count }, (_, index) => index + 1)
}
