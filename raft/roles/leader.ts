/**
 * The leader role: heartbeats, responses and membership changes. A leader steps down voluntarily if it loses
 * contact with a quorum, its disk stalls, or it is removed.
 */
import { assert, unreachable } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { ConfChange } from '../conf-change.ts'
import { type ChangeRefusal, changeMembership, encodeConfChange } from '../conf-change.ts'
import { becomeFollower, newProgress } from '../election.ts'
import { broadcastHeartbeat, hasQuorumContact, recordResponseTiming } from '../heartbeat.ts'
import type { Message } from '../message.ts'
import * as joint from '../quorum/joint.ts'
import { ackRead, concludeRound } from '../read-index.ts'
import {
  advanceCommit,
  hasCommittedInTerm,
  sendTimeoutNowIfReady,
  stepAppendAccepted,
  stepAppendRejected,
  stepHeartbeatResponse,
} from '../replication.ts'
import type { LeaderRole, RaftState } from '../state.ts'
import { isSoleVoter, longestElectionTimeoutMs, otherMembers } from '../state.ts'
import type { Progress } from '../tracker/progress.ts'
import type { Entry, EntryKind, LogIndex, MemberId } from '../types.ts'
import { toLogIndex } from '../types.ts'

/** Handles a message from the current term. */
export function stepLeader(state: RaftState, leader: LeaderRole, message: Message): void {
  const progress = leader.progress.get(message.from)
  if (progress) progress.lastContactMs = state.nowMs
  switch (message.type) {
    case 'append-accepted':
      stepAppendAccepted(state, leader, message)
      return
    case 'append-rejected':
      stepAppendRejected(state, leader, message)
      return
    case 'heartbeat-response':
      recordResponseTiming(state, leader, message)
      stepHeartbeatResponse(state, leader, message)
      ackRead(state, leader, message)
      resignIfRemoved(state, leader)
      return
    case 'read-index':
      leader.readQueue.push({ kind: 'peer', from: message.from, requestId: message.requestId })
      return
    case 'append':
    case 'heartbeat':
    case 'snapshot':
      assert(false, () => `two leaders in term ${state.term}: ${state.id} and ${message.from}`)
      return
    case 'vote':
    case 'vote-response':
    case 'stale-term':
    case 'timeout-now':
    case 'read-index-response':
      return
    default:
      unreachable(message)
  }
}

export function tickLeader(state: RaftState, leader: LeaderRole): void {
  const { nowMs } = state
  if (leader.transfer && nowMs >= leader.transfer.deadlineMs) leader.transfer = undefined
  if (nowMs >= state.graceUntilMs) {
    const reason = stepDownReason(state, leader)
    if (reason) {
      sometimes('raft: a leader steps down without a quorum', reason === 'no-quorum')
      sometimes('raft: a leader steps down because its disk stalls', reason === 'disk-stalled')
      becomeFollower(state, { term: state.term, leaderId: undefined, reason })
      return
    }
  }
  if (nowMs >= leader.heartbeatDueMs) broadcastHeartbeat(state, leader)
}

function stepDownReason(state: RaftState, leader: LeaderRole): string | undefined {
  // A sole voter has no successor. `resignIfRemoved` decides when a removed leader steps down.
  if (isSoleVoter(state) || !joint.isVoter(state.confState, state.id)) return undefined
  if (!hasQuorumContact(state, leader)) return 'no-quorum'
  const since = state.nowMs - longestElectionTimeoutMs(state)
  // Step down only if other disks are making progress. If all stall together, a new leader would not help.
  const { overtakenSinceMs } = state.log
  return overtakenSinceMs !== undefined && overtakenSinceMs < since ? 'disk-stalled' : undefined
}

/** Appends one entry in the current term. */
export function appendOwn(
  state: RaftState,
  leader: LeaderRole,
  command: { readonly kind: EntryKind; readonly data: Uint8Array },
): LogIndex {
  const index = toLogIndex(state.log.lastIndex + 1)
  const entry: Entry = { index, term: state.term, kind: command.kind, data: command.data }
  state.log.append([entry])
  leader.uncommittedBytes += command.data.length
  state.timing.traffic.add(state.nowMs)
  leader.pacing.appended(command.data, state.nowMs)
  return index
}

/** Returns the reason that a membership change cannot be proposed now, if any. */
export function checkConfChange(
  state: RaftState,
  leader: LeaderRole,
  change: ConfChange,
): ChangeRefusal | undefined {
  const notYet = (reason: string) => ({ reason, isFinal: false })
  if (!hasCommittedInTerm(state)) return notYet('the leader has not committed an entry of its own term yet')
  // A removed leader proposes no further change. If it were the only member to know that the change is
  // committed, the last voter could wait forever for the vote of a removed member.
  if (!joint.isVoter(state.confState, state.id)) return notYet('the leader has been removed')
  if (leader.pendingConfIndex > state.log.appliedIndex)
    return notYet('another membership change is not applied yet')
  const result = changeMembership(state.confState, change)
  return result.ok ? undefined : result
}

/** Appends a membership change that has passed `checkConfChange`. */
export function appendConfChange(state: RaftState, leader: LeaderRole, change: ConfChange): LogIndex {
  const index = appendOwn(state, leader, { kind: 'conf-change', data: encodeConfChange(change) })
  leader.pendingConfIndex = index
  return index
}

/** Starts tracking added peers and stops tracking removed ones. */
export function membershipChanged(state: RaftState, leader: LeaderRole): void {
  const progress = new Map<MemberId, Progress>()
  for (const id of otherMembers(state)) {
    const known = leader.progress.get(id)
    const next = known ?? newProgress(state)
    if (!known) next.forceAppend()
    progress.set(id, next)
  }
  leader.progress = progress
  leader.pacing.chooseQuorum(state.confState, progress)
  if (leader.transfer && !joint.isVoter(state.confState, leader.transfer.to)) leader.transfer = undefined
  advanceCommit(state, leader)
  // The read round may have been waiting for a removed peer.
  concludeRound(state, leader)
}

/**
 * Steps down a leader that is no longer a voter, once a quorum of the new configuration knows that the change
 * is committed, and makes the most up-to-date voter campaign. Stepping down earlier could strand a voter
 * in the old configuration, where it needs this member's vote but has too short a log to get it.
 */
function resignIfRemoved(state: RaftState, leader: LeaderRole): void {
  const { confState, confIndex } = state
  if (joint.isVoter(confState, state.id)) return
  const knows = (id: MemberId) => (leader.progress.get(id)?.knownCommitIndex ?? 0) >= confIndex
  if (!joint.hasQuorum(confState, knows)) return
  sometimes('raft: a removed leader steps down')
  const voters = [...leader.progress].filter(([id]) => joint.isVoter(confState, id) && knows(id))
  const best = voters.sort(([, a], [, b]) => b.matchIndex - a.matchIndex)[0]
  if (best) state.outbox.messages.push({ type: 'timeout-now', from: state.id, to: best[0], term: state.term })
  becomeFollower(state, { term: state.term, leaderId: undefined, reason: 'removed' })
}

/** Leaves an `autoLeave` joint configuration once no other change is pending. */
export function leaveJointIfDue(state: RaftState, leader: LeaderRole): void {
  const { confState, log } = state
  if (!joint.isJoint(confState) || !confState.autoLeave) return
  if (leader.pendingConfIndex > log.appliedIndex || !hasCommittedInTerm(state)) return
  sometimes('raft: a joint configuration is left automatically')
  appendConfChange(state, leader, { transition: 'auto', changes: [] })
}

/** Starts a leadership transfer. Returns false if `to` is not an eligible voter. */
export function beginTransfer(state: RaftState, leader: LeaderRole, to: MemberId): boolean {
  if (!leader.progress.has(to) || !joint.isVoter(state.confState, to)) return false
  const deadlineMs = state.nowMs + longestElectionTimeoutMs(state)
  leader.transfer = { to, deadlineMs, isSent: false }
  sendTimeoutNowIfReady(state, leader)
  return true
}
