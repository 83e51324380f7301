/** `skedia recover`: shows what a recovery from quorum loss would keep, and runs it after confirmation. */
import { CliError } from '../../lib/component/cli-error.ts'
import { describeRecovery } from '../../cluster/supervisor/operation-requests.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { readTerminalLine } from '../../lib/platform/node/prompt.ts'
import { renderTable } from '../output/table.ts'
import type { Subcommand } from '../subcommand.ts'
import { addWaitingFlags, operate, type OperationFlags, withControl } from './operation.ts'

interface RecoverFlags extends OperationFlags {
  readonly yes?: boolean
}

export const recover: Subcommand = {
  define: (command, choose) => {
    addWaitingFlags(command)
      .option('-y, --yes', 'do not ask for confirmation')
      .action(() => choose((shell) => runRecover(shell, command.opts<RecoverFlags>())))
  },
}

async function runRecover(shell: Shell, flags: RecoverFlags): Promise<number> {
  const plan = await withControl(shell, flags, (control) => control.planRecovery())
  shell.stdout.write(
    flags.json
      ? `${JSON.stringify({ v: 1, type: 'plan', ...plan })}\n`
      : renderTable(describeRecovery(plan), '   '),
  )
  if (!flags.yes) {
    shell.stderr.write('Type "yes" to continue:\n')
    if ((await readTerminalLine())?.trim() !== 'yes')
      throw new CliError({
        code: 'E_OPERATION',
        message: 'recovery was not confirmed; nothing has changed',
        fixes: [{ command: 'skedia recover --yes' }],
      })
  }
  return operate(shell, flags, { operation: 'recover', target: plan.survivor })
}
