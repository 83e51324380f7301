/** Creates and removes the bridge and node namespaces of `network-plan.ts`. Both are idempotent. */
import { CliError } from '../../lib/component/cli-error.ts'
import { defaultServiceCidr, nodeCidrOf, overlaps, podCidrOf } from '../definition/address-ranges.ts'
import type { AddressRanges, ClusterNetwork, NodeNetworkSpec } from '../definition/cluster-file.ts'
import { networksMax } from '../definition/cluster-plan.ts'
import { hostLines, nodeLines, nodeRules, nodeTable, removalLines } from './network-plan.ts'
import { type NetworkPlatform, runIpBatch, runTool } from '../host/network-tools.ts'
import type { KeptTable } from './table-keeper.ts'

const alreadyDone = /File exists|already assigned/
const alreadyGone = /Cannot find device|No such file or directory|No such device|Invalid argument/

/** @throws CliError E_NETWORK_SETUP */
export async function ensureNodeNetwork(
  platform: NetworkPlatform,
  network: ClusterNetwork,
  basePort: number,
): Promise<void> {
  await runIpBatch(platform, ['ip'], hostLines(network), alreadyDone)
  await Promise.all(network.nodes.map((node) => configureNode(platform, network, node, basePort)))
}

export function keptNodeTables(network: ClusterNetwork, basePort: number): readonly KeptTable[] {
  const table = { name: nodeTable, rules: nodeRules(network, basePort), sysctls: sysctlsOf(network) }
  return network.nodes.map(({ namespace }) => ({ ...table, namespace: `/run/netns/${namespace}` }))
}

/** Processes inside the namespaces must have exited. */
export async function removeNodeNetwork(
  platform: NetworkPlatform,
  network: ClusterNetwork,
  only?: string,
): Promise<void> {
  await runIpBatch(platform, ['ip'], removalLines(network, only), alreadyGone)
}

/**
 * Returns the lowest address range that neither another cluster nor a route of this machine uses.
 * @throws CliError
 */
export async function chooseNetworkIndex(
  platform: NetworkPlatform,
  taken: ReadonlySet<number>,
  ranges: AddressRanges & { readonly isRootless?: boolean | undefined } = {},
): Promise<number> {
  const { stdout } = await runTool(platform, ['ip', '-4', 'route', 'show'])
  const routes = stdout.match(/^[\d.]+(\/\d+)?/gm) ?? []
  // Only the first address of a route counts, because a VPN's route for 10.0.0.0/8 says little about which
  // addresses are in use.
  const routeIn = (cidr: string) => routes.find((route) => overlaps(`${route.split('/')[0]}/32`, cidr))
  const { podCidr, serviceCidr = defaultServiceCidr } = ranges
  const conflict = podCidr && !ranges.isRootless && routeIn(podCidr)
  if (conflict)
    throw new CliError({
      code: 'E_NETWORK_SETUP',
      message: `cannot use the pod range ${podCidr}`,
      found: `this machine already routes ${conflict}`,
      fixes: [{ command: 'ip route', why: 'then choose another podCidr, or delete the cluster that has it' }],
    })
  for (let index = 0; index < networksMax; index += 1) {
    const chosen = [nodeCidrOf(index), ...(podCidr ? [] : [podCidrOf(index, undefined)])]
    const isFree = (cidr: string) =>
      !routeIn(cidr) && !overlaps(cidr, serviceCidr) && !overlaps(cidr, podCidr ?? '')
    if (chosen.every(isFree) && !taken.has(index)) return index
  }
  throw new CliError({
    code: 'E_NETWORK_SETUP',
    message: 'no address range is left for another cluster',
    found: 'all of 10.64-95 and 10.213-244 are in use',
    fixes: [{ command: 'skedia ls', why: 'then: skedia down --purge --name …' }],
  })
}

async function configureNode(
  platform: NetworkPlatform,
  network: ClusterNetwork,
  node: NodeNetworkSpec,
  basePort: number,
): Promise<void> {
  const enter = ['nsenter', `--net=/run/netns/${node.namespace}`] as const
  await runIpBatch(platform, [...enter, 'ip'], nodeLines(network, node), alreadyDone)
  const script = [...sysctlsOf(network).map((name) => `echo 1 > /proc/sys/net/${name}`), 'nft -f -'].join(
    ' && ',
  )
  await runTool(platform, [...enter, 'sh', '-c', script], { input: nodeRules(network, basePort) })
}

function sysctlsOf({ ipv6 }: ClusterNetwork): readonly string[] {
  return ['ipv4/ip_forward', ...(ipv6 ? ['ipv6/conf/all/forwarding'] : [])]
}
