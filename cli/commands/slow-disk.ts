/** `skedia slow-disk`: delays each sync of store members, until `skedia heal`. */
import { nameFlag } from '../../cluster/host/messages/hints.ts'
import { isMember } from '../../lib/faults/active/fault-target.ts'
import { processLayoutOf } from '../../cluster/definition/machines.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import { targetsOf } from '../../cluster/supervisor/roles.ts'
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openSelectedCluster } from './cluster-flags.ts'

export const slowDisk: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .argument('<targets...>', 'store members, such as m1, leader, follower or members')
      .option('--delay <ms>', 'the delay of each sync', integer(1, 10_000), 100)
      .action((targets: readonly string[]) =>
        choose(async (shell) => {
          const flags = command.opts<ClusterFlags & { delay: number }>()
          const { platform, found } = openSelectedCluster(shell, flags)
          const control = requireControl(platform, found)
          try {
            const status = await control.status()
            const names = targetsOf(found.cluster, status, 'slow down', targets)
            const members = processLayoutOf(found.cluster).processes.filter(isMember)
            const other = names.find((name) => !members.includes(name))
            if (other !== undefined)
              throw new CliError({
                code: 'E_USAGE',
                message: `cannot slow down the disk of ${other}`,
                found: `only the store members on this host can have a slow disk: ${members.join(', ') || 'none'}`,
              })
            const earlier = status.impairments.filter(
              (one) => one.kind === 'slow-disk' && names.includes(one.member),
            )
            await control.clear(earlier.map(({ id }) => id))
            for (const member of names)
              await control.impair({ kind: 'slow-disk', member, delayMs: flags.delay })
            const undo = `${shell.program} heal ${names.join(' ')}${nameFlag(found)}`
            shell.stdout.write(
              ` ✓ each sync of ${names.join(', ')} takes ${flags.delay} ms longer · end it:  ${undo}\n`,
            )
            return exitCodes.ok
          } finally {
            control.close()
          }
        }),
      )
  },
}
