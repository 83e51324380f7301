/** Refuses membership changes that would endanger the quorum, and names the safe step. Pure. */
import { CliError, type ErrorCode, type Fix } from '../messages/cli-error.ts'
import { membersMax } from '../definition/cluster-plan.ts'
import type { ClusterStatus, MemberRow } from '../supervisor/cluster-status.ts'

interface StoreState {
  readonly store: ClusterStatus['store']
  readonly quorum: boolean
  readonly members: readonly Pick<MemberRow, 'name' | 'role' | 'healthy'>[]
}

/** @throws CliError */
export function checkMemberChange(
  status: StoreState,
  change: 'add' | 'remove' | 'replace',
  name: string,
): void {
  const refusal = (found: string, fixes: readonly Fix[], code: ErrorCode = 'E_OPERATION') =>
    new CliError({ code, message: `cannot ${change} member ${name}`, found, fixes })
  if (status.store === 'etcd')
    throw refusal('the store is an external etcd', [{ command: 'etcdctl member --help' }])
  const others = status.members.filter((row) => row.name !== name)
  const target = status.members.find((row) => row.name === name)
  if (change !== 'add' && target === undefined)
    throw refusal(
      `the members are ${others.map((row) => row.name).join(' ')}`,
      [{ command: 'skedia member list' }],
      'E_NO_PROCESS',
    )
  if (!status.quorum)
    throw refusal(
      'the store has no quorum',
      [
        { command: 'skedia status', why: 'shows how to bring members back' },
        { command: 'skedia recover', why: 'if a majority is permanently lost' },
      ],
      'E_NO_QUORUM',
    )
  if (others.every(({ role }) => role === 'learner'))
    throw refusal('it is the only voting member', [
      { command: 'skedia member add', why: 'add another one first' },
    ])
  if (change === 'add' && others.length >= membersMax)
    throw refusal(`a cluster has at most ${membersMax} members`, [{ command: 'skedia member list' }])
  const unhealthy = others.find((row) => !row.healthy)
  // Removing an unhealthy member never reduces fault tolerance.
  if (unhealthy && (change === 'add' || target?.healthy))
    throw refusal(
      `${unhealthy.name} is unhealthy (${unhealthy.role}), so the change would endanger the quorum`,
      [
        { command: `skedia start ${unhealthy.name}`, why: 'if it is only stopped' },
        {
          command: `skedia member ${unhealthy.role === 'unreachable' ? 'remove' : 'replace'} ${unhealthy.name}`,
          why: 'if it is lost',
        },
      ],
    )
}
