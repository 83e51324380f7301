/** Requests an operation from the supervisor and prints the outcome. */
import type { Command } from 'commander'
import { exitCodes } from '../../lib/component/cli-error.ts'
import type { OperationRequest } from '../../cluster/supervisor/operation-requests.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { type ControlClient, requireControl } from '../../cluster/supervisor/control-client.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import type { RunSubcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openSelectedCluster } from './cluster-flags.ts'

export interface OperationFlags extends ClusterFlags {
  readonly json?: boolean
  readonly force?: boolean
  /** In seconds. */
  readonly timeout?: number
}

export function addOperationFlags(command: Command): Command {
  return addClusterFlags(command).option('--json', 'print the result as JSON')
}

/** For a command that waits for the cluster. */
export function addWaitingFlags(command: Command): Command {
  return addOperationFlags(command).option(
    '--timeout <seconds>',
    'how long to wait at each step (default: 60, and longer for a drain or a transfer of data)',
    integer(1, 86_400),
  )
}

/** Makes `command` run `operation` on its first argument. */
export function defineOperation(
  command: Command,
  operation: OperationRequest['operation'],
  choose: (run: RunSubcommand) => void,
): void {
  addWaitingFlags(command).action(() =>
    choose((shell) => operate(shell, command.opts<OperationFlags>(), { operation, target: command.args[0] })),
  )
}

export async function operate(
  shell: Shell,
  flags: OperationFlags,
  request: OperationRequest,
): Promise<number> {
  return withControl(shell, flags, async (control) => {
    const message = await control.operate({
      ...request,
      force: flags.force,
      timeoutMs: flags.timeout && flags.timeout * 1000,
    })
    const { members, toleratesLosing } = await control.status()
    const tolerance = `   the store can lose ${toleratesLosing} of ${members.length} members\n`
    shell.stdout.write(
      flags.json
        ? `${JSON.stringify({ v: 1, type: request.operation, message, members: members.length, toleratesLosing })}\n`
        : ` ✓ ${message}\n${/^(node|reset|rotate)/.test(request.operation) ? '' : tolerance}`,
    )
    return exitCodes.ok
  })
}

/** @throws CliError E_NOT_RUNNING */
export async function withControl<T>(
  shell: Shell,
  flags: OperationFlags,
  use: (control: ControlClient) => Promise<T>,
): Promise<T> {
  const { platform, found } = openSelectedCluster(shell, flags)
  const control = requireControl(platform, found, flags.timeout && flags.timeout * 1000)
  try {
    return await use(control)
  } finally {
    control.close()
  }
}
