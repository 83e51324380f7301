/** The implementation of `kill`, `pause` and `cut`: injects a fault and measures its effect on clients. */
import type { Command } from 'commander'
import { CliError, exitCodes } from '../../component/cli-error.ts'
import { isWorker, processNamed } from '../../cluster/definition/cluster-file.ts'
import { nodeNameOf } from '../../cluster/definition/node-identity.ts'
import { isRole, resolveTarget } from '../../cluster/supervisor/roles.ts'
import type { WorkMeasurement } from '../../cluster/faults/measured-work.ts'
import { type ProgressKind, progressKinds } from '../../faults/progress/progress-record.ts'
import { nameFlag } from '../../cluster/messages/hints.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import { type ControlClient, requireControl } from '../../cluster/supervisor/control-client.ts'
import type { Acted } from '../../cluster/supervisor/supervisor.ts'
import { type FaultAction, undoActions } from '../../faults/actions.ts'
import { type Clock, sleep } from '../../platform/clock.ts'
import { addClusterFlags, type ClusterFlags, openCluster } from '../commands/cluster-flags.ts'
import type { Subcommand } from '../subcommand.ts'
import { failoverMsOf, type Outcome, timelineText } from './fault-text.ts'

const electionWaitMs = 3_000
const powerOff = { action: 'power-off', done: 'lost power, with its containers' } as const

interface FaultFlags extends ClusterFlags {
  readonly json?: boolean
  readonly measure: boolean
  readonly powerOff?: boolean
}

export function faultCommand(options: { readonly action: FaultAction; readonly done: string }): Subcommand {
  return {
    define: (command: Command, choose) => {
      addClusterFlags(command)
        .argument(
          '<target>',
          'leader, scheduler, controller-manager, or a process: m1, a1, c1, s1, n1, p1, f1',
        )
        .option('--json', 'print the result as JSON')
        .option('--no-measure', 'inject the fault without measuring the failover')
        .action((target: string) => {
          const flags = command.opts<FaultFlags>()
          choose((shell) => runFault(shell, { ...options, ...(flags.powerOff && powerOff), target, flags }))
        })
      if (options.action === 'kill')
        command.option('--power-off', "of a node: also kill its proxy and its pods' containers")
    },
  }
}

interface FaultRun {
  readonly action: FaultAction
  readonly done: string
  readonly target: string
  readonly flags: FaultFlags
}

async function runFault(shell: Shell, run: FaultRun): Promise<number> {
  const opened = openCluster(shell, run.flags)
  const { platform, found } = opened
  if (!isRole(run.target)) processNamed(found.cluster, run.target)
  const control = requireControl(platform, found)
  try {
    const before = await statusAfterElection(platform.clock, control, run.target)
    const name = resolveTarget(before, run.action, run.target)
    const isFatal = endsQuorum(before, name)
    // The store's leader may change while the measurement starts.
    const inject = async () => ({
      acted: await control.act(run.action, run.target === 'leader' ? 'leader' : name),
    })
    const outcome: Outcome =
      run.flags.measure && before.quorum && !isFatal
        ? await measure(shell, opened, { run, name, before, inject })
        : await inject()
    const { acted, ...figures } = outcome
    const failoverMs = failoverMsOf(outcome)
    const undo = `bring it back:  skedia ${undoActions[run.action]} ${acted.name}${nameFlag(found)}\n`
    const print = (fields: object, text: string) =>
      shell.stdout.write(
        run.flags.json ? `${JSON.stringify({ v: 1, ...actedFields(acted), ...fields })}\n` : text,
      )
    if (failoverMs === undefined) {
      const warning = isFatal ? ' ! quorum is lost: writes are blocked until a member returns\n' : ''
      print(
        {},
        `${warning} ✓ ${acted.name}${acted.pid === null ? '' : ` (pid ${acted.pid})`} ${run.done} · ${undo}`,
      )
      return exitCodes.ok
    }
    const after = await control.status()
    const { leader, quorum, toleratesLosing } = after
    const tolerance = acted.kind === 'store' ? `can lose ${toleratesLosing} more · ` : ''
    print(
      { recovered: failoverMs !== null, ...figures, failoverMs, leader, quorum, toleratesLosing },
      `${timelineText(outcome, run.done, after)}   ${tolerance}${undo}`,
    )
    return verdict(outcome)
  } finally {
    control.close()
  }
}

async function measure(
  shell: Shell,
  { platform, found }: ReturnType<typeof openCluster>,
  fault: { run: FaultRun; name: string; before: ClusterStatus; inject: () => Promise<Outcome> },
): Promise<Outcome> {
  const { run, name, before } = fault
  const { measureFault } = await import('../../cluster/faults/measured-fault.ts')
  const unmeasured = `skedia ${run.action} ${run.target} --no-measure${nameFlag(found)}`
  const inject = /^[maf]\d+$/.test(name)
    ? () => measureFault(platform, found, { inject: async () => (await fault.inject()).acted, unmeasured })
    : fault.inject
  // A worker has no credentials for a measurement.
  const kinds = isWorker(found.cluster) ? [] : workOf(before, name)
  if (kinds.length === 0 || (kinds === 'pods' && run.action !== 'cut' && !run.flags.powerOff)) return inject()
  const { measureMove, measureWork } = await import('../../cluster/faults/measured-work.ts')
  const interrupt = new AbortController()
  const interrupted = new CliError({
    code: 'E_OPERATION',
    message: 'the measurement was interrupted',
    fixes: [{ command: 'skedia status' }],
    exitCode: exitCodes.interrupted,
  })
  // The probe deletes its namespace first.
  const undos = (['SIGINT', 'SIGTERM'] as const).map((signal) =>
    shell.onSignal(signal, () => interrupt.abort(interrupted)),
  )
  const options: WorkMeasurement<Outcome> = {
    inject,
    signal: interrupt.signal,
    onWarning: (text) => shell.stderr.write(` ! ${text}\n`),
  }
  const measuring =
    kinds === 'pods'
      ? measureMove(platform, found, nodeNameOf(found.cluster, name), options)
      : measureWork(platform, found, kinds, options)
  return measuring.finally(() => {
    for (const undo of undos) undo()
    interrupt.signal.throwIfAborted()
  })
}

/** The work that another process can take over. A probe needs the API, and controllers to delete it. */
function workOf({ processes }: ClusterStatus, name: string): readonly ProgressKind[] | 'pods' {
  const working = processes.filter(({ ready }) => ready)
  const isServed = (kind: string) => working.some((row) => row.kind === kind && row.leading !== false)
  const target = working.find((row) => row.name === name && row.leading !== false)
  const hasStandby = working.some((row) => row.kind === target?.kind && row !== target)
  if (!hasStandby || !isServed('apiserver') || !isServed('controller-manager')) return []
  if (target?.kind === 'apiserver')
    return progressKinds.filter((kind) => kind !== 'bind' || isServed('scheduler'))
  if (target?.kind === 'controller-manager') return ['scale']
  if (target?.kind === 'scheduler') return ['bind']
  return target?.kind === 'kubelet' ? 'pods' : []
}

/** A majority that runs without a leader is about to elect one, and a deposed replica to notice that. */
async function statusAfterElection(
  clock: Clock,
  control: ControlClient,
  target: string,
): Promise<ClusterStatus> {
  const deadlineMs = clock.monotonicMs() + electionWaitMs
  for (;;) {
    const status = await control.status()
    const running = status.members.filter(({ pid, role, cut }) => pid !== null && role !== 'paused' && !cut)
    const isElecting = !status.quorum && 2 * running.length > status.members.length
    const replicas = status.processes.filter(({ kind, ready }) => kind === target && ready)
    const isChanging = replicas.length > 0 && replicas.filter(({ leading }) => leading).length !== 1
    if (!(isElecting || isChanging) || clock.monotonicMs() > deadlineMs) return status
    await sleep(clock, 50)
  }
}

/** Without a quorum there is no failover to measure. */
function endsQuorum(status: ClusterStatus, target: string): boolean {
  if (!status.quorum || status.toleratesLosing > 0) return false
  return status.members.some((row) => row.name === target && row.healthy)
}

function actedFields(acted: Acted) {
  const { action, name, kind, pid, role, term } = acted
  return { type: action, name, kind, pid, role, term }
}

function verdict({ acted, lost = 0, duplicated = 0, recovered = true }: Outcome): number {
  if (lost > 0 || duplicated > 0) {
    throw new CliError({
      code: 'E_WRITE_LOST',
      message: `the store violated its write guarantees after ${acted.action} ${acted.name}`,
      found: `${lost} acknowledged writes lost, ${duplicated} applied twice`,
      fixes: [{ command: 'skedia logs', why: 'this is a bug; keep the logs for a report' }],
    })
  }
  return recovered ? exitCodes.ok : exitCodes.noQuorum
}
