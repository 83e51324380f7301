/** `skedia kubeconfig`: prints the path or the contents of the cluster's kubeconfig. */

import { exitCodes } from '../../lib/component/cli-error.ts'
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openSelectedCluster } from './cluster-flags.ts'

export const kubeconfig: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .option('--raw', 'print the contents instead of the path')
      .action(() =>
        choose(async (shell) => {
          const flags = command.opts<ClusterFlags & { raw?: boolean }>()
          const { platform, found } = openSelectedCluster(shell, flags)
          const path = clusterPaths(found.dir).kubeconfig
          shell.stdout.write(flags.raw ? platform.files.readText(path) : `${path}\n`)
          return exitCodes.ok
        }),
      )
  },
}
