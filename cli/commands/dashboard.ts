/** `skedia dashboard`: prints the dashboard URL of a running cluster. */
import { exitCodes } from '../../lib/component/cli-error.ts'
import { notRunning } from '../../cluster/supervisor/control-client.ts'
import { dashboardLink, readControlFile } from '../../cluster/state/directory/control-file.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openSelectedCluster } from './cluster-flags.ts'

export const dashboard: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command).action(() =>
      choose(async (shell) => {
        const { platform, found } = openSelectedCluster(shell, command.opts<ClusterFlags>())
        const control = readControlFile(platform, found.dir)
        if (control === undefined) throw notRunning(found)
        shell.stdout.write(`${dashboardLink(control)}\n`)
        return exitCodes.ok
      }),
    )
  },
}
