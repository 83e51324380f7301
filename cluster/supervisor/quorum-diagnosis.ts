/**
 * Explains a missing quorum. `skedia recover` discards writes if the quorum still exists somewhere, so the
 * verdict `lost` needs proof: every member that does not respond is known to have lost its data. Pure.
 */
import { isDefined } from '../../lib/platform/narrowing.ts'
import { memberStatusOf, type ProcessObservation } from './observation.ts'

export interface QuorumDiagnosis {
  /**
   * `missing`: a member that may have data is stopped, partitioned or on an unreachable machine. `electing`:
   * a majority runs, or did a moment ago. `lost`: only a minority has data. `empty`: no member has.
   */
  readonly verdict: 'missing' | 'electing' | 'lost' | 'empty'
  readonly voters: readonly string[]
  readonly majority: number
  /** The number of voters that respond and are not isolated. */
  readonly responding: number
  readonly missing: readonly ProcessObservation[]
}

export function diagnoseQuorum(members: readonly ProcessObservation[]): QuorumDiagnosis {
  const voters = votersAmong(members)
  const majority = Math.floor(voters.length / 2) + 1
  const up = members.filter((one) => memberStatusOf(one) && !one.isCut && !isForked(one))
  const responding = up.filter(({ view }) => voters.includes(view.name)).length
  // A member that is yet to join has no data, and needs a quorum to get any.
  const canHelp = (one: ProcessObservation) =>
    !lossOf(one) && !isForked(one) && (one.hasData !== false || voters.includes(one.view.name))
  const missing = members.filter((one) => !up.includes(one) && canHelp(one))
  const hasData =
    members.some(isForked) || up.some((one) => (memberStatusOf(one)?.activity?.lastIndex ?? 1) > 0)
  // Reports from other machines are slightly out of date. A voter that names a leader is still evidence of a
  // quorum, because a voter soon forgets a leader that has none.
  const hasLeader = up.some((one) => memberStatusOf(one)?.leaderId && !memberStatusOf(one)?.isLearner)
  const verdict =
    responding >= majority || (hasLeader && missing.length === 0)
      ? 'electing'
      : missing.length > 0
        ? 'missing'
        : hasData
          ? 'lost'
          : 'empty'
  return { verdict, voters, majority, responding, missing }
}

/** The voters, according to the member that has applied the most entries. */
export function votersAmong(members: readonly ProcessObservation[]): readonly string[] {
  const statuses = members.map((one) => memberStatusOf(one)).filter(isDefined)
  const [newest] = statuses.toSorted((one, other) => other.appliedIndex - one.appliedIndex)
  return (
    newest?.voters ?? members.filter((one) => !memberStatusOf(one)?.isLearner).map(({ view }) => view.name)
  )
}

/**
 * Why a member that does not respond can never serve again from its data directory. Undefined if no such
 * reason is known.
 */
export function lossOf(one: ProcessObservation): 'wiped' | 'removed' | 'corrupt' | undefined {
  if (one.isUnreachable || memberStatusOf(one)) return undefined
  const code = errorCodeOf(one)
  if (one.hasData === false && (!one.isJoining || code === 'E_JOIN_ID_USED')) return 'wiped'
  if (code === 'E_MEMBER_REMOVED') return 'removed'
  // The codes of the WAL, the database and the identity file.
  return ['E_WAL_CORRUPT', 'corrupt', 'damaged'].includes(code) ? 'corrupt' : undefined
}

/** Whether the other members refuse this one as a peer. */
export function isRefused(one: ProcessObservation): boolean {
  return ['E_RAFT_OTHER_STORE', 'E_JOIN', 'E_JOIN_ID_USED'].includes(errorCodeOf(one))
}

function errorCodeOf(one: ProcessObservation): string {
  return isHeldDown(one) ? '' : (one.lastErrorCode ?? '')
}

/**
 * Whether a member has halted because its history differs from a leader's. It responds, but never votes
 * again.
 */
export function isForked(one: ProcessObservation): boolean {
  return memberStatusOf(one)?.forkIndex !== undefined
}

/** Whether a member's data is known to differ from that of others, through a fork or otherwise. */
export function isDiverged(one: ProcessObservation): boolean {
  const status = memberStatusOf(one)
  return status?.alarms?.includes(`corrupt ${status.id}`) ?? false
}

/** Whether the user stopped, paused or isolated the process. Errors in its log are then out of date. */
export function isHeldDown({ view, isCut }: ProcessObservation): boolean {
  return isCut || view.isPaused || view.phase === 'down' || view.phase === 'stopped'
}
