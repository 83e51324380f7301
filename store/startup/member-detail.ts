/** The `detail` in a store member's `/status`. */
import type { RaftActivity } from '../../raft/index.ts'
import type { MemberStatus } from '../client/index.ts'
import type { StoreMember } from '../index.ts'
import type { PeerProbes, PeerSilences } from './peer-probes.ts'

export type MemberDetail = MemberStatus & {
  readonly activity?: RaftActivity
  readonly voterCount?: number
  /** The voters' names. Undefined while a voter has not published its name, and before release 0.4.0. */
  readonly voters?: readonly string[] | undefined
  /** On a leader, the ids of the peers that are not in the state `replicate`. Undefined before 0.6.0. */
  readonly behind?: readonly string[] | undefined
  /** The voters that do not answer this member's probes. Undefined on a leader, and before 0.7.0. */
  readonly silentPeers?: PeerSilences | undefined
}

export function detailOf(member: StoreMember, probes?: PeerProbes): MemberDetail {
  const { raft, machine } = member.inspect
  const { confState, progress } = raft.status()
  const names = confState.voters.map((id) => machine.state.members.get(id)?.name ?? '')
  return {
    ...member.status(),
    activity: raft.activity(),
    voterCount: names.length,
    behind: progress.filter(({ state }) => state !== 'replicate').map(({ id }) => id),
    voters: names.includes('') ? undefined : names,
    silentPeers: probes?.poll(),
  }
}
