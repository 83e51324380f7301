/**
 * Raft's front door: one member's consensus, from WAL to peers, around a `StateMachine`.
 * `openRaftNode` (in `driver/`) builds it from powers; this file is the contract that the store relies on.
 */
import type { Address } from '../platform/network.ts'
import type { ChangeRefusal, ConfChange } from './conf-change.ts'
import type { ConfState, LogIndex, MemberId, Term } from './types.ts'

export interface RaftMember {
  readonly id: MemberId
  readonly name: string
  readonly peerAddress: Address
  /** Tried in turn when it cannot be reached there. */
  readonly otherAddresses?: readonly Address[]
}

export type RaftRole = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

/**
 * Why a member started an election, won it, stepped down or lost its leader; for status, logs and metrics.
 */
export interface LeadershipChange {
  readonly term: Term
  readonly leaderId: MemberId | undefined
  readonly role: RaftRole
  /**
   * `election-timeout`, `won`, `higher-term`, `no-quorum`, `disk-stalled`, `transfer`, `new-leader`,
   * `closing`…
   */
  readonly reason: string
}

/** A change, and when this member's wall clock saw it. */
export interface TimedChange extends LeadershipChange {
  readonly wallMs: number
}

export interface RaftStatus {
  readonly id: MemberId
  readonly role: RaftRole
  readonly term: Term
  readonly leaderId: MemberId | undefined
  readonly commitIndex: LogIndex
  readonly appliedIndex: LogIndex
  readonly lastIndex: LogIndex
  readonly firstIndex: LogIndex
  readonly confState: ConfState
  /** 99th percentile of the WAL's recent fdatasyncs, milliseconds. */
  readonly fsyncP99Ms: number
  /** Per peer, on the leader only. */
  readonly progress: readonly {
    readonly id: MemberId
    readonly matchIndex: LogIndex
    readonly state: 'probe' | 'replicate' | 'snapshot'
    /** Milliseconds since the last message from it. */
    readonly silentMs: number
  }[]
  readonly lastChange: LeadershipChange | undefined
  /** The last 16 changes, oldest first; the last one is `lastChange`. */
  readonly history: readonly TimedChange[]
  /** For how long the connection to each peer has stood, milliseconds; without an entry: there is none. */
  readonly connectedMs: Readonly<Record<string, number>>
  /**
   * What each member's release understands (`protocolLevel` in `transport/handshake`), this one's too;
   * without an entry: not heard yet in this life.
   */
  readonly peerLevels: Readonly<Record<string, number>>
}

/** What the dashboard shows of a member at work. */
export interface RaftActivity {
  readonly lastIndex: LogIndex
  /** The terms of the last entries, oldest first; the last one is that of `lastIndex`. */
  readonly tailTerms: readonly Term[]
  /** Counts by peer and type. A message that was sent may still have been lost. */
  readonly sent: Readonly<Record<string, Readonly<Record<string, number>>>>
}

export type ProposeResult =
  /** Appended at this position. It is committed iff an entry of this term is applied at this index. */
  | { readonly accepted: true; readonly term: Term; readonly index: LogIndex }
  /** Nothing was appended. `busy`: uncommitted entries exceed their bound. */
  | {
      readonly accepted: false
      readonly reason: 'not-leader' | 'transferring' | 'busy' | 'closing'
      readonly leaderId: MemberId | undefined
    }

/** `timeout`: it is not known whether the command was appended. */
export type ForwardResult =
  | ProposeResult
  | { readonly accepted: false; readonly reason: 'timeout'; readonly leaderId: undefined }

export type ChangeResult =
  /** Appended there; it takes effect when it is applied. */
  | { readonly accepted: true; readonly term: Term; readonly index: LogIndex }
  | ({ readonly accepted: false } & ChangeRefusal)

export type ReadIndexResult =
  /** Once the state machine has applied `index`, a read is linearizable. */
  | { readonly ok: true; readonly index: LogIndex }
  | { readonly ok: false; readonly reason: 'no-leader' | 'leader-changed' | 'timeout' | 'closing' }

/** What a running node tells and asks its owner. */
export interface RaftHandlers {
  /** Another member asks; `answer` is called once, now or later. */
  readonly onQuestion: (from: MemberId, data: Uint8Array, answer: (data: Uint8Array) => void) => void
  /**
   * A command that was proposed on another member, or here before this one led, is about to be appended:
   * returns what the log gets, such as the command at the leader's time.
   */
  readonly onForwarded: (data: Uint8Array) => Uint8Array
  /**
   * Called once when the log, or a peer, says that this member was removed: it takes part no more, and its id
   * is never used again. The node still has to be closed.
   */
  readonly onRemoved: (how: string) => void
  /** Called after every change of role, term or known leader. */
  readonly onLeadershipChange: (change: LeadershipChange) => void
}

export interface RaftNode {
  readonly id: MemberId
  /**
   * Listens for peers and takes part; resolves whether or not there is a leader yet. Before this call nothing
   * is applied and nothing may be proposed. @throws NetworkError when the peer address cannot be used
   */
  start(handlers: RaftHandlers): Promise<void>
  /** Of the status, what is asked with every request: without the cost of the rest. */
  readonly standing: Pick<RaftStatus, 'term' | 'leaderId' | 'confState'>
  /** Appends a command to the log if this member leads. Batching and group commit happen below. */
  propose(data: Uint8Array): ProposeResult
  /**
   * The same from any member: a follower passes the command to the leader, and waits a while for one when
   * there is none. `done` is called once, within this call on a leader that is not transferring leadership.
   * The entry's outcome is known where it is applied, on this member as on the leader.
   */
  proposeOrForward(data: Uint8Array, done: (result: ForwardResult) => void): void
  /**
   * Confirms leadership with a quorum (dissertation 6.4); on a follower the leader is asked. Many calls
   * share one round. `done` is called exactly once, in an event of its own.
   */
  readIndex(done: (result: ReadIndexResult) => void): void
  /**
   * Proposes a change of the membership, on the leader only. One at a time: refused while another is not
   * applied. The state machine gets `change.context` with the entry.
   */
  changeMembership(change: ConfChange): ChangeResult
  /**
   * Asks another member's `onQuestion`. `done` hears `undefined` when no answer came in time, or the member
   * was never heard of; then it is not known whether the question arrived. Never within this call.
   */
  ask(
    question: { readonly to: MemberId; readonly data: Uint8Array; readonly timeoutMs: number },
    done: (answer: Uint8Array | undefined) => void,
  ): void
  /**
   * Calls `work` once, as an event of its own, right before the driver's next turn: what it proposes and asks
   * leaves in that turn. So whoever gathers until then shares one entry and one round at no delay.
   */
  beforeTurn(work: () => void): void
  /** Moves leadership to the voter most caught up (or to `to`); resolves when another leads, or rejects. */
  transferLeadership(to?: MemberId): Promise<void>
  status(): RaftStatus
  activity(): RaftActivity
  /** Transfers leadership if it leads, then ends all tasks and releases the WAL. Idempotent. */
  close(): Promise<void>
}
