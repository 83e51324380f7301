/**
 * `skedia down`: stops a cluster as Ctrl-C does. With `--purge` nothing of it is left: no process, network
 * namespace, mount, control group, kernel rule, route or file.
 */

import { CliError, exitCodes } from '../../cluster/cli-error.ts'
import { clusterPaths } from '../../cluster/cluster-file.ts'
import { allClusters, type FoundCluster, forgetCluster } from '../../cluster/location.ts'
import { endPods, removeNodes, stopPods } from '../../cluster/network/node-cleanup.ts'
import type { Shell } from '../../cluster/shell.ts'
import { connectControl } from '../../cluster/supervisor/control-client.ts'
import { endLeftovers } from '../../cluster/supervisor/leftovers.ts'
import { sleep } from '../../platform/clock.ts'
import { createNodePlatform } from '../../platform/node/platform.ts'
import type { Platform } from '../../platform/platform.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openCluster } from './cluster-flags.ts'

interface DownFlags extends ClusterFlags {
  readonly purge?: boolean
  readonly all?: boolean
  readonly json?: boolean
}

/** How long a cluster may take to stop in order before it is killed. */
const stopTimeoutMs = 30_000
const pollMs = 20

/** The verb. */
export const down: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .option('--purge', 'remove everything that the cluster left, its data too')
      .option('--all', 'every cluster of this machine')
      .option('--json', 'one JSON object per cluster')
      .action(() => choose((shell) => runDown(shell, command.opts<DownFlags>())))
  },
}

async function runDown(shell: Shell, flags: DownFlags): Promise<number> {
  const platform = createNodePlatform({ component: 'cli', logLevel: 'silent' })
  const targets = flags.all ? allClusters(shell, platform.files) : [openCluster(shell, flags).found]
  for (const found of targets) {
    const startMs = platform.clock.monotonicMs()
    await stopCluster(platform, found, flags.purge === true)
    if (flags.purge) await purge(platform, shell, found)
    const ms = Math.round(platform.clock.monotonicMs() - startMs)
    shell.stdout.write(
      flags.json ? `${JSON.stringify(resultOf(found, flags, ms))}\n` : sentence(found, flags, ms),
    )
  }
  if (targets.length === 0 && !flags.json) shell.stdout.write('no clusters\n')
  return exitCodes.ok
}

function resultOf(found: FoundCluster, flags: DownFlags, ms: number) {
  return { v: 1, type: 'down', name: found.cluster.name, purged: flags.purge === true, ms }
}

function sentence(found: FoundCluster, flags: DownFlags, ms: number): string {
  const { name } = found.cluster
  return flags.purge
    ? ` ${name} removed in ${ms} ms · nothing left\n`
    : ` ${name} stopped in ${ms} ms · all data kept in ${found.dir}\n`
}

/** Asks the supervisor; ends by force what does not stop, and what a killed supervisor left. */
async function stopCluster(platform: Platform, found: FoundCluster, isPurge: boolean): Promise<void> {
  const control = connectControl(platform, found)
  if (control !== undefined) {
    await control.stop()
    const deadlineMs = platform.clock.monotonicMs() + stopTimeoutMs
    while (control.isAlive()) {
      if (platform.clock.monotonicMs() > deadlineMs) platform.processes.kill(control.supervisorPid, 'SIGKILL')
      await sleep(platform.clock, pollMs)
    }
    control.close()
  }
  await endLeftovers(platform, clusterPaths(found.dir).children)
  // What is about to be deleted need not be closed in order.
  await (isPurge ? endPods : stopPods)(platform, found)
}

/** Removes a cluster whose processes have ended. */
export async function purge(platform: Platform, shell: Shell, found: FoundCluster): Promise<void> {
  if (found.cluster.network !== undefined && shell.uid !== 0) {
    throw new CliError({
      code: 'E_PERMISSION',
      message: `cannot remove the nodes of cluster ${found.cluster.name}`,
      found: 'its network namespaces and mounts belong to root',
      fixes: [{ command: `sudo ${shell.entry} down --purge --dir ${found.dir}` }],
    })
  }
  await removeNodes(platform, found)
  const { mergedInto } = clusterPaths(found.dir)
  if (platform.files.exists(mergedInto)) {
    const { removeContext } = await import('../../cluster/user-kubeconfig.ts')
    const problem = removeContext(platform.files, found, platform.files.readText(mergedInto))
    if (problem !== undefined) shell.stderr.write(` ! ${problem}\n`)
  }
  platform.files.remove(found.dir)
  forgetCluster(shell, platform.files, found)
}
