/**
 * Linearizable reads without a log entry (dissertation 6.4). The leader records its commit index and confirms
 * its leadership with a round of heartbeats. The read can then be served at that index.
 *
 *   reads a b ─▶ round 1 (index 7) ──heartbeats──▶ ◀──quorum acks── a b served at 7
 *   reads c d e     queue meanwhile ─────────────▶ round 2 …
 *
 * Invariants:
 * - A new leader confirms no read until it has committed an entry in its term (etcd #7331).
 * - A read joins only a round that starts after it arrived. A round id is never reused for other reads, even
 *   when the heartbeat is repeated (etcd #20418).
 * - A follower forwards a batch of reads under a unique request id and retries with the same id. A response
 *   to any attempt is valid, because all attempts were sent after the reads arrived.
 */
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import { broadcastHeartbeat } from './heartbeat.ts'
import * as joint from './quorum/joint.ts'
import { hasCommittedInTerm } from './replication.ts'
import type { LeaderRole, RaftState, ReadRequest } from './state.ts'
import { isSoleVoter } from './state.ts'
import type { LogIndex, MemberId } from './types.ts'

/** Starts a round for the queued reads, or forwards them to the leader, unless one is already in flight. */
export function flushReads(state: RaftState): void {
  const { role } = state
  if (role.kind === 'leader') startRound(state, role)
  else if (role.kind === 'follower' && role.leaderId) forward(state, role.leaderId)
}

function startRound(state: RaftState, leader: LeaderRole): void {
  for (const context of state.reads.waiting) leader.readQueue.push({ kind: 'own', context })
  state.reads.waiting = []
  if (leader.readQueue.length === 0 || leader.readRound || !hasCommittedInTerm(state)) return
  const requests = leader.readQueue
  leader.readQueue = []
  const index = state.log.commitIndex
  if (isSoleVoter(state)) {
    respond(state, requests, index)
    return
  }
  state.timing.traffic.add(state.nowMs)
  leader.lastReadId += 1
  leader.readRound = { id: leader.lastReadId, index, requests, acks: new Set() }
  broadcastHeartbeat(state, leader)
}

function forward(state: RaftState, leaderId: MemberId): void {
  const { reads } = state
  if (reads.waiting.length === 0 || reads.forwarded) return
  reads.lastRequestId += 1
  const contexts = reads.waiting
  reads.waiting = []
  sendRequest(state, leaderId, { requestId: reads.lastRequestId, contexts })
}

function sendRequest(
  state: RaftState,
  to: MemberId,
  { requestId, contexts }: { readonly requestId: number; readonly contexts: readonly number[] },
): void {
  state.reads.forwarded = { requestId, contexts, sentMs: state.nowMs }
  state.outbox.messages.push({ type: 'read-index', from: state.id, to, term: state.term, requestId })
}

/** Records a peer's acknowledgement of the heartbeat for round `readId`. */
export function ackRead(state: RaftState, leader: LeaderRole, ack: { from: MemberId; readId: number }): void {
  const round = leader.readRound
  sometimes(
    'raft: a response to an earlier read round arrives',
    round !== undefined && ack.readId > 0 && ack.readId < round.id,
  )
  if (!round || ack.readId !== round.id) return
  round.acks.add(ack.from)
  concludeRound(state, leader)
}

/** Completes the current round if a quorum of the current configuration has confirmed it. */
export function concludeRound(state: RaftState, leader: LeaderRole): void {
  const round = leader.readRound
  if (!round) return
  if (!joint.hasQuorum(state.confState, (id) => id === state.id || round.acks.has(id))) return
  leader.readRound = undefined
  respond(state, round.requests, round.index)
}

function respond(state: RaftState, requests: readonly ReadRequest[], index: LogIndex): void {
  const contexts: number[] = []
  for (const request of requests) {
    if (request.kind === 'own') {
      contexts.push(request.context)
    } else {
      const { from: to, requestId } = request
      // The peer cannot serve the read until it has applied this index.
      if (state.role.kind === 'leader') state.role.pacing.expedite(to, index)
      state.outbox.messages.push({
        type: 'read-index-response',
        from: state.id,
        to,
        term: state.term,
        requestId,
        index,
      })
    }
  }
  if (contexts.length > 0) state.outbox.readStates.push({ contexts, index })
}

/** Handles the leader's response. Ignores it if the request is no longer pending. */
export function receiveReadIndex(state: RaftState, response: { requestId: number; index: LogIndex }): void {
  const { forwarded } = state.reads
  if (!forwarded || forwarded.requestId !== response.requestId) return
  state.reads.forwarded = undefined
  state.outbox.readStates.push({ contexts: forwarded.contexts, index: response.index })
}

/** Resends a forwarded request that has had no response. */
export function retryForwarded(state: RaftState, leaderId: MemberId): void {
  const { forwarded } = state.reads
  if (forwarded && state.nowMs - forwarded.sentMs >= 2 * state.timing.retryMs)
    sendRequest(state, leaderId, forwarded)
}

/** Requeues forwarded reads after a possible leader change. */
export function requeueForwarded(state: RaftState): void {
  const { forwarded } = state.reads
  if (!forwarded) return
  state.reads.forwarded = undefined
  sometimes('raft: a forwarded read is requeued')
  state.reads.waiting = [...forwarded.contexts, ...state.reads.waiting]
}

/** Removes canceled reads that are still pending. */
export function dropReads(state: RaftState, contexts: ReadonlySet<number>): void {
  const { reads, role } = state
  reads.waiting = reads.waiting.filter((context) => !contexts.has(context))
  if (reads.forwarded?.contexts.every((context) => contexts.has(context))) reads.forwarded = undefined
  if (role.kind !== 'leader') return
  role.readQueue = role.readQueue.filter(
    (request) => request.kind !== 'own' || !contexts.has(request.context),
  )
}

/** Requeues local reads after losing leadership. Peers retry their own reads. */
export function requeueLeaderReads(state: RaftState, leader: LeaderRole): void {
  const requests = [...(leader.readRound?.requests ?? []), ...leader.readQueue]
  const own = requests.filter((request) => request.kind === 'own').map((request) => request.context)
  sometimes('raft: a leader steps down with reads in flight', own.length > 0)
  state.reads.waiting = [...own, ...state.reads.waiting]
}
