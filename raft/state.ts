/**
 * One member's consensus state, as plain data. `raw-node.ts` owns it, and `election`, `replication`,
 * `read-index`, `snapshot` and `roles/` are functions over it. They do no I/O and take time and randomness
 * only from this state.
 *
 * Role-specific fields live in the role's own type, so invalid states such as a follower with a vote tally
 * cannot be represented.
 */
import { defined } from '../lib/platform/assert.ts'
import type { Random } from '../lib/platform/random.ts'
import type { RaftLog } from './log.ts'
import type { Message } from './message.ts'
import type { Pacing } from './pacing.ts'
import * as joint from './quorum/joint.ts'
import type { LeadershipChange } from './raft-node.ts'
import type { SnapshotMeta } from './state-machine.ts'
import type { Timing, TimingOptions } from './timing.ts'
import type { Progress } from './tracker/progress.ts'
import type { ConfState, LogIndex, MemberId, Term } from './types.ts'

/** The core's limits and timeouts. All times use the monotonic clock. */
export interface RaftCoreOptions extends TimingOptions {
  readonly maxMessageBytes: number
  readonly maxInflightMessages: number
  readonly maxInflightBytes: number
  /** Proposals are refused as `busy` beyond this many bytes of uncommitted data. */
  readonly maxUncommittedBytes: number
  /** Approximate size limit of `Ready.committed`. */
  readonly maxApplyBytes: number
  /** Maximum delay for non-urgent appends; see `pacing.ts`. Defaults to 0, which disables pacing. */
  readonly pacingDelayMs?: number
  /** The data of this member's first entry as a leader; see `lineage.ts`. Defaults to none. */
  readonly incarnation?: Uint8Array
}

export interface FollowerRole {
  readonly kind: 'follower'
  leaderId: MemberId | undefined
  /** When the last message from the leader arrived, plus any pause that it announced. */
  leaderContactMs: number
  /** When to campaign if no message from a leader arrives. */
  deadlineMs: number
  /** The last index known to match the leader's log. Caps the commit index accepted from the leader. */
  verifiedIndex: LogIndex
}

export interface CandidateRole {
  readonly kind: 'pre-candidate' | 'candidate'
  readonly isTransfer: boolean
  readonly votes: Map<MemberId, boolean>
  /** The pending write that contains the candidate's own vote. The election waits until it is durable. */
  ownVoteSequence: number | undefined
  readonly sinceMs: number
  /** How long to wait for responses. */
  readonly waitMs: number
  deadlineMs: number
  /** Number of consecutive pre-votes, including this one. */
  readonly attempts: number
}

/** One read, or one follower's batch of reads, that waits for a confirmation of leadership. */
export type ReadRequest =
  | { readonly kind: 'own'; readonly context: number }
  | { readonly kind: 'peer'; readonly from: MemberId; readonly requestId: number }

/** A round of heartbeats that confirms leadership for the requests that had arrived before it began. */
export interface ReadRound {
  readonly id: number
  readonly index: LogIndex
  readonly requests: readonly ReadRequest[]
  readonly acks: Set<MemberId>
}

export interface LeaderRole {
  readonly kind: 'leader'
  /**
   * Every other member of the configuration, in sorted order. The leader's own match is `log.stableIndex`.
   */
  progress: Map<MemberId, Progress>
  heartbeatSentMs: number
  heartbeatDueMs: number
  /** The end of the last pause that a heartbeat announced. No response is expected during it. */
  quietUntilMs: number
  readonly pacing: Pacing
  uncommittedBytes: number
  /** No membership change may be proposed before the entry at this index is applied. */
  pendingConfIndex: LogIndex
  transfer: { readonly to: MemberId; readonly deadlineMs: number; isSent: boolean } | undefined
  readQueue: ReadRequest[]
  readRound: ReadRound | undefined
  /** Unique within a term, which is enough because a term has only one leader. */
  lastReadId: number
}

export type RoleState = FollowerRole | CandidateRole | LeaderRole

/** Pending outputs, in order. Drained by `ready`. */
export interface Outbox {
  /** May be sent immediately. */
  messages: Message[]
  /** May be sent only once the hard state and entries from this and all earlier steps are durable. */
  messagesAfterSync: Message[]
  readStates: { readonly contexts: readonly number[]; readonly index: LogIndex }[]
  snapshotsToSend: MemberId[]
  peersThatLostEntries: MemberId[]
  install: SnapshotMeta | undefined
  changes: LeadershipChange[]
}

export interface RaftState {
  readonly id: MemberId
  readonly options: RaftCoreOptions
  readonly random: Random
  readonly timing: Timing
  readonly log: RaftLog
  term: Term
  vote: MemberId | undefined
  role: RoleState
  confState: ConfState
  /** The index of the last applied membership change. */
  confIndex: LogIndex
  nowMs: number
  /** Timeouts are suspended until this time after a local pause, because messages may be waiting unread. */
  graceUntilMs: number
  /** The snapshot being installed. No appends are accepted until it finishes. */
  installing: { readonly meta: SnapshotMeta; readonly from: MemberId } | undefined
  /** See `RawNode.halt`. */
  isHalted: boolean
  readonly reads: {
    waiting: number[]
    forwarded:
      | { readonly requestId: number; readonly contexts: readonly number[]; readonly sentMs: number }
      | undefined
    /** Starts at a random value, so that a response from before a restart matches no request. */
    lastRequestId: number
  }
  outbox: Outbox
}

export function emptyOutbox(): Outbox {
  return {
    messages: [],
    messagesAfterSync: [],
    readStates: [],
    snapshotsToSend: [],
    peersThatLostEntries: [],
    install: undefined,
    changes: [],
  }
}

/** Returns the current leader, if known. */
export function leaderIdOf(state: RaftState): MemberId | undefined {
  if (state.role.kind === 'leader') return state.id
  return state.role.kind === 'follower' ? state.role.leaderId : undefined
}

export function otherMembers(state: RaftState): readonly MemberId[] {
  return joint.allMembers(state.confState).filter((id) => id !== state.id)
}

export function otherVoters(state: RaftState): readonly MemberId[] {
  return joint.allVoters(state.confState).filter((id) => id !== state.id)
}

/** Whether this member alone is a quorum. */
export function isSoleVoter(state: RaftState): boolean {
  return joint.hasQuorum(state.confState, (id) => id === state.id)
}

/** Returns a random timeout in [E, 1.5 E), so that members rarely campaign together (Raft paper 5.2). */
export function drawElectionTimeout(state: RaftState): number {
  const base = state.timing.electionTimeoutMs
  return base + (state.random.float() * base) / 2
}

/** The upper bound of the randomized election timeout. */
export function longestElectionTimeoutMs({ timing }: RaftState): number {
  return timing.electionTimeoutMs * 1.5
}

/**
 * The end of the pause that an idle leader has announced. Until then, followers expect no heartbeat and the
 * leader expects no response.
 */
export function quietUntilMs({ role }: RaftState): number {
  if (role.kind === 'leader') return role.quietUntilMs
  return role.kind === 'follower' ? role.leaderContactMs : 0
}

/** Records a change of role, term or leader for status, logs and metrics. */
export function noteChange(state: RaftState, reason: string): void {
  const change = { term: state.term, leaderId: leaderIdOf(state), role: state.role.kind, reason }
  state.outbox.changes.push(change)
}

/** Returns the term at `index`, which must be in the log. */
export function entryTermAt(log: RaftLog, index: LogIndex): Term {
  return defined(log.termAt(index), `term of entry ${index}`)
}
