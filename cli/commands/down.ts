/**
 * `skedia down`: stops a cluster as Ctrl-C does. `--purge` also removes its namespaces, mounts, cgroups,
 * routes and files.
 */

import { exitCodes } from '../../component/cli-error.ts'
import { allClusters, type FoundCluster, requireAccess } from '../../cluster/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { purge, stopCluster } from '../../cluster/lifecycle/teardown.ts'
import { createNodePlatform } from '../../platform/node/platform.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openCluster } from './cluster-flags.ts'

interface DownFlags extends ClusterFlags {
  readonly purge?: boolean
  readonly all?: boolean
  readonly json?: boolean
}

export const down: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .option('--purge', 'also delete the cluster and all its data')
      .option('--all', 'apply to all of your clusters')
      .option('--json', 'print one JSON object per cluster')
      .action(() => choose((shell) => runDown(shell, command.opts<DownFlags>())))
  },
}

async function runDown(shell: Shell, flags: DownFlags): Promise<number> {
  const platform = createNodePlatform({ component: 'cli', logLevel: 'silent' })
  const targets = flags.all ? allClusters(shell, platform.files) : [openCluster(shell, flags).found]
  for (const { dir } of targets) requireAccess(shell, platform.files, dir)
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
