/**
 * The implementation of `start`, `resume` and `heal`: undoes a fault and waits until the process is ready.
 */

import { CliError, exitCodes } from '../../component/cli-error.ts'
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import { nameFlag } from '../../cluster/messages/hints.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import { lastError } from '../../cluster/supervisor/log-files.ts'
import type { Action } from '../../faults/actions.ts'
import { sleep } from '../../platform/clock.ts'
import { stretchMs } from '../../platform/slowdown.ts'
import { addClusterFlags, type ClusterFlags, openCluster } from '../commands/cluster-flags.ts'
import { integer } from '../../component/integer-flag.ts'
import type { Subcommand } from '../subcommand.ts'

const readyTimeoutMs = 15_000
const pollMs = 50

export function recoveryCommand(options: { readonly action: Action; readonly done: string }): Subcommand {
  return {
    define: (command, choose) => {
      addClusterFlags(command)
        .argument(
          '<target>',
          'leader, scheduler, controller-manager, or a process: m1, a1, c1, s1, n1, p1, f1',
        )
        .option(
          '--timeout <seconds>',
          'how long to wait until it is ready (default: 15, or longer on a slow machine)',
          integer(1, 86_400),
        )
        .option('--json', 'print the result as JSON')
        .action((target: string) =>
          choose(async (shell) => {
            const flags = command.opts<ClusterFlags & { json?: boolean; timeout?: number }>()
            const { platform, found } = openCluster(shell, flags)
            const timeoutMs = flags.timeout && flags.timeout * 1000
            const limitMs = () => timeoutMs ?? stretchMs(readyTimeoutMs, platform.clock.slowdown())
            const control = requireControl(platform, found, timeoutMs)
            const startMs = platform.clock.monotonicMs()
            const acted = await control.act(options.action, target)
            let status = await control.status()
            while (!serves(status, acted.name)) {
              if (platform.clock.monotonicMs() - startMs > limitMs() || isHopeless(status, acted.name))
                throw notServing(
                  acted.name,
                  Math.round((platform.clock.monotonicMs() - startMs) / 1000),
                  nameFlag(found),
                  lastError(platform.files, `${clusterPaths(found.dir).logs}/${acted.name}.log`),
                )
              await sleep(platform.clock, pollMs)
              status = await control.status()
            }
            control.close()
            const ms = Math.round(platform.clock.monotonicMs() - startMs)
            const { quorum, toleratesLosing } = status
            shell.stdout.write(
              flags.json
                ? `${JSON.stringify({ v: 1, type: options.action, name: acted.name, readyMs: ms, quorum, toleratesLosing })}\n`
                : ` ✓ ${acted.name} ${options.done}, ready after ${ms} ms · can lose ${toleratesLosing}\n`,
            )
            return exitCodes.ok
          }),
        )
    },
  }
}

function serves(status: ClusterStatus, name: string): boolean {
  const member = status.members.find((row) => row.name === name)
  // Without a quorum, a member counts as ready once it responds.
  if (member !== undefined) return status.quorum ? member.healthy : member.term !== null && !member.cut
  return status.processes.some((row) => row.name === name && row.ready)
}

/** It will never start with its directory. */
function isHopeless({ members }: ClusterStatus, name: string): boolean {
  return members.some((row) => row.name === name && row.dataLost && row.restarts > 0)
}

function notServing(name: string, seconds: number, flag: string, reason: string | undefined): CliError {
  return new CliError({
    code: 'E_TIMEOUT',
    message: `timed out waiting for ${name}`,
    found: `not ready after ${seconds} s${reason === undefined ? '' : `; last error: ${reason}`}`,
    fixes: [{ command: `skedia logs ${name}${flag}`, why: 'read its log' }, { command: 'skedia status' }],
  })
}
