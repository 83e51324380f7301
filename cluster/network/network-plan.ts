/**
 * The network of a cluster with real containers, as input for `ip`, `nft` and `iptables`: one bridge per
 * cluster, and one network namespace per node that is attached to it. Pure.
 *
 *     host ── sk<id>br 10.64.0.1/16 ──┬── n1: eth0 10.64.0.11 ── pods 10.244.1.0/24
 *                                     └── n2: eth0 10.64.0.12 ── pods 10.244.2.0/24
 *
 * Each node serves cluster DNS on its own loopback. Nodes and the host have a route to every pod range.
 * Service and NetworkPolicy rules exist only in the nodes' namespaces.
 */
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ClusterFile, ClusterNetwork, NodeNetworkSpec } from '../definition/cluster-file.ts'
import { apiserverAliasesOf, portBlockSize } from '../definition/cluster-plan.ts'
import { balancerTableOf } from './load-balancer/balancer-table.ts'
import { aliasChains } from './apiserver-aliases.ts'

const nodePrefixLength = 16

/**
 * The first three octets of an unused /24 of the node range. Being in that range, it cannot conflict with the
 * host's routes.
 */
export function uplinkOf({ bridgeAddress }: ClusterNetwork): string {
  return bridgeAddress.replace(/\.\d+\.\d+$/, '.127')
}

/**
 * The address of `host.skedia.internal`. In a cluster on one host, DNAT translates it to the host's loopback.
 * In a cluster of several hosts (`machine` is set), that would expose the loopback to the other hosts, so the
 * bridge's address is used instead.
 */
export function hostAddressOf({ network, machine }: ClusterFile): string {
  if (network === undefined) return '127.0.0.1'
  return machine ? network.bridgeAddress : `${uplinkOf(network)}.2`
}

/** The cluster's ports except the API's. Pods must not reach them, because some need no authentication. */
export function ownPortsOf({ basePort }: Pick<ClusterFile, 'basePort'>): string {
  return `${basePort + 1}-${basePort + portBlockSize - 1}`
}

/** The host's end of a node's veth pair; at most 15 characters. */
export function hostLinkOf(network: ClusterNetwork, node: NodeNetworkSpec): string {
  return `${network.bridge.slice(0, 8)}${node.node}`
}

/** The VXLAN device of a cluster that spans several machines. */
export function overlayLinkOf(network: ClusterNetwork): string {
  return `${network.bridge.slice(0, 8)}vx`
}

/** The host's nftables table of a cluster. */
export function hostTableOf(network: ClusterNetwork): string {
  return `skedia_${network.bridge.slice(2, 8)}`
}

/** The cluster's table, and the table of load balancers, which the process of published ports writes. */
export function hostTablesOf(network: ClusterNetwork): readonly string[] {
  return [hostTableOf(network), balancerTableOf(network.balancerCidr)]
}

/** Lines for `ip -force -batch -` on the host. Each object may exist already. */
export function hostLines(network: ClusterNetwork): readonly string[] {
  const perNode = network.nodes.flatMap((node) => {
    const link = hostLinkOf(network, node)
    return [
      `netns add ${node.namespace}`,
      `link add ${link} type veth peer name eth0 address ${macOf(node.address)} netns ${node.namespace}`,
      `link set ${link} master ${network.bridge}`,
      `link set ${link} up`,
      `route replace ${node.podCidr} via ${node.address} dev ${network.bridge}`,
      ...(node.ipv6
        ? [`route replace ${node.ipv6.podCidr} via ${node.ipv6.address} dev ${network.bridge}`]
        : []),
    ]
  })
  return [
    `link add ${network.bridge} address ${macOf(network.bridgeAddress)} type bridge`,
    `addr add ${network.bridgeAddress}/${nodePrefixLength} dev ${network.bridge}`,
    `link set ${network.bridge} up`,
    ...(network.ipv6 ? [`addr add ${network.ipv6.bridgeAddress}/64 dev ${network.bridge} nodad`] : []),
    ...perNode,
  ]
}

/**
 * Derives a MAC address from an IP address, so that it never changes and no neighbor's cache goes stale. A
 * bridge would otherwise take the lowest MAC address among its ports, which changes as nodes come and go.
 */
export function macOf(ipv4: string): string {
  return ['02:73', ...ipv4.split('.').map((byte) => Number(byte).toString(16).padStart(2, '0'))].join(':')
}

/** Lines for `ip -force -batch -` inside a node's namespace. */
export function nodeLines(network: ClusterNetwork, node: NodeNetworkSpec): readonly string[] {
  const others = network.nodes.filter((other) => other.node !== node.node)
  return [
    'link set lo up',
    `addr add ${network.dnsAddress}/32 dev lo`,
    `addr add ${node.address}/${nodePrefixLength} dev eth0`,
    'link set eth0 up',
    `route replace default via ${network.bridgeAddress}`,
    `route replace ${uplinkOf(network)}.2 via ${network.bridgeAddress}`,
    ...apiserverAliasesOf(network.index).map(
      ({ address }) => `route replace ${address} via ${network.bridgeAddress}`,
    ),
    // Reject packets to a load balancer's address that match no Service port. They would loop back to the
    // host.
    `rule add iif eth0 to ${network.balancerCidr} unreachable`,
    ...others.map((other) => `route replace ${other.podCidr} via ${other.address}`),
    ...ipv6NodeLines(network, node),
  ]
}

/** The host does not forward IPv6. The default route only lets the node's own processes reach Services. */
function ipv6NodeLines(network: ClusterNetwork, node: NodeNetworkSpec): readonly string[] {
  if (network.ipv6 === undefined || node.ipv6 === undefined) return []
  return [
    `addr add ${node.ipv6.address}/64 dev eth0 nodad`,
    `route replace ::/0 via ${network.ipv6.bridgeAddress}`,
    ...network.nodes
      .map((other) =>
        other.node === node.node || other.ipv6 === undefined
          ? undefined
          : `route replace ${other.ipv6.podCidr} via ${other.ipv6.address}`,
      )
      .filter(isDefined),
  ]
}

/** Lines for `ip -force -batch -` that remove everything, or `only` one node. */
export function removalLines(network: ClusterNetwork, only?: string): readonly string[] {
  return [
    ...network.nodes
      .filter(({ node }) => node === (only ?? node))
      .flatMap((node) => [`link del ${hostLinkOf(network, node)}`, `netns del ${node.namespace}`]),
    ...(only ? [] : [`link del ${overlayLinkOf(network)}`, `link del ${network.bridge}`]),
  ]
}

/**
 * The host's table, which masquerades traffic that leaves the cluster and has the DNAT of `hostAddressOf`. It
 * also clamps the MSS of TCP, because the ICMP messages about a VPN's smaller MTU are often lost.
 */
export function hostRules(
  network: ClusterNetwork,
  cluster: Pick<ClusterFile, 'basePort' | 'machine'>,
): string {
  const fromBridge = `iifname "${network.bridge}"`
  const toHost = `${fromBridge} ip daddr ${uplinkOf(network)}.2 meta l4proto { tcp, udp }`
  // The source is translated to 127.0.0.1 too, because servers on the loopback often accept no other client.
  const loopback = `
    chain prerouting {
      type nat hook prerouting priority dstnat
      ${toHost} th dport != ${ownPortsOf(cluster)} dnat to 127.0.0.1
    }
    chain guard {
      type filter hook prerouting priority raw
      ${fromBridge} ip daddr 127.0.0.0/8 drop
      ${fromBridge} ip saddr 127.0.0.0/8 drop
    }
    chain input {
      type nat hook input priority 100
      ${fromBridge} ip daddr 127.0.0.1 snat to 127.0.0.1
    }`
  const aliases = aliasChains(network, { ...cluster, target: network.bridgeAddress, from: fromBridge })
  const inside = `{ ${network.nodeCidr}, ${network.podCidr} }`
  return tableReplacement(
    hostTableOf(network),
    `chain postrouting {
      type nat hook postrouting priority srcnat
      ip saddr ${inside} ip daddr != ${inside} oifname != "${network.bridge}" masquerade
    }
    chain forward {
      type filter hook forward priority mangle
      ${fromBridge} tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu
      oifname "${network.bridge}" tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu
    }${cluster.machine ? '' : loopback + aliases}`,
  )
}

/** Exceptions in the host's firewall, as `iptables --list-rules` prints them. None admits outside clients. */
export function firewallRules({ bridge }: ClusterNetwork): readonly string[] {
  return [
    `INPUT -i ${bridge} -j ACCEPT`,
    `OUTPUT -o ${bridge} -j ACCEPT`,
    `FORWARD -i ${bridge} -j ACCEPT`,
    `FORWARD -o ${bridge} -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT`,
  ]
}

export const nodeTable = 'skedia_node'

/**
 * A node shares the host's resolv.conf but not its loopback. Queries to a stub resolver such as
 * systemd-resolved's 127.0.0.53 go to the node's DNS server instead, so that the kubelet can find registries.
 */
export function nodeRules(network: ClusterNetwork, basePort: number): string {
  const { dnsAddress, bridgeAddress } = network
  const chains = `chain stub_resolver {
      type nat hook output priority -110
      ip daddr 127.0.0.0/8 meta l4proto { tcp, udp } th dport 53 dnat to ${dnsAddress}
    }${aliasChains(network, { basePort, target: bridgeAddress })}`
  // Up to release 0.6.0, `stub_resolver` was a table of its own, which an upgraded node may still have.
  return tableReplacement(nodeTable, chains) + tableRemoval('stub_resolver')
}

/** An nft script that creates a table, or replaces it atomically. */
export function tableReplacement(table: string, chains: string): string {
  return `${tableRemoval(table)}table ip ${table} {\n${chains}\n}\n`
}

/** An nft script that deletes a table if it exists. */
export function tableRemoval(table: string): string {
  return `table ip ${table}\ndelete table ip ${table}\n`
}
