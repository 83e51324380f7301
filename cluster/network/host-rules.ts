/**
 * What a cluster that runs as root changes in the host's packet filter. docs/installation.md lists it for
 * users. Every rule matches the cluster's own bridge or addresses.
 *
 * A packet must be accepted by every nftables table that it passes, so Skedia's own table cannot override a
 * drop by Docker, ufw or firewalld. The exceptions have to go into their chains.
 */
import type { ClusterFile, ClusterNetwork } from '../definition/cluster-file.ts'
import { firewallRules, hostRules, hostTableOf, hostTablesOf, tableRemoval } from './network-plan.ts'
import { type NetworkPlatform, runTool, setupError, tryTool } from '../host/network-tools.ts'
import { type KeptTable, ownNamespace } from './table-keeper.ts'

const forwardingPath = '/proc/sys/net/ipv4/ip_forward'

/** Exists while br_netfilter is loaded. */
export const bridgeSysctlDirectory = '/proc/sys/net/bridge'

/** Replaces the cluster's table, which an earlier start may have left with other rules. @throws CliError */
export async function writeHostTable(
  platform: NetworkPlatform,
  network: ClusterNetwork,
  cluster: ClusterFile,
): Promise<void> {
  await runTool(platform, ['nft', '-f', '-'], { input: hostRules(network, cluster) })
  routeLoopback(platform, network, cluster.machine === undefined)
}

export function keptHostTable(network: ClusterNetwork, cluster: ClusterFile): KeptTable {
  const sysctls = cluster.machine ? [] : [`ipv4/conf/${network.bridge}/route_localnet`]
  return { namespace: ownNamespace, name: hostTableOf(network), rules: hostRules(network, cluster), sysctls }
}

/** Sets whether packets from the bridge may be translated to the host's loopback. */
function routeLoopback({ files }: NetworkPlatform, { bridge }: ClusterNetwork, isOn: boolean): void {
  const path = `/proc/sys/net/ipv4/conf/${bridge}/route_localnet`
  if (files.exists(path)) files.write(path, isOn ? '1' : '0', { append: true })
}

/** Restores what starting or reloading a firewall has deleted. @throws CliError */
export async function restoreHostRules(
  platform: NetworkPlatform,
  network: ClusterNetwork,
  cluster: ClusterFile,
  runDir: string,
): Promise<void> {
  const { stdout: tables } = await runTool(platform, ['nft', 'list', 'tables'])
  if (!tables.includes(hostTableOf(network))) await writeHostTable(platform, network, cluster)
  await ensureHostRules(platform, network, runDir, tables.includes('inet firewalld'))
}

/**
 * Adds what is missing outside the cluster's own table. A file in `runDir` records whether this cluster
 * enabled IP forwarding. @throws CliError E_NETWORK_SETUP
 */
export async function ensureHostRules(
  platform: NetworkPlatform,
  network: ClusterNetwork,
  runDir: string,
  mayHaveFirewalld = true,
): Promise<void> {
  const { files } = platform
  if (files.readText(forwardingPath).trim() !== '1') {
    files.write(`${runDir}/ip-forward`, 'net.ipv4.ip_forward was 0 before this cluster\n')
    files.write(forwardingPath, '1', { append: true })
  }
  for (const { program, rule, isPresent } of await listFirewallRules(platform, network))
    if (!isPresent) await runTool(platform, [program, '--wait', '--insert', ...rule.split(' ')])
  if (mayHaveFirewalld && (await isInFirewalld(platform, network)) === false)
    await runTool(platform, ['firewall-cmd', '--zone=trusted', `--change-interface=${network.bridge}`])
}

/** Reverts `writeHostTable` and `ensureHostRules`. Idempotent, and safe to run in two processes at once. */
export async function removeHostRules(
  platform: NetworkPlatform,
  network: ClusterNetwork,
  runDir: string,
): Promise<void> {
  routeLoopback(platform, network, false)
  try {
    await runTool(platform, ['nft', '-f', '-'], { input: hostTablesOf(network).map(tableRemoval).join('') })
  } catch (error) {
    // Ignore the failure if there is no bridge. The table is written after the bridge is created, so a start
    // that could not create the bridge has left no table.
    if (hasLink(platform, network.bridge)) throw error
  } finally {
    await removeOtherRules(platform, network, runDir)
  }
  // A deletion also fails if another process was faster, so list the rules to see whether any is left.
  const left = (await listFirewallRules(platform, network)).find(({ isPresent }) => isPresent)
  if (left) throw setupError(`${left.program} did not delete the rule ${left.rule}`)
}

/** Whether a network interface exists. The check needs no program and no privilege. */
export function hasLink({ files }: NetworkPlatform, name: string): boolean {
  return files.exists(`/proc/sys/net/ipv4/conf/${name}`)
}

async function removeOtherRules(
  platform: NetworkPlatform,
  network: ClusterNetwork,
  runDir: string,
): Promise<void> {
  for (const { program, rule, isPresent } of await listFirewallRules(platform, network))
    if (isPresent) await tryTool(platform, [program, '--wait', '--delete', ...rule.split(' ')])
  if (await isInFirewalld(platform, network))
    await tryTool(platform, ['firewall-cmd', '--zone=trusted', `--remove-interface=${network.bridge}`])

  const { files } = platform
  if (!files.exists(`${runDir}/ip-forward`)) return
  // Leave forwarding on if there is another bridge. Docker, libvirt or another cluster may have found it
  // enabled, and depend on it now.
  const { stdout } = await runTool(platform, ['ip', '-oneline', 'link', 'show', 'type', 'bridge'])
  const hasOtherBridge = stdout.split('\n').some((line) => line !== '' && !line.includes(network.bridge))
  if (!hasOtherBridge) files.write(forwardingPath, '0', { append: true })
  files.remove(`${runDir}/ip-forward`)
}

/**
 * NetworkPolicy between pods of one node needs br_netfilter. Loading it also sends the traffic of the host's
 * own bridges through the host's firewall, which can disconnect virtual machines, so that part is turned off.
 * A failure is not an error: `limitations.ts` reports the consequence.
 */
export async function loadBridgeNetfilter(platform: NetworkPlatform): Promise<void> {
  const { files } = platform
  if (files.exists(bridgeSysctlDirectory)) return
  await tryTool(platform, ['modprobe', 'br_netfilter'])
  if (!files.exists(bridgeSysctlDirectory)) return
  for (const name of ['iptables', 'ip6tables', 'arptables'])
    files.write(`${bridgeSysctlDirectory}/bridge-nf-call-${name}`, '0', { append: true })
}

interface FirewallRule {
  readonly program: string
  readonly rule: string
  readonly isPresent: boolean
}

/** The cluster's rules for each iptables backend in use. Docker may use a different one than the default. */
async function listFirewallRules(
  platform: NetworkPlatform,
  network: ClusterNetwork,
): Promise<readonly FirewallRule[]> {
  const rules: FirewallRule[] = []
  for (const family of network.ipv6 ? ['ip', 'ip6'] : ['ip']) {
    const legacyTables = `/proc/net/${family}_tables_names`
    const hasLegacy =
      platform.files.exists(legacyTables) && platform.files.readText(legacyTables).includes('filter')
    for (const backend of hasLegacy ? ['nft', 'legacy'] : ['nft']) {
      const program = `${family}tables-${backend}`
      const listed = (await tryTool(platform, [program, '--wait', '--list-rules']))?.split('\n')
      if (listed === undefined) continue
      for (const rule of firewallRules(network))
        rules.push({ program, rule, isPresent: listed.includes(`-A ${rule}`) })
    }
  }
  return rules
}

/** Whether the bridge is in a zone; undefined without firewalld. This is much cheaper than firewall-cmd. */
async function isInFirewalld(
  platform: NetworkPlatform,
  network: ClusterNetwork,
): Promise<boolean | undefined> {
  return (await tryTool(platform, ['nft', 'list', 'table', 'inet', 'firewalld']))?.includes(network.bridge)
}
