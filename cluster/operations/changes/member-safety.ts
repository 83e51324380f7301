/** Refuses membership changes that would endanger the quorum, and names the safe step. */
import { type Clock, sleep } from '../../../lib/platform/clock.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { lostMachineFix } from '../obstacles.ts'
import { CliError, type ErrorCode, type Fix } from '../../../lib/component/cli-error.ts'
import { membersMax } from '../../definition/cluster-plan.ts'
import type { ClusterStatus, MemberRow } from '../../supervisor/cluster-status.ts'

type StoreState = Pick<ClusterStatus, 'store' | 'quorum' | 'members' | 'machines' | 'faults'>

type MemberChange = 'add' | 'remove' | 'replace'

/** Three heartbeats between machines. */
const settleMs = 3_000
const pollMs = 100

/**
 * Just after an election, the reports of other machines are of the previous term, and make healthy members
 * look unhealthy. So a refusal waits, for a limited time, until the terms agree. @throws CliError
 */
export async function requireSafe(
  clock: Clock,
  observe: () => Promise<StoreState>,
  { change, name }: { readonly change: MemberChange; readonly name: string },
): Promise<void> {
  for (const endMs = clock.monotonicMs() + settleMs; ; await sleep(clock, pollMs)) {
    const status = await observe()
    const refusal = memberChangeRefusal(status, change, name)
    if (refusal === undefined) return
    const terms = new Set(status.members.map(({ term }) => term).filter(isDefined))
    if (terms.size < 2 || clock.monotonicMs() >= endMs) throw refusal
  }
}

/** Undefined if the change is safe now. */
export function memberChangeRefusal(
  status: StoreState,
  change: MemberChange,
  name: string,
): CliError | undefined {
  const refusal = (found: string, fixes: readonly Fix[], code: ErrorCode = 'E_OPERATION') =>
    new CliError({ code, message: `cannot ${change} member ${name}`, found, fixes })
  if (status.store === 'etcd')
    return refusal('the store is an external etcd', [{ command: 'etcdctl member --help' }])
  const others = status.members.filter((row) => row.name !== name)
  const target = status.members.find((row) => row.name === name)
  if (target?.role === 'forked')
    return refusal(
      'its history has forked: it may have the only copy of acknowledged writes, and watchers may have cached them',
      [{ command: 'skedia status', why: 'shows how to keep either history' }],
    )
  if (!status.quorum)
    return refusal(
      'the store has no quorum',
      quorumFixes(status, change === 'remove' ? target : undefined),
      'E_NO_QUORUM',
    )
  if (others.every(({ role }) => role === 'learner'))
    return refusal('it is the only voting member', [
      { command: 'skedia member add', why: 'add another one first' },
    ])
  if (change === 'add' && others.length >= membersMax)
    return refusal(`a cluster has at most ${membersMax} members`, [{ command: 'skedia member list' }])
  const unhealthy = others.find((row) => !row.healthy)
  // Removing an unhealthy member never reduces fault tolerance.
  if (unhealthy === undefined || (change !== 'add' && !target?.healthy)) return undefined
  return refusal(
    `${unhealthy.name} is unhealthy (${unhealthy.role}), so the change would endanger the quorum`,
    [
      ...(unhealthy.dataLost ? [] : [revivalOf(status, unhealthy)]),
      {
        command: `skedia member ${unhealthy.role === 'unreachable' ? 'remove' : 'replace'} ${unhealthy.name}`,
        why: 'if it is permanently lost',
      },
    ],
  )
}

function revivalOf({ machines, faults }: StoreState, { name, role, cut }: MemberRow): Fix {
  const machine = machines?.find(({ processes }) => processes?.includes(name))
  if (role === 'unreachable' && machine) return lostMachineFix(machine.address)
  const partition = faults?.find(({ groups }) => groups)?.target
  if (role === 'down' || role === 'paused' || !(cut || partition))
    return { command: `skedia start ${name}`, why: 'if it is only stopped' }
  return { command: `skedia heal ${cut ? name : partition}` }
}

/**
 * Returns the advice for a change that is refused for lack of a quorum. Unreachable machines may have a
 * quorum of their own, so `skedia status` never advises a recovery while any machine is unreachable. A
 * request to remove such a machine tells us that the user considers it lost.
 */
function quorumFixes({ members, machines = [] }: StoreState, removed: MemberRow | undefined): readonly Fix[] {
  const status = { command: 'skedia status', why: 'shows how to bring members back' }
  const reachable = members.filter(({ role, dataLost }) => role !== 'unreachable' && !dataLost)
  const voting = reachable.filter(({ role }) => role !== 'learner')
  const isHopeless =
    reachable.every(({ term }) => term !== null) &&
    2 * voting.length <= members.length - (reachable.length - voting.length)
  if (removed?.role !== 'unreachable' || !isHopeless) return [status]
  const lost = machines.filter(({ role, state }) => role === 'control-plane' && state === 'unreachable')
  const subject = `${lost.map(({ address }) => address).join(' and ')} ${lost.length > 1 ? 'are' : 'is'}`
  return [status, { command: 'skedia recover', why: `only if ${subject} permanently lost` }]
}
