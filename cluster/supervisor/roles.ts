/** Resolves the target of a fault: a process, or a role that stands for its current leader. Pure. */
import { CliError } from '../../component/cli-error.ts'
import type { ClusterStatus } from './cluster-status.ts'

/** The roles that commands accept. */
export function isRole(target: string): boolean {
  return target === 'leader' || target === 'scheduler' || target === 'controller-manager'
}

/** For an action that undoes a fault, a role means the replica that has the fault. @throws CliError */
export function resolveTarget(status: ClusterStatus, action: string, target: string): string {
  if (!isRole(target)) return target
  const message = `cannot ${action} the ${target}`
  if (target === 'leader' && status.store === 'etcd')
    throw new CliError({
      code: 'E_NO_PROCESS',
      message,
      found: `the store is an external etcd (leader: ${status.leader ?? 'none'})`,
      fixes: [{ command: 'skedia status', why: 'show its members' }],
    })
  const members = status.members.map(({ name, role, cut }) => ({ name, state: role, cut }))
  const replicas = target === 'leader' ? members : status.processes.filter(({ kind }) => kind === target)
  const faulty = replicas.find(
    ({ state, cut }) => ({ heal: cut, start: state === 'down', resume: state === 'paused' })[action],
  )
  const chosen = faulty?.name ?? holdersOf(status, target)[0]
  if (chosen) return chosen
  throw new CliError({
    code: 'E_NO_LEADER',
    message,
    found: `there is no leader: ${replicas.map(({ name, state }) => `${name} ${state}`).join(', ')}`,
    fixes: [{ command: 'skedia status' }],
  })
}

/** The processes that have one of the `roles` of `faults/fault.ts`. */
export function holdersOf({ members, processes, leader }: ClusterStatus, role: string): readonly string[] {
  const followers = members.filter(({ name }) => name !== leader)
  const holders = {
    leader: members.filter(({ name }) => name === leader),
    follower: followers.slice(0, 1),
    'other-follower': followers.slice(1, 2),
    members,
    'lease-holders': processes.filter(({ leading }) => leading),
  }[role]
  const replicas = processes.filter(({ kind, leading }) => role === (leading ? kind : `standby-${kind}`))
  return (holders ?? replicas.slice(0, 1)).map(({ name }) => name)
}
