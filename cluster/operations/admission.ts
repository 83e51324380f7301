/** Turns a command into a change, or refuses it before anything has happened. */
import { type MachineRole, processNumberOf, numbersOfKind } from '../definition/cluster-file.ts'
import { affecting, obstaclesIn, requireNoObstacle } from './obstacles.ts'
import { firstUnused, nodesMax } from '../definition/cluster-plan.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { newAsidePath } from '../state/store/member-data.ts'
import { requireSafe } from './changes/member-safety.ts'
import { type ChangeIntent, isChange, intentTitleOf } from '../state/directory/intent.ts'
import { type JournalEntry, newEntry } from '../state/directory/journal.ts'
import type { ManagedCluster } from './managed-cluster.ts'
import type { OperationRequest } from '../supervisor/operation-requests.ts'
import { nodeIdOf } from '../definition/node-identity.ts'
import { admitReset } from './reset/reset.ts'

export interface ChangeRequest {
  readonly operation: Exclude<OperationRequest['operation'], 'recover' | 'rotate'>
  readonly target: string
  readonly isForced: boolean
}

/**
 * Returns the journal entry for a requested change. If the same change is still unfinished, its existing
 * entry is returned.
 * @throws CliError
 */
export async function admit(
  managed: ManagedCluster,
  request: ChangeRequest,
): Promise<JournalEntry<ChangeIntent>> {
  const { operation, isForced } = translateForMachines(managed, request)
  if (['reset', 'node add', 'node remove'].includes(operation)) await requireMajority(managed, operation)
  if (operation === 'reset') return newEntry(await admitReset(managed, request.target))
  const target = nodeIdOf(managed.cluster, nodeAt(managed, request.target))
  for (const { intent, ...progress } of managed.journal.entries()) {
    if (!isChange(intent) || intent.kind !== operation || !progress.isCommitted) continue
    const names = intent.kind === 'machine remove' ? namesOf(intent.machine) : [intent.name]
    if (operation.endsWith('add') || names.includes(target)) return { intent, ...progress }
  }
  if (operation === 'machine remove') return newEntry(await machineRemoval(managed, target, isForced))
  if (operation === 'node add') return newEntry(nodeAddition(managed))
  if (operation === 'node remove') return newEntry(await nodeRemoval(managed, target, isForced))
  return newEntry(await memberChange(managed, operation, target))
}

/**
 * Translates the request for a cluster with machines, where a member or a node is added and removed only
 * together with its machine.
 */
function translateForMachines({ cluster }: ManagedCluster, request: ChangeRequest): ChangeRequest {
  const { operation } = request
  if (cluster.shape.hasMachines && operation === 'machine remove')
    return { ...request, operation: 'node remove' }
  if (cluster.machine === undefined || ['member replace', 'reset'].includes(operation)) return request
  if (operation.endsWith('remove')) return { ...request, operation: 'machine remove' }
  const role: MachineRole = operation === 'member add' ? 'control-plane' : 'worker'
  throw new CliError({
    code: 'E_OPERATION',
    message: 'this cluster grows by joining machines',
    fixes: [{ command: `skedia token --role ${role}`, why: 'print the command for the new machine' }],
  })
}

/** A local machine can be named by its address, like a joined one. Any other text is returned unchanged. */
function nodeAt({ cluster }: ManagedCluster, target: string): string {
  return (
    (cluster.shape.hasMachines && cluster.network?.nodes.find(({ address }) => address === target)?.node) ||
    target
  )
}

/** A local machine's member and node depend on each other, so only one changes at a time. @throws CliError */
function requireNoRivalChange({ cluster, journal }: ManagedCluster, name: string): void {
  for (const { intent } of cluster.shape.hasMachines ? journal.entries() : [])
    if ('name' in intent && intent.name !== name && processNumberOf(intent.name) === processNumberOf(name))
      throw new CliError({
        code: 'E_OPERATION',
        message: `cannot change ${name}`,
        found: `${intentTitleOf(intent)} has not finished on the same machine`,
        fixes: [{ command: 'skedia status', why: 'shows what it waits for' }],
      })
}

/** An operation waits for an election, but not for a majority that has failed. @throws CliError */
async function requireMajority({ cluster, supervisor }: ManagedCluster, operation: string): Promise<void> {
  const status = await supervisor.status()
  const members = status.members.map(({ name }) => name)
  const obstacles = affecting(obstaclesIn(cluster, status), members)
  const lost = members.filter((name) => affecting(obstacles, [name]).length > 0)
  if (!status.quorum && 2 * lost.length >= members.length)
    requireNoObstacle(`cannot run skedia ${operation} without a quorum`, obstacles)
}

/** The pods of a node that is off, frozen or cut off cannot be drained. */
async function isLost({ supervisor }: ManagedCluster, node: string): Promise<boolean> {
  return (await supervisor.observeAll()).some(({ view, hasHostFault }) => view.name === node && hasHostFault)
}

async function memberChange(
  managed: ManagedCluster,
  kind: 'member add' | 'member remove' | 'member replace',
  target: string,
): Promise<ChangeIntent> {
  const { cluster } = managed
  const status = await managed.supervisor.status()
  const joining = cluster.membership?.joining
  const change = ({ 'member add': 'add', 'member remove': 'remove', 'member replace': 'replace' } as const)[
    kind
  ]
  const name = change === 'add' ? (joining ?? `m${firstUnused(numbersOfKind(cluster, 'store'))}`) : target
  const names = status.members.map((row) => row.name)
  if (change !== 'add' && cluster.etcd === undefined && !names.includes(name))
    throw new CliError({
      code: 'E_NO_PROCESS',
      message: `cannot ${change} member ${name}`,
      found: `the members are ${names.join(' ')}`,
      fixes: [{ command: 'skedia member list' }],
    })
  requireNoRivalChange(managed, name)
  // Refuse if a fault of the machine, or a partition of the member that is being replaced, would also affect
  // the new member.
  const own = affecting(
    obstaclesIn(cluster, status),
    change === 'add' && cluster.shape.hasMachines ? [`n${processNumberOf(name)}`] : [name],
  )
  if (change !== 'remove')
    requireNoObstacle(
      `cannot start a new member ${name}`,
      own.filter(({ isShared }) => isShared),
    )
  await requireSafe(managed.platform.clock, () => managed.supervisor.status(), { change, name })
  if (change === 'replace' && (joining ?? name) !== name)
    throw new CliError({
      code: 'E_OPERATION',
      message: `cannot replace member ${name}`,
      found: `${joining} has not finished joining`,
      fixes: [
        { command: 'skedia status' },
        { command: `skedia member remove ${joining}`, why: 'if it cannot join' },
      ],
    })
  return { kind, name, aside: newAsidePath(managed) }
}

async function machineRemoval(
  managed: ManagedCluster,
  target: string,
  isForced: boolean,
): Promise<ChangeIntent> {
  const { cluster } = managed
  const machine = cluster.registry?.machines.find((one) => namesOf(one).includes(target))
  if (machine === undefined)
    throw new CliError({
      code: 'E_NO_PROCESS',
      message: `the cluster has no machine ${target}`,
      fixes: [{ command: 'skedia machine list' }],
    })
  if (machine.number === cluster.machine?.number)
    throw new CliError({
      code: 'E_OPERATION',
      message: 'a machine cannot remove itself',
      found: 'run the command on another control-plane machine',
    })
  if (machine.role === 'control-plane' && cluster.etcd === undefined) {
    const name = `m${machine.number}`
    await requireSafe(managed.platform.clock, () => managed.supervisor.status(), { change: 'remove', name })
  }
  return {
    kind: 'machine remove',
    machine,
    isForced: isForced || (await isLost(managed, `n${machine.number}`)),
  }
}

function namesOf({
  address,
  number,
}: {
  readonly address: string
  readonly number: number
}): readonly string[] {
  return [address, `m${number}`, `n${number}`]
}

function nodeAddition({ cluster }: ManagedCluster): ChangeIntent {
  const numbers = numbersOfKind(cluster, 'proxy')
  if (numbers.length < nodesMax) return { kind: 'node add', name: `n${firstUnused(numbers)}` }
  throw new CliError({
    code: 'E_OPERATION',
    message: 'cannot add a node',
    found: `one machine runs at most ${nodesMax}`,
  })
}

async function nodeRemoval(managed: ManagedCluster, name: string, isForced: boolean): Promise<ChangeIntent> {
  const { cluster } = managed
  const member = `m${processNumberOf(name)}`
  const hasMember = cluster.shape.hasMachines && cluster.processes.some((spec) => spec.name === member)
  if (!cluster.processes.some(({ node }) => node === name))
    throw new CliError({
      code: 'E_NO_PROCESS',
      message: `this machine has no node "${name}"`,
      fixes: [{ command: 'skedia status' }],
    })
  // A rootless node has no cgroups of its own, so its containers cannot be killed without those of the other
  // nodes.
  if (cluster.runtime.rootless)
    throw new CliError({
      code: 'E_OPERATION',
      message: 'a rootless cluster cannot remove a node while it runs',
      fixes: [
        ...(hasMember ? [{ command: `skedia member remove ${member}`, why: 'make it a worker' }] : []),
        { command: 'skedia down' },
        { command: `skedia up --nodes ${cluster.shape.nodes - 1}`, why: 'drop the last node' },
      ],
    })
  requireNoRivalChange(managed, name)
  const removal = { kind: 'node remove', name, isForced: isForced || (await isLost(managed, name)) } as const
  if (!hasMember) return removal
  await requireSafe(managed.platform.clock, () => managed.supervisor.status(), {
    change: 'remove',
    name: member,
  })
  return { ...removal, aside: newAsidePath(managed) }
}
