/**
 * Plans a cluster's processes, ports and addresses. Pure, so a restarted cluster gets the same ones.
 *
 * From the base port `B` (default 6443): the API endpoint on B, apiservers from B+1, joins on B+10, store
 * clients from B+11, the metrics relay on B+20, peers from B+21, and health endpoints from B+30.
 */
import { type SupportedVersion, latestVersion } from '../../lib/api/features.ts'
import type { PortRange } from '../../lib/platform/network.ts'
import { defaultServiceCidr, nodeCidrOf, podCidrOf, subnetOf } from './address-ranges.ts'
import {
  type ClusterDraft,
  type ClusterFile,
  clusterFileVersion,
  type ClusterNetwork,
  type ClusterShape,
  isWorker,
  type NodeNetworkSpec,
  numbersOfKind,
  portOf,
  type ProcessKind,
  type ProcessSpec,
  clusterSettingsOf,
  toClusterFile,
} from './cluster-file.ts'

/** The number of ports reserved for one cluster. */
export const portBlockSize = 120
export const apiserversMax = 9
export const membersMax = 9
export const nodesMax = 20
export const fakeNodesMax = 5000
/** Address ranges 10.(64…95) for nodes and 10.(244…213) for pods. */
export const networksMax = 32
/** The well-known port is always free in a node's network namespace. */
const kubeletPort = 10250
const kubeletHealthPort = 10248
const proxyHealthPort = 10256
export const defaultShape: ClusterShape = { members: 3, apiservers: 2, nodes: 1, fakeNodes: 0 }
const loopback = '127.0.0.1'

export interface PlanOptions
  extends Omit<ClusterDraft, 'version' | 'serviceCidr' | 'network' | 'processes' | 'kubernetesVersion'> {
  /** Default: the latest. */
  readonly kubernetesVersion?: SupportedVersion | undefined
  /** Selects the address ranges. Undefined with the fake runtime. */
  readonly networkIndex: number | undefined
  /** Pods, nodes and Services have IPv6 addresses too. */
  readonly isDualStack?: boolean | undefined
  /** The members and nodes of this earlier definition keep their numbers, and its processes their ports. */
  readonly previous?: ClusterFile | undefined
  /** These override `shape`. */
  readonly memberNumbers?: readonly number[]
  readonly nodeNumbers?: readonly number[] | undefined
}

export function planCluster(options: PlanOptions): ClusterFile {
  const network = options.networkIndex === undefined ? undefined : planNetwork(options, options.networkIndex)
  const members = memberNumbersOf(options).length
  return toClusterFile({
    version: clusterFileVersion,
    name: options.name,
    id: options.id,
    token: options.token,
    createdAt: options.createdAt,
    skediaVersion: options.skediaVersion,
    shape: {
      ...options.shape,
      ...(options.shape.hasMachines && { apiservers: members, replicas: members }),
      members,
      nodes: nodeNumbersOf(options).length,
    },
    basePort: options.basePort,
    serviceCidr: serviceCidrOf(options),
    runtime: options.runtime,
    network,
    ...clusterSettingsOf({ ...options, kubernetesVersion: options.kubernetesVersion ?? latestVersion }),
    etcd: options.etcd,
    membership: options.membership,
    backups: options.backups,
    machine: options.machine,
    registry: options.registry,
    isRemoved: options.isRemoved,
    processes: planProcesses(options, network),
  })
}

/** Returns a copy of the cluster with `changes` applied. */
export function replan(cluster: ClusterFile, changes: Partial<PlanOptions>): ClusterFile {
  const { network } = cluster
  return planCluster({
    ...cluster,
    networkIndex: network?.index,
    isDualStack: network?.ipv6 !== undefined,
    previous: cluster,
    ...changes,
  })
}

export function memberPorts(basePort: number, number: number): { client: number; peer: number } {
  return { client: basePort + 10 + number, peer: basePort + 20 + number }
}

export function machineApiPort(basePort: number): number {
  return basePort + 10
}

export function metricsRelayPortOf(basePort: number): number {
  return basePort + 20
}

/** The bridges of all machines share one subnet. */
export function bridgeAddressOf(index: number, machineNumber = 1): string {
  return `10.${64 + index}.${machineNumber === 1 ? 0 : 1}.${machineNumber}`
}

/**
 * Returns the addresses of a host's second and later apiservers. They do not collide with node addresses,
 * which begin at .11.
 */
export function apiserverAliasesOf(
  index: number,
  count = apiserversMax,
): readonly { readonly number: number; readonly address: string }[] {
  return numbers(count)
    .slice(1)
    .map((number) => ({ number, address: `10.${64 + index}.0.${number}` }))
}

/**
 * The ports from which an apiserver dials nodes and pods, so that a partition can tell it from the host's
 * other programs. Linux's ephemeral ports end at 60999. An address of its own would break the NetworkPolicies
 * that admit the control plane by the bridge's address.
 */
export function sourcePortsOf({ basePort }: ClusterFile, apiserver: ProcessSpec): PortRange {
  const count = 500
  const first = 61_000 + count * (portOf(apiserver, 'secure') - basePort - 1)
  return { first, last: first + count - 1 }
}

export function firstUnused(used: readonly number[], from = 1): number {
  return used.includes(from) ? firstUnused(used, from + 1) : from
}

export function planNodeNetwork(
  { id, ranges }: Pick<ClusterDraft, 'id' | 'ranges'>,
  index: number,
  isDualStack: boolean | undefined,
  i: number,
): NodeNetworkSpec {
  const subnet = 64 + index
  const pods = 244 - index
  return {
    node: `n${i}`,
    namespace: `sk-${id}-n${i}`,
    address: `10.${subnet}.0.${10 + i}`,
    podCidr: subnetOf(podCidrOf(index, ranges), i),
    ...(isDualStack
      ? { ipv6: { address: `fd00:10:${subnet}::${10 + i}`, podCidr: `fd00:10:${pods}:${i}::/64` } }
      : {}),
  }
}

/** Every port of the host that the cluster listens on. */
export function hostPorts(cluster: ClusterFile): readonly { readonly name: string; readonly port: number }[] {
  return cluster.processes
    .filter((spec) => spec.host === loopback)
    .flatMap((spec) => Object.values(spec.ports).map((port) => ({ name: spec.name, port })))
}

function serviceCidrOf({ ranges }: PlanOptions): string {
  return ranges?.serviceCidr ?? defaultServiceCidr
}

function planNetwork(options: PlanOptions, index: number): ClusterNetwork {
  const subnet = `10.${64 + index}`
  // IPv6 ranges repeat the IPv4 numbers: fd00:10:64::11, fd00:10:244:1::/64.
  const subnet6 = `fd00:10:${64 + index}`
  const pods6 = `fd00:10:${244 - index}`
  const nodes = nodeNumbersOf(options).map((i) => planNodeNetwork(options, index, options.isDualStack, i))
  return {
    index,
    bridge: `sk${options.id}br`,
    bridgeAddress: bridgeAddressOf(index, options.machine?.number),
    nodeCidr: nodeCidrOf(index),
    podCidr: podCidrOf(index, options.ranges),
    dnsAddress: serviceCidrOf(options).replace(/\.\d+\/\d+$/, '.10'),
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
  const { shape, basePort, machine } = options
  const take = portAllocator(basePort, earlierProcesses(options, network))
  const spec = (name: string, kind: ProcessKind, ports: Record<string, number>): ProcessSpec => ({
    name,
    kind,
    host: loopback,
    ports: { ...ports, health: take(name) },
  })
  const members = memberNumbersOf(options).map((i) =>
    spec(`m${i}`, 'store', memberPorts(basePort, machine ? 1 : i)),
  )
  const controlPlane = (count: number) => (shape.hasMachines ? memberNumbersOf(options) : numbers(count))
  const apiservers = controlPlane(shape.apiservers).map((i) =>
    spec(`a${machine?.number ?? i}`, 'apiserver', { secure: basePort + i }),
  )
  const replicas = isWorker(options) ? [] : machine ? [machine.number] : controlPlane(shape.replicas ?? 2)
  const managers = [
    ...replicas.map((i) => spec(`c${i}`, 'controller-manager', {})),
    ...replicas.map((i) => spec(`s${i}`, 'scheduler', {})),
  ]
  const front = spec(`f${machine?.number ?? 1}`, 'front', { secure: basePort })
  const nodes = nodeNumbersOf(options).flatMap((i, at) => planNode(`${i}`, network?.nodes[at], take))
  const fake: ProcessSpec[] =
    shape.fakeNodes > 0
      ? [{ name: 'fake', kind: 'kubelet', host: loopback, ports: { health: take('fake') } }]
      : []
  return [...members, ...apiservers, ...managers, front, ...nodes, ...fake]
}

function planNode(
  number: string,
  namespace: NodeNetworkSpec | undefined,
  take: PortAllocator,
): readonly ProcessSpec[] {
  const node = `n${number}`
  const [host, kubelet, proxy] = namespace
    ? [namespace.address, { secure: kubeletPort, health: kubeletHealthPort }, { health: proxyHealthPort }]
    : [loopback, { secure: take(node, 'secure'), health: take(node) }, { health: take(`p${number}`) }]
  return [
    { name: node, kind: 'kubelet', host, ports: kubelet, node },
    { name: `p${number}`, kind: 'proxy', host, ports: proxy, node },
  ]
}

type PortAllocator = (process: string, purpose?: string) => number

/**
 * Returns the processes whose ports the new plan keeps, so that they can keep running while others are added
 * and removed. New local machines get the ports of the default cluster, because scripts may rely on those
 * ports.
 */
function earlierProcesses(options: PlanOptions, network: ClusterNetwork | undefined): readonly ProcessSpec[] {
  const { previous, basePort, shape } = options
  if (previous?.basePort === basePort) return previous.processes
  return shape.hasMachines
    ? planProcesses({ ...options, shape: defaultShape, nodeNumbers: undefined }, network)
    : []
}

function portAllocator(basePort: number, earlier: readonly ProcessSpec[]): PortAllocator {
  const known = earlier.filter(({ host }) => host === loopback)
  const used = known.flatMap(({ ports }) => Object.values(ports))
  return (process, purpose = 'health') => {
    const port =
      known.find(({ name }) => name === process)?.ports[purpose] ?? firstUnused(used, basePort + 30)
    used.push(port)
    return port
  }
}

function memberNumbersOf(options: PlanOptions): readonly number[] {
  const { memberNumbers, nodeNumbers = [], shape, previous, machine } = options
  if (machine) return numbers(shape.members, [machine.number])
  // A restore puts the members on the machines of the backup.
  const restored = shape.hasMachines ? nodeNumbers.filter((number) => number <= membersMax) : []
  return numbers(
    memberNumbers?.length ?? shape.members,
    memberNumbers ?? (previous ? numbersOfKind(previous, 'store') : restored),
  )
}

function nodeNumbersOf(options: PlanOptions): readonly number[] {
  const { nodeNumbers, shape, previous, machine } = options
  if (machine) return [machine.number]
  const required = new Set([...(shape.hasMachines ? memberNumbersOf(options) : []), ...(nodeNumbers ?? [])])
  const before = previous ? numbersOfKind(previous, 'proxy') : []
  const preferred = [...new Set([...required, ...before])]
  // A node is dropped only if the requested count is lower than before. The node of a new member is added to
  // the existing nodes.
  const count = shape.nodes < before.length ? shape.nodes : Math.max(shape.nodes, preferred.length)
  return numbers(nodeNumbers ? required.size : Math.max(count, required.size), preferred)
}

/** `count` numbers in ascending order: the preferred ones, then the lowest others. */
function numbers(count: number, preferred: readonly number[] = []): readonly number[] {
  const chosen = preferred.slice(0, count)
  while (chosen.length < count) chosen.push(firstUnused(chosen))
  return chosen.sort((one, other) => one - other)
}
