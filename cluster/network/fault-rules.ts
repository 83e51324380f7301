/**
 * The nftables rules with which a node loses the packets that faults forbid. Pure.
 *
 * A packet is judged after a Service's address has been translated, and before its source is masqueraded, so
 * the rules see both real ends. But it must not be dropped there. The kernel would discard the translation
 * with the flow's first packet, and each retransmission would choose an endpoint afresh until it found a
 * living one. A process of the node would also get EPERM. So the packet is only marked, and it is dropped as
 * it leaves its interface, after the node has done all that it would do for a packet that is lost in a cable.
 */
import type { StoredPod } from '../../kubelet/state/stored-pods.ts'
import { assertAllHandled, type WantedNetwork } from '../../lib/faults/active/wanted-state.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { type ClusterFile, type ClusterNetwork, portOf, processesOfKind } from '../definition/cluster-file.ts'
import { sourcePortsOf } from '../definition/cluster-plan.ts'

export interface RulesInput {
  readonly cluster: ClusterFile
  readonly network: ClusterNetwork
  readonly wanted: WantedNetwork
  /** The pods of all nodes. Empty unless a fault names a pod. */
  readonly pods: readonly (StoredPod & { readonly node: string })[]
  /** Without br_netfilter, only the bridge's own hook sees the packets between the pods of one node. */
  readonly hasBridgeNetfilter: boolean
  /** Whether nftables has the egress hook, which Linux has from 5.16. */
  readonly hasEgressHook: boolean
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

/** The tables of `node`, or '' if it needs none. The caller defines `$links` as the node's veth devices. */
export function faultRules(input: RulesInput, node: string): string {
  const { hasBridgeNetfilter, hasEgressHook } = input
  const { podLinks, nodeLinks, partitions: injected, silentProcesses, ...rest } = input.wanted
  assertAllHandled(rest)
  const pods = input.pods.filter((pod) => pod.node === node)
  const podLosses = pods.flatMap(({ uid, addresses }) => {
    const ends = addresses.flatMap((address) => [match('s', { address }), match('d', { address })])
    return lossOf(podLinks[uid]?.dropPercent).flatMap((rule) => ends.map((end) => `${end} ${rule}`))
  })
  const losses = [...podLosses, ...onLink(lossOf(nodeLinks[node]?.dropPercent))]
  const partitions = [...injected, ...silenceOf(input, silentProcesses)]
  if (losses.length + partitions.length === 0) return ''

  const jumps = partitions.map((_, at) => `jump partition${at}`)
  const chainsAt = (...hooks: readonly string[]) => [
    ...partitions.flatMap((partition, at) => partitionChains(endsOf(input, partition), `partition${at}`)),
    ...hooks.map((hook) =>
      chain(hook, [
        `type filter hook ${hook} priority -50`,
        // Accept neighbor discovery, just as ARP is unaffected. A sender that found no neighbor would get an
        // error in place of silence.
        'icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept',
        ...losses,
        // A kubelet's probes of its own pods do not cross the node's link, so no partition stops them.
        ...(hook === 'forward' ? jumps : onLink(jumps)),
      ]),
    ),
  ]
  const lose = hasEgressHook ? markingRules(pods) : rulesWithoutEgressHook
  const needsBridgeTable = !hasBridgeNetfilter && pods.length > 0
  return [
    table('inet', [chain('lose', lose), ...chainsAt('input', 'forward', 'output')]),
    hasEgressHook ? egressTable(pods.length > 0 ? '$links' : '{ eth0 }') : '',
    needsBridgeTable ? table('bridge', [chain('lose', ['drop']), ...chainsAt('forward')]) : '',
  ].join('')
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
    // Drop TCP segments other than a first SYN at once. A local socket takes a drop at the interface for
    // congestion, and its keepalive would never give up.
    'tcp flags & (syn | ack) != syn drop',
    ...['oifname "eth0"', ...toPods].map((way) => `${way} meta mark set meta mark | ${lostMark} accept`),
    'drop',
  ]
}

/**
 * Without the egress hook, packets are dropped at once. The exception is the first SYN to a Service, which is
 * accepted to keep its translation: its answer is lost, so no application sees it. A datagram would be seen,
 * so it is dropped.
 */
const rulesWithoutEgressHook = [
  'tcp flags & (syn | ack) == syn ct status & (dnat | confirmed) == dnat accept',
  'drop',
]

function lossOf(percent = 0): readonly string[] {
  if (percent === 0) return []
  return [
    percent < 100 ? `numgen random mod 1000000 < ${Math.ceil(percent * 10_000)} goto lose` : 'goto lose',
  ]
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

/** One chain finds the side of the sender, and that side's chain judges the receiver. */
function partitionChains(ends: readonly End[], name: string): readonly string[] {
  const receivers = (side: number) =>
    ends.map((end) => `${match('d', end)} ${(end.side ?? side) === side ? 'return' : 'goto lose'}`)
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
