/**
 * Leader election: role changes, campaigns and votes.
 *
 *                         election timeout                pre-vote won        own vote durable and
 *               ┌─────────────────────────────┐         ┌──────────────┐      votes of a quorum
 *               │                             ▼         │              ▼     ┌────────────┐
 *   start ─▶ follower ◀── leader found ── pre-candidate ┘          candidate ┘            ▼
 *               ▲  ▲                          ▲                        │  ▲            leader
 *               │  │                          └──── not won in time ───┘  │              │
 *               │  └──────────── higher term, leader found, vote lost ────┘              │
 *               │            timeout-now skips the pre-vote                              │
 *               └── higher term, quorum lost, disk stalled, removed ◀────────────────────┘
 *
 * Invariants:
 * - A member votes at most once per term, and the vote is durable before the response is sent.
 * - A candidate's own vote is durable before it requests votes. Otherwise it could crash, campaign again in
 *   the same term with a shorter log, and count votes that were granted for the longer one.
 * - A pre-vote changes no state on either side, so it is safe to repeat every heartbeat.
 * - Recent-leader rule: a member that a leader has reached within the minimum election timeout grants no
 *   votes, except during a leadership transfer.
 *
 * Source: Raft paper 5.2, 5.4.1; dissertation 3.10, 4.2.3, 9.6.
 */
import { assert } from '../lib/platform/assert.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import type { VoteRequest, VoteResponse } from './message.ts'
import { Pacing } from './pacing.ts'
import * as joint from './quorum/joint.ts'
import { requeueForwarded, requeueLeaderReads } from './read-index.ts'
import type { CandidateRole, LeaderRole, RaftState } from './state.ts'
import {
  drawElectionTimeout,
  leaderIdOf,
  longestElectionTimeoutMs,
  noteChange,
  otherMembers,
  otherVoters,
  entryTermAt,
} from './state.ts'
import { Progress } from './tracker/progress.ts'
import type { MemberId, Term } from './types.ts'
import { toLogIndex, toTerm } from './types.ts'

const nothing = new Uint8Array(0)

/** Becomes a follower in `term`, with or without a known leader. A higher term clears the vote. */
export function becomeFollower(
  state: RaftState,
  options: { readonly term: Term; readonly leaderId: MemberId | undefined; readonly reason: string },
): void {
  const { term, leaderId, reason } = options
  assert(term >= state.term, () => `term would decrease from ${state.term} to ${term}`)
  const previous = { role: state.role, term: state.term, leaderId: leaderIdOf(state) }
  if (term > state.term) {
    state.term = term
    state.vote = undefined
    state.timing.termBegan()
  }
  state.role = {
    kind: 'follower',
    leaderId,
    leaderContactMs: state.nowMs,
    deadlineMs: state.nowMs + drawElectionTimeout(state),
    verifiedIndex: state.log.commitIndex,
  }
  if (previous.role.kind === 'leader') requeueLeaderReads(state, previous.role)
  if (previous.leaderId !== leaderId) requeueForwarded(state)
  const isSame = previous.role.kind === 'follower' && previous.term === term && previous.leaderId === leaderId
  if (!isSame) noteChange(state, reason)
}

/** Starts a pre-vote or an election. `isTransfer` means that the leader requested it. */
export function campaign(
  state: RaftState,
  options: { readonly isPre: boolean; readonly isTransfer: boolean; readonly reason: string },
): void {
  const { isPre, isTransfer, reason } = options
  const previous = state.role
  assert(previous.kind !== 'leader', 'a leader does not campaign')
  requeueForwarded(state)
  if (!isPre) {
    state.term = toTerm(state.term + 1)
    state.vote = state.id
    state.timing.termBegan()
  }
  const waitMs = isPre ? state.timing.retryMs * (1 + state.random.float()) : drawElectionTimeout(state) / 2
  const role: CandidateRole = {
    kind: isPre ? 'pre-candidate' : 'candidate',
    isTransfer,
    votes: isPre ? new Map([[state.id, true]]) : new Map(),
    ownVoteSequence: undefined,
    sinceMs: state.nowMs,
    waitMs,
    deadlineMs: state.nowMs + waitMs,
    attempts: previous.kind === 'pre-candidate' ? previous.attempts + 1 : 1,
  }
  state.role = role
  if (previous.kind !== role.kind) noteChange(state, reason)
  requestVotes(state, role)
  concludeElection(state, role)
}

function requestVotes(state: RaftState, role: CandidateRole): void {
  const isPre = role.kind === 'pre-candidate'
  const { log, outbox } = state
  for (const to of otherVoters(state)) {
    const request: VoteRequest = {
      type: 'vote',
      from: state.id,
      to,
      term: isPre ? toTerm(state.term + 1) : state.term,
      isPre,
      isTransfer: role.isTransfer,
      lastIndex: log.lastIndex,
      lastTerm: log.lastTerm,
      ...commitOf(state),
    }
    if (isPre) outbox.messages.push(request)
    else outbox.messagesAfterSync.push(request)
  }
}

/** Records a vote in this election. The candidate's own vote is recorded once it is durable. */
export function countVote(
  state: RaftState,
  role: CandidateRole,
  vote: { from: MemberId; isGranted: boolean },
): void {
  if (!role.votes.has(vote.from)) role.votes.set(vote.from, vote.isGranted)
  concludeElection(state, role)
}

function concludeElection(state: RaftState, role: CandidateRole): void {
  const result = joint.voteResult(state.confState, (id) => role.votes.get(id))
  if (role.kind === 'pre-candidate') {
    if (result === 'won') campaign(state, { isPre: false, isTransfer: false, reason: 'pre-vote-won' })
  } else if (result === 'won') {
    becomeLeader(state)
  } else if (result === 'lost') {
    sometimes('raft: a candidate loses the election')
    becomeFollower(state, { term: state.term, leaderId: undefined, reason: 'vote-lost' })
  }
}

function becomeLeader(state: RaftState): void {
  const { log, options, nowMs } = state
  assert(
    state.role.kind === 'candidate' && state.vote === state.id,
    'only an elected candidate can become leader',
  )
  const leader: LeaderRole = {
    kind: 'leader',
    progress: new Map(),
    heartbeatSentMs: nowMs,
    heartbeatDueMs: nowMs + options.heartbeatMs,
    quietUntilMs: 0,
    pacing: new Pacing({ leaderId: state.id, delayMs: options.pacingDelayMs ?? 0, nowMs }),
    uncommittedBytes: 0,
    // Any existing entry may be an unapplied change, so allow no new change until all are applied.
    pendingConfIndex: log.lastIndex,
    transfer: undefined,
    readQueue: [],
    readRound: undefined,
    lastReadId: 0,
  }
  state.role = leader
  for (const id of otherMembers(state)) leader.progress.set(id, newProgress(state))
  const data = options.incarnation ?? nothing
  // The empty entry commits entries from earlier terms and unblocks reads (Raft paper 8).
  log.append([{ index: toLogIndex(log.lastIndex + 1), term: state.term, kind: 'empty', data }])
  noteChange(state, 'won')
}

/** Returns the initial progress for a peer that has not responded yet. */
export function newProgress(state: RaftState): Progress {
  const { options, log, nowMs } = state
  const limits = { messagesMax: options.maxInflightMessages, bytesMax: options.maxInflightBytes }
  return new Progress({ nextIndex: toLogIndex(log.lastIndex + 1), nowMs, limits })
}

/** Whether the recent-leader rule applies. Always true on a leader. */
export function hasRecentLeader(state: RaftState): boolean {
  const { role } = state
  if (role.kind === 'leader') return true
  if (role.kind !== 'follower' || !role.leaderId) return false
  return state.nowMs - role.leaderContactMs < state.timing.electionTimeoutMs
}

/** Whether this member may start an election now. */
export function mayCampaign(state: RaftState): boolean {
  return (
    !state.isHalted &&
    joint.isVoter(state.confState, state.id) &&
    !state.installing &&
    !state.log.hasUnappliedConfChange() &&
    !isDiskStalled(state)
  )
}

/** Whether a local write has been pending for longer than the maximum election timeout. */
function isDiskStalled(state: RaftState): boolean {
  const since = state.log.oldestPendingSinceMs
  return since !== undefined && state.nowMs - since > longestElectionTimeoutMs(state)
}

/** Handles a vote request for the current term, or a pre-vote request for the current or a later term. */
export function stepVoteRequest(state: RaftState, message: VoteRequest): void {
  const isFree = state.vote === undefined && leaderIdOf(state) === undefined
  const mayVote = state.vote === message.from || isFree || (message.isPre && message.term > state.term)
  const isUpToDate = state.log.isUpToDate({ index: message.lastIndex, term: message.lastTerm })
  const isGranted = mayVote && isUpToDate && !isAheadInTie(state, message)
  sometimes('raft: a vote is refused because the log is behind', mayVote && !isUpToDate && !message.isPre)
  sometimes('raft: a second vote in one term is refused', !mayVote && !message.isPre)
  const response: VoteResponse = {
    type: 'vote-response',
    from: state.id,
    to: message.from,
    term: isGranted ? message.term : state.term,
    isPre: message.isPre,
    isGranted,
    ...commitOf(state),
  }
  if (!isGranted || message.isPre) state.outbox.messages.push(response)
  else state.outbox.messagesAfterSync.push(response)
  if (isGranted) postponeCampaign(state, message)
}

/** Returns the commit position to include in a vote request or response. */
export function commitOf(state: RaftState): Pick<VoteResponse, 'commitIndex' | 'commitTerm'> {
  const commitIndex = state.log.firmCommitIndex
  return { commitIndex, commitTerm: entryTermAt(state.log, commitIndex) }
}

/** Adopts the sender's commit index if this log has the same entry. This is safe in any term or role. */
export function learnCommit(state: RaftState, message: VoteRequest | VoteResponse): void {
  const { commitIndex: index, commitTerm: term } = message
  if (state.role.kind === 'leader' || state.installing || !state.log.matches({ index, term })) return
  sometimes('raft: a vote message advances the commit index', index > state.log.commitIndex)
  state.log.commitTo(index, state.nowMs)
}

/**
 * Called when the candidate's own vote is durable and its requests are sent. Restarts the timeout, because
 * the voters' disks may be just as slow.
 */
export function ownVoteWritten(state: RaftState, role: CandidateRole): void {
  role.ownVoteSequence = undefined
  role.deadlineMs = state.nowMs + (state.nowMs - role.sinceMs) + role.waitMs
  countVote(state, role, { from: state.id, isGranted: true })
}

/**
 * Breaks a tie between pre-candidates with equal logs, which would otherwise both campaign and split the
 * vote. The lower id wins, but yields after two failed pre-votes, because the other member may be the only
 * one that can reach a quorum. Pre-votes are not binding, so this does not affect safety.
 */
function isAheadInTie(state: RaftState, message: VoteRequest): boolean {
  const { log, role, id } = state
  const isTie = message.lastIndex === log.lastIndex && message.lastTerm === log.lastTerm
  return message.isPre && role.kind === 'pre-candidate' && role.attempts <= 2 && isTie && id < message.from
}

/** Gives a candidate time to win after granting it a vote. Concurrent campaigns would split the vote. */
function postponeCampaign(state: RaftState, message: VoteRequest): void {
  const { term, nowMs, timing, random } = state
  if (!message.isPre) {
    state.vote = message.from
    if (state.role.kind === 'follower') state.role.deadlineMs = nowMs + drawElectionTimeout(state)
    return
  }
  const isRival = state.role.kind === 'pre-candidate'
  sometimes('raft: a pre-candidate gives way to another', isRival)
  if (isRival) becomeFollower(state, { term, leaderId: undefined, reason: 'gave-way' })
  if (state.role.kind !== 'follower') return
  const deadlineMs = nowMs + timing.retryMs * (1 + random.float())
  state.role.deadlineMs = isRival ? deadlineMs : Math.max(state.role.deadlineMs, deadlineMs)
}
