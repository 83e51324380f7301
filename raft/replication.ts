/**
 * Log replication on the leader: sends appends, handles responses and advances the commit index.
 *
 * Message handlers only update each peer's `Progress`; `sendAppends` runs once per Ready. All proposals from
 * one event-loop iteration therefore share one append per peer, and an ack and a proposal in the same
 * iteration trigger one message instead of two.
 *
 * Source: Raft paper 5.3, 5.4.2; dissertation 10.2.1 (the leader writes to its disk in parallel).
 */
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import type { AppendAccepted, AppendRejected, HeartbeatResponse } from './message.ts'
import * as joint from './quorum/joint.ts'
import type { LeaderRole, RaftState } from './state.ts'
import { entryTermAt } from './state.ts'
import type { Progress } from './tracker/progress.ts'
import type { Entry, LogIndex, MemberId } from './types.ts'
import { toLogIndex } from './types.ts'

/** Sends each peer the entries and the commit index that it lacks, unless `pacing.ts` defers them. */
export function sendAppends(state: RaftState, leader: LeaderRole): void {
  const { log, nowMs } = state
  const { pacing } = leader
  const commitIndex = log.firmCommitIndex
  if (nowMs >= pacing.dueMs) pacing.chooseQuorum(state.confState, leader.progress)
  for (const [to, progress] of leader.progress) {
    if (!pacing.defersEntries(to, progress, nowMs)) sendAppendsTo(state, to, progress)
    if (progress.lacksCommit(commitIndex) && !pacing.defersCommit(to, progress, commitIndex, nowMs))
      sendAppend(state, { to, progress, isEmpty: true })
    pacing.sent(to, progress, log, nowMs)
  }
}

function sendAppendsTo(state: RaftState, to: MemberId, progress: Progress): void {
  const { log } = state
  while (!progress.isPaused && progress.nextIndex <= log.lastIndex) {
    if (!sendAppend(state, { to, progress, isEmpty: false })) return
  }
  if (progress.isAppendForced) sendAppend(state, { to, progress, isEmpty: true })
}

/** Sends one append; false when the peer needs a snapshot instead. */
function sendAppend(
  state: RaftState,
  target: { readonly to: MemberId; readonly progress: Progress; readonly isEmpty: boolean },
): boolean {
  const { log, options, outbox } = state
  const { to, progress } = target
  const prevIndex = toLogIndex(progress.nextIndex - 1)
  const prevTerm = log.termAt(prevIndex)
  // No entry contains the initial configuration, and a member that joined later does not know it. After any
  // membership change, a peer with an empty log therefore needs a snapshot.
  const lacksMembership = prevIndex === 0 && state.confIndex > 0
  if (prevTerm === undefined || lacksMembership) {
    sometimes('raft: an empty peer needs a snapshot for the membership', prevTerm !== undefined)
    progress.becomeSnapshot(log.appliedIndex)
    outbox.snapshotsToSend.push(to)
    return false
  }
  const entries = target.isEmpty ? [] : log.slice(progress.nextIndex, options.maxMessageBytes)
  const commitIndex = log.firmCommitIndex
  outbox.messages.push({
    type: 'append',
    from: state.id,
    to,
    term: state.term,
    prevIndex,
    prevTerm,
    entries,
    commitIndex,
  })
  const lastIndex = toLogIndex(prevIndex + entries.length)
  progress.sent({
    lastIndex,
    sizeBytes: bytesOf(entries),
    commitIndex: toLogIndex(Math.min(commitIndex, lastIndex)),
  })
  return true
}

function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0
  for (const entry of entries) bytes += entry.data.length
  return bytes
}

export function stepAppendAccepted(state: RaftState, leader: LeaderRole, message: AppendAccepted): void {
  const progress = leader.progress.get(message.from)
  if (!progress) return
  if (progress.accepted(message.matchIndex, state.log.firstIndex)) advanceCommit(state, leader)
  sendTimeoutNowIfReady(state, leader)
}

/** Backs off after a failed consistency check, skipping whole terms where the hint allows. */
export function stepAppendRejected(state: RaftState, leader: LeaderRole, message: AppendRejected): void {
  const progress = leader.progress.get(message.from)
  if (!progress) return
  // The peer's entries after the hint cannot match ours, and neither can our entries with a term above the
  // hint's. Skip both.
  const guess = state.log.lastNotAfter({ index: message.hintIndex, term: message.hintTerm })
  progress.rejected(message.prevIndex, guess.index)
  if (!progress.hasLostEntries) return
  progress.forgetMatch(guess.index)
  state.outbox.peersThatLostEntries.push(message.from)
}

/** Sends again what the peer may have missed: a probe, entries, the commit index or a transfer. */
export function stepHeartbeatResponse(
  state: RaftState,
  leader: LeaderRole,
  message: HeartbeatResponse,
): void {
  const progress = leader.progress.get(message.from)
  if (!progress) return
  const { log } = state
  progress.knownCommitIndex = toLogIndex(Math.max(progress.knownCommitIndex, message.commitIndex))
  const lacksCommit = message.commitIndex < Math.min(log.firmCommitIndex, progress.matchIndex)
  if (progress.state === 'probe' || progress.matchIndex < log.lastIndex || lacksCommit) progress.forceAppend()
  // Repeat the `timeout-now` message, because the target of a transfer ignores it while it has a membership
  // change to apply.
  if (leader.transfer?.to !== message.from) return
  leader.transfer.isSent = false
  sendTimeoutNowIfReady(state, leader)
}

/** Returns to probing after a transport failure, because in-flight appends may be lost. */
export function peerUnreachable(leader: LeaderRole, id: MemberId): void {
  const progress = leader.progress.get(id)
  if (progress?.state === 'replicate') progress.becomeProbe()
}

/**
 * Commits entries that are durable on a quorum. The leader counts itself only up to its stable index. Only an
 * entry from the current term is committed by counting replicas; earlier entries commit with it (Raft paper
 * 5.4.2, Figure 8).
 */
export function advanceCommit(state: RaftState, leader: LeaderRole): boolean {
  const { log } = state
  const matchIndexOf = (id: MemberId): LogIndex =>
    id === state.id ? log.stableIndex : (leader.progress.get(id)?.matchIndex ?? toLogIndex(0))
  const candidate = joint.committedIndex(state.confState, matchIndexOf)
  if (candidate <= log.commitIndex || candidate > log.lastIndex) return false
  if (entryTermAt(log, candidate) !== state.term) {
    sometimes('raft: an entry of an earlier term is on a quorum but not committed')
    return false
  }
  const before = log.commitIndex
  log.commitTo(candidate, state.nowMs)
  releaseUncommitted(state, leader, before)
  return true
}

function releaseUncommitted(state: RaftState, leader: LeaderRole, before: LogIndex): void {
  const { log } = state
  if (leader.uncommittedBytes === 0) return
  if (log.commitIndex === log.lastIndex) {
    leader.uncommittedBytes = 0
    return
  }
  const entries = log.slice(toLogIndex(before + 1), Number.MAX_SAFE_INTEGER)
  for (const entry of entries) {
    if (entry.index > log.commitIndex) break
    // `uncommittedBytes` never included the entries of earlier terms or the empty entry, so do not subtract
    // them.
    if (entry.term === state.term && entry.kind !== 'empty') leader.uncommittedBytes -= entry.data.length
  }
}

/** Until this is true, the leader's commit index may be stale and it must not confirm reads. */
export function hasCommittedInTerm(state: RaftState): boolean {
  return state.log.termAt(state.log.commitIndex) === state.term
}

/** Tells the transfer target to campaign once it has caught up (dissertation 3.10). */
export function sendTimeoutNowIfReady(state: RaftState, leader: LeaderRole): void {
  const { transfer } = leader
  if (!transfer || transfer.isSent) return
  if (leader.progress.get(transfer.to)?.matchIndex !== state.log.lastIndex) return
  transfer.isSent = true
  state.outbox.messages.push({ type: 'timeout-now', from: state.id, to: transfer.to, term: state.term })
}
