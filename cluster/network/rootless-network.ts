/**
 * Connects the virtual host to the real one. The control plane stays outside, so its ports, and webhooks on
 * the user's loopback, work as they do with simulated pods.
 *
 *     apiservers, node ports ──▶ run/tunnel.sock ──▶ skedia tunnel ──▶ bridge ──▶ nodes and pods
 *     apiservers, DNS, Internet ◀── slirp4netns ◀── tap0 ◀── NAT ◀──── bridge ◀── nodes and pods
 */
import type { Component, Platform } from '../../lib/platform/platform.ts'
import { type ClusterNetwork, clusterPaths } from '../definition/cluster-file.ts'
import { apiserversMax, metricsRelayPortOf } from '../definition/cluster-plan.ts'
import { v8Flags } from '../definition/memory-settings.ts'
import { aliasChains } from './apiserver-aliases.ts'
import { ownPortsOf, tableReplacement, uplinkOf } from './network-plan.ts'
import { type ToolCommand, runIpBatch, runTool } from '../host/network-tools.ts'
import { ensureNodeNetwork } from './node-network.ts'
import type { Shell } from '../host/shell.ts'
import { SupervisedProcess } from '../host/supervised-process.ts'
import { ensureVirtualHost, insideVirtualHost } from './rootless/virtual-host.ts'
import { type KeptTable, ownNamespace } from './table-keeper.ts'

const uplinkTable = 'uplink'

export interface NetworkOptions {
  readonly platform: Platform
  readonly shell: Shell
  readonly dir: string
  readonly onNote: (note: string) => void
  /** Another supervisor still runs the helper processes of a rootless cluster. */
  readonly isStandby?: boolean
}

/** `close` stops the two helper processes. @throws CliError E_NETWORK_SETUP */
export async function startRootlessNetwork(
  options: NetworkOptions,
  network: ClusterNetwork,
  basePort: number,
): Promise<Component> {
  const { platform, shell, dir } = options
  const { pid } = await ensureVirtualHost(platform, dir)
  const inside = insideVirtualHost(platform, dir)
  const uplink = uplinkOf(network)
  await ensureNodeNetwork(inside, network, basePort)
  await runIpBatch(inside, ['ip'], uplinkLines(uplink), /busy/)
  await runTool(inside, ['sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward && nft -f -'], {
    input: uplinkRules(network, uplink, basePort),
  })
  if (options.isStandby) return { close: async () => {} }
  const { enterScript, tunnelSocket } = clusterPaths(dir)
  const skedia = [shell.nodePath, ...v8Flags('supervised'), shell.entry]
  const helpers = [
    supervise(options, 'slirp4netns', [
      'slirp4netns',
      `--cidr=${uplink}.0/24`,
      '--exit-fd=0',
      `${pid}`,
      'tap0',
    ]),
    supervise(options, 'tunnel', ['sh', enterScript, ...skedia, 'tunnel', `--socket=${tunnelSocket}`]),
  ]
  await Promise.all(helpers.map((helper) => helper.start()))
  return {
    close: async () => {
      await Promise.all(helpers.map((helper) => helper.kill()))
    },
  }
}

/** The table of the virtual host. */
export function keptUplinkTable(network: ClusterNetwork, basePort: number): KeptTable {
  const rules = uplinkRules(network, uplinkOf(network), basePort)
  return { namespace: ownNamespace, name: uplinkTable, rules, sysctls: ['ipv4/ip_forward'] }
}

/** The device is persistent, so its routes survive a restart of slirp4netns. */
function uplinkLines(uplink: string): readonly string[] {
  return [
    'link set lo up',
    'tuntap add dev tap0 mode tap',
    `addr replace ${uplink}.100/24 dev tap0`,
    'link set tap0 up',
    `route replace default via ${uplink}.2`,
  ]
}

/**
 * slirp4netns maps the uplink's address `.2` to the host's loopback, and `.3` to the host's resolver. These
 * rules translate the bridge's address to one or the other. Nodes may reach every loopback port, for
 * registries and proxies. Pods may reach only the ports of the API and the metrics relay. The address `.2`
 * itself is `host.skedia.internal`.
 */
function uplinkRules(network: ClusterNetwork, uplink: string, basePort: number): string {
  const { bridgeAddress, nodeCidr } = network
  const toHost = `ip daddr ${bridgeAddress}`
  return tableReplacement(
    uplinkTable,
    `chain prerouting {
      type nat hook prerouting priority dstnat
      ${toHost} meta l4proto { tcp, udp } th dport 53 dnat to ${uplink}.3
      ${toHost} tcp dport { ${basePort}-${basePort + apiserversMax}, ${metricsRelayPortOf(basePort)} } dnat to ${uplink}.2
      ${toHost} ip saddr ${nodeCidr} meta l4proto tcp dnat to ${uplink}.2
    }
    chain forward {
      type filter hook forward priority filter
      ct status dnat accept
      ip daddr ${uplink}.2 meta l4proto { tcp, udp } th dport != ${ownPortsOf({ basePort })} accept
      ip daddr ${uplink}.0/24 drop
    }
    chain postrouting {
      type nat hook postrouting priority srcnat
      oifname "tap0" snat to ${uplink}.100
    }${aliasChains(network, { basePort, target: `${uplink}.2` })}`,
  )
}

function supervise(
  { platform, shell, dir, onNote }: NetworkOptions,
  name: string,
  [command, ...args]: ToolCommand,
): SupervisedProcess {
  const logFile = `${clusterPaths(dir).logs}/${name}.log`
  const inherited = Object.entries(shell.env).map(([key, value = '']) => [key, value])
  const helper: SupervisedProcess = new SupervisedProcess({
    name,
    kind: name,
    commandLine: () => ({ command, args }),
    env: { ...Object.fromEntries(inherited), SKEDIA_SUPERVISED: '1' },
    logFile,
    clock: platform.clock,
    processes: platform.processes,
    onChange: () => {},
    onUnexpectedExit: (reason) => {
      if (helper.view().failuresInRow === 1) onNote(`${name} exited (${reason}); restarting · ${logFile}`)
    },
  })
  return helper
}
