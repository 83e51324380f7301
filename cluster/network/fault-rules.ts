/**
 * The nftables rules with which a node drops the packets that faults forbid. Pure.
 *
 * The filter hooks come after a Service's address has been translated, and before the source is masqueraded.
 * The rules therefore see both real ends. They ignore connection tracking, so they also stop open
 * connections.
 */
import {
  areApart,
  groupWith,
  type HostFault,
  isPod,
  type Layout,
  namesIn,
  nodeOf,
  sideOf,
} from '../../faults/hosts/host-fault.ts'
import {
  type ClusterFile,
  type ClusterNetwork,
  portOf,
  processesOfKind,
  processNamed,
} from '../definition/cluster-file.ts'

export interface RulesInput {
  readonly cluster: ClusterFile
  readonly network: ClusterNetwork
  readonly layout: Layout
  readonly faults: readonly HostFault[]
  readonly addressesOf: (podUid: string | undefined) => readonly string[]
  /** Without br_netfilter, only the bridge's own hook sees the packets between the pods of one node. */
  readonly hasBridgeNetfilter: boolean
}

/** One end of a connection, and the group that it is in. */
interface End {
  readonly address: string
  readonly port?: number
  readonly side: number | undefined
}

/** An nft script that atomically replaces the rules in the namespace of `node`. */
export function faultRules(input: RulesInput, node: string): string {
  const { faults, addressesOf } = input
  const isSilent = faults.some(({ target }) => nodeOf(target) === node)
  const cutPods = faults
    .flatMap(({ kind, target, podUids }) => (kind === 'cut' ? addressesOf(podUids?.[target]) : []))
    .flatMap((address) => [`${match('s', { address })} drop`, `${match('d', { address })} drop`])
  const partitions = faults.flatMap((fault, at) => partitionOf(input, fault, node, `fault${at}`) ?? [])
  const jumps = partitions.map(({ name }) => `jump ${name}`)
  // A kubelet's probes of its own pods do not pass its link, and no partition stops them.
  const onLink = (rules: readonly string[]) =>
    rules.flatMap((rule) => [`iifname "eth0" ${rule}`, `oifname "eth0" ${rule}`])
  const drops = [...cutPods, ...onLink(isSilent ? ['drop'] : [])]
  const tableOf = (family: string, hooks: readonly string[]): string => {
    const chains = [
      ...partitions.flatMap((one) => one.chains),
      ...hooks.map((hook) =>
        chain(hook, [
          `type filter hook ${hook} priority -50`,
          // ARP passes too. A sender that found no neighbour would get an error in place of silence.
          'icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept',
          ...drops,
          ...(hook === 'forward' ? jumps : onLink(jumps)),
        ]),
      ),
    ]
    const table = `table ${family} skedia_faults`
    const content = drops.length + jumps.length > 0 ? `${table} {\n${chains.join('')}}\n` : ''
    return `${table}\ndelete ${table}\n${content}`
  }
  const bridged = input.hasBridgeNetfilter ? '' : tableOf('bridge', ['forward'])
  return tableOf('inet', ['input', 'forward', 'output']) + bridged
}

/** One chain finds the side of the sender, and that side's chain judges the receiver. */
function partitionOf(input: RulesInput, fault: HostFault, node: string, name: string) {
  const ends = endsOf(input, fault)
  if (!ends.some((one) => ends.some((other) => areApart(one.side, other.side)))) return undefined
  const { layout, cluster, network } = input
  const receivers = (side: number) =>
    ends.map((end) => `${match('d', end)} ${areApart(side, end.side) ? 'drop' : 'return'}`)
  const senders = ends.map(
    (end) => `${match('s', end)} ${end.side === undefined ? 'return' : `goto ${name}_${end.side}`}`,
  )
  const kubelet = processNamed(cluster, node)
  // The apiservers dial from the host's address, so only the port tells `kubectl exec` from a test's client.
  const toKubelet = match('d', { address: kubelet.host, port: portOf(kubelet, 'secure') })
  const hasNoApi = areApart(sideOf(layout, fault, node), sideOf(layout, fault, 'supervisor'))
  const sides = [...new Set(ends.flatMap(({ side }) => side ?? []))]
  const chains = [
    ...sides.map((side) => chain(`${name}_${side}`, receivers(side))),
    chain(name, [...(hasNoApi ? [`ip saddr ${network.bridgeAddress} ${toKubelet} drop`] : []), ...senders]),
  ]
  return { name, chains }
}

/** The most specific come first. */
function endsOf({ cluster, network, layout, addressesOf }: RulesInput, fault: HostFault): readonly End[] {
  const pods = fault.groups ? namesIn(fault).filter(isPod) : []
  const on = (side: End['side'], ...addresses: readonly (string | undefined)[]) =>
    addresses.flatMap((address) => (address === undefined ? [] : { address, side }))
  const api = [
    { name: 'supervisor', port: cluster.basePort },
    ...processesOfKind(cluster, 'apiserver').map((spec) => ({
      name: spec.name,
      port: portOf(spec, 'secure'),
    })),
  ]
  return [
    ...api.map(({ name, port }) => ({
      address: network.bridgeAddress,
      port,
      side: sideOf(layout, fault, name),
    })),
    ...pods.flatMap((pod) => on(groupWith(fault, pod), ...addressesOf(fault.podUids?.[pod]))),
    ...network.nodes.flatMap(({ node, address, podCidr, ipv6 }) => {
      const side = sideOf(layout, fault, node)
      const podSide = side ?? (pods.length > 0 ? groupWith(fault, 'rest') : undefined)
      return [...on(side, address, ipv6?.address), ...on(podSide, podCidr, ipv6?.podCidr)]
    }),
  ]
}

function match(end: 's' | 'd', { address, port }: Omit<End, 'side'>): string {
  const family = address.includes(':') ? 'ip6' : 'ip'
  return `${family} ${end}addr ${address}${port === undefined ? '' : ` tcp ${end}port ${port}`}`
}

function chain(name: string, rules: readonly string[]): string {
  return `  chain ${name} {\n${rules.map((rule) => `    ${rule}\n`).join('')}  }\n`
}
