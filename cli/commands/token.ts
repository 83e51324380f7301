/** `skedia token`: prints a `skedia join` command with a new token. */
import { Option } from 'commander'
import { CliError, exitCodes } from '../../cluster/messages/cli-error.ts'
import type { MachineRole } from '../../cluster/definition/cluster-file.ts'
import { defaultTokenTtlMs, joinCommand } from '../../cluster/machines/join-token.ts'
import { parseDurationFlag } from '../components/component-flags.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openCluster } from './cluster-flags.ts'

export const token: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .addOption(
        new Option('--role <role>', 'role of the new machine')
          .choices(['worker', 'control-plane'])
          .default('worker'),
      )
      .addOption(
        new Option('--ttl <duration>', 'how long the token is valid')
          .argParser(parseDurationFlag)
          .default(defaultTokenTtlMs, '24h'),
      )
      .action(() =>
        choose(async (shell) => {
          const flags = command.opts<ClusterFlags & { role: MachineRole; ttl: number }>()
          const { platform, found } = openCluster(shell, flags)
          if (found.cluster.machine === undefined)
            throw new CliError({
              code: 'E_JOIN',
              message: 'this cluster does not accept other machines',
              fixes: [{ command: 'skedia up --advertise-address IP' }],
            })
          shell.stdout.write(`${joinCommand(platform, found, flags.role, flags.ttl)}\n`)
          return exitCodes.ok
        }),
      )
  },
}
