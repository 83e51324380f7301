/** The leader's heartbeats, and the contact with a quorum that their responses prove. See `timing.ts`. */
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import { stretchMs } from '../lib/platform/timeouts/slowdown.ts'
import type { HeartbeatResponse } from './message.ts'
import * as joint from './quorum/joint.ts'
import type { LeaderRole, RaftState } from './state.ts'
import type { Progress } from './tracker/progress.ts'
import { type MemberId, toLogIndex } from './types.ts'

/** Sends all peers a heartbeat that carries the current read round's id. */
export function broadcastHeartbeat(state: RaftState, leader: LeaderRole): void {
  const { options, timing, nowMs } = state
  const peers = [...leader.progress.values()]
  const hasOlderPeer = peers.some((peer) => peer.timing.isOlderRelease)
  const intervalMs = hasOlderPeer ? options.heartbeatMs : timing.heartbeatMs
  // The leader goes idle only if all peers answered the last heartbeat. A silent peer may have failed, and
  // the loss of a quorum must be noticed quickly.
  const isIdle = mayIdle(state, leader) && peers.every((peer) => peer.lastContactMs > leader.heartbeatSentMs)
  const quietMs = isIdle ? Math.floor((options.idleHeartbeatMs ?? intervalMs) - intervalMs) : 0
  sometimes('raft: an idle leader announces a pause', quietMs > 0)
  leader.heartbeatSentMs = nowMs
  leader.heartbeatDueMs = nowMs + intervalMs + quietMs
  leader.quietUntilMs = quietMs > 0 ? nowMs + quietMs : Math.min(leader.quietUntilMs, nowMs)
  for (const [to, progress] of leader.progress) {
    // Never send a commit index beyond the peer's match index (etcd #5664).
    const commitIndex = toLogIndex(Math.min(state.log.firmCommitIndex, progress.matchIndex))
    const readId = leader.readRound?.id ?? 0
    state.outbox.messages.push({
      type: 'heartbeat',
      from: state.id,
      to,
      term: state.term,
      commitIndex,
      readId,
      timing: { sentMs: Math.max(0, Math.floor(nowMs)), slowdown: slowdownWith(state, progress), quietMs },
    })
  }
}

/** Ends an announced pause if traffic has begun or a peer needs attention. */
export function wakeIfNeeded(state: RaftState, leader: LeaderRole): void {
  if (leader.quietUntilMs <= state.nowMs || mayIdle(state, leader)) return
  sometimes('raft: an idle leader ends its pause early')
  broadcastHeartbeat(state, leader)
}

function mayIdle(state: RaftState, leader: LeaderRole): boolean {
  if (state.timing.traffic.isBusy(state.nowMs) || leader.transfer) return false
  for (const { state: replication, timing } of leader.progress.values())
    if (replication !== 'replicate' || timing.slowdown === undefined || timing.isOlderRelease) return false
  return joint.isVoter(state.confState, state.id)
}

export function recordResponseTiming(
  state: RaftState,
  leader: LeaderRole,
  response: HeartbeatResponse,
): void {
  const { timing } = leader.progress.get(response.from) ?? {}
  if (!timing) return
  timing.record(response, state.nowMs, state.options)
  if (timing.slowdown === undefined) return
  let nearest = Number.POSITIVE_INFINITY
  for (const peer of leader.progress.values()) nearest = Math.min(nearest, peer.timing.slowdown ?? nearest)
  state.timing.measured(nearest)
  sometimes('raft: timeouts are stretched for a slow peer', nearest > 1)
}

/** Whether a quorum has responded within the longest election timeout. */
export function hasQuorumContact(state: RaftState, leader: LeaderRole): boolean {
  return joint.hasQuorum(state.confState, (id) => {
    const peer = leader.progress.get(id)
    return peer ? !isSilent(state, leader, peer, 1.5) : id === state.id
  })
}

export interface SilentPeer {
  readonly id: MemberId
  readonly lastContactMs: number
}

/** The peers that have not responded to this leader within the minimum election timeout. */
export function silentPeers(state: RaftState): readonly SilentPeer[] {
  const { role } = state
  if (role.kind !== 'leader' || state.nowMs < state.graceUntilMs) return []
  return [...role.progress]
    .filter(([, peer]) => isSilent(state, role, peer, 1))
    .map(([id, { lastContactMs }]) => ({ id, lastContactMs }))
}

/** Whether the peer has not responded for this many election timeouts. An announced pause does not count. */
function isSilent(state: RaftState, leader: LeaderRole, peer: Progress, timeouts: number): boolean {
  const silentMs = state.nowMs - Math.max(peer.lastContactMs, leader.quietUntilMs)
  return silentMs >= timeouts * stretchMs(state.options.electionTimeoutMs, slowdownWith(state, peer))
}

function slowdownWith({ timing }: RaftState, peer: Progress): number {
  return Math.max(timing.local, peer.timing.slowdown ?? timing.slowdown)
}
