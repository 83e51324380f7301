/**
 * The store's verbs on one member, whatever protocol they come by. Writes go through the log; a follower
 * passes them to the leader; reads are confirmed by a quorum; nothing here waits: answers come by callback.
 * Bounds: proposals by count and bytes, reads by count; a request beyond them is refused, not queued.
 */
import { messageOf } from '../../platform/assert.ts'
import type { Powers } from '../../platform/powers.ts'
import type { ChangeRefusal, ConfChange } from '../../raft/conf-change.ts'
import type { RaftNode } from '../../raft/raft-node.ts'
import { toMemberId } from '../../raft/types.ts'
import type { Alarm } from '../alarm/alarm-table.ts'
import type { EntryOutcome } from '../apply.ts'
import { type MemberStatus, StoreError, type TxnRequest } from '../client/store-client.ts'
import { type Command, encodeFrame, whyUnreadable } from '../command.ts'
import { BackendError } from '../errors.ts'
import type { MemberRecord } from '../members/actions.ts'
import { healthyVoters } from '../members/rules.ts'
import type { RevisionChanges } from '../mvcc/mvcc.ts'
import type { LeaderHint, MemberPlace } from '../native-protocol.ts'
import type { SnapshotFiles } from '../snapshot-file/snapshot-writer.ts'
import type { StoreMachine } from '../state-machine.ts'
import type { TxnOutcome } from '../txn/txn.ts'
import { defaultTxnLimits, requestBytesMax } from '../txn/validate.ts'
import { WatchHub } from '../watch/watch-hub.ts'
import type { Caller } from '../auth/actions.ts'
import type { Jwt } from '../auth/jwt.ts'
import { type AuthTuning, AuthVerbs } from './auth.ts'
import { type AlarmRequest, AlarmVerbs, corruptMember } from './alarms.ts'
import { CallerVerbs, type ServiceVerbs } from './caller-verbs.ts'
import { CorruptionCheck } from './corruption.ts'
import type { Defragmented } from '../compaction/defragmenter.ts'
import { HashVerbs, type KeySpaceHash } from './hashes.ts'
import { type Compacted, CompactionVerbs } from './compaction.ts'
import {
  type KeyValueLimits,
  KeyValueVerbs,
  type RangeAnswer,
  type ServiceRange,
  type TxnOptions,
} from './key-values.ts'
import { LeaseClock } from './lease-clock.ts'
import { type LeaseGranted, LeaseVerbs, type LeaseTimeToLive } from './leases.ts'
import { memberStatus } from './member-status.ts'
import { type MemberHost, MemberVerbs } from './member-verbs.ts'
import type { ServerFacts } from './metrics.ts'
import { PeerQuestions } from './peer-questions.ts'
import { Proposals } from './proposals.ts'
import { Reads } from './reads.ts'
import { Space, type SpaceLimits } from './space.ts'
import { type Answer, type Applied, NotLeader, type VerbHost } from './verb-host.ts'
import { type PlacedCommands, type RefusedCommands, TurnCommands } from './turn-commands.ts'

export type { RangeAnswer } from './key-values.ts'
export { type Answer, NotLeader } from './verb-host.ts'
import type { AutoCompaction } from '../compaction/auto-compaction.ts'

export interface ServiceLimits extends SpaceLimits, KeyValueLimits {
  readonly proposalsMax: number
  readonly proposalBytesMax: number
  readonly requestTimeoutMs: number
  /** Shorter leases live so long. */
  readonly leaseTtlSecondsMin: number
}

export const defaultLimits: ServiceLimits = {
  proposalsMax: 10_000,
  proposalBytesMax: 64 * 1024 * 1024,
  backendBytesMax: 64 * 1024 * 1024,
  quotaBytes: 8 * 1024 * 1024 * 1024,
  requestTimeoutMs: 7_000,
  leaseTtlSecondsMin: 2,
  pageBytesMax: 1024 * 1024,
  pageKeysMax: 1_000,
  wholeBytesMax: 512 * 1024 * 1024,
  txnOperationsMax: defaultTxnLimits.operationsMax,
  requestBytesMax,
}

/** Watches that are behind are caught up for so long in one turn of the event loop, then others have theirs. */
const pumpTurnMs = 5

export interface ServiceOptions {
  readonly machine: StoreMachine
  readonly raft: RaftNode
  readonly self: Pick<MemberRecord, 'id' | 'name'>
  readonly limits: ServiceLimits
  readonly version: string
  readonly autoCompaction: AutoCompaction | undefined
  /** Makes files of etcd's format. */
  readonly snapshots: SnapshotFiles
  /** How tokens are made and checked; undefined: simple ones. */
  readonly jwt?: Jwt | undefined
  readonly auth?: AuthTuning
  readonly members: ServiceMembers
}

/** Of the members: who this one is, and what it was started with. */
export interface ServiceMembers {
  readonly isStrict: boolean
  /** Members that learn, at most. */
  readonly learnersMax: number
  /** The members that this one was started with, for as long as the log does not tell of them. */
  readonly initial: readonly MemberRecord[]
}

type ServicePowers = Pick<Powers, 'clock' | 'crypto' | 'log' | 'fatal' | 'random'>

export class StoreService implements VerbHost {
  readonly hub: WatchHub
  readonly auth: AuthVerbs
  readonly members: MemberVerbs
  readonly #powers: ServicePowers
  readonly #options: ServiceOptions
  readonly #proposals = new Proposals()
  readonly #turnCommands: TurnCommands
  readonly #reads: Reads
  readonly #space: Space
  readonly #leases: LeaseVerbs
  readonly #keyValues: KeyValueVerbs
  readonly alarms: AlarmVerbs
  readonly compaction: CompactionVerbs
  /** What members ask each other beside the log. */
  readonly questions: PeerQuestions
  readonly corruption: CorruptionCheck
  readonly #hashes: HashVerbs
  readonly leaseClock: LeaseClock
  #lastProposalMs = 0
  /** As of the last entries applied. */
  #compactRevision = 0
  #isClosed = false
  /** Called after each batch of answers or events: whoever buffers may send now. */
  onFlush: () => void = () => {}

  constructor(powers: ServicePowers, options: ServiceOptions) {
    this.#powers = powers
    this.#options = options
    const { machine, raft, limits, self } = options
    const { clock, random } = powers
    this.#reads = new Reads({
      clock,
      raft,
      appliedIndex: () => machine.state.index,
      onAnswered: () => this.onFlush(),
    })
    this.leaseClock = new LeaseClock(clock, () => machine.state.leases.clockMs)
    this.#space = new Space(machine, limits, self.name)
    this.#keyValues = new KeyValueVerbs(this, { space: this.#space, limits })
    this.#leases = new LeaseVerbs(this, {
      random,
      ttlSecondsMin: limits.leaseTtlSecondsMin,
      nowMs: () => this.leaseClock.nowMs(),
    })
    this.alarms = new AlarmVerbs(this, this.#space, self.id)
    this.compaction = new CompactionVerbs(powers, {
      host: this,
      autoCompaction: options.autoCompaction,
      timeoutMs: limits.requestTimeoutMs,
    })
    this.questions = new PeerQuestions(raft)
    this.members = new MemberVerbs(powers, this.#memberHost())
    this.auth = new AuthVerbs(powers, { host: this.#authHost(), jwt: options.jwt, ...options.auth })
    this.#turnCommands = new TurnCommands({
      raft,
      leaseClockMs: () => this.leaseClock.nowMs(),
      onPlaced: (placed) => this.#awaitOutcomes(placed),
      onRefused: ({ reason, answers }) => {
        const refusal = this.#refusal(reason)
        for (const answer of answers) answer(refusal)
        this.onFlush()
      },
    })
    this.#hashes = new HashVerbs(this, { clock, changesAt: (revision) => machine.changesAt(revision) })
    const { log } = powers
    const { questions } = this
    this.corruption = new CorruptionCheck(
      { state: () => machine.state, propose: (command, answer) => this.propose(command, answer) },
      { clock, log, raft, hashes: this.#hashes, questions },
    )
    const source = {
      changesAt: (revision: number) => machine.changesAt(revision),
      recordAt: (place: { main: number; sub: number }) => machine.state.mvcc.readAt(place),
    }
    this.hub = new WatchHub(() => {
      const { revision, compactRevision } = machine.state.mvcc
      return { ...source, revision, compactRevision }
    })
  }

  #authHost(): ConstructorParameters<typeof AuthVerbs>[1]['host'] {
    const { clock } = this.#powers
    const { machine, limits } = this.#options
    return {
      machine,
      propose: (command, answer) => this.propose(command, answer),
      read: (isSerializable, answer, read) => this.read(isSerializable, answer, read),
      atIndex: (index, run, fail) =>
        this.#reads.atIndex({
          index,
          expiresAtMs: clock.monotonicMs() + limits.requestTimeoutMs,
          run,
          fail,
        }),
    }
  }

  /** The verbs for one caller; a protocol's edge takes them anew for each request. */
  verbsOf(caller: Caller | undefined): ServiceVerbs {
    return this.auth.isEnabled ? new CallerVerbs(this, caller) : this
  }

  /** Operations in one list of a transaction, at most. */
  get txnOperationsMax(): number {
    return this.#options.limits.txnOperationsMax
  }

  /** Snapshot files of this member's state. */
  get snapshots(): SnapshotFiles {
    return this.#options.snapshots
  }

  #memberHost(): MemberHost {
    const { machine, raft, limits, self, members } = this.#options
    return {
      machine,
      raft,
      questions: this.questions,
      self: toMemberId(self.id),
      requestTimeoutMs: limits.requestTimeoutMs,
      ...members,
      propose: (command, answer) => this.propose(command, answer),
      proposeChange: (change, command, answer) => this.#proposeChange(change, command, answer),
      read: (isSerializable, answer, read) => this.read(isSerializable, answer, read),
    }
  }

  #proposeChange(
    change: Omit<ConfChange, 'context'>,
    command: Command,
    answer: Answer<Applied>,
  ): 'proposed' | ChangeRefusal {
    const context = encodeFrame({ leaseClockMs: this.leaseClock.nowMs(), commands: [command] })
    const place = this.#options.raft.changeMembership({ ...change, context })
    if (!place.accepted) return place
    this.#awaitOutcomes({ place, sizeBytes: context.length, answers: [answer] })
    return 'proposed'
  }

  memberList(...[request, answer]: Parameters<MemberVerbs['list']>): void {
    this.members.list(request, answer)
  }

  memberAdd(...[request, answer, caller]: Parameters<MemberVerbs['add']>): void {
    this.members.add(request, answer, caller)
  }

  memberRemove(...[id, answer, caller]: Parameters<MemberVerbs['remove']>): void {
    this.members.remove(id, answer, caller)
  }

  memberUpdate(...[id, peerUrls, answer, caller]: Parameters<MemberVerbs['update']>): void {
    this.members.update(id, peerUrls, answer, caller)
  }

  memberPromote(...[id, answer, caller]: Parameters<MemberVerbs['promote']>): void {
    this.members.promote(id, answer, caller)
  }

  memberReplace(...[request, answer, caller]: Parameters<MemberVerbs['replace']>): void {
    this.members.replace(request, answer, caller)
  }

  /** On the leader only. */
  moveLeader(id: string, answer: Answer<true>, caller?: Caller): void {
    this.members.moveLeader(id, answer, () => answer(new NotLeader(this.leaderHint())), caller)
  }

  get isLeader(): boolean {
    const { id, standing } = this.#options.raft
    return standing.leaderId === id
  }

  get hasLeader(): boolean {
    return this.#options.raft.standing.leaderId !== undefined
  }

  get term(): number {
    return this.#options.raft.standing.term
  }

  get isLearner(): boolean {
    const { id, standing } = this.#options.raft
    const { confState } = standing
    return confState.learners.includes(id) || confState.learnersNext.includes(id)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  get machine(): StoreMachine {
    return this.#options.machine
  }

  /** Monotonic time of the last command sent into the log. */
  get lastProposalMs(): number {
    return this.#lastProposalMs
  }

  leaderHint(): LeaderHint {
    const { leaderId, term } = this.#options.raft.standing
    const known = this.places().find(({ id }) => id === leaderId)
    return { leaderId, term, host: known?.host, port: known?.port ?? 0 }
  }

  /** Where the members take clients, as far as the log tells. */
  places(): readonly MemberPlace[] {
    return this.machine.state.members.clientPlaces()
  }

  /** Entries were applied (the machine's `onApplied`). */
  applied(outcomes: readonly EntryOutcome[], changes: readonly RevisionChanges[]): void {
    const { compactRevision } = this.machine.state.mvcc
    for (const outcome of outcomes) {
      this.leaseClock.applied(outcome.term)
      this.#proposals.applied(outcome)
    }
    this.hub.publish(changes)
    if (compactRevision !== this.#compactRevision) {
      this.#compactRevision = compactRevision
      // Idle watchers hear how far they have come before a reconnect could find that compacted (etcd 20262).
      this.hub.tellProgress()
      this.corruption.compacted()
    }
    this.#reads.applied()
    this.onFlush()
  }

  /** A snapshot took the state's place (the machine's `onReplaced`). */
  replaced(): void {
    this.auth.replaced()
    this.#proposals.replaced(this.#options.machine.state.index)
    this.hub.restart()
    this.#reads.applied()
    this.onFlush()
  }

  wantsResults(index: Parameters<Proposals['has']>[0], term: Parameters<Proposals['has']>[1]): boolean {
    return this.#proposals.has(index, term)
  }

  /** Ends what has waited too long. Call every few hundred milliseconds. */
  expire(): void {
    const nowMs = this.#powers.clock.monotonicMs()
    this.#proposals.expire(nowMs)
    this.#reads.expire(nowMs)
    this.onFlush()
  }

  close(): void {
    this.#isClosed = true
    this.#proposals.close()
    this.#reads.close()
    this.compaction.close()
    this.snapshots.close()
    this.hub.endAll(new StoreError('closed', 'the member is closing'))
    this.onFlush()
  }

  /** Puts a command into the log; the answer comes when it has been applied. */
  propose(command: Command, answer: Answer<Applied>): void {
    const { limits } = this.#options
    // A transaction's bytes are read where they are applied, and refused alike by all.
    const unreadable = command.kind === 'txn' ? undefined : whyUnreadable(command)
    if (unreadable) {
      answer(unreadable)
      return
    }
    const count = this.#proposals.count + this.#turnCommands.count
    const sizeBytes = this.#proposals.sizeBytes + this.#turnCommands.sizeBytes
    if (count >= limits.proposalsMax || sizeBytes >= limits.proposalBytesMax) {
      answer(new StoreError('too-many-requests', `${count} writes are under way; try again later`))
      return
    }
    this.#turnCommands.add({ command, answer })
  }

  /** Forwarded commands are applied here too: their outcome is known on this member as on the leader. */
  #awaitOutcomes({ place, sizeBytes, answers }: PlacedCommands): void {
    const nowMs = this.#powers.clock.monotonicMs()
    this.#lastProposalMs = nowMs
    const expiresAtMs = nowMs + this.#options.limits.requestTimeoutMs
    this.#proposals.add(place.index, { term: place.term, sizeBytes, expiresAtMs, answers })
  }

  #refusal(reason: RefusedCommands['reason']): StoreError | NotLeader {
    switch (reason) {
      case 'not-leader':
        return new NotLeader(this.leaderHint())
      case 'transferring':
        return new StoreError('no-leader', 'leadership is being handed over; nothing was written')
      case 'busy':
        return new StoreError(
          'too-many-requests',
          'the log cannot be written fast enough; nothing was written',
        )
      case 'closing':
        return new StoreError('no-leader', 'the member is closing; nothing was written')
      case 'timeout':
        return new StoreError(
          'unknown-outcome',
          'the write may or may not have happened: the leader was asked and did not answer; read before writing again',
        )
    }
  }

  range(request: ServiceRange, answer: Answer<RangeAnswer>): void {
    if (this.#isSound(answer)) this.#keyValues.range(request, answer)
  }

  txn(request: TxnRequest, answer: Answer<TxnOutcome>, options?: TxnOptions): void {
    if (this.#isSound(answer)) this.#keyValues.txn(request, answer, options)
  }

  /** `isPhysical`: answered when what it freed has been removed here. */
  compact(request: { revision: number; isPhysical: boolean }, answer: Answer<Compacted>): void {
    if (this.#isSound(answer)) this.compaction.compact(request, answer)
  }

  leaseGrant(request: { id?: string; ttlSeconds: number }, answer: Answer<LeaseGranted>): void {
    if (this.#isSound(answer)) this.#leases.grant(request, answer)
  }

  leaseRevoke(id: string, answer: Answer<{ revision: number }>, caller?: Caller): void {
    if (this.#isSound(answer)) this.#leases.revoke(id, answer, caller)
  }

  leaseKeepAlive(id: string, answer: Answer<{ ttlSeconds: number; revision: number }>): void {
    this.#leases.keepAlive(id, answer)
  }

  leaseTimeToLive(request: { id: string; withKeys: boolean }, answer: Answer<LeaseTimeToLive>): void {
    this.#leases.timeToLive(request, answer)
  }

  leases(answer: Answer<readonly string[]>): void {
    this.#leases.list(answer)
  }

  alarm(request: AlarmRequest, answer: Answer<readonly Alarm[]>): void {
    this.alarms.alarm(request, answer)
  }

  /** Of all replicated state. */
  hash(answer: Answer<{ hash: number; revision: number }>): void {
    this.#hashes.hash(answer)
  }

  /** Of the key space at a revision; 0: now. */
  hashKv(revision: number, answer: Answer<KeySpaceHash>): void {
    this.#hashes.hashKv(revision, answer)
  }

  /** Gives room back to the disk, online. */
  defragment(answer: Answer<Defragmented>): void {
    this.compaction.defragment(answer)
  }

  /** Answers in its place when this member must not serve. */
  #isSound<T>(answer: Answer<T>): boolean {
    if (!this.alarms.isCorrupt) return true
    answer(corruptMember())
    return false
  }

  /** Runs `read` once it is as fresh as was asked for. */
  read<T>(isSerializable: boolean, answer: Answer<T>, read: () => T): void {
    const expiresAtMs = this.#powers.clock.monotonicMs() + this.#options.limits.requestTimeoutMs
    const run = () => answer(this.guard(read))
    if (!isSerializable) {
      this.#reads.linearizable(expiresAtMs, run, answer)
      return
    }
    // Not before the state of this member's last life: its revision must never seem to go back.
    this.#reads.atIndex({ index: this.#options.machine.lastLifeIndex, expiresAtMs, run, fail: answer })
  }

  readOn<T>(answer: Answer<T>, read: () => T): void {
    this.#reads.later({ run: () => answer(this.guard(read)), fail: answer })
  }

  guard<T>(run: () => T): T | StoreError {
    try {
      return run()
    } catch (error) {
      if (error instanceof StoreError) return error
      if (error instanceof BackendError) return new StoreError('corrupt', error.message, { cause: error })
      const bug = error instanceof Error ? error : new Error(messageOf(error))
      this.#powers.fatal(bug)
      return new StoreError('closed', `the member failed: ${bug.message}`)
    }
  }

  /** A command whose outcome is only whether it was applied. */
  command(command: Command, answer: Answer<true>): void {
    this.propose(command, (result) => answer(result instanceof Error ? result : true))
  }

  /** The revision from which a watch "from now on" starts, confirmed by a quorum. */
  watchStart(answer: Answer<number>): void {
    if (this.#isSound(answer)) this.read(false, answer, () => this.#options.machine.state.mvcc.revision + 1)
  }

  /** Confirms that this member still leads, by a quorum; `confirmed` runs as an event of its own. */
  confirmLeadership(confirmed: () => void): void {
    const { clock } = this.#powers
    const expiresAtMs = clock.monotonicMs() + this.#options.limits.requestTimeoutMs
    // Not from within Raft's apply: what follows is a proposal.
    const onConfirmed = () =>
      clock.setTimer(0, () => (this.isLeader && !this.#isClosed ? confirmed() : undefined))
    this.#reads.linearizable(expiresAtMs, onConfirmed, () => {})
  }

  /** Pumps watchers that are behind; milliseconds until that is worth repeating, undefined when none is behind. */
  pumpWatches(): number | undefined {
    const { clock } = this.#powers
    const endMs = clock.monotonicMs() + pumpTurnMs
    const result = this.guard(() => this.hub.pump(() => clock.monotonicMs() >= endMs))
    if (result instanceof StoreError) this.hub.endAll(result)
    this.onFlush()
    if (this.hub.behindCount === 0) return undefined
    return this.hub.canPump ? 0 : 10
  }

  /** For metrics. */
  facts(): ServerFacts {
    const { machine } = this.#options
    return {
      status: this.status(),
      proposalsPending: this.#proposals.count,
      proposalsFailed: this.#proposals.failedCount,
      watchers: this.hub.watcherCount,
      watchersBehind: this.hub.behindCount,
      leases: machine.state.leases.size,
      keys: machine.state.mvcc.liveKeys,
      isDiskFull: machine.backend.status().isFull,
      healthyVoters: healthyVoters(this.members.view()),
    }
  }

  status(): MemberStatus {
    return memberStatus({ ...this.#options, quotaBytes: this.#options.limits.quotaBytes })
  }
}
