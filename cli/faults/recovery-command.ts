/**
 * The implementation of `start`, `resume` and `heal`: undoes a fault and waits until the process is ready.
 */

import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { type ClusterFile, clusterPaths } from '../../cluster/definition/cluster-file.ts'
import { nameFlag } from '../../cluster/host/messages/hints.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { KernelFaults } from '../../cluster/network/kernel-faults.ts'
import { componentReplicasOf, targetsOf } from '../../cluster/supervisor/roles.ts'
import { addTargets, givenTargets, type FaultTargetFlags } from './target-arguments.ts'
import type { Acted } from '../../cluster/supervisor/fault-commands.ts'
import { connectControl, notRunning } from '../../cluster/supervisor/control-client.ts'
import { lastFailure } from '../../cluster/supervisor/log-files.ts'
import type { ProcessAction } from '../../lib/faults/actions.ts'
import { describeRow } from '../../lib/faults/active/commands.ts'
import { isMember, parseTarget, processesOf } from '../../lib/faults/active/fault-target.ts'
import { processLayoutOf, wholeLayoutOf } from '../../cluster/definition/machines.ts'
import { remedyOf } from '../../lib/faults/targets.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { startDeadline } from '../../cluster/host/start-deadline.ts'
import { addClusterFlags, openSelectedCluster } from '../commands/cluster-flags.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import type { Subcommand } from '../subcommand.ts'

const readyTimeoutMs = 15_000
const pollMs = 50

interface Recovery {
  readonly action: ProcessAction
  readonly done: string
}

type RecoveryFlags = FaultTargetFlags & { readonly json?: boolean; readonly timeout?: number }

export function recoveryCommand(options: Recovery): Subcommand {
  return {
    define: (command, choose) => {
      addTargets(addClusterFlags(command), options.action === 'heal' ? '; or all, for every fault' : '')
        .option(
          '--timeout <seconds>',
          'how long to wait until it is ready (default: 15, or longer on a slow machine)',
          integer(1, 86_400),
        )
        .option('--json', 'print the result as JSON')
        .action((targets: readonly string[]) =>
          choose((shell) => recover(shell, options, targets, command.opts<RecoveryFlags>())),
        )
    },
  }
}

async function recover(
  shell: Shell,
  { action, done }: Recovery,
  given: readonly string[],
  flags: RecoveryFlags,
): Promise<number> {
  const { platform, found } = openSelectedCluster(shell, flags)
  const { clock } = platform
  const targets = givenTargets(found.cluster, given, flags, action === 'heal' ? ['all'] : [])
  const timeoutMs = flags.timeout && flags.timeout * 1000
  const control = connectControl(platform, found, timeoutMs)
  const print = (fields: object, text: string): number => {
    shell.stdout.write(flags.json ? `${JSON.stringify({ v: 1, type: action, ...fields })}\n` : text)
    return exitCodes.ok
  }
  if (control === undefined) {
    const kernel = new KernelFaults(platform, found)
    if (action === 'start' || !kernel.isMarked) throw notRunning(found)
    await kernel.clear()
    const text = ` ✓ undid the faults that a killed supervisor left · start the cluster:  ${shell.program} up${nameFlag(found)}\n`
    return print({ name: 'all', changed: true }, text)
  }
  try {
    const names = targetsOf(found.cluster, await control.status(), action, targets)
    const startMs = clock.monotonicMs()
    const elapsedMs = () => Math.round(clock.monotonicMs() - startMs)
    const all = await Promise.all(names.map((name) => control.act(action, name)))
    let status = await control.status()
    for (const { name } of all.filter(({ changed }) => changed === false)) {
      shell.stderr.write(` ! nothing changed: ${name} had no fault that ${action} undoes\n`)
      requireNoOtherFault(status, action, name, nameFlag(found))
    }
    const awaited = all.flatMap((acted) => awaitedOf(found.cluster, acted, status))
    for (const name of awaited) {
      const isLate = timeoutMs ? () => elapsedMs() > timeoutMs : startDeadline(platform, readyTimeoutMs)
      for (; !serves(status, name); status = await control.status()) {
        if (isLate(pidOf(status, name)) || hasUnusableData(status, name)) {
          const reason = lastFailure(platform.files, `${clusterPaths(found.dir).logs}/${name}.log`).lastError
          throw notServing(name, Math.round(elapsedMs() / 1000), nameFlag(found), reason)
        }
        await sleep(clock, pollMs)
      }
    }
    const { quorum, toleratesLosing, faults = [] } = status
    const changed = [...new Set(all.filter((one) => one.changed !== false).map(({ name }) => name))]
    const scope = found.cluster.machine ? ' on this machine' : ''
    const subject = changed.includes('all') ? `all faults${scope} undone` : `${changed.join(', ')} ${done}`
    const ready = awaited.length > 0 && quorum ? `, ready after ${elapsedMs()} ms` : ''
    const health = quorum ? `can lose ${toleratesLosing}` : 'no quorum yet'
    const lines = [
      ...(changed.length > 0 ? [` ✓ ${subject}${ready} · ${health}\n`] : []),
      ...all
        .filter(({ ended = [] }) => ended.length > 1)
        .map(({ ended = [] }) => `   ended: ${ended.join('; ')}\n`),
      ...faults.map((fault) => `   still active: ${describeRow(fault)}\n`),
    ]
    const fields = {
      name: all[0]?.name,
      changed: changed.length > 0,
      ended: all.flatMap(({ ended = [] }) => ended),
      readyMs: elapsedMs(),
      quorum,
      toleratesLosing,
    }
    return print(fields, lines.join(''))
  } finally {
    control.close()
  }
}

/** The processes that should now become ready. Those that still have another fault are left out. */
function awaitedOf(cluster: ClusterFile, { name, kind }: Acted, status: ClusterStatus): readonly string[] {
  const { faults = [], members, processes } = status
  const layout = wholeLayoutOf(cluster)
  if (!['machine', 'node', 'pod', 'volume', 'partition', 'cluster'].includes(kind)) return [name]
  const running = [
    ...members.filter(({ pid, role, cut }) => pid !== null && role !== 'paused' && !cut),
    ...processes.filter(({ pid, state, cut }) => pid !== null && state !== 'paused' && !cut),
  ].map((row) => row.name)
  if (faults.some(({ groups }) => groups)) return []
  const hasMajority = 2 * members.filter((row) => running.includes(row.name)).length > members.length
  return (
    kind === 'partition' || kind === 'cluster'
      ? processLayoutOf(cluster).processes
      : processesOf(layout, parseTarget(name, layout))
  ).filter((one) => running.includes(one) && (hasMajority || status.quorum || isMember(one)))
}

/** Refuses to wait for a process that has another fault, which would only time out. @throws CliError */
function requireNoOtherFault(status: ClusterStatus, action: ProcessAction, name: string, flag: string): void {
  const replica = componentReplicasOf(status).find((one) => one.name === name)
  const remedy = replica && remedyOf(replica)
  if (remedy === undefined) return
  throw new CliError({
    code: action === 'heal' ? 'E_NOT_RUNNING' : 'E_TIMEOUT',
    message: `cannot ${action} ${name}`,
    found: `it is ${remedy === 'heal' ? 'cut off' : replica?.state}`,
    fixes: [{ command: `skedia ${remedy} ${name}${flag}` }],
  })
}

function pidOf({ members, processes }: ClusterStatus, name: string): number | undefined {
  return [...members, ...processes].find((row) => row.name === name)?.pid ?? undefined
}

function serves(status: ClusterStatus, name: string): boolean {
  const member = status.members.find((row) => row.name === name)
  // Without a quorum, a member counts as ready once it responds.
  if (member !== undefined) return status.quorum ? member.healthy : member.term !== null && !member.cut
  return status.processes.some((row) => row.name === name && row.ready)
}

/** Whether the member can never serve again with its present directory. */
function hasUnusableData({ members }: ClusterStatus, name: string): boolean {
  return members.some(
    (row) => row.name === name && (row.role === 'forked' || (row.dataLost && row.restarts > 0)),
  )
}

function notServing(name: string, seconds: number, flag: string, reason: string | undefined): CliError {
  return new CliError({
    code: 'E_TIMEOUT',
    message: `timed out waiting for ${name}`,
    found: `not ready after ${seconds} s${reason === undefined ? '' : `; last error: ${reason}`}`,
    fixes: [{ command: `skedia logs ${name}${flag}`, why: 'read its log' }, { command: 'skedia status' }],
  })
}
