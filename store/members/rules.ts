/**
 * What a change of members must fulfil, judged by the leader in the step in which it proposes it: nothing can
 * come between. Pure. The rules of `strict` are etcd's `--strict-reconfig-check`: no change may leave fewer
 * started or connected voters than a quorum needs. Source: etcd server.go (mayAddMember, mayRemoveMember,
 * mayPromoteMember), membership/cluster.go (IsReadyTo…, ValidateConfigurationChange).
 */
import { StoreError } from '../client/store-client.ts'
import type { MemberInfo } from './member-info.ts'
import { parseMemberUrl } from './urls.ts'

/** As in etcd: a learner costs the leader's link, and nobody's safety needs more than one. */
export const defaultLearnersMax = 1
/** A voter counts as connected when it has been for so long. */
const healthyMs = 5_000
/** A learner may be promoted once it has so much of the leader's log, … */
const readyShare = 0.9
/** … and was heard so recently. */
const recentMs = 1_000

/** What the leader sees. */
export interface MembershipView {
  readonly self: string
  readonly members: readonly MemberInfo[]
  /** For how long the connection to a member has stood; undefined without one. */
  readonly connectedMs: (id: string) => number | undefined
  readonly isStrict: boolean
  readonly learnersMax: number
}

export interface LearnerProgress {
  /** Entries follow each other to it: it is neither sought out yet, nor in need of a snapshot. */
  readonly isFollowing: boolean
  readonly matchIndex: number
  readonly leaderIndex: number
  readonly silentMs: number
}

/** @throws StoreError `member-bad-urls` */
export function checkUrls(peerUrls: readonly string[]): void {
  const bad = peerUrls.find((url) => !parseMemberUrl(url)?.address.port)
  if (bad === undefined && peerUrls.length > 0) return
  const found = bad === undefined ? 'there is none' : `found ${JSON.stringify(bad)}`
  throw new StoreError('member-bad-urls', `a peer URL is http://host:port or https://host:port; ${found}`)
}

/**
 * A new voter counts as one that never starts. A learner is no part of any quorum, so nobody's health speaks
 * against it; etcd looks at the connections then, too. @throws StoreError
 */
export function checkAdd(
  view: MembershipView,
  request: { readonly peerUrls: readonly string[]; readonly isLearner: boolean },
): void {
  checkUrls(request.peerUrls)
  for (const { id, peerUrls } of view.members) {
    const same = request.peerUrls.find((url) => peerUrls.includes(url))
    if (same !== undefined)
      throw new StoreError('peer-url-exists', `member ${id} has the peer URL ${same} already`)
  }
  if (request.isLearner) {
    if (view.members.filter(({ isLearner }) => isLearner).length < view.learnersMax) return
    throw new StoreError(
      'too-many-learners',
      `the cluster has ${view.learnersMax} learner(s) already, which is the most`,
    )
  }
  if (!view.isStrict) return
  const voters = votersOf(view)
  const started = voters.filter(isStarted).length
  // From one member to two: the one is always enough, and there is no other way to three.
  if (!(started === 1 && voters.length === 1)) checkStarted(started, voters.length + 1)
  const healthy = healthyVoters(view)
  if (voters.length === 1 || healthy >= quorumOf(voters.length + 1)) return
  throw new StoreError(
    'unhealthy',
    `the leader has been connected to ${healthy} of ${voters.length} voters for ${healthyMs / 1000} s: with a new one a quorum is ${quorumOf(voters.length + 1)}`,
  )
}

/**
 * Those who stay are counted. etcd counts all voters and takes one off, also when the one that goes was not
 * among the counted: it keeps a member whose connection comes and goes, and lets it go once it is dead.
 * @throws StoreError
 */
export function checkRemove(view: MembershipView, id: string): void {
  const member = findMember(view, id)
  if (!view.isStrict || member.isLearner) return
  const left = votersOf(view).filter((voter) => voter.id !== id)
  checkStarted(left.filter(isStarted).length, left.length)
  // One that is down is no part of the quorum that lives.
  if (id !== view.self && view.connectedMs(id) === undefined) return
  const healthy = left.filter((voter) => isHealthy(view, voter.id)).length
  if (healthy >= quorumOf(left.length)) return
  throw new StoreError(
    'unhealthy',
    `without ${id}, ${healthy} of ${left.length} voters would have been connected for ${healthyMs / 1000} s, a quorum is ${quorumOf(left.length)}`,
  )
}

/** @throws StoreError */
export function checkPromote(view: MembershipView, id: string, progress: LearnerProgress | undefined): void {
  const member = findMember(view, id)
  if (!member.isLearner) throw new StoreError('member-not-learner', `member ${id} votes already`)
  const problem = whyNotReady(progress)
  if (problem) throw new StoreError('learner-not-ready', `learner ${id} is not ready to vote: ${problem}`)
  if (!view.isStrict) return
  const voters = votersOf(view)
  checkStarted(voters.filter(isStarted).length + 1, voters.length + 1)
}

/** Why a learner is not to vote yet; undefined when it may. */
export function whyNotReady(progress: LearnerProgress | undefined): string | undefined {
  if (!progress) return 'the leader does not know how far it is'
  const { isFollowing, matchIndex, leaderIndex, silentMs } = progress
  if (!isFollowing) return 'it does not take log entries yet, and may need a whole snapshot first'
  if (matchIndex < readyShare * leaderIndex) return `it has ${matchIndex} of ${leaderIndex} log entries`
  return silentMs > recentMs ? `it has not been heard for ${silentMs} ms` : undefined
}

/** @throws StoreError `member-not-found` */
export function findMember(view: Pick<MembershipView, 'members'>, id: string): MemberInfo {
  const member = view.members.find((each) => each.id === id)
  if (!member) throw new StoreError('member-not-found', `there is no member ${id}`)
  return member
}

/** Voters that have been connected for long enough to count, the leader among them. */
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
    `of ${count} voters ${started} would have started, a quorum is ${quorum}`,
  )
}
