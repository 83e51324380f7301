/**
 * The nftables rules that make a node lose the packets which an active fault blocks. Pure.
 *
 * The rules examine a packet after a Service's address has been translated, and before its source is
 * masqueraded, so that they see the real sender and receiver. But the packet must not be dropped at that
 * point. The kernel would discard the translation together with the flow's first packet, so each
 * retransmission would choose an endpoint afresh until it found a reachable one. A process on the node would
 * also get EPERM. So the packet is only marked, and is dropped as it leaves its interface. By then the node
 * has done everything that it would do for a packet that is lost on the wire.
 */
import type { StoredPod } from '../../kubelet/state/stored-pods.ts'
import { assertAllHandled, type WantedNetwork } from '../../lib/faults/active/wanted-state.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { type ClusterFile, type ClusterNetwork, portOf, processesOfKind } from '../definition/cluster-file.ts'
import { sourcePortsOf } from '../definition/cluster-plan.ts'
import { macOf } from './network-plan.ts'

export interface RulesInput {
  readonly cluster: ClusterFile
  readonly network: ClusterNetwork
  readonly wanted: WantedNetwork
  /** The pods of all nodes. Empty unless a fault names a pod. */
  readonly pods: readonly LinkedPod[]
  /** Without br_netfilter, only the bridge's own hook sees the packets between the pods of one node. */
  readonly hasBridgeNetfilter: boolean
  /** Whether nftables has the egress hook, which Linux has from 5.16. */
  readonly hasEgressHook: boolean
}

export interface LinkedPod extends StoredPod {
  readonly node: string
  /** The node's end of the pod's veth pair. Undefined if the kernel cannot filter on a bridge. */
  readonly link: string | undefined
}

type Partition = WantedNetwork['partitions'][number]

/** One end of a connection. `side` is its side of a partition. An end without a side reaches all sides. */
interface End {
  readonly address: string
  /** A TCP port, or a range of them. */
  readonly ports?: string
  readonly side: number | undefined
}

export const faultTable = 'skedia_faults'

/** Marks a packet that must be lost. The proxy uses the bit 0x4000, and the hostPort CNI plugin 0x2000. */
const lostMark = '0x1000'

/**
 * Like ARP, neighbor discovery is unaffected. A sender without a neighbor would get an error, not silence.
 */
const acceptNeighborDiscovery = 'icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept'

/** The tables of `node`, or '' if it needs none. The caller defines `$links` as the node's veth devices. */
export function faultRules(input: RulesInput, node: string): string {
  const { hasBridgeNetfilter, hasEgressHook } = input
  const { podLinks, nodeLinks, partitions: injected, silentProcesses, ...rest } = input.wanted
  assertAllHandled(rest)
  const pods = input.pods.filter((pod) => pod.node === node)
  const podLosses = pods.flatMap(({ uid, addresses }) => {
    const ends = addresses.flatMap((address) => [match('s', { address }), match('d', { address })])
    return degradationOf(podLinks, uid).flatMap((rule) => ends.map((end) => `${end} ${rule}`))
  })
  const losses = [...podLosses, ...onLink(degradationOf(nodeLinks, node))]
  const partitions = [...injected, ...silenceOf(input, silentProcesses)]
  if (losses.length + partitions.length === 0) return ''

  const jumps = partitions.map((_, at) => `jump partition${at}`)
  const chainsAt = (...hooks: readonly string[]) => [
    ...partitions.flatMap((partition, at) =>
      partitionChains(endsOf(input, partition), `partition${at}`, partitionCounter(partition)),
    ),
    ...hooks.map((hook) =>
      chain(hook, [
        `type filter hook ${hook} priority -50`,
        acceptNeighborDiscovery,
        ...losses,
        // A kubelet's probes of its own pods do not cross the node's link, so no partition stops them.
        ...(hook === 'forward' ? jumps : onLink(jumps)),
        ...(hook === 'input'
          ? injected.flatMap((partition) => strayPacketsOfNodes(input, partition, node))
          : []),
      ]),
    ),
  ]
  const lose = hasEgressHook ? markingRules(pods) : rulesWithoutEgressHook
  const needsBridgeTable = !hasBridgeNetfilter && pods.length > 0
  const bridgeChains = [
    ...(needsBridgeTable ? chainsAt('forward') : []),
    ...strayPacketChains(pods, input.wanted),
  ]
  return [
    table('inet', [chain('lose', lose), ...chainsAt('input', 'forward', 'output')]),
    hasEgressHook ? egressTable(pods.length > 0 ? '$links' : '{ eth0 }') : '',
    bridgeChains.length > 0 ? table('bridge', [chain('lose', ['drop']), ...bridgeChains]) : '',
  ].join('')
}

/** The comment of the rules that count the packets of a link. `link` is a node's name or a pod's UID. */
export function linkCounter(effect: 'dropped' | 'delayed', link: string): string {
  return `${effect} ${link}`
}

/** The comment of the rules that count the packets that a partition drops. It has at most 128 bytes. */
export function partitionCounter(partition: Partition): string {
  let hash = 0
  for (const byte of new TextEncoder().encode(JSON.stringify(partition)))
    hash = (Math.imul(hash, 31) + byte) >>> 0
  return `partition ${hash}`
}

/** Parses the output of `nft list` into the number of packets of each counter. */
export function countsIn(listing: string): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  for (const [, packets, counter = ''] of listing.matchAll(/counter packets (\d+) .*comment "(.*)"/g))
    counts.set(counter, (counts.get(counter) ?? 0) + Number(packets))
  return counts
}

/**
 * The other rules recognize a pod by its addresses. These chains recognize it by its link, and handle the
 * packets that lack those addresses: link-local, broadcast and multicast packets, packets with an address
 * that the pod has given itself, and packets of protocols other than IP.
 */
function strayPacketChains(
  pods: readonly LinkedPod[],
  { podLinks, partitions }: WantedNetwork,
): readonly string[] {
  const linked = pods.filter(({ link }) => link !== undefined)
  const losses = linked.flatMap((pod) => {
    const strays = [...strayMatches('s', pod), ...strayMatches('d', pod)]
    const rules = lossOf(podLinks[pod.uid]?.dropPercent, linkCounter('dropped', pod.uid))
    return rules.flatMap((rule) => strays.map((stray) => `${stray} ${rule}`))
  })
  const separations = partitions.flatMap((partition) => {
    const sideOf = ({ uid, node }: LinkedPod) =>
      partition.pods[uid] ?? partition.processes[node] ?? partition.otherPods
    const sided = linked.filter((pod) => sideOf(pod) !== undefined)
    const isDivided = new Set(sided.map(sideOf)).size > 1
    return (isDivided ? sided : []).flatMap((pod) => {
      const far = sided.filter((other) => sideOf(other) !== sideOf(pod)).map(({ link }) => `"${link}"`)
      const lose = counted('goto lose', partitionCounter(partition))
      return [
        ...strayMatches('s', pod).map((stray) => `oifname { ${far.join(', ')} } ${stray} ${lose}`),
        ...strayMatches('d', pod).map((stray) => `iifname { ${far.join(', ')} } ${stray} ${lose}`),
      ]
    })
  })
  if (losses.length + separations.length === 0) return []
  return [
    chain('stray', ['ether type arp accept', acceptNeighborDiscovery, ...losses, ...separations]),
    ...['input', 'forward', 'output'].map((hook) =>
      chain(`stray_${hook}`, [`type filter hook ${hook} priority -60`, 'jump stray']),
    ),
  ]
}

/**
 * Together these match the packets that the pod sends (`s`) or receives (`d`) without one of its addresses.
 */
function strayMatches(end: 's' | 'd', { link, addresses }: LinkedPod): readonly string[] {
  const ofFamily = (family: 'ip' | 'ip6'): string => {
    const own = addresses.find((address) => address.includes(':') === (family === 'ip6'))
    return own === undefined ? `ether type ${family}` : `${family} ${end}addr != ${own}`
  }
  const device = `${end === 's' ? 'iifname' : 'oifname'} "${link}"`
  return [ofFamily('ip'), ofFamily('ip6'), 'ether type != { ip, ip6 }'].map((stray) => `${device} ${stray}`)
}

/** The rules that lose the link-local, broadcast and multicast packets from the nodes on another side. */
function strayPacketsOfNodes({ network }: RulesInput, partition: Partition, node: string): readonly string[] {
  const own = partition.processes[node]
  const far = network.nodes.filter(
    (other) => own !== undefined && (partition.processes[other.node] ?? own) !== own,
  )
  const lose = counted('goto lose', partitionCounter(partition))
  return far.flatMap(({ address }) =>
    ['meta pkttype != host', 'ip6 saddr fe80::/10', 'ip6 daddr fe80::/10'].map(
      (stray) => `iifname "eth0" ether saddr ${macOf(address)} ${stray} ${lose}`,
    ),
  )
}

/** Drops the marked packets as they leave these devices. */
export function egressTable(devices: string): string {
  const hook = `type filter hook egress devices = ${devices} priority 0`
  return table('netdev', [chain('egress', [hook, `meta mark & ${lostMark} != 0 drop`])])
}

/**
 * The rules that mark a lost packet. A pod that started after the rules were written has no egress chain yet,
 * so the packets to it are dropped here instead.
 */
function markingRules(pods: readonly StoredPod[]): readonly string[] {
  const toPods = pods.flatMap(({ addresses }) => addresses.map((address) => match('d', { address })))
  return [
    // Drop TCP segments other than a first SYN at once. A local socket interprets a drop at the interface as
    // congestion, so its keepalive would never give up.
    'tcp flags & (syn | ack) != syn drop',
    ...['oifname "eth0"', ...toPods].map((way) => `${way} meta mark set meta mark | ${lostMark} accept`),
    'drop',
  ]
}

/**
 * Without the egress hook, packets are dropped at once. The exception is the first SYN to a Service, which is
 * accepted so that the kernel keeps its translation. The reply to it is dropped, so no application sees the
 * connection. An application would see a UDP datagram, so datagrams are dropped.
 */
const rulesWithoutEgressHook = [
  'tcp flags & (syn | ack) == syn ct status & (dnat | confirmed) == dnat accept',
  'drop',
]

/** netem delays the packets, so a delay's rule only counts them. */
function degradationOf(links: WantedNetwork['podLinks'], link: string): readonly string[] {
  const { dropPercent = 0, delayMs = 0 } = links[link] ?? {}
  return [
    ...lossOf(dropPercent, linkCounter('dropped', link)),
    ...(delayMs > 0 ? [counted('continue', linkCounter('delayed', link))] : []),
  ]
}

function lossOf(percent: number | undefined, counter: string): readonly string[] {
  if (!percent) return []
  const lose = counted('goto lose', counter)
  return [percent < 100 ? `numgen random mod 1000000 < ${Math.ceil(percent * 10_000)} ${lose}` : lose]
}

function counted(verdict: string, counter: string): string {
  return `counter ${verdict} comment "${counter}"`
}

function onLink(rules: readonly string[]): readonly string[] {
  return rules.flatMap((rule) => [`iifname "eth0" ${rule}`, `oifname "eth0" ${rule}`])
}

/**
 * A partition between all nodes and the apiservers of silent machines. Such an apiserver is on the host's
 * network, so the nodes' rules must drop its packets.
 */
function silenceOf(
  { cluster, network }: RulesInput,
  silentProcesses: readonly string[],
): readonly Partition[] {
  const silent = processesOfKind(cluster, 'apiserver').filter(({ name }) => silentProcesses.includes(name))
  const sides = [...network.nodes.map(({ node }) => [node, 0]), ...silent.map(({ name }) => [name, 1])]
  return silent.length > 0 ? [{ processes: Object.fromEntries(sides), pods: {}, otherPods: undefined }] : []
}

/**
 * One chain finds the sender's side of the partition, and that side's chain drops the packet if the receiver
 * is on another side.
 */
function partitionChains(ends: readonly End[], name: string, counter: string): readonly string[] {
  const receivers = (side: number) =>
    ends.map(
      (end) => `${match('d', end)} ${(end.side ?? side) === side ? 'return' : counted('goto lose', counter)}`,
    )
  const senders = ends.map(
    (end) => `${match('s', end)} ${end.side === undefined ? 'return' : `goto ${name}_${end.side}`}`,
  )
  const sides = [...new Set(ends.map(({ side }) => side).filter(isDefined))]
  return [...sides.map((side) => chain(`${name}_${side}`, receivers(side))), chain(name, senders)]
}

/** The ends of a partition, with the most specific first, because the first rule that matches decides. */
function endsOf({ cluster, network, pods }: RulesInput, partition: Partition): readonly End[] {
  const on = (side: End['side'], ...addresses: readonly (string | undefined)[]) =>
    addresses.filter((address) => address !== undefined).map((address) => ({ address, side }))
  const onHost = (name: string, ports: string) =>
    on(partition.processes[name], network.bridgeAddress, network.ipv6?.bridgeAddress).map((end) => ({
      ...end,
      ports,
    }))
  return [
    ...onHost('supervisor', `${cluster.basePort}`),
    ...processesOfKind(cluster, 'apiserver').flatMap((spec) => {
      const { first, last } = sourcePortsOf(cluster, spec)
      return [`${portOf(spec, 'secure')}`, `${first}-${last}`].flatMap((ports) => onHost(spec.name, ports))
    }),
    ...pods
      .filter(({ uid }) => uid in partition.pods)
      .flatMap(({ uid, addresses }) => on(partition.pods[uid], ...addresses)),
    ...network.nodes.flatMap(({ node, address, podCidr, ipv6 }) => {
      const side = partition.processes[node]
      return [...on(side, address, ipv6?.address), ...on(side ?? partition.otherPods, podCidr, ipv6?.podCidr)]
    }),
  ]
}

function match(end: 's' | 'd', { address, ports }: Omit<End, 'side'>): string {
  const family = address.includes(':') ? 'ip6' : 'ip'
  return `${family} ${end}addr ${address}${ports === undefined ? '' : ` tcp ${end}port ${ports}`}`
}

function table(family: string, chains: readonly string[]): string {
  return `table ${family} ${faultTable} {\n${chains.join('')}}\n`
}

function chain(name: string, rules: readonly string[]): string {
  return `  chain ${name} {\n${rules.map((rule) => `    ${rule}\n`).join('')}  }\n`
}
