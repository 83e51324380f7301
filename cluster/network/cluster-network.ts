/** Sets up the network of a cluster with real containers, and maintains it while the cluster runs. */
import { messageOf } from '../../lib/platform/assert.ts'
import { pollingClock, sleep } from '../../lib/platform/clock.ts'
import type { Listener } from '../../lib/platform/network.ts'
import type { Component } from '../../lib/platform/platform.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import {
  type ClusterFile,
  type ClusterNetwork,
  clusterPaths,
  readClusterFile,
} from '../definition/cluster-file.ts'
import { insideVirtualHost } from './rootless/virtual-host.ts'
import { ensureOverlay } from './overlay.ts'
import { keptUplinkTable, type NetworkOptions, startRootlessNetwork } from './rootless-network.ts'
import {
  ensureHostRules,
  keptHostTable,
  loadBridgeNetfilter,
  restoreHostRules,
  writeHostTable,
} from './host-rules.ts'
import { ensureNodeNetwork, keptNodeTables } from './node-network.ts'
import { proxyEnvironment, relayForNodes } from './registry-proxy.ts'
import { createTableKeeper } from './table-keeper.ts'

/** `close` stops the maintenance. Rules and interfaces stay for the pods; `node-cleanup.ts` removes them. */
export interface RunningNetwork extends Component {
  /** Overrides for the environment of the kubelets. */
  readonly kubeletEnv: Readonly<Record<string, string>>
}

/** How often the host's firewall rules are restored. Starting or reloading a firewall can delete them. */
const resyncMs = 10_000
/**
 * The nftables tables of the cluster and its nodes are checked only once in this many rounds, because a
 * firewall edits neither those tables nor anything in the nodes' namespaces.
 */
const tableRounds = 3

/** @throws CliError E_NETWORK_SETUP */
export async function startClusterNetwork(
  options: NetworkOptions,
  cluster: ClusterFile,
): Promise<RunningNetwork> {
  const { platform, shell, dir } = options
  const { network } = cluster
  if (network === undefined) return { kubeletEnv: {}, close: async () => {} }
  const tasks = new TaskGroup((error, name) => options.onNote(`${name}: ${error.message}`))
  const keepRules = (): void =>
    tasks.run('firewall rules', (signal) => resyncRules(options, network, cluster, signal))
  if (cluster.runtime.rootless) {
    // In a rootless cluster, the bridge's address already maps to the host's loopback.
    const kubeletEnv = await proxyEnvironment(shell.env, network, async ({ port }) => port)
    const helpers = await startRootlessNetwork(options, network, cluster.basePort)
    keepRules()
    return { kubeletEnv, close: () => tasks.close().then(() => helpers.close()) }
  }
  await loadBridgeNetfilter(platform)
  await ensureNodeNetwork(platform, network, cluster.basePort)
  await writeHostTable(platform, network, cluster)
  await ensureOverlay(platform, cluster)
  await ensureHostRules(platform, network, clusterPaths(dir).run)

  const relays: Listener[] = []
  const kubeletEnv = await proxyEnvironment(shell.env, network, async (address) => {
    const relay = await relayForNodes(platform, tasks, network, address)
    relays.push(relay)
    return relay.address.port
  })
  keepRules()
  return {
    kubeletEnv,
    close: async () => {
      await Promise.all([tasks.close(), ...relays.map((relay) => relay.close())])
    },
  }
}

async function resyncRules(
  { platform, dir, onNote }: NetworkOptions,
  network: ClusterNetwork,
  cluster: ClusterFile,
  signal: AbortSignal,
): Promise<void> {
  const { basePort, runtime } = cluster
  const keep = createTableKeeper(runtime.rootless ? insideVirtualHost(platform, dir) : platform)
  const hostTable = runtime.rootless ? keptUplinkTable(network, basePort) : keptHostTable(network, cluster)
  let hasFailed = false
  for (let round = 1; ; round += 1) {
    await sleep(pollingClock(platform.clock), resyncMs, signal)
    try {
      if (!runtime.rootless) await restoreHostRules(platform, network, cluster, clusterPaths(dir).run)
      // Read the cluster file again, because nodes may have been added since the start.
      const current = round % tableRounds === 0 && readClusterFile(platform.files, dir)?.network
      if (!current) continue
      await keep([hostTable, ...keptNodeTables(current, basePort)])
      hasFailed = false
    } catch (error) {
      const reason = error instanceof CliError ? error.found : messageOf(error)
      if (!hasFailed) onNote(`cannot restore the cluster's firewall rules: ${reason}`)
      hasFailed = true
    }
  }
}
