/**
 * The interface that the store uses to replicate a `StateMachine`. A `RaftNode` includes the WAL and the peer
 * transport; `openRaftNode` in `driver/` builds one.
 */
import type { Address } from '../lib/platform/network.ts'
import type { ChangeRefusal, ConfChange } from './conf-change.ts'
import type { DiskState } from './driver/disk-state.ts'
import type { ConfState, LogIndex, MemberId, Term } from './types.ts'

export interface RaftMember {
  readonly id: MemberId
  readonly name: string
  readonly peerAddress: Address
  /** Fallback addresses, tried in order. */
  readonly otherAddresses?: readonly Address[]
}

export type RaftRole = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

/** A change of role, term or leader, as reported in status, logs and metrics. */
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

/** A leadership change with its local wall-clock time. */
export interface TimedChange extends LeadershipChange {
  readonly wallMs: number
}

/** The finding that this member's history differs from a leader's; see `lineage.ts`. */
export interface Fork {
  /** The first entry that is known to differ. */
  readonly index: LogIndex
  readonly leaderId: MemberId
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
  /** The 99th percentile of recent WAL fdatasync durations. */
  readonly fsyncP99Ms: number
  /** Per peer, on the leader only. */
  readonly progress: readonly {
    readonly id: MemberId
    readonly matchIndex: LogIndex
    readonly state: 'probe' | 'replicate' | 'snapshot'
    /** Time since the last message from the peer. */
    readonly silentMs: number
  }[]
  readonly lastChange: LeadershipChange | undefined
  /** The last 16 changes, oldest first; the last one is `lastChange`. */
  readonly history: readonly TimedChange[]
  /** The age of the connection to each peer. Disconnected peers are absent. */
  readonly connectedMs: Readonly<Record<string, number>>
  /** The `protocolLevel` of each member, including this one. Peers not seen since startup are absent. */
  readonly peerLevels: Readonly<Record<string, number>>
}

/** A member's recent activity, for the dashboard. */
export interface RaftActivity {
  readonly lastIndex: LogIndex
  /** The terms of the most recent entries, oldest first, ending at `lastIndex`. */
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
  ProposeResult | { readonly accepted: false; readonly reason: 'timeout'; readonly leaderId: undefined }

export type ChangeResult =
  /** Appended at this position. The change takes effect when it is applied. */
  | { readonly accepted: true; readonly term: Term; readonly index: LogIndex }
  | ({ readonly accepted: false } & ChangeRefusal)

export type ReadIndexResult =
  /** Once the state machine has applied `index`, a read is linearizable. */
  | { readonly ok: true; readonly index: LogIndex }
  | { readonly ok: false; readonly reason: 'no-leader' | 'leader-changed' | 'timeout' | 'closing' }

/** Callbacks from a running node to its owner. */
export interface RaftHandlers {
  /** Handles a peer request. Must respond exactly once, and may do so asynchronously. */
  readonly onPeerRequest: (from: MemberId, data: Uint8Array, respond: (data: Uint8Array) => void) => void
  /**
   * Called on the leader before it appends a command that was forwarded, or queued before its election.
   * Returns the data to append, so that the owner can stamp it with the leader's time.
   */
  readonly onForwarded: (data: Uint8Array) => Uint8Array
  /**
   * Called once when the log or a peer reports that this member was removed. The node stops participating and
   * its id is never reused. The owner must still close it.
   */
  readonly onRemoved: (how: string) => void
  /** Called when `RaftNode.fork` is set, and at each later start. */
  readonly onForked: (fork: Fork) => void
  /** Called after every change of role, term or known leader. */
  readonly onLeadershipChange: (change: LeadershipChange) => void
  /** Called on the leader when a peer stops responding; see `driver/silent-peers.ts`. */
  readonly onPeerSilent: (peer: MemberId) => void
}

export interface RaftNode {
  readonly id: MemberId
  /**
   * Listens for peers and starts participating, without waiting for a leader. Before this call, nothing is
   * applied and nothing may be proposed.
   * @throws NetworkError if the peer address cannot be used
   */
  start(handlers: RaftHandlers): Promise<void>
  /** A subset of the status that is cheap enough to read on every request. */
  readonly standing: Pick<RaftStatus, 'term' | 'leaderId' | 'confState'>
  /** How much this member's timeouts are stretched for slow machines or a slow network; see `timing.ts`. */
  readonly slowdown: number
  /** Report each slice of a long read or rewrite here; see `driver/bulk-work.ts`. */
  readonly bulkWork: { add(bytes: number): void }
  /**
   * `stalled`: a WAL write has been pending for longer than any healthy disk needs. `overtaken`: the rest of
   * the cluster is also making progress without this member, which applies nothing until that write
   * completes.
   */
  readonly disk: DiskState
  /**
   * Once set, this member exchanges nothing with its peers, and its state must not be served. It survives
   * restarts, and only `newCluster` clears it.
   */
  readonly fork: Fork | undefined
  /** The peers that this member ignores because their histories differ from its own. */
  readonly forkedPeers: ReadonlySet<MemberId>
  /** Appends a command if this member is the leader. The node handles batching and group commit. */
  propose(data: Uint8Array): ProposeResult
  /**
   * Like `propose`, but a follower forwards the command, waiting a bounded time for a leader if necessary.
   * `done` is called once; synchronously on a leader that is not transferring leadership. The caller learns
   * the command's outcome when this member applies the entry.
   */
  proposeOrForward(data: Uint8Array, done: (result: ForwardResult) => void): void
  /**
   * Obtains a read index confirmed by a quorum (dissertation 6.4). A follower requests it from the leader.
   * Concurrent calls share one round. `done` is called exactly once, asynchronously.
   */
  readIndex(done: (result: ReadIndexResult) => void): void
  /**
   * Proposes a membership change on the leader. Rejected while another change is unapplied. The state machine
   * receives `change.context` with the entry.
   */
  changeMembership(change: ConfChange): ChangeResult
  /**
   * Sends a request to another member's `onPeerRequest` and calls `done` asynchronously. The response is
   * `undefined` on timeout or for an unknown member; the request may or may not have arrived.
   */
  requestPeer(
    request: { readonly to: MemberId; readonly data: Uint8Array; readonly timeoutMs: number },
    done: (response: Uint8Array | undefined) => void,
  ): void
  /**
   * Calls `work` once, asynchronously, just before the driver's next turn. Its proposals and reads are sent
   * in that turn, so callers can batch them without adding latency.
   */
  beforeTurn(work: () => void): void
  /** Transfers leadership to `to`, or to the most up-to-date voter. Resolves once another member leads. */
  transferLeadership(to?: MemberId): Promise<void>
  status(): RaftStatus
  activity(): RaftActivity
  /** Transfers leadership if necessary, then stops all tasks and releases the WAL. Idempotent. */
  close(): Promise<void>
}
