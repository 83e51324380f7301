/** Resolves the target of a fault: a process, or a role that stands for its current leader. Pure. */
import { CliError } from '../messages/cli-error.ts'
import type { ClusterStatus } from '../supervisor/cluster-status.ts'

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
  const replicas =
    target === 'leader'
      ? status.members.map(({ name, role, cut }) => ({
          name,
          state: role,
          cut,
          leading: name === status.leader,
        }))
      : status.processes.filter(({ kind }) => kind === target)
  const chosen =
    replicas.find(
      ({ state, cut }) =>
        (action === 'heal' && cut) ||
        (action === 'start' && state === 'down') ||
        (action === 'resume' && state === 'paused'),
    ) ?? replicas.find(({ leading }) => leading)
  if (chosen) return chosen.name
  throw new CliError({
    code: 'E_NO_LEADER',
    message,
    found: `there is no leader: ${replicas.map(({ name, state }) => `${name} ${state}`).join(', ')}`,
    fixes: [{ command: 'skedia status' }],
  })
}
