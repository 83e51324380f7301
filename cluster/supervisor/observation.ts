/** The state of one process: as the supervisor sees it, and as its health endpoint reports it. */
import type { RaftActivity } from '../../raft/index.ts'
import type { MemberStatus } from '../../store/client/index.ts'
import type { StoreMember } from '../../store/index.ts'
import type { HealthStatus } from '../../component/health-server.ts'
import type { ProcessView } from '../host/supervised-process.ts'

export interface Observation {
  readonly view: ProcessView
  /** Undefined if it did not respond. */
  readonly health: HealthStatus | undefined
  readonly isCut: boolean
  /** It runs on another machine, which sends no heartbeats. */
  readonly isUnreachable?: boolean
  /** Of a member: whether its directory has data. Undefined if it need not have any yet. */
  readonly hasData?: boolean | undefined
  /** Of a member: it has not been seen to vote yet. */
  readonly isJoining?: boolean | undefined
  /** Its machine is short of CPU, so silence does not show a failure. */
  readonly isStarved?: boolean | undefined
  /** The last error in its log, while it is not working. */
  readonly lastError?: string | undefined
}

/** The `detail` in a store member's `/status`. */
export type MemberDetail = MemberStatus & {
  readonly activity?: RaftActivity
  readonly voterCount?: number
  /** Undefined while a voter has not published its name, and before release 0.4.0. */
  readonly voters?: readonly string[] | undefined
  /**
   * Of a leader: the ids of the members that cannot take its newest entries. Undefined before release 0.6.0.
   */
  readonly behind?: readonly string[] | undefined
}

export function detailOf(member: StoreMember): MemberDetail {
  const { raft, machine } = member.inspect
  const { confState, progress } = raft.status()
  const names = confState.voters.map((id) => machine.state.members.get(id)?.name ?? '')
  return {
    ...member.status(),
    activity: raft.activity(),
    voterCount: names.length,
    behind: progress.flatMap(({ id, state }) => (state === 'replicate' ? [] : id)),
    voters: names.includes('') ? undefined : names,
  }
}

/** Undefined unless the process is a store member that responded. */
export function memberStatusOf(one: Observation): MemberDetail | undefined {
  const detail = one.health?.detail
  return isMemberStatus(detail) ? detail : undefined
}

function isMemberStatus(value: unknown): value is MemberStatus {
  return (
    typeof value === 'object' &&
    value !== null &&
    'role' in value &&
    'commitIndex' in value &&
    'term' in value
  )
}

/** Whether it can do its job. One that was just cut off may not know better yet. */
export function isWorking({ health, isCut }: Observation): boolean {
  return health?.ready === true && !isCut
}

export function isStalled({ health }: Observation): boolean {
  return health?.problems?.some(({ code }) => code === 'process-stalled') ?? false
}
