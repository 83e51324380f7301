/** `skedia recover`: shows what a recovery from quorum loss would keep, and runs it after confirmation. */
import { CliError } from '../../cluster/messages/cli-error.ts'
import type { RecoveryPlan } from '../../cluster/operations/protocol.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { readTerminalLine } from '../../platform/node/prompt.ts'
import { renderTable } from '../output/table.ts'
import type { Subcommand } from '../subcommand.ts'
import { addOperationFlags, operate, type OperationFlags, withControl } from './operation.ts'

interface RecoverFlags extends OperationFlags {
  readonly yes?: boolean
}

export const recover: Subcommand = {
  define: (command, choose) => {
    addOperationFlags(command)
      .option('-y, --yes', 'do not ask for confirmation')
      .action(() => choose((shell) => runRecover(shell, command.opts<RecoverFlags>())))
  },
}

async function runRecover(shell: Shell, flags: RecoverFlags): Promise<number> {
  const plan = await withControl(shell, flags, (control) => control.planRecovery())
  shell.stdout.write(flags.json ? `${JSON.stringify({ v: 1, type: 'plan', ...plan })}\n` : renderPlan(plan))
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

function renderPlan({ survivor, revision, lastIndex, unreachable, withData }: RecoveryPlan): string {
  return renderTable(
    [
      [
        'Kept',
        `everything that ${survivor} stores: revision ${revision}, and its log up to entry ${lastIndex}`,
      ],
      [
        'May be lost',
        `acknowledged writes that reached only ${unreachable.join(' and ') || 'other members'}`,
      ],
      ['Old data', 'is moved aside, not deleted'],
      ...withData.map((name) => [
        'Try first',
        `${name} still has a data directory; if it can be started, nothing is lost`,
      ]),
    ],
    '   ',
  )
}
