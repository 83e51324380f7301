/**
 * A member's access to the replicated state, on which all operations are built. `propose` changes the state
 * through the log from any member, and `read` runs once the local state is fresh enough. Results are
 * delivered by callback. Requests beyond the proposal and read limits are rejected, not queued.
 */
import { asError } from '../../lib/platform/assert.ts'
import { exactClock } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import type { ChangeRefusal, ConfChange } from '../../raft/conf-change.ts'
import type { RaftNode } from '../../raft/raft-node.ts'
import { type Alarm, anyMember } from '../alarm/alarm-table.ts'
import { StoreError } from '../client/store-client.ts'
import { BackendError } from '../errors.ts'
import type { EntryOutcome } from '../machine/apply.ts'
import { type Command, encodeFrame, checkDecodable } from '../machine/command.ts'
import type { StoreMachine } from '../machine/state-machine.ts'
import type { LeaderHint, MemberEndpoint } from '../native-protocol.ts'
import { type Responder, type Applied, NotLeader } from './responder.ts'
import { type AppendedCommands, CommandBatcher, type RefusedCommands } from './command-batcher.ts'
import { LeaseClock } from './lease-clock.ts'
import { Proposals } from './proposals.ts'
import { LinearizableReads } from './reads.ts'

export interface ReplicaLimits {
  readonly proposalsMax: number
  readonly proposalBytesMax: number
  readonly requestTimeoutMs: number
}

/** A subset of `LocalReplica`'s properties, plus its state. */
export type ReplicaWith<K extends keyof LocalReplica> = Pick<LocalReplica, K> & {
  readonly machine: Pick<StoreMachine, 'state'>
}

export class LocalReplica {
  readonly machine: StoreMachine
  readonly raft: RaftNode
  readonly limits: ReplicaLimits
  readonly leaseClock: LeaseClock
  readonly proposals = new Proposals()
  readonly #platform: Pick<Platform, 'clock' | 'fatal' | 'metrics'>
  readonly #batcher: CommandBatcher
  readonly #reads: LinearizableReads
  readonly #clusterListeners: (() => void)[] = []
  /** The endpoints last reported to listeners. */
  #endpoints: readonly MemberEndpoint[]
  #lastProposalMs = 0
  /** Whether the leader has told this member that it diverged, and the alarm is not yet in its log. */
  #isReportedDiverged = false
  #isClosed = false

  constructor(
    platform: Pick<Platform, 'clock' | 'fatal' | 'metrics'>,
    parts: Pick<LocalReplica, 'machine' | 'raft' | 'limits'>,
  ) {
    const { machine, raft } = parts
    const { clock } = platform
    this.#platform = platform
    this.machine = machine
    this.raft = raft
    this.limits = parts.limits
    this.leaseClock = new LeaseClock(exactClock(clock), () => machine.state.leases.clockMs)
    this.#endpoints = this.endpoints()
    this.#reads = new LinearizableReads({
      clock,
      raft,
      appliedIndex: () => (machine.isApplying ? -1 : machine.state.index),
    })
    this.#batcher = new CommandBatcher({
      raft,
      leaseClockMs: () => this.leaseClock.nowMs(),
      onAppended: (appended) => this.#awaitOutcomes(appended),
      onRefused: ({ reason, responders }) => {
        const refusal = this.#refusal(reason)
        for (const respond of responders) respond(refusal)
      },
    })
  }

  // ── Writing ───────────────────────────────────────────────────────────────────────────────────────

  /** Proposes a command and responds once this member has applied it. */
  propose(command: Command, respond: Responder<Applied>): void {
    const { limits } = this
    // Transactions need no check: they are decoded at apply time, where a failure is a deterministic
    // rejection.
    const unreadable = command.kind === 'txn' ? undefined : checkDecodable(command)
    if (unreadable) {
      respond(unreadable)
      return
    }
    const count = this.proposals.count + this.#batcher.count
    const sizeBytes = this.proposals.sizeBytes + this.#batcher.sizeBytes
    if (count >= limits.proposalsMax || sizeBytes >= limits.proposalBytesMax) {
      sometimes('store: too many writes are in flight')
      respond(new StoreError('too-many-requests', `${count} writes are in flight; try again later`))
      return
    }
    this.#batcher.add({ command, respond })
  }

  /** Proposes a membership change on the leader. `command` is applied atomically with it. */
  proposeChange(
    change: Omit<ConfChange, 'context'>,
    command: Command,
    respond: Responder<Applied>,
  ): 'proposed' | ChangeRefusal {
    const context = encodeFrame({ leaseClockMs: this.leaseClock.nowMs(), commands: [command] })
    const result = this.raft.changeMembership({ ...change, context })
    if (!result.accepted) return result
    this.#awaitOutcomes({
      index: result.index,
      term: result.term,
      sizeBytes: context.length,
      responders: [respond],
    })
    return 'proposed'
  }

  /**
   * Waits for the entry to be applied locally. This also gives a follower the outcome of a forwarded write.
   */
  #awaitOutcomes({ index, term, sizeBytes, responders }: AppendedCommands): void {
    this.#lastProposalMs = this.#platform.clock.monotonicMs()
    this.#platform.metrics.timeline.mark('proposed', index)
    this.proposals.add(index, { term, sizeBytes, sinceMs: this.#lastProposalMs, responders })
    if (index <= this.machine.state.index) this.proposals.missed(index)
  }

  #refusal(reason: RefusedCommands['reason']): StoreError | NotLeader {
    switch (reason) {
      case 'not-leader':
        return new NotLeader(this.leaderHint())
      case 'transferring':
        return new StoreError('no-leader', 'leadership is being transferred; nothing was written')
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
          'the write may or may not have happened: it was forwarded and the leader did not respond; read before writing again',
        )
    }
  }

  /** The monotonic time of the last proposal. */
  get lastProposalMs(): number {
    return this.#lastProposalMs
  }

  // ── Reading ───────────────────────────────────────────────────────────────────────────────────────

  /** Responds with the result of `read`. The read is linearizable unless `isSerializable` is set. */
  read<T>(isSerializable: boolean, respond: Responder<T>, read: () => T): void {
    const run = () => respond(this.guardRead(read))
    sometimes(
      'store: a local read waits for the replay',
      isSerializable && this.machine.state.index < this.machine.appliedBeforeRestart,
    )
    // A restarted member goes back to its checkpoint; clients must not see that older state.
    if (isSerializable) this.atIndex(this.machine.appliedBeforeRestart, run, respond)
    else this.#reads.linearizable(this.#platform.clock.monotonicMs(), run, respond)
  }

  /** Continues an earlier `read` in a later turn of the event loop. */
  continueRead<T>(respond: Responder<T>, read: () => T): void {
    this.#reads.later({ run: () => respond(this.guardRead(read)), fail: respond })
  }

  /** Calls `run` once the entry at `index` has been applied here, or `fail` at the deadline. */
  atIndex(index: number, run: () => void, fail: (error: StoreError) => void): void {
    this.#reads.atIndex({ index, sinceMs: this.#platform.clock.monotonicMs(), run, fail })
  }

  /** Calls `confirmed` if a quorum confirms that this member still leads. */
  confirmLeadership(confirmed: () => void): void {
    // Defer with a timer, because `confirmed` may propose and that is not allowed inside Raft's apply.
    const onConfirmed = () =>
      this.#platform.clock.setTimer(0, () => (this.isLeader && !this.#isClosed ? confirmed() : undefined))
    this.#reads.linearizable(this.#platform.clock.monotonicMs(), onConfirmed, () => {})
  }

  /** Like `guard`, for code that reads the key space. */
  guardRead<T>(read: () => T): T | StoreError {
    // The next page of a large read may be due after the backend has closed.
    if (this.#isClosed) return new StoreError('closed', 'the member is closing')
    return this.guard(() => {
      this.machine.assertConsistent()
      return read()
    })
  }

  /** Returns the result of `run`, or the StoreError that it throws. Any other error halts the member. */
  guard<T>(run: () => T): T | StoreError {
    try {
      return run()
    } catch (error) {
      if (error instanceof StoreError) return error
      if (error instanceof BackendError) return new StoreError('corrupt', error.message, { cause: error })
      const bug = asError(error)
      this.#platform.fatal(bug)
      return new StoreError('closed', `the member failed: ${bug.message}`)
    }
  }

  // ── This member in the cluster ────────────────────────────────────────────────────────────────────

  get isLeader(): boolean {
    const { id, standing } = this.raft
    return standing.leaderId === id
  }

  get hasLeader(): boolean {
    return this.raft.standing.leaderId !== undefined
  }

  /**
   * Whether the other members make progress while this member's disk is stalled, so that its clients should
   * move to another member.
   */
  get isOvertaken(): boolean {
    return this.raft.disk === 'overtaken'
  }

  get term(): number {
    return this.raft.standing.term
  }

  get isLearner(): boolean {
    const { id, standing } = this.raft
    const { confState } = standing
    return confState.learners.includes(id) || confState.learnersNext.includes(id)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Whether a `corrupt` alarm applies to this member. */
  get isCorrupt(): boolean {
    return this.hasLocalAlarm || this.#hasReplicatedAlarm
  }

  /** Whether this member has learned outside of the log that its data differs from its peers'. */
  get hasLocalAlarm(): boolean {
    return this.#isReportedDiverged || this.raft.fork !== undefined
  }

  reportDiverged(): void {
    this.#isReportedDiverged = !this.#hasReplicatedAlarm
  }

  /** The replicated alarms, and the local one. */
  alarms(): readonly Alarm[] {
    const alarms = this.machine.state.alarms.list()
    if (!this.hasLocalAlarm || this.machine.state.alarms.of(this.raft.id, 'corrupt')) return alarms
    return [{ memberId: this.raft.id, alarm: 'corrupt', isAutomatic: false }, ...alarms]
  }

  /** A member's published name, or else its id. */
  nameOf(id: string): string {
    return this.machine.state.members.get(id)?.name || id
  }

  get #hasReplicatedAlarm(): boolean {
    const { alarms } = this.machine.state
    return alarms.size > 0 && [this.raft.id, anyMember].some((id) => alarms.of(id, 'corrupt') !== undefined)
  }

  /** Whether this member may serve data. If not, responds with the error. */
  mayServe(respond: (error: StoreError) => void): boolean {
    if (!this.isCorrupt) return true
    respond(
      new StoreError(
        'corrupt',
        this.raft.fork
          ? `this member is not serving because its history differs from its leader's from entry ${this.raft.fork.index} on; its log says what to do`
          : 'this member is not serving because a corrupt alarm reports that its data differs from its peers; replace it, or disarm the alarm',
      ),
    )
    return false
  }

  leaderHint(): LeaderHint {
    const { leaderId, term } = this.raft.standing
    const known = this.endpoints().find(({ id }) => id === leaderId)
    return { leaderId, term, host: known?.host, port: known?.port ?? 0 }
  }

  /** Returns the members' published client addresses. */
  endpoints(): readonly MemberEndpoint[] {
    return this.machine.state.members.clientEndpoints()
  }

  /**
   * Calls `listener` whenever the leader, the members or their addresses have changed. It must not propose.
   */
  onClusterChange(listener: () => void): void {
    this.#clusterListeners.push(listener)
  }

  // ── Events ────────────────────────────────────────────────────────────────────────────────────────

  /** Call when Raft's role, term or leader changes. */
  leadershipChanged(): void {
    const { role, term } = this.raft.status()
    this.leaseClock.lead(role === 'leader' ? term : undefined)
    for (const listener of this.#clusterListeners) listener()
  }

  /** Completes the proposals and reads that were waiting for these entries. */
  applied(outcomes: readonly EntryOutcome[]): void {
    const { timeline } = this.#platform.metrics
    for (const outcome of outcomes) {
      const last = timeline.isRecording ? outcome.outcomes.findLast(({ ok }) => ok) : undefined
      if (last?.ok) timeline.mark('applied', outcome.index, last.revision)
      this.leaseClock.applied(outcome.term)
      this.proposals.applied(outcome)
    }
    this.#advanced()
  }

  /** Call after a snapshot replaces the state. */
  replaced(): void {
    this.proposals.replaced(this.machine.state.index)
    this.#advanced()
  }

  #advanced(): void {
    this.#isReportedDiverged &&= !this.#hasReplicatedAlarm
    this.#reads.applied()
    if (this.#endpoints === this.endpoints()) return
    this.#endpoints = this.endpoints()
    for (const listener of this.#clusterListeners) listener()
  }

  /** Fails requests that have timed out. Call a few times a second. */
  tick(nowMs: number, wasPaused: boolean): void {
    if (this.machine.isApplying) return
    const timeoutMs = this.isOvertaken && !wasPaused ? 0 : this.limits.requestTimeoutMs
    const cutoffMs = nowMs - stretchMs(timeoutMs, this.raft.slowdown)
    this.proposals.expire(cutoffMs)
    this.#reads.expire(cutoffMs)
  }

  close(): void {
    this.#isClosed = true
    this.proposals.close()
    this.#reads.close()
  }
}
