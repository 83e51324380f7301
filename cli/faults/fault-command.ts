/** The implementation of `kill`, `pause` and `cut`: injects a fault and measures its effect on clients. */
import type { Command } from 'commander'
import { CliError, exitCodes } from '../../cluster/messages/cli-error.ts'
import { processNamed } from '../../cluster/definition/cluster-file.ts'
import type { FaultReport } from '../../cluster/faults/measured-fault.ts'
import { nameFlag } from '../../cluster/messages/hints.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import { type ControlClient, requireControl } from '../../cluster/supervisor/control-client.ts'
import type { Acted, Action } from '../../cluster/supervisor/supervisor.ts'
import { type Clock, sleep } from '../../platform/clock.ts'
import { addClusterFlags, type ClusterFlags, openCluster } from '../commands/cluster-flags.ts'
import type { Subcommand } from '../subcommand.ts'

const electionWaitMs = 3_000

interface FaultFlags extends ClusterFlags {
  readonly json?: boolean
  readonly measure: boolean
}

/** `undo` names the command that reverses `action`. */
export function faultCommand(options: {
  readonly action: Action
  readonly done: string
  readonly undo: Action
}): Subcommand {
  return {
    define: (command: Command, choose) => {
      addClusterFlags(command)
        .argument('<target>', 'leader, or a process: m1, a1, c1, s1, n1, p1, f1')
        .option('--json', 'print the result as JSON')
        .option('--no-measure', 'inject the fault without measuring the failover')
        .action((target: string) =>
          choose((shell) => runFault(shell, { ...options, target, flags: command.opts<FaultFlags>() })),
        )
    },
  }
}

interface FaultRun {
  readonly action: Action
  readonly done: string
  readonly undo: Action
  readonly target: string
  readonly flags: FaultFlags
}

async function runFault(shell: Shell, run: FaultRun): Promise<number> {
  const { platform, found } = openCluster(shell, run.flags)
  if (run.target !== 'leader') processNamed(found.cluster, run.target)
  const control = requireControl(platform, found)
  const inject = () => control.act(run.action, run.target)
  try {
    const before = await statusAfterElection(platform.clock, control)
    const isFatal = endsQuorum(before, run.target)
    if (!run.flags.measure || !isMeasured(run.target) || !before.quorum || isFatal) {
      const acted = await inject()
      if (isFatal && !run.flags.json)
        shell.stdout.write(' ! quorum is lost: writes are blocked until a member returns\n')
      shell.stdout.write(
        run.flags.json
          ? `${JSON.stringify({ v: 1, ...actedFields(acted) })}\n`
          : actedText(run, acted, nameFlag(found)),
      )
      return exitCodes.ok
    }
    const { measureFault } = await import('../../cluster/faults/measured-fault.ts')
    const report = await measureFault(platform, found, {
      inject,
      unmeasured: `skedia ${run.action} ${run.target} --no-measure${nameFlag(found)}`,
    })
    const status = await control.status()
    if (run.flags.json) {
      const { acted, ...figures } = report
      const after = { leader: status.leader, quorum: status.quorum, toleratesLosing: status.toleratesLosing }
      shell.stdout.write(`${JSON.stringify({ v: 1, ...actedFields(acted), ...figures, ...after })}\n`)
    } else {
      const leader = status.members.find((row) => row.name === status.leader)
      shell.stdout.write(
        reportText(run, report, leader ? `${leader.name} leads term ${leader.term}` : 'no leader'),
      )
      shell.stdout.write(
        `   can lose ${status.toleratesLosing} more · bring it back:  skedia ${run.undo} ${report.acted.name}${nameFlag(found)}\n`,
      )
    }
    return verdict(report)
  } finally {
    control.close()
  }
}

/** A majority that runs without a leader is about to elect one. */
async function statusAfterElection(clock: Clock, control: ControlClient): Promise<ClusterStatus> {
  const deadlineMs = clock.monotonicMs() + electionWaitMs
  for (;;) {
    const status = await control.status()
    const running = status.members.filter(({ pid, role, cut }) => pid !== null && role !== 'paused' && !cut)
    const isElecting = !status.quorum && 2 * running.length > status.members.length
    if (!isElecting || clock.monotonicMs() > deadlineMs) return status
    await sleep(clock, 50)
  }
}

/** Without a quorum there is no failover to measure. */
function endsQuorum(status: ClusterStatus, target: string): boolean {
  if (!status.quorum || status.toleratesLosing > 0) return false
  return target === 'leader' || status.members.some((row) => row.name === target && row.healthy)
}

/** Only faults of members, apiservers and f1 are measured. */
function isMeasured(target: string): boolean {
  return target === 'leader' || /^[maf]\d+$/.test(target)
}

function actedFields(acted: Acted) {
  const { action, name, kind, pid, role, term } = acted
  return { type: action, name, kind, pid, role, term }
}

function actedText(run: FaultRun, acted: Acted, flag: string): string {
  const pid = acted.pid === null ? '' : ` (pid ${acted.pid})`
  return ` ✓ ${acted.name}${pid} ${run.done} · bring it back:  skedia ${run.undo} ${acted.name}${flag}\n`
}

function reportText(run: FaultRun, report: FaultReport, leader: string): string {
  const { acted } = report
  const role = acted.role === null ? '' : ` (${acted.role}, term ${acted.term})`
  const lines = [`  ${clock(0)}  ${acted.name}${role} ${run.done}`]
  if (report.failoverMs !== null)
    lines.push(`  ${clock(report.failoverMs)}  store writes resumed    ${leader}`)
  if (report.apiFailoverMs !== null) lines.push(`  ${clock(report.apiFailoverMs)}  API writes resumed`)
  const verdictText = report.recovered
    ? `${report.failoverMs} ms · ${report.delayed} writes delayed · ${report.lost} lost · ${report.duplicated} duplicated`
    : 'writes did not resume within 20 s'
  const mark = report.recovered && report.lost === 0 && report.duplicated === 0 ? '✓' : '✗'
  return `${lines.join('\n')}\n ${mark} failover ${verdictText}\n`
}

/** `00.382`: seconds since the fault. */
function clock(ms: number): string {
  return (ms / 1000).toFixed(3).padStart(6, '0')
}

function verdict(report: FaultReport): number {
  if (report.lost > 0 || report.duplicated > 0) {
    throw new CliError({
      code: 'E_WRITE_LOST',
      message: `the store violated its write guarantees after ${report.acted.action} ${report.acted.name}`,
      found: `${report.lost} acknowledged writes lost, ${report.duplicated} applied twice`,
      fixes: [{ command: 'skedia logs', why: 'this is a bug; keep the logs for a report' }],
    })
  }
  return report.recovered ? exitCodes.ok : exitCodes.noQuorum
}
