/** `skedia status`. Exits with 69 if there is no quorum or the cluster is stopped. */
import { Option } from 'commander'
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import { limitationsOf } from '../../cluster/lifecycle/limitations.ts'
import { withAdmissionProblem } from '../../cluster/supervisor/admission-check.ts'
import { connectControl, notRunning } from '../../cluster/supervisor/control-client.ts'
import { renderStatus } from '../output/status-text.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openSelectedCluster } from './cluster-flags.ts'
import type { FoundCluster } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import { readControlFile } from '../../cluster/state/directory/control-file.ts'
import { findChildren, watchdogName } from '../../cluster/host/orphans.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { backoffs, deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'

export const status: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .addOption(new Option('-o, --output <form>', 'output format').choices(['text', 'json']).default('text'))
      .option('--json', 'the same as -o json')
      .action(() =>
        choose(async (shell) => {
          const flags = command.opts<ClusterFlags & { output: string; json?: boolean }>()
          const { platform, found } = openSelectedCluster(shell, flags)
          // Under sudo the supervisor's kubeconfig is root's, and the user has a copy.
          const current = {
            ...(await withAdmissionProblem(platform, found, () => requireStatus(shell, platform, found))),
            kubeconfig: clusterPaths(found.dir).kubeconfig,
          }
          const limitations = limitationsOf(platform, found)
          const isJson = flags.json || flags.output === 'json'
          shell.stdout.write(
            isJson
              ? `${JSON.stringify({ v: 1, ...current, limitations }, undefined, 2)}\n`
              : renderStatus(current, shell.program) + limitations.map((text) => ` ! ${text}\n`).join(''),
          )
          return current.quorum ? exitCodes.ok : exitCodes.noQuorum
        }),
      )
  },
}

/** @throws CliError E_NOT_RUNNING */
async function requireStatus(shell: Shell, platform: Platform, found: FoundCluster): Promise<ClusterStatus> {
  const reported = await readStatus(shell, platform, found)
  if (reported !== undefined) return reported
  const { message, found: seen, fixes } = notRunning(found)
  throw new CliError({ code: 'E_NOT_RUNNING', message, found: seen, fixes, exitCode: exitCodes.noQuorum })
}

/** Undefined if the cluster is not running. Waits for a watchdog that is replacing the supervisor. */
async function readStatus(
  shell: Shell,
  platform: Platform,
  found: FoundCluster,
): Promise<ClusterStatus | undefined> {
  const { clock } = platform
  const control = connectControl(platform, found)
  try {
    if (control) return await control.status()
  } catch (error) {
    if (control?.isAlive()) throw error
  } finally {
    control?.close()
  }
  const isVacant = () =>
    findChildren(platform, found.dir, ({ name }) => name === watchdogName).length > 0 &&
    !readControlFile(platform, found.dir)
  if (isVacant()) shell.stderr.write(' ! the supervisor has exited; waiting for its watchdog to replace it\n')
  const deadlineMs = clock.monotonicMs() + stretchMs(deadlinesMs.request, clock.slowdown())
  while (isVacant() && clock.monotonicMs() < deadlineMs) await sleep(clock, backoffs.reconnect.baseMs)
  const successor = connectControl(platform, found)
  return successor?.status().finally(() => successor.close())
}
