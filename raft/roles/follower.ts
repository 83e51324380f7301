/**
 * The follower role: accepts the leader's entries and campaigns after an election timeout.
 *
 * The commit index never exceeds the *verified* index, the last one matched by an append in this term. The
 * leader's commit index alone does not show that the local entries match (Raft paper, Figure 2,
 * "min(leaderCommit, index of last new entry)"; etcd #5664).
 */
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { campaign, hasRecentLeader, mayCampaign } from '../election.ts'
import type { AppendRequest, Heartbeat, Message, TimeoutNow } from '../message.ts'
import { receiveReadIndex, retryForwarded } from '../read-index.ts'
import { stepSnapshot } from '../snapshot.ts'
import type { FollowerRole, RaftState } from '../state.ts'
import { drawElectionTimeout, entryTermAt } from '../state.ts'
import type { Entry, LogPosition } from '../types.ts'
import { toLogIndex } from '../types.ts'

/** Handles a message from the current term. */
export function stepFollower(state: RaftState, role: FollowerRole, message: Message): void {
  switch (message.type) {
    case 'append':
      recordLeaderContact(state, role)
      stepAppend(state, role, message)
      return
    case 'heartbeat':
      state.timing.measured(message.timing?.slowdown ?? 1)
      recordLeaderContact(state, role, state.nowMs + (message.timing?.quietMs ?? 0))
      stepHeartbeat(state, role, message)
      return
    case 'snapshot':
      recordLeaderContact(state, role)
      stepSnapshot(state, role, message)
      return
    case 'timeout-now':
      stepTimeoutNow(state, role, message)
      return
    case 'read-index-response':
      receiveReadIndex(state, message)
      return
    default:
      // Responses to requests sent in an earlier role.
      return
  }
}

export function tickFollower(state: RaftState, role: FollowerRole): void {
  if (role.leaderId) retryForwarded(state, role.leaderId)
  if (state.nowMs < role.deadlineMs || state.nowMs < state.graceUntilMs) return
  if (hasRecentLeader(state)) {
    // The election timeout has been stretched since the deadline was chosen, so choose a new deadline.
    role.deadlineMs = role.leaderContactMs + drawElectionTimeout(state)
  } else if (mayCampaign(state)) {
    campaign(state, { isPre: true, isTransfer: false, reason: 'election-timeout' })
  } else {
    role.deadlineMs = state.nowMs + drawElectionTimeout(state)
  }
}

/**
 * Restarts the election timeout. By default `leaderContactMs` never moves back, so only a heartbeat can end a
 * pause that an earlier heartbeat announced.
 */
function recordLeaderContact(
  state: RaftState,
  role: FollowerRole,
  contactMs: number = Math.max(state.nowMs, role.leaderContactMs),
): void {
  role.leaderContactMs = contactMs
  role.deadlineMs = contactMs + drawElectionTimeout(state)
}

function stepAppend(state: RaftState, role: FollowerRole, message: AppendRequest): void {
  const { log, outbox } = state
  sometimes('raft: an append arrives during an install', state.installing !== undefined)
  if (state.installing) return
  const { prev, entries } = afterCommit(state, message)
  const matchIndex = log.appendAfter(prev, entries)
  if (matchIndex === undefined) {
    const hint = log.lastNotAfter(prev)
    outbox.messages.push({
      type: 'append-rejected',
      from: state.id,
      to: message.from,
      term: state.term,
      prevIndex: message.prevIndex,
      hintIndex: hint.index,
      hintTerm: hint.term,
    })
    return
  }
  if (matchIndex > role.verifiedIndex) role.verifiedIndex = matchIndex
  log.commitTo(toLogIndex(Math.min(message.commitIndex, role.verifiedIndex)), state.nowMs)
  sometimes('raft: a late append ends before the end of the log', matchIndex < log.lastIndex)
  sometimes(
    'raft: unverified entries are below the commit index of the leader',
    role.verifiedIndex < Math.min(message.commitIndex, log.lastIndex),
  )
  outbox.messagesAfterSync.push({
    type: 'append-accepted',
    from: state.id,
    to: message.from,
    term: state.term,
    matchIndex,
  })
}

/**
 * Trims locally committed entries from an append. They match by Leader Completeness, which
 * `driver/fork-guard.ts` has checked for this leader.
 */
function afterCommit(
  state: RaftState,
  message: AppendRequest,
): { readonly prev: LogPosition; readonly entries: readonly Entry[] } {
  const { commitIndex } = state.log
  const { prevIndex, prevTerm, entries } = message
  if (prevIndex >= commitIndex) return { prev: { index: prevIndex, term: prevTerm }, entries }
  const prev = { index: commitIndex, term: entryTermAt(state.log, commitIndex) }
  return { prev, entries: entries.filter((entry) => entry.index > commitIndex) }
}

function stepHeartbeat(state: RaftState, role: FollowerRole, message: Heartbeat): void {
  const { log, outbox } = state
  log.commitTo(toLogIndex(Math.min(message.commitIndex, role.verifiedIndex)), state.nowMs)
  outbox.messages.push({
    type: 'heartbeat-response',
    from: state.id,
    to: message.from,
    term: state.term,
    readId: message.readId,
    commitIndex: log.firmCommitIndex,
    timing: message.timing && { sentMs: message.timing.sentMs, slowdown: state.timing.local },
  })
}

function stepTimeoutNow(state: RaftState, role: FollowerRole, message: TimeoutNow): void {
  if (role.leaderId !== message.from || !mayCampaign(state)) return
  campaign(state, { isPre: false, isTransfer: true, reason: 'transfer' })
}
