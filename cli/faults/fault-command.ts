/** The implementation of `kill`, `pause` and `cut`: injects a fault and measures its effect on clients. */
import type { Command } from 'commander'
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { type ClusterFile, clusterPaths, isWorker } from '../../cluster/definition/cluster-file.ts'
import { nodeNameOfId } from '../../cluster/definition/node-identity.ts'
import { rethrowRefusal, targetsOf } from '../../cluster/supervisor/roles.ts'
import { addTargets, givenTargets, type FaultTargetFlags } from './target-arguments.ts'
import type { WorkMeasurement } from '../../cluster/observer/faults/measured-work.ts'
import { isPowerLoss, faultTargetOf } from '../../lib/faults/active/active-fault.ts'
import {
  isMember,
  isOfKind,
  parseTarget,
  processesOf,
  widened,
} from '../../lib/faults/active/fault-target.ts'
import { wholeLayoutOf } from '../../cluster/definition/machines.ts'
import { type ProgressKind, progressKinds } from '../../lib/faults/progress/progress-record.ts'
import { nameFlag } from '../../cluster/host/messages/hints.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import { type ControlClient, requireControl } from '../../cluster/supervisor/control-client.ts'
import type { Acted } from '../../cluster/supervisor/fault-commands.ts'
import { effectsOfActions, type FaultAction, undoActions } from '../../lib/faults/actions.ts'
import { codeOf, defined } from '../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import { recordMeasurement } from '../../lib/trace/records.ts'
import { addClusterFlags, openSelectedCluster } from '../commands/cluster-flags.ts'
import type { Subcommand } from '../subcommand.ts'
import { failoverMsOf, forecastText, type FaultResult, timelineText } from './fault-text.ts'

const electionWaitMs = 3_000

interface FaultFlags extends FaultTargetFlags {
  readonly json?: boolean
  readonly measure: boolean
  readonly powerOff?: boolean
  readonly powerCut?: boolean
  readonly from?: readonly (readonly string[])[]
}

/** The text that reports a completed fault, for each kind of target. */
type DoneTexts = Partial<Record<Acted['kind'], string>> & { readonly other: string }

const powerLost = {
  machine: 'lost power, with its control plane and pods',
  other: 'lost power, with its containers',
}

export function faultCommand(options: Pick<FaultRun, 'action' | 'done'>): Subcommand {
  return {
    define: (command: Command, choose) => {
      addTargets(addClusterFlags(command))
        .option('--json', 'print the result as JSON')
        .option('--no-measure', 'inject the fault without measuring the failover')
        .action((targets: readonly string[]) => {
          const flags = command.opts<FaultFlags>()
          const action = flags.powerCut ? 'power-cut' : flags.powerOff ? 'power-off' : options.action
          const done = isPowerLoss(action) ? powerLost : options.done
          choose((shell) => runFault(shell, { action, done, targets, flags }))
        })
      if (options.action === 'kill')
        command
          .option('--power-off', "end everything on the target's machine or node, and leave it silent")
          .option(
            '--power-cut',
            'the same, and its volumes lose what was not synced (needs up --volume-type disk)',
          )
      if (options.action === 'cut')
        command.option(
          '--from <group>',
          'keep the targets together, and cut them only from these, such as rest or n3,api (repeatable)',
          (group, earlier: FaultFlags['from']) => [...(earlier ?? []), group.split(',')],
        )
    },
  }
}

interface FaultRun {
  readonly action: FaultAction
  readonly done: DoneTexts
  readonly targets: readonly string[]
  readonly flags: FaultFlags
}

/** The processes that a fault will hit, and the nodes whose pods will have to move because of it. */
interface Reach {
  readonly processes: readonly string[]
  readonly nodes: readonly string[]
}

async function runFault(shell: Shell, run: FaultRun): Promise<number> {
  const { action, flags } = run
  const opened = openSelectedCluster(shell, flags)
  const { platform, found } = opened
  const given = [run.targets, ...(flags.from ?? [])].map((group) =>
    givenTargets(found.cluster, group, flags, flags.from && ['rest', 'api']),
  )
  const control = requireControl(platform, found)
  try {
    const before = await statusAfterElection(platform.clock, control, run.targets)
    const groups = given.map((group) => targetsOf(found.cluster, before, action, group))
    const [names = []] = groups
    const reach = reachOf(found.cluster, run, names)
    const isFatal = endsQuorum(before, reach.processes)
    let all: readonly Acted[] = []
    const inject = async (): Promise<FaultResult> => {
      // The store's leader may change while the measurement starts, so the supervisor resolves that role.
      const targets = run.targets.join() === 'leader' && !isPowerLoss(action) ? run.targets : names
      all = flags.from
        ? [await control.partition(groups)]
        : await actOnAll(control, found.cluster, action, targets)
      return { acted: defined(all[0], 'the first target') }
    }
    const isMeasured = flags.measure && before.quorum && !isFatal && groups.length <= 2
    const measured = isMeasured
      ? await measure(shell, opened, { run, reach, before, inject })
      : await inject()
    const outcome = { ...measured, ...(reach.processes.length > 1 && { processes: reach.processes }) }
    const { acted, ...figures } = outcome
    const failoverMs = failoverMsOf(outcome)
    const done = {
      ...run.done,
      partition: `separates ${groups.map((group) => group.join(', ')).join(' | ')}`,
    }
    const hit = all.filter(({ changed }) => changed !== false)
    const headline = (detailOf: (one: Acted) => string | false) => headlineOf(hit, done, detailOf)
    const undo = undoText(action, all, shell.program, nameFlag(found))
    const targets = all.length > 1 ? all.map(actedFields) : undefined
    const print = (fields: object, text: string) =>
      shell.stdout.write(
        flags.json
          ? `${JSON.stringify({ v: 1, ...actedFields(acted), targets, ...fields })}\n`
          : hit.length > 0
            ? text + hit.map(({ name, evidence }) => (evidence ? `   ${name}: ${evidence}\n` : '')).join('')
            : `   ${undo}`,
      )
    for (const { name, changed } of all)
      if (changed === false) shell.stderr.write(` ! nothing changed: ${name} was in that state already\n`)
    if (failoverMs === undefined) {
      const warning =
        isFatal && !flags.from ? ' ! quorum is lost: writes are blocked until a member returns\n' : ''
      const text = headline(({ pid }) => pid !== null && `pid ${pid}`)
      print(figures, `${warning} ✓ ${text} · ${undo}${forecastText(outcome)}`)
      return exitCodes.ok
    }
    publish(opened, outcome)
    const after = await control.status()
    const { leader, quorum, toleratesLosing } = after
    const tolerance = reach.processes.some(isMember) ? `can lose ${toleratesLosing} more · ` : ''
    const text = headline(({ role, term }) => role !== null && `${role}, term ${term}`)
    print(
      { recovered: failoverMs !== null, ...figures, failoverMs, leader, quorum, toleratesLosing },
      `${timelineText(outcome, text, before, after)}${forecastText(outcome)}   ${tolerance}${undo}`,
    )
    return verdict(outcome)
  } finally {
    control.close()
  }
}

/** Gives the dashboard the figure that this command prints. */
function publish({ platform, found }: ReturnType<typeof openSelectedCluster>, outcome: FaultResult): void {
  const { acted, delayed, lost } = outcome
  const failoverMs = failoverMsOf(outcome)
  if (typeof failoverMs !== 'number') return
  recordMeasurement(platform.files, clusterPaths(found.dir).elections, {
    ...{ type: 'measurement', process: 'command', atMs: acted.atMs, fault: `${acted.action} ${acted.name}` },
    ...{ failoverMs, delayed, lost },
  })
}

async function actOnAll(
  control: ControlClient,
  cluster: ClusterFile,
  action: FaultAction,
  targets: readonly string[],
): Promise<readonly Acted[]> {
  const separately = () => actOnEach(control, action, targets)
  const all = cluster.machine
    ? await separately()
    : await control
        .actOnAll(action, targets)
        .catch((error: unknown) => (codeOf(error) === 'E_OPERATION' ? separately() : Promise.reject(error)))
  // Two targets can be on one machine, which must not be reported as both changed and unchanged.
  return all.filter((one) => one.changed || !all.some(({ name, changed }) => changed && name === one.name))
}

/**
 * Applies the action with one request for each target, as several hosts or a supervisor up to 0.7.0 require.
 * If one request is refused, the faults of the other targets are undone.
 */
async function actOnEach(control: ControlClient, action: FaultAction, targets: readonly string[]) {
  const results = await Promise.allSettled(targets.map((target) => control.act(action, target)))
  const all = results.filter((result) => result.status === 'fulfilled').map((result) => result.value)
  const refusal = results.find((result) => result.status === 'rejected')
  if (refusal === undefined) return all
  for (const { name, changed } of all) if (changed) await control.act(undoActions[action], name)
  throw refusal.reason
}

/** @throws CliError */
function reachOf(cluster: ClusterFile, { action, flags }: FaultRun, names: readonly string[]): Reach {
  const layout = wholeLayoutOf(cluster)
  try {
    const { kind } = effectsOfActions[action]
    const targets = names.map((name) =>
      flags.from ? parseTarget(name, layout) : faultTargetOf(layout, kind, name),
    )
    const processes = [...new Set(targets.flatMap((target) => processesOf(layout, target)))]
    // Measure only the store. Whether a partition stops any other work depends on where the API is.
    if (flags.from) return { processes: processes.filter(isMember), nodes: [] }
    const lost = kind === 'isolate' ? targets.map(widened) : targets
    return { processes, nodes: [...new Set(lost.filter((one) => 'node' in one).map((one) => one.node))] }
  } catch (error) {
    return rethrowRefusal(error)
  }
}

function headlineOf(
  all: readonly Acted[],
  done: DoneTexts,
  detailOf: (one: Acted) => string | false,
): string {
  const textOf = ({ kind }: Acted) => done[kind] ?? done.other
  const nameOf = (one: Acted) => (detailOf(one) ? `${one.name} (${detailOf(one)})` : one.name)
  const namesWith = (text: string) => all.filter((one) => textOf(one) === text).map(nameOf)
  return [...new Set(all.map(textOf))].map((text) => `${namesWith(text).join(', ')} ${text}`).join('; ')
}

function undoText(action: FaultAction, all: readonly Acted[], program: string, flag: string): string {
  const names = all.filter(({ kind }) => action !== 'kill' || kind !== 'pod').map(({ name }) => name)
  if (names.length === 0) return 'the kubelet applies its restartPolicy\n'
  const verb = all[0]?.kind === 'partition' ? 'end it' : `bring ${names.length > 1 ? 'them' : 'it'} back`
  return `${verb}:  ${program} ${undoActions[action]} ${names.join(' ')}${flag}\n`
}

async function measure(
  shell: Shell,
  { platform, found }: ReturnType<typeof openSelectedCluster>,
  fault: { run: FaultRun; reach: Reach; before: ClusterStatus; inject: () => Promise<FaultResult> },
): Promise<FaultResult> {
  const { run, reach, before } = fault
  const { measureFault } = await import('../../cluster/observer/faults/measured-fault.ts')
  const { from = [] } = run.flags
  const words = [
    isPowerLoss(run.action) ? `kill --${run.action}` : run.action,
    ...run.targets,
    ...from.map((group) => `--from ${group.join()}`),
  ]
  const unmeasured = `skedia ${words.join(' ')} --no-measure${nameFlag(found)}`
  const carriesWrites = (name: string) => isOfKind(name, 'store', 'apiserver', 'front')
  const inject: WorkMeasurement<FaultResult>['inject'] = reach.processes.some(carriesWrites)
    ? (beforeReadBack) =>
        measureFault(platform, found, {
          inject: async () => (await fault.inject()).acted,
          unmeasured,
          beforeReadBack,
        })
    : fault.inject
  const { kinds, nodes } = workOf(before, reach)
  // A worker has no credentials for a measurement.
  if (isWorker(found.cluster) || kinds.length + nodes.length === 0) return inject()
  const { measureMove, measureWork } = await import('../../cluster/observer/faults/measured-work.ts')
  const interrupt = new AbortController()
  const interrupted = new CliError({
    code: 'E_OPERATION',
    message: 'the measurement was interrupted',
    fixes: [{ command: 'skedia status' }],
    exitCode: exitCodes.interrupted,
  })
  // A signal aborts the measurement instead of ending the process, so the probe can delete its namespace.
  const undos = (['SIGINT', 'SIGTERM'] as const).map((signal) =>
    shell.onSignal(signal, () => interrupt.abort(interrupted)),
  )
  const options: WorkMeasurement<FaultResult> = {
    inject,
    signal: interrupt.signal,
    onWarning: (text) => shell.stderr.write(` ! ${text}\n`),
  }
  const work = kinds.length > 0 ? () => measureWork(platform, found, kinds, options) : inject
  const nodeNames = nodes.map((node) => nodeNameOfId(found.cluster, node))
  const measuring =
    nodes.length > 0 ? measureMove(platform, found, nodeNames, { ...options, inject: work }) : work()
  return measuring.finally(() => {
    for (const undo of undos) undo()
    interrupt.signal.throwIfAborted()
  })
}

/**
 * Returns the kinds of work to measure: those that the fault interrupts and that another process can take
 * over. Nothing is measured unless an apiserver and a controller-manager survive, because the probe needs
 * both to run and to delete its namespace.
 */
function workOf({ processes }: ClusterStatus, reach: Reach) {
  const working = processes.filter(({ ready }) => ready)
  const rowsOf = (kind: string, isHit: boolean) =>
    working.filter((row) => row.kind === kind && reach.processes.includes(row.name) === isHit)
  const isServed = (kind: string) =>
    working.some((row) => row.kind === kind && row.leading !== false) && rowsOf(kind, false).length > 0
  const isHit = (kind: string) => rowsOf(kind, true).some(({ leading }) => leading !== false)
  if (!isServed('apiserver') || !isServed('controller-manager')) return { kinds: [], nodes: [] }
  const componentOf = (kind: ProgressKind) =>
    kind === 'scale' ? 'controller-manager' : kind === 'bind' ? 'scheduler' : 'apiserver'
  return {
    kinds: progressKinds.filter(
      (kind) => isServed(componentOf(kind)) && (isHit('apiserver') || isHit(componentOf(kind))),
    ),
    nodes: isServed('kubelet') && isHit('kubelet') ? reach.nodes : [],
  }
}

/** Reads the status once the store has a leader, and each targeted role has exactly one, or at a deadline. */
async function statusAfterElection(
  clock: Clock,
  control: ControlClient,
  targets: readonly string[],
): Promise<ClusterStatus> {
  const deadlineMs = clock.monotonicMs() + electionWaitMs
  for (;;) {
    const status = await control.status()
    const running = status.members.filter(({ pid, role, cut }) => pid !== null && role !== 'paused' && !cut)
    const isElecting = !status.quorum && 2 * running.length > status.members.length
    const isChanging = ['scheduler', 'controller-manager'].some((role) => {
      const replicas = status.processes.filter(({ kind, ready }) => kind === role && ready)
      return (
        targets.includes(role) &&
        replicas.length > 0 &&
        replicas.filter(({ leading }) => leading).length !== 1
      )
    })
    if (!(isElecting || isChanging) || clock.monotonicMs() > deadlineMs) return status
    await sleep(clock, 50)
  }
}

/** Without a quorum there is no failover to measure. */
function endsQuorum({ quorum, members }: ClusterStatus, hit: readonly string[]): boolean {
  const voters = members.filter(({ role }) => role !== 'learner')
  return (
    quorum && 2 * voters.filter(({ name, healthy }) => healthy && !hit.includes(name)).length <= voters.length
  )
}

function actedFields(acted: Acted) {
  const { action, name, kind, pid, role, term, changed, evidence } = acted
  return { type: action, name, kind, pid, role, term, changed, evidence }
}

function verdict({ acted, lost = 0, duplicated = 0, recovered = true }: FaultResult): number {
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
