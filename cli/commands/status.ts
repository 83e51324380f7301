/** `skedia status`. Exits with 69 if there is no quorum or the cluster is stopped. */
import { Option } from 'commander'
import { CliError, exitCodes } from '../../cluster/messages/cli-error.ts'
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import { nameFlag } from '../../cluster/messages/hints.ts'
import { limitationsOf } from '../../cluster/messages/limitations.ts'
import { connectControl, notRunning } from '../../cluster/supervisor/control-client.ts'
import { renderStatus } from '../output/status-text.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openCluster } from './cluster-flags.ts'

export const status: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .addOption(new Option('-o, --output <form>', 'output format').choices(['text', 'json']).default('text'))
      .option('--json', 'the same as -o json')
      .action(() =>
        choose(async (shell) => {
          const flags = command.opts<ClusterFlags & { output: string; json?: boolean }>()
          const { platform, found } = openCluster(shell, flags)
          const control = connectControl(platform, found)
          if (control === undefined) {
            const { message, found: seen, fixes } = notRunning(found)
            throw new CliError({
              code: 'E_NOT_RUNNING',
              message,
              found: seen,
              fixes,
              exitCode: exitCodes.noQuorum,
            })
          }
          // Under sudo the supervisor's kubeconfig is root's, and the user has a copy.
          const current = { ...(await control.status()), kubeconfig: clusterPaths(found.dir).kubeconfig }
          control.close()
          const limitations = limitationsOf(platform, found)
          const isJson = flags.json || flags.output === 'json'
          shell.stdout.write(
            isJson
              ? `${JSON.stringify({ v: 1, ...current, limitations }, undefined, 2)}\n`
              : renderStatus(current, nameFlag(found)) + limitations.map((text) => ` ! ${text}\n`).join(''),
          )
          return current.quorum ? exitCodes.ok : exitCodes.noQuorum
        }),
      )
  },
}
