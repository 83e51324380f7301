/**
 * Messages between members. Every handler must tolerate loss, duplication, delay and reordering. Messages
 * carry the sender's term, except that a pre-vote request and its grant carry the term in which the candidate
 * *would* campaign.
 *
 * Source: Raft paper, Figure 2; dissertation 3.10 (transfer), 6.4 (reads), 9.6 (pre-vote).
 */
import type { LineageHistory } from './lineage.ts'
import type { ProposeResult } from './raft-node.ts'
import type { SnapshotMeta } from './state-machine.ts'
import type { Entry, LogIndex, MemberId, Term } from './types.ts'

export interface MessageEnvelope {
  readonly from: MemberId
  readonly to: MemberId
  readonly term: Term
}

/** Entries that follow `prevIndex`. An empty append is a probe or a commit index update. */
export interface AppendRequest extends MessageEnvelope {
  readonly type: 'append'
  readonly prevIndex: LogIndex
  readonly prevTerm: Term
  readonly entries: readonly Entry[]
  readonly commitIndex: LogIndex
}

/** The follower's log matches the leader's up to `matchIndex`. Sent only once those entries are durable. */
export interface AppendAccepted extends MessageEnvelope {
  readonly type: 'append-accepted'
  readonly matchIndex: LogIndex
}

/**
 * The follower has no entry (`prevIndex`, `prevTerm`). The hint is its last entry at or before `prevIndex`
 * whose term is at most `prevTerm`. No later entry can match.
 */
export interface AppendRejected extends MessageEnvelope {
  readonly type: 'append-rejected'
  readonly prevIndex: LogIndex
  readonly hintIndex: LogIndex
  readonly hintTerm: Term
}

/** Keeps followers from campaigning. `readId` identifies the current read round, or is 0 if there is none. */
export interface Heartbeat extends MessageEnvelope {
  readonly type: 'heartbeat'
  readonly commitIndex: LogIndex
  readonly readId: number
  /** See `timing.ts`. Releases before 0.4.0 omit it. */
  readonly timing?: HeartbeatTiming | undefined
}

export interface HeartbeatTiming {
  /** The time of sending, on the leader's clock. The response returns it. */
  readonly sentMs: number
  /** The factor by which the receiver stretches its timeouts. */
  readonly slowdown: number
  /** The next heartbeat may come this much later than usual, because the leader is idle. */
  readonly quietMs: number
}

export interface HeartbeatResponse extends MessageEnvelope {
  readonly type: 'heartbeat-response'
  readonly readId: number
  /** The follower's commit index, so that the leader can detect a missed update. */
  readonly commitIndex: LogIndex
  /** The heartbeat's `sentMs`, and the slowdown of the follower's machine. */
  readonly timing?: Omit<HeartbeatTiming, 'quietMs'> | undefined
}

export interface VoteRequest extends MessageEnvelope {
  readonly type: 'vote'
  readonly isPre: boolean
  /** The leader requested this election, so the recent-leader rule does not apply. */
  readonly isTransfer: boolean
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  /**
   * The candidate's commit position, or zero if it runs release 0.3.0 or earlier. Without it, a learner that
   * missed the commit of its promotion could refuse every candidate for its shorter log, and never campaign
   * itself.
   */
  readonly commitIndex: LogIndex
  readonly commitTerm: Term
}

export interface VoteResponse extends MessageEnvelope {
  readonly type: 'vote-response'
  readonly isPre: boolean
  readonly isGranted: boolean
  /**
   * The responder's commit position, which a candidate with the same entry adopts. Without it, a member that
   * missed the commit that made it the only voter could wait forever for a former voter
   * (`maybe_commit_by_vote` in raft-rs).
   */
  readonly commitIndex: LogIndex
  readonly commitTerm: Term
}

/** A snapshot has been fully received on the snapshot channel and is ready to install. */
export interface SnapshotArrived extends MessageEnvelope {
  readonly type: 'snapshot'
  readonly meta: SnapshotMeta
}

/** Sent to a leader of an older term to make it step down. */
export interface StaleTerm extends MessageEnvelope {
  readonly type: 'stale-term'
}

/** Tells the target of a leadership transfer to campaign immediately. */
export interface TimeoutNow extends MessageEnvelope {
  readonly type: 'timeout-now'
}

/** A follower's request for a read index. A sender never reuses a `requestId`. */
export interface ReadIndexRequest extends MessageEnvelope {
  readonly type: 'read-index'
  readonly requestId: number
}

export interface ReadIndexResponse extends MessageEnvelope {
  readonly type: 'read-index-response'
  readonly requestId: number
  readonly index: LogIndex
}

export type Message =
  | AppendRequest
  | AppendAccepted
  | AppendRejected
  | Heartbeat
  | HeartbeatResponse
  | VoteRequest
  | VoteResponse
  | SnapshotArrived
  | StaleTerm
  | TimeoutNow
  | ReadIndexRequest
  | ReadIndexResponse

/** A command forwarded to the leader. A sender never reuses a `requestId`. */
export interface Forward extends MessageEnvelope {
  readonly type: 'forward'
  readonly requestId: number
  readonly data: Uint8Array
}

/** The position of a forwarded command in the log, or the reason it was rejected. */
export interface Forwarded extends MessageEnvelope {
  readonly type: 'forwarded'
  readonly requestId: number
  readonly result: ProposeResult
}

/** An opaque request from one member's store to another's. A sender never reuses a `requestId`. */
export interface PeerRequest extends MessageEnvelope {
  readonly type: 'peer-request'
  readonly requestId: number
  readonly data: Uint8Array
}

export interface PeerResponse extends MessageEnvelope {
  readonly type: 'peer-response'
  readonly requestId: number
  readonly data: Uint8Array
}

/** Messages between drivers that bypass the core. Sent only to peers at protocol level 2 or above. */
export type DriverMessage = Forward | Forwarded | PeerRequest | PeerResponse

/** See `driver/fork-guard.ts`. Sent only to peers at protocol level 3 or above. */
export interface HistoryAnnouncement extends MessageEnvelope, LineageHistory {
  readonly type: 'history'
  readonly isLeader: boolean
}

/** Asks a leader to announce its history again. */
interface HistoryRequest extends MessageEnvelope {
  readonly type: 'history-request'
}

export type WireMessage = Message | DriverMessage | HistoryAnnouncement | HistoryRequest
