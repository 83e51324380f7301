/**
 * Pure validation of membership changes. The leader validates and proposes a change in one synchronous step,
 * so the state cannot change in between. Strict mode matches etcd's `--strict-reconfig-check`: a change must
 * leave a quorum of started and connected voters.
 *
 * Source: etcd server.go (mayAddMember, mayRemoveMember, mayPromoteMember), membership/cluster.go
 * (IsReadyTo…, ValidateConfigurationChange).
 */
import { StoreError } from '../client/store-client.ts'
import type { MemberInfo } from './member-info.ts'
import { parseMemberUrl } from './urls.ts'

/** As in etcd. Each learner uses leader bandwidth, and one is enough for safe reconfiguration. */
export const defaultLearnersMax = 1
/** A voter counts as healthy once it has been connected for this long. */
const healthyMs = 5_000
/** The fraction of the leader's log that a learner needs for promotion. */
const readyShare = 0.9
/** A learner must have responded within this time to be promoted. */
const recentMs = 1_000

/** The leader's view of the cluster. */
export interface MembershipView {
  readonly self: string
  readonly members: readonly MemberInfo[]
  /** The age of the connection to a member; undefined if it is disconnected. */
  readonly connectedMs: (id: string) => number | undefined
  readonly isStrict: boolean
  readonly learnersMax: number
}

export interface LearnerProgress {
  /** True in the `replicate` state; false while probing or sending a snapshot. */
  readonly isFollowing: boolean
  readonly matchIndex: number
  readonly leaderIndex: number
  readonly silentMs: number
}

/** @throws StoreError `member-bad-urls` */
export function checkUrls(peerUrls: readonly string[]): void {
  const bad = peerUrls.find((url) => !parseMemberUrl(url)?.address.port)
  if (bad === undefined && peerUrls.length > 0) return
  const found = bad === undefined ? 'none was given' : `found ${JSON.stringify(bad)}`
  throw new StoreError(
    'member-bad-urls',
    `a peer URL must be http://host:port or https://host:port; ${found}`,
  )
}

/**
 * Assumes that a new voter never starts. Unlike etcd, this skips the health checks for a learner, which does
 * not affect the quorum. @throws StoreError
 */
export function checkAdd(
  view: MembershipView,
  request: { readonly peerUrls: readonly string[]; readonly isLearner: boolean },
): void {
  checkUrls(request.peerUrls)
  for (const { id, peerUrls } of view.members) {
    const same = request.peerUrls.find((url) => peerUrls.includes(url))
    if (same !== undefined)
      throw new StoreError('peer-url-exists', `member ${id} already has the peer URL ${same}`)
  }
  if (request.isLearner) {
    if (view.members.filter(({ isLearner }) => isLearner).length < view.learnersMax) return
    throw new StoreError(
      'too-many-learners',
      `the cluster has reached its limit of ${view.learnersMax} learner(s)`,
    )
  }
  if (!view.isStrict) return
  const voters = votersOf(view)
  const started = voters.filter(isStarted).length
  // Always allow going from one member to two, because a cluster could not grow otherwise.
  if (!(started === 1 && voters.length === 1)) checkStarted(started, voters.length + 1)
  const healthy = healthyVoters(view)
  if (voters.length === 1 || healthy >= quorumOf(voters.length + 1)) return
  throw new StoreError(
    'unhealthy',
    `only ${healthy} of ${voters.length} voters have been connected to the leader for ${healthyMs / 1000} s; the new quorum would be ${quorumOf(voters.length + 1)}`,
  )
}

/**
 * Counts the healthy voters that would remain. etcd instead subtracts one from all healthy voters, even if
 * the target was not among them, so it cannot remove a flapping member until that member is fully down.
 * @throws StoreError
 */
export function checkRemove(view: MembershipView, id: string): void {
  const member = findMember(view, id)
  if (!view.isStrict || member.isLearner) return
  const left = votersOf(view).filter((voter) => voter.id !== id)
  checkStarted(left.filter(isStarted).length, left.length)
  // Removing a disconnected member cannot reduce the live quorum.
  if (id !== view.self && view.connectedMs(id) === undefined) return
  const healthy = left.filter((voter) => isHealthy(view, voter.id)).length
  if (healthy >= quorumOf(left.length)) return
  throw new StoreError(
    'unhealthy',
    `without ${id}, only ${healthy} of ${left.length} voters have been connected for ${healthyMs / 1000} s; the quorum would be ${quorumOf(left.length)}`,
  )
}

/** @throws StoreError */
export function checkPromote(view: MembershipView, id: string, progress: LearnerProgress | undefined): void {
  const member = findMember(view, id)
  if (!member.isLearner) throw new StoreError('member-not-learner', `member ${id} is already a voter`)
  const problem = promotionBlocker(progress)
  if (problem) throw new StoreError('learner-not-ready', `learner ${id} is not ready to vote: ${problem}`)
  if (!view.isStrict) return
  const voters = votersOf(view)
  checkStarted(voters.filter(isStarted).length + 1, voters.length + 1)
}

/** Returns the reason that a learner cannot be promoted yet, if any. */
export function promotionBlocker(progress: LearnerProgress | undefined): string | undefined {
  if (!progress) return 'its replication progress is unknown'
  const { isFollowing, matchIndex, leaderIndex, silentMs } = progress
  if (!isFollowing) return 'it is not replicating log entries yet and may need a snapshot first'
  if (matchIndex < readyShare * leaderIndex) return `it has ${matchIndex} of ${leaderIndex} log entries`
  return silentMs > recentMs ? `it has not responded for ${silentMs} ms` : undefined
}

/** @throws StoreError `member-not-found` */
export function findMember(view: Pick<MembershipView, 'members'>, id: string): MemberInfo {
  const member = view.members.find((each) => each.id === id)
  if (!member) throw new StoreError('member-not-found', `member ${id} does not exist`)
  return member
}

/** Counts the healthy voters, including the leader. */
export function healthyVoters(view: MembershipView): number {
  return votersOf(view).filter(({ id }) => isHealthy(view, id)).length
}

function votersOf({ members }: MembershipView): readonly MemberInfo[] {
  return members.filter(({ isLearner }) => !isLearner)
}

function isStarted({ name }: MemberInfo): boolean {
  return name !== ''
}

function isHealthy(view: MembershipView, id: string): boolean {
  return id === view.self || (view.connectedMs(id) ?? 0) >= healthyMs
}

function quorumOf(count: number): number {
  return Math.floor(count / 2) + 1
}

function checkStarted(started: number, count: number): void {
  const quorum = quorumOf(count)
  if (started >= quorum) return
  throw new StoreError(
    'member-not-enough-started',
    `only ${started} of ${count} voters have started; the quorum would be ${quorum}`,
  )
}
