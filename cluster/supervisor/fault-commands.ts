/** Carries out `kill`, `start`, `heal` and the like: resolves roles, and acts here or on another machine. */
import { CliError } from '../../lib/component/cli-error.ts'
import type { ProcessAction } from '../../lib/faults/actions.ts'
import * as commands from '../../lib/faults/active/commands.ts'
import { type FaultTarget, isMember, parseTarget, processesOf } from '../../lib/faults/active/fault-target.ts'
import type { GroupNames } from '../../lib/faults/active/partition.ts'
import { isRole } from '../../lib/faults/targets.ts'
import { defined } from '../../lib/platform/assert.ts'
import { type ProcessKind, processNamed } from '../definition/cluster-file.ts'
import { removedError } from '../definition/machine-list.ts'
import type { ClusterStatus } from './cluster-status.ts'
import { rethrowRefusal, targetsOf } from './roles.ts'
import type { Supervisor } from './supervisor.ts'

/** The result of an action. */
export interface Acted {
  readonly action: ProcessAction
  readonly name: string
  readonly kind: ProcessKind | FaultTarget['kind'] | 'cluster'
  /** False if the target was in that state already. Absent before release 0.7.0. */
  readonly changed?: boolean
  /** Wall time just before the action. */
  readonly atMs: number
  /** `pid`, `role` and `term` describe the process before the action. */
  readonly pid: number | null
  readonly role: string | null
  readonly term: number | null
  /** The observed effect of a new fault. */
  readonly evidence?: string | undefined
  /** Describes each fault that the action has ended. */
  readonly ended?: readonly string[] | undefined
}

/** `target` is as for `targetsOf`. `heal` also takes `all`. @throws CliError */
export async function runFaultCommand(
  supervisor: Supervisor,
  action: ProcessAction,
  target: string,
): Promise<Acted> {
  return defined((await actOnAll(supervisor, action, [target]))[0], target)
}

/** Acts on several targets, and on those of this host at the same instant. @throws CliError */
export async function actOnAll(
  supervisor: Supervisor,
  action: ProcessAction,
  targets: readonly string[],
): Promise<readonly Acted[]> {
  const needsStatus = targets.some((target) => isRole(target) || isMember(target))
  const status = needsStatus ? await supervisor.status(await supervisor.observeAll()) : undefined
  const names = targetsOf(supervisor.cluster, status, action, targets)
  const forwarded = names.map((name) => {
    const target = parseTarget(name)
    const owner = supervisor.remoteOwnerOf('node' in target ? target.node : name)
    return owner && supervisor.remote?.forward<Acted>(owner, '/act', { action, target: name })
  })
  const local = names.filter((_, at) => !forwarded[at])
  const own = actHere(supervisor, action, local, status).catch(rethrowRefusal)
  return (await Promise.all([own, ...forwarded.filter((one) => one !== undefined)])).flat()
}

/** The groups must contain names, and not roles such as `leader`. @throws CliError */
export async function runPartitionCommand(
  { platform, faults }: Supervisor,
  groups: GroupNames,
): Promise<Acted> {
  const atMs = platform.clock.wallMs()
  const name = await commands.beginPartition(faults, groups).catch(rethrowRefusal)
  platform.log.info(`${name} begins, as requested`, { groups: JSON.stringify(groups) })
  return { action: 'cut', name, kind: 'partition', changed: true, atMs, pid: null, role: null, term: null }
}

async function actHere(
  supervisor: Supervisor,
  action: ProcessAction,
  names: readonly string[],
  status?: ClusterStatus,
): Promise<readonly Acted[]> {
  const { platform, faults, cluster } = supervisor
  const { layout } = faults
  const views = supervisor.views()
  const base = { action, atMs: platform.clock.wallMs(), pid: null, role: null, term: null }
  if (action === 'heal' && names.includes('all')) {
    for (const name of faults.wanted().processes.keys()) requireStartable(supervisor, name)
    const ended = (await faults.end(() => true)).map(commands.describeActive)
    return [{ ...base, name: 'all', kind: 'cluster', changed: ended.length > 0, ended }]
  }
  const targets = names.map((name) => parseTarget(name, layout))
  for (const { kind, name } of targets) if (kind === 'process') processNamed(cluster, name)
  if (action === 'start')
    for (const name of targets.flatMap((one) => processesOf(layout, one))) requireStartable(supervisor, name)
  const results = await commands.applyAction(faults, action, names)
  // A process without a fault may be in its restart backoff, which `start` skips.
  if (action === 'start') await supervisor.start(({ name }) => names.includes(name))
  return results.map(({ name, kind, atMs = base.atMs, evidence, ...result }): Acted => {
    const view = views.find((one) => one.name === name)
    const { pid = null, phase = 'running' } = view ?? {}
    platform.log.info(`${action} ${name}, as requested`, { pid })
    const changed = result.changed || (action === 'start' && phase !== 'running')
    const ended = result.ended?.map(commands.describeActive)
    const acted = { ...base, name, kind, changed, atMs, evidence, ended }
    if (kind === 'machine' || view === undefined) return acted
    const { role = null, term = null } = status?.members.find((row) => row.name === name) ?? {}
    return { ...acted, kind: processNamed(cluster, name).kind, pid, role, term }
  })
}

/** @throws CliError */
function requireStartable(supervisor: Supervisor, name: string): void {
  if (supervisor.cluster.isRemoved) throw removedError(supervisor.cluster)
  if (supervisor.isHeldByRecovery(name))
    throw new CliError({
      code: 'E_OPERATION',
      message: `cannot start ${name}`,
      found: 'a recovery is replacing the store',
      fixes: [{ command: 'skedia status' }],
    })
}
