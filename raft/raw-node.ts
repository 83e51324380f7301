/**
 * The Raft core: one member's state machine, with no I/O. Inputs are method calls that carry the current
 * time, and `ready()` returns the outputs. The driver calls it in a loop:
 *
 *   step / tick / propose / readIndex / durable …  ─▶  ready()  ─▶  handle the Ready  ─▶  durable(sequence)
 *
 * Its behavior depends only on the calls, their times and the `Random`, so any run can be replayed.
 *
 * Source: Raft paper; Ready and its contract follow etcd-io/raft's doc.go with asynchronous storage writes.
 */
import { assert, unreachable } from '../lib/platform/assert.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import type { Random } from '../lib/platform/random.ts'
import type { ConfChange } from './conf-change.ts'
import { changeMembership, checkConfState, decodeConfChange } from './conf-change.ts'
import {
  becomeFollower,
  campaign,
  commitOf,
  hasRecentLeader,
  learnCommit,
  mayCampaign,
  ownVoteWritten,
  stepVoteRequest,
} from './election.ts'
import { type SilentPeer, silentPeers, wakeIfNeeded } from './heartbeat.ts'
import { type LogStorage, RaftLog } from './log.ts'
import type { Message } from './message.ts'
import * as joint from './quorum/joint.ts'
import type { ChangeResult, LeadershipChange, ProposeResult } from './raft-node.ts'
import { dropReads, flushReads } from './read-index.ts'
import { advanceCommit, peerUnreachable, sendAppends } from './replication.ts'
import { stepCandidate, tickCandidate } from './roles/candidate.ts'
import { stepFollower, tickFollower } from './roles/follower.ts'
import {
  appendConfChange,
  appendOwn,
  beginTransfer,
  leaveJointIfDue,
  membershipChanged,
  stepLeader,
  tickLeader,
  checkConfChange,
} from './roles/leader.ts'
import { snapshotInstalled, snapshotRefused, stepSnapshot } from './snapshot.ts'
import type { AppliedEntry, SnapshotMeta } from './state-machine.ts'
import type { RaftCoreOptions, RaftState } from './state.ts'
import { emptyOutbox, leaderIdOf, longestElectionTimeoutMs, quietUntilMs } from './state.ts'
import { Timing } from './timing.ts'
import type { ConfState, Entry, HardState, LogIndex, LogPosition, MemberId, Term } from './types.ts'
import { toLogIndex, toTerm } from './types.ts'

/** The state read from disk at startup. A new member has zero values and no entries. */
export interface RestoredState {
  readonly hardState: HardState
  /** The position just before `entries`. */
  readonly offset: LogPosition
  readonly entries: readonly Entry[]
  readonly appliedIndex: LogIndex
  /** The configuration as of `appliedIndex`. */
  readonly confState: ConfState
}

/** A larger command would not fit in a peer frame. Callers must enforce a lower limit before proposing. */
export const entryBytesMax = 16 * 1024 * 1024

/**
 * Work for the driver, to be done in field order. Finish one Ready before requesting the next. Only disk
 * writes may still be pending, and they must complete in order.
 */
export interface Ready {
  /** Changes of role, term or leader to report, oldest first. */
  readonly changes: readonly LeadershipChange[]
  /** Send these immediately, in parallel with the disk write. Any of them may be lost. */
  readonly messages: readonly Message[]
  /**
   * Append this to the WAL atomically, after all earlier writes, then sync and call `durable(sequence)`. Its
   * entries replace any existing entries from their first index on. Undefined if there is nothing to write.
   */
  readonly write: DiskWrite | undefined
  /**
   * Apply these in order before the next `ready()`, or set `isApplying` until that is done. They are
   * committed and locally durable. A `conf-change` includes the resulting configuration.
   */
  readonly committed: readonly AppliedEntry[]
  /**
   * Votes and acks. Send them once every write up to and including `syncSequence` is durable, preserving
   * their order per peer.
   */
  readonly messagesAfterSync: readonly Message[]
  readonly syncSequence: number
  /** Reads that may be served as soon as `index` is applied; `contexts` are those given to `readIndex`. */
  readonly readStates: readonly { readonly contexts: readonly number[]; readonly index: LogIndex }[]
  /**
   * Send each peer a snapshot. Call `snapshotStarted` with its index, then `snapshotSent` with the outcome.
   */
  readonly snapshotsToSend: readonly MemberId[]
  /** Peers that have lost entries which they had acknowledged. Only log them; the core resends. */
  readonly peersThatLostEntries: readonly MemberId[]
  /** Switch the state machine to this snapshot, then call `snapshotInstalled` or `snapshotRefused`. */
  readonly install: SnapshotMeta | undefined
}

export interface DiskWrite {
  readonly sequence: number
  /** Undefined if unchanged. */
  readonly hardState: HardState | undefined
  readonly prevTerm: Term
  readonly entries: readonly Entry[]
}

/** A view of the core's state, for status and tests. */
export interface CoreStatus {
  readonly term: Term
  readonly vote: MemberId | undefined
  readonly role: RaftState['role']
  readonly leaderId: MemberId | undefined
  readonly confState: ConfState
  readonly log: RaftLog
}

export class RawNode {
  readonly id: MemberId
  /** Set by the driver while the entries of an earlier Ready are still being applied. */
  isApplying = false
  readonly #state: RaftState
  /** The hard state most recently submitted for writing. */
  #written: HardState
  #submittedSequence = 0

  constructor(options: {
    readonly id: MemberId
    readonly core: RaftCoreOptions
    readonly random: Random
    readonly restored: RestoredState
    readonly nowMs: number
    /** If undefined, the whole log is kept in memory. */
    readonly storage?: LogStorage
  }) {
    const { id, random, restored, nowMs, storage } = options
    const { hardState, offset, entries, appliedIndex, confState } = restored
    checkConfState(confState)
    const log = new RaftLog({ offset, entries, appliedIndex, commitIndex: hardState.commitIndex }, storage)
    assert(log.lastTerm <= hardState.term, () => `last entry's term ${log.lastTerm} > term ${hardState.term}`)
    this.id = id
    this.#written = hardState
    this.#state = {
      id,
      options: options.core,
      random,
      timing: new Timing(options.core),
      log,
      term: hardState.term,
      vote: hardState.vote,
      role: {
        kind: 'follower',
        leaderId: undefined,
        leaderContactMs: nowMs,
        deadlineMs: nowMs,
        verifiedIndex: log.commitIndex,
      },
      confState,
      confIndex: appliedIndex,
      nowMs,
      graceUntilMs: nowMs,
      installing: undefined,
      isHalted: false,
      reads: {
        waiting: [],
        forwarded: undefined,
        // 32 random bits, followed by 20 bits for counting. The result is still a safe integer.
        lastRequestId: random.fork('read-index').int(0x1_0000_0000) * 0x10_0000,
      },
      outbox: emptyOutbox(),
    }
    this.#setFirstDeadline()
  }

  /**
   * Uses a short first election timeout: a live leader makes contact within one heartbeat, and a pre-vote is
   * harmless. A sole voter campaigns immediately.
   */
  #setFirstDeadline(): void {
    const { role, confState, nowMs, options, random } = this.#state
    if (role.kind !== 'follower') return
    const isAlone = confState.voters.length === 1 && confState.votersOutgoing.length === 0
    role.deadlineMs = nowMs + (isAlone ? 0 : options.heartbeatMs * (1 + random.float()))
  }

  /** Handles a message. It must be addressed to this member and come from another one. */
  step(message: Message, nowMs: number): void {
    assert(
      message.to === this.id && message.from !== this.id,
      () => `message ${message.from} → ${message.to} at ${this.id}`,
    )
    this.#observe(nowMs)
    const state = this.#state
    if (message.type === 'vote' || message.type === 'vote-response') learnCommit(state, message)
    if (message.term < state.term) {
      this.#stepOlderTerm(message)
      return
    }
    if (message.term > state.term) {
      const isAccepted = this.#enterTerm(message)
      if (!isAccepted) return
    }
    this.#stepCurrentTerm(message)
  }

  /** Advances time. Call at `nextTickMs`, or more often. */
  tick(nowMs: number): void {
    this.#observe(nowMs)
    const state = this.#state
    const { role } = state
    if (role.kind === 'follower') tickFollower(state, role)
    else if (role.kind === 'leader') tickLeader(state, role)
    else tickCandidate(state, role)
  }

  /** When `tick` next has something to do. */
  nextDeadlineMs(): number {
    const { role, graceUntilMs } = this.#state
    if (role.kind === 'leader') return Math.min(role.heartbeatDueMs, role.pacing.dueMs)
    return Math.max(role.deadlineMs, graceUntilMs)
  }

  /**
   * When the driver should call `tick` next. That is the next deadline, or earlier while a message is
   * overdue, so that a local pause can be detected.
   */
  nextTickMs(): number {
    const { nowMs, timing, reads } = this.#state
    const overdueAtMs = reads.forwarded
      ? nowMs
      : Math.max(nowMs, quietUntilMs(this.#state) + timing.heartbeatMs)
    return Math.min(overdueAtMs + timing.heartbeatMs / 2, this.nextDeadlineMs())
  }

  /** Sets the time and this machine's slowdown. Call it before any method without a `nowMs` parameter. */
  observe(nowMs: number, slowdown: number): void {
    this.#state.timing.local = slowdown
    this.#observe(nowMs)
  }

  /** See `timing.ts`. */
  get slowdown(): number {
    return this.#state.timing.slowdown
  }

  get hasRecentLeader(): boolean {
    return hasRecentLeader(this.#state)
  }

  /** Empty unless this member leads. */
  silentPeers(): readonly SilentPeer[] {
    return silentPeers(this.#state)
  }

  get longestElectionTimeoutMs(): number {
    return longestElectionTimeoutMs(this.#state)
  }

  /** Appends a command if this member is the leader. The next `ready()` replicates it. */
  propose(data: Uint8Array): ProposeResult {
    assert(data.length <= entryBytesMax, () => `a command of ${data.length} bytes exceeds ${entryBytesMax}`)
    const state = this.#state
    const { role } = state
    const refuse = (reason: 'not-leader' | 'transferring' | 'busy'): ProposeResult => {
      return { accepted: false, reason, leaderId: leaderIdOf(state) }
    }
    if (role.kind !== 'leader') return refuse('not-leader')
    if (role.transfer || !joint.isVoter(state.confState, state.id)) return refuse('transferring')
    if (
      role.uncommittedBytes > 0 &&
      role.uncommittedBytes + data.length > state.options.maxUncommittedBytes
    ) {
      sometimes('raft: a proposal is refused as busy')
      return refuse('busy')
    }
    const index = appendOwn(state, role, { kind: 'normal', data })
    return { accepted: true, term: state.term, index }
  }

  /** Proposes a membership change, or returns the reason for rejecting it. */
  proposeConfChange(change: ConfChange): ChangeResult {
    const state = this.#state
    const { role } = state
    const notNow = (reason: string) => ({ accepted: false as const, reason, isFinal: false })
    if (role.kind !== 'leader') return notNow('this member is not the leader')
    if (role.transfer) return notNow('leadership is being transferred')
    const refusal = checkConfChange(state, role, change)
    sometimes('raft: a membership change must wait', refusal?.isFinal === false)
    if (refusal) return { accepted: false, reason: refusal.reason, isFinal: refusal.isFinal }
    return { accepted: true, term: state.term, index: appendConfChange(state, role, change) }
  }

  /** Requests a read index. `context` appears once in `readStates`, possibly after a leader change. */
  readIndex(context: number): void {
    this.#state.reads.waiting.push(context)
  }

  /** Cancels reads. They may still appear in `readStates`. */
  dropReads(contexts: ReadonlySet<number>): void {
    dropReads(this.#state, contexts)
  }

  /** Campaigns at once, as if the election timeout had passed. For tests and operators. */
  campaign(nowMs: number): void {
    this.#observe(nowMs)
    const state = this.#state
    if (state.role.kind === 'leader' || !mayCampaign(state)) return
    campaign(state, { isPre: true, isTransfer: false, reason: 'election-timeout' })
  }

  /** Starts a leadership transfer. Returns false if this member is not the leader or `to` is ineligible. */
  transferLeadership(to: MemberId, nowMs: number): boolean {
    this.#observe(nowMs)
    const { role } = this.#state
    return role.kind === 'leader' && beginTransfer(this.#state, role, to)
  }

  /**
   * Reports that the leader's port refuses connections, so this member campaigns without waiting for the
   * election timeout. This is only an optimization: elections are safe at any time.
   */
  leaderGone(id: MemberId, nowMs: number): void {
    this.#observe(nowMs)
    const state = this.#state
    const { role } = state
    if (role.kind !== 'follower' || role.leaderId !== id) return
    becomeFollower(state, { term: state.term, leaderId: undefined, reason: 'leader-gone' })
    const spreadMs = state.timing.retryMs / 2
    if (state.role.kind === 'follower') state.role.deadlineMs = state.nowMs + state.random.float() * spreadMs
  }

  /**
   * Call when this member's history has forked from the cluster's. The member forgets the leader and never
   * campaigns again. The driver must deliver no further message.
   */
  halt(): void {
    const state = this.#state
    state.isHalted = true
    becomeFollower(state, { term: state.term, leaderId: undefined, reason: 'forked' })
  }

  /** Reports that every write up to `sequence` is durable. */
  durable(sequence: number, nowMs: number): void {
    this.#observe(nowMs)
    const state = this.#state
    const moved = state.log.stableTo(sequence)
    const { role } = state
    if (role.kind === 'leader') {
      if (moved) advanceCommit(state, role)
    } else if (
      role.kind === 'candidate' &&
      role.ownVoteSequence !== undefined &&
      sequence >= role.ownVoteSequence
    ) {
      ownVoteWritten(state, role)
    }
  }

  /** Reports that a client on `id` is waiting for the entry at `index`; see `pacing.ts`. */
  expedite(id: MemberId, index: LogIndex): void {
    const { role } = this.#state
    if (role.kind === 'leader') role.pacing.expedite(id, index)
  }

  /** Reports that messages to `id` may have been lost. */
  unreachable(id: MemberId): void {
    const { role } = this.#state
    if (role.kind === 'leader') peerUnreachable(role, id)
  }

  /** Reports the index of the snapshot being sent to `to`. */
  snapshotStarted(to: MemberId, index: LogIndex): void {
    const { role } = this.#state
    const progress = role.kind === 'leader' ? role.progress.get(to) : undefined
    if (progress?.state === 'snapshot') progress.becomeSnapshot(index)
  }

  /** Reports the end of a snapshot transfer. `isOk` means that the peer confirmed the install. */
  snapshotSent(to: MemberId, isOk: boolean): void {
    const { role } = this.#state
    if (role.kind === 'leader') role.progress.get(to)?.snapshotEnded(isOk)
  }

  snapshotInstalled(): void {
    snapshotInstalled(this.#state)
  }

  snapshotRefused(): void {
    snapshotRefused(this.#state)
  }

  /** Whether an offered snapshot is worth receiving. */
  wantsSnapshot(meta: LogPosition & { readonly senderTerm: Term }): boolean {
    const { term, installing, log } = this.#state
    return meta.senderTerm >= term && !installing && meta.index > log.commitIndex
  }

  /** Discards entries up to `index`, which must be durable in the state machine. */
  compactTo(index: LogIndex): void {
    this.#state.log.compactTo(index)
  }

  /** The outcome of all inputs so far; undefined when there is nothing to do. */
  ready(): Ready | undefined {
    const state = this.#state
    const committed = this.#takeCommitted()
    if (state.role.kind === 'leader') sendAppends(state, state.role)
    flushReads(state)
    if (state.role.kind === 'leader') wakeIfNeeded(state, state.role)
    const write = this.#takeWrite()
    const { outbox } = state
    const isEmpty =
      !write &&
      committed.length === 0 &&
      outbox.messages.length === 0 &&
      outbox.messagesAfterSync.length === 0 &&
      outbox.changes.length === 0 &&
      outbox.readStates.length === 0 &&
      outbox.snapshotsToSend.length === 0 &&
      !outbox.install
    if (isEmpty) return undefined
    state.outbox = emptyOutbox()
    // Avoid spreading here: it creates a new hidden class each time (see `transport/codec.ts`).
    return {
      changes: outbox.changes,
      messages: outbox.messages,
      write,
      messagesAfterSync: outbox.messagesAfterSync,
      syncSequence: this.#submittedSequence,
      committed,
      readStates: outbox.readStates,
      snapshotsToSend: outbox.snapshotsToSend,
      peersThatLostEntries: outbox.peersThatLostEntries,
      install: outbox.install,
    }
  }

  /** Whether committed entries remain after the batch returned by the last `ready()`. */
  get hasMoreCommitted(): boolean {
    return !this.isApplying && !this.#state.installing && this.#state.log.hasApplicable
  }

  status(): CoreStatus {
    const { term, vote, role, confState, log } = this.#state
    return { term, vote, role, leaderId: leaderIdOf(this.#state), confState, log }
  }

  /**
   * Updates the time and detects local pauses. After a gap of two heartbeats, messages from peers may be
   * waiting unread, so timeouts are suspended for two more heartbeats. Only a leader extends this grace
   * period if it pauses again; followers that pause often would otherwise never start an election.
   */
  #observe(nowMs: number): void {
    const state = this.#state
    const pauseMs = 2 * state.timing.heartbeatMs
    const gapMs = nowMs - Math.max(state.nowMs, quietUntilMs(state))
    const isNonLeaderInGrace = state.role.kind !== 'leader' && state.nowMs < state.graceUntilMs
    if (gapMs > pauseMs && !isNonLeaderInGrace) state.graceUntilMs = nowMs + pauseMs
    state.nowMs = Math.max(state.nowMs, nowMs)
  }

  /** Handles a message's higher term. Returns false if the message must be ignored. */
  #enterTerm(message: Message): boolean {
    const state = this.#state
    if (message.type === 'vote') {
      if (!message.isTransfer && hasRecentLeader(state)) return false
      if (message.isPre) return true
    }
    if (message.type === 'vote-response' && message.isPre && message.isGranted) return true
    const isFromLeader =
      message.type === 'append' || message.type === 'heartbeat' || message.type === 'snapshot'
    becomeFollower(state, {
      term: message.term,
      leaderId: isFromLeader ? message.from : undefined,
      reason: isFromLeader ? 'new-leader' : 'higher-term',
    })
    return true
  }

  /** Ignores a message from an older term, but notifies a stale sender of the current term. */
  #stepOlderTerm(message: Message): void {
    const { id: from, term, outbox, role } = this.#state
    const to = message.from
    sometimes(
      'raft: an acknowledgement of an earlier term reaches a leader',
      role.kind === 'leader' && message.type === 'append-accepted',
    )
    // Accept a complete snapshot from any term. It contains only committed entries, and the transfer may have
    // outlasted its sender's leadership.
    if (message.type === 'snapshot' && role.kind === 'follower') stepSnapshot(this.#state, role, message)
    if (message.type === 'append' || message.type === 'heartbeat' || message.type === 'snapshot') {
      outbox.messages.push({ type: 'stale-term', from, to, term })
    } else if (message.type === 'vote' && message.isPre) {
      const refusal = { from, to, term, isPre: true, isGranted: false, ...commitOf(this.#state) }
      outbox.messages.push({ type: 'vote-response', ...refusal })
    }
  }

  #stepCurrentTerm(message: Message): void {
    const state = this.#state
    if (message.type === 'vote') {
      stepVoteRequest(state, message)
      return
    }
    const isFromLeader =
      message.type === 'append' || message.type === 'heartbeat' || message.type === 'snapshot'
    const isNewLeader = state.role.kind !== 'leader' && leaderIdOf(state) !== message.from
    if (isFromLeader && isNewLeader) {
      becomeFollower(state, { term: state.term, leaderId: message.from, reason: 'new-leader' })
    }
    const { role } = state
    switch (role.kind) {
      case 'follower':
        stepFollower(state, role, message)
        return
      case 'pre-candidate':
      case 'candidate':
        stepCandidate(state, role, message)
        return
      case 'leader':
        stepLeader(state, role, message)
        return
      default:
        unreachable(role)
    }
  }

  #takeWrite(): DiskWrite | undefined {
    const state = this.#state
    const { term, vote, log } = state
    const isChanged = term !== this.#written.term || vote !== this.#written.vote
    if (!isChanged && !log.hasUnsubmitted) return undefined
    const hardState: HardState = { term, vote, commitIndex: log.commitIndex }
    const hasNewHardState = isChanged || log.commitIndex !== this.#written.commitIndex
    this.#written = hardState
    const { sequence, prevTerm, entries } = log.nextWrite(state.nowMs)
    this.#submittedSequence = sequence
    if (state.role.kind === 'candidate' && isChanged) state.role.ownVoteSequence = sequence
    return { sequence, hardState: hasNewHardState ? hardState : undefined, prevTerm, entries }
  }

  #takeCommitted(): readonly AppliedEntry[] {
    const state = this.#state
    if (!this.hasMoreCommitted) return []
    const entries = state.log.takeApplicable(state.options.maxApplyBytes)
    const applied = entries.map((entry) => {
      if (entry.kind === 'conf-change') return this.#changeMembership(entry)
      // No entry contains the initial configuration. Store it with entry 1 so that snapshots include it.
      return entry.index === 1 ? { entry, confState: state.confState } : { entry }
    })
    if (state.role.kind === 'leader') leaveJointIfDue(state, state.role)
    return applied
  }

  /** Every member computes the same membership from the same entry. */
  #changeMembership(entry: Entry): AppliedEntry {
    const state = this.#state
    const change = decodeConfChange(entry.data)
    const result = changeMembership(state.confState, change)
    // An invalid change, such as one proposed twice across a leader change, is applied as a no-op.
    if (!result.ok) return { entry, confState: state.confState }
    state.confState = result.confState
    state.confIndex = entry.index
    const { role } = state
    if (role.kind === 'leader') {
      membershipChanged(state, role)
    }
    const { confState } = result
    return change.context ? { entry, confState, context: change.context } : { entry, confState }
  }
}

/** Returns the initial state of a new member. */
export function initialState(confState: ConfState): RestoredState {
  return {
    hardState: { term: toTerm(0), vote: undefined, commitIndex: toLogIndex(0) },
    offset: { index: toLogIndex(0), term: toTerm(0) },
    entries: [],
    appliedIndex: toLogIndex(0),
    confState,
  }
}
