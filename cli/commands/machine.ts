/** `skedia machine list|remove`: a cluster's local or joined machines. */
import { exitCodes } from '../../lib/component/cli-error.ts'
import { machinesTable } from '../output/status-text.ts'
import type { Subcommand } from '../subcommand.ts'
import { addOperationFlags, defineOperation, type OperationFlags, withControl } from './operation.ts'

export const machine: Subcommand = {
  define: (command, choose) => {
    const list = addOperationFlags(command.command('list').description('list the machines and their state'))
    list.action(() =>
      choose(async (shell) => {
        const flags = list.opts<OperationFlags>()
        const { machines = [] } = await withControl(shell, flags, (control) => control.status())
        shell.stdout.write(
          flags.json
            ? `${JSON.stringify({ v: 1, machines })}\n`
            : machinesTable(machines) || 'the cluster runs only on this machine\n',
        )
        return exitCodes.ok
      }),
    )
    const remove = command
      .command('remove')
      .description('remove a running or lost machine, with its member and node')
      .argument('<address>', "the machine's address or name")
      .option('--force', 'do not drain its node first')
    defineOperation(remove, 'machine remove', choose)
  },
}
