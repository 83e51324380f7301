/** The flags that select a cluster. */
import type { Command } from 'commander'
import { CliError } from '../../lib/component/cli-error.ts'
import { isWorker } from '../../cluster/definition/cluster-file.ts'
import { findCluster, type FoundCluster } from '../../cluster/state/directory/location.ts'
import { type ClusterPlatform, createClusterPlatform } from '../../cluster/host/cluster-platform.ts'
import type { Shell } from '../../cluster/host/shell.ts'

const workerCommands = new Set('down image kill logs pause resume service start status upgrade'.split(' '))

export interface ClusterFlags {
  readonly name?: string
  readonly dir?: string
}

/** Adds `--name` and `--dir`. */
export function addClusterFlags(command: Command): Command {
  return command
    .option('--name <name>', 'cluster name (default: skedia)')
    .option('--dir <path>', 'select the cluster by its directory')
}

/** Finds the selected cluster and creates a platform. @throws CliError E_NO_CLUSTER */
export function openSelectedCluster(
  shell: Shell,
  flags: ClusterFlags,
): { readonly platform: ClusterPlatform; readonly found: FoundCluster } {
  const platform = createClusterPlatform('cli')
  const found = findCluster(shell, platform.files, flags)
  const [command = ''] = shell.args
  if (isWorker(found.cluster) && !workerCommands.has(command))
    throw new CliError({
      code: 'E_PERMISSION',
      message: `skedia ${command} needs a control-plane machine`,
      found: 'this one is a worker, which has no administrator credentials',
    })
  return { platform, found }
}
