/**
 * Joins the bridges of all machines into one Ethernet segment with VXLAN (RFC 7348). Nodes, pods and Services
 * then work exactly as they do on one machine.
 *
 *     n1 10.64.0.11 ── bridge 10.64.0.1 ══ UDP 4789 ══ bridge 10.64.1.2 ── n2 10.64.0.12
 */
import type { ClusterFile } from '../definition/cluster-file.ts'
import { planNodeNetwork } from '../definition/cluster-plan.ts'
import { overlayLinkOf } from './network-plan.ts'
import { type NetworkPlatform, runIpBatch, runTool } from '../host/network-tools.ts'

const vxlanPort = 4789
const vxlanHeaderBytes = 50
const firstVni = 6400
/** Broadcasts go to every forwarding entry with this address. Other entries are learned. */
const floodMac = '00:00:00:00:00:00'

/** Creates the tunnel, and updates its peers and the routes to their pods. Idempotent. @throws CliError */
export async function ensureOverlay(
  platform: NetworkPlatform,
  { id, ranges, network, machine, registry }: ClusterFile,
): Promise<void> {
  if (!network || !machine || !registry) return
  const link = overlayLinkOf(network)
  const mtu = ((await mtuAt(platform, machine.address)) ?? 1500) - vxlanHeaderBytes
  const peers = registry.machines.filter(({ number }) => number !== machine.number)
  const routes = peers
    .map(({ number }) => planNodeNetwork({ id, ranges }, network.index, false, number))
    .map(({ podCidr, address }) => `route replace ${podCidr} via ${address}`)
  const exists = /File exists/
  await runIpBatch(
    platform,
    ['ip'],
    [
      `link add ${link} type vxlan id ${firstVni + network.index} local ${machine.address} dstport ${vxlanPort}`,
      // The link outlives a change of this machine's address, so set the address each time.
      `link set ${link} type vxlan local ${machine.address}`,
      `link set ${link} mtu ${mtu} master ${network.bridge} up`,
      ...routes,
    ],
    exists,
  )
  for (const { namespace } of network.nodes)
    await runIpBatch(
      platform,
      ['nsenter', `--net=/run/netns/${namespace}`, 'ip'],
      [`link set eth0 mtu ${Math.min(mtu, 1500)}`, ...routes],
      exists,
    )

  const { stdout } = await runTool(platform, ['bridge', 'fdb', 'show', 'dev', link])
  const removed = [...stdout.matchAll(new RegExp(`^${floodMac} dst (\\S+)`, 'gm'))]
    .map(([, address]) => address)
    .filter((address) => !peers.some((peer) => peer.address === address))
  await runIpBatch(
    platform,
    ['bridge'],
    [
      ...removed.map((address) => `fdb del ${floodMac} dev ${link} dst ${address}`),
      ...peers.map(({ address }) => `fdb append ${floodMac} dev ${link} dst ${address}`),
    ],
    exists,
  )
}

/** The MTU of the interface that has this address; undefined if none has. */
export async function mtuAt(platform: NetworkPlatform, address: string): Promise<number | undefined> {
  const { stdout } = await runTool(platform, ['ip', '-4', 'address', 'show', 'to', address])
  return Number(/ mtu (\d+)/.exec(stdout)?.[1]) || undefined
}
