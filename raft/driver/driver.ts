/**
 * The edge of Raft: turns events into inputs of the core, and what the core asks for into effects.
 *
 *   frames, proposals, reads, timers, disk acks ─▶ core ─▶ Ready ─▶ peers ∥ WAL ─▶ state machine ─▶ promises
 *
 * One turn (`#pump`) runs after whatever happened in one event; proposals and reads of an event-loop turn
 * share one. The order within a Ready is the contract in `raw-node.ts` and nothing here reorders it:
 * messages leave before the disk write begins (the leader's disk works in parallel to its peers'), promises
 * leave when the write that they depend on is durable.
 *
 * What fails: a bug or a failed disk goes to `fatal`, after which this member does nothing more.
 */
import { messageOf } from '../../platform/assert.ts'
import type { Timer } from '../../platform/clock.ts'
import type { Powers } from '../../platform/powers.ts'
import { TaskGroup } from '../../platform/tasks.ts'
import type { ConfChange } from '../conf-change.ts'
import type { WireMessage } from '../message.ts'
import type {
  ChangeResult,
  LeadershipChange,
  ProposalPlace,
  ProposeResult,
  RaftMember,
  RaftNode,
  RaftStatus,
  ReadIndexResult,
  TimedChange,
} from '../raft-node.ts'
import type { DiskWrite, RawNode, Ready } from '../raw-node.ts'
import type { SnapshotMeta, StateMachine } from '../state-machine.ts'
import type { LeaderRole } from '../state.ts'
import { longestElectionTimeoutMs } from '../state.ts'
import type { Transport } from '../transport/transport.ts'
import type { MemberId } from '../types.ts'
import type { Wal } from '../wal/wal.ts'
import { ActivityRecorder, type RaftActivity } from './activity.ts'
import { Checkpoints } from './checkpoints.ts'
import { Correspondence, isDriverMessage } from './correspondence.ts'
import type { ForwardRoute } from './forwarding.ts'
import { HeldPromises } from './held-promises.ts'
import { MembershipWatch } from './membership-watch.ts'
import type { RaftMetrics } from './metrics.ts'
import { Reads } from './reads.ts'
import { SnapshotReceiver } from './snapshot-receiver.ts'
import { SnapshotSender } from './snapshot-sender.ts'
import { Transfers } from './transfers.ts'
import type { RaftTuning } from './tuning.ts'
import { coreOptions } from './tuning.ts'

export type RaftPowers = Pick<Powers, 'clock' | 'random' | 'disk' | 'network' | 'log' | 'metrics' | 'fatal'>

type TransportHandlers =
  | 'receive'
  | 'peerLost'
  | 'peerGone'
  | 'removed'
  | 'isRemoved'
  | 'snapshots'
  | 'levels'

export interface DriverParts {
  readonly powers: RaftPowers
  readonly tuning: RaftTuning
  readonly core: RawNode
  readonly wal: Wal
  readonly members: readonly RaftMember[]
  readonly stateMachine: StateMachine
  readonly metrics: RaftMetrics
  /** What this release understands. */
  readonly level: number
  /** Built by `openRaftNode`, for it needs the driver's handlers. */
  readonly transport: (handlers: Pick<Driver, TransportHandlers>) => Transport
  /** Frees what `openRaftNode` took. */
  readonly release: () => void
}

/** The level of the first release that reads what drivers say beside the core. */
const correspondenceLevel = 2
/** Changes of role, term or leader that status tells. */
const historyMax = 16

export class Driver implements RaftNode {
  readonly id: MemberId
  onLeadershipChange: (change: LeadershipChange) => void = () => {}
  onQuestion: RaftNode['onQuestion'] = (_from, _data, answer) => answer(new Uint8Array(0))
  onForwarded: (data: Uint8Array) => Uint8Array = (data) => data
  onRemoved: (how: string) => void = () => {}
  readonly snapshots: SnapshotReceiver
  /** What each peer's release understands, as it last said. */
  readonly levels = new Map<MemberId, number>()
  readonly #parts: DriverParts
  readonly #core: RawNode
  readonly #transport: Transport
  readonly #promises = new HeldPromises()
  readonly #activity = new ActivityRecorder()
  readonly #reads: Reads
  readonly #correspondence: Correspondence
  readonly #membership: MembershipWatch
  readonly #checkpoints: Checkpoints
  readonly #sender: SnapshotSender
  readonly #transfers: Transfers
  readonly #tasks: TaskGroup
  #timer: Timer | undefined
  #newsTimer: Timer | undefined
  /** Proposals accepted since the metric was last told. */
  #accepted = 0
  #isPumping = false
  #isPumpScheduled = false
  #removal: Timer | undefined
  /** The last changes, newest last. */
  #history: readonly TimedChange[] = []
  /** What others want done right before the next turn. */
  #beforeTurn: (() => void)[] = []
  #hadLeader = false
  #state: 'running' | 'ended' = 'running'
  #closing: Promise<void> | undefined

  constructor(parts: DriverParts) {
    const { powers, tuning, core, stateMachine, wal } = parts
    const { clock, log } = powers
    this.#parts = parts
    this.#core = core
    this.id = core.id
    this.#tasks = new TaskGroup((error) => this.#fatal(error))
    this.#transfers = new Transfers(clock)
    this.#reads = new Reads(clock, tuning.readTimeoutMs)
    this.#correspondence = new Correspondence({
      self: this.id,
      clock,
      random: powers.random.fork('correspondence'),
      forwardTimeoutMs: tuning.forwardTimeoutMs,
      term: () => core.status().term,
      route: () => this.#forwardRoute(),
      propose: (data) => this.#append(this.onForwarded(data)),
      onPlacedFor: (id, index) => core.awaitedBy(id, index),
      onQuestion: (from, data, answer) => this.onQuestion(from, data, answer),
      onDirty: () => this.#schedulePump(),
    })
    this.#membership = new MembershipWatch({
      self: this.id,
      initial: parts.members,
      book: () => stateMachine.peers(),
      update: (peers) => this.#transport.update(peers),
    })
    this.#checkpoints = new Checkpoints({
      ...tuning,
      log: wal,
      durableIndex: () => stateMachine.durableIndex(),
      oldestStreamIndex: () => this.#sender.oldestIndex(),
      checkpoint: (done) => stateMachine.checkpoint((error) => this.#run(() => done(error))),
      release: (index) => {
        core.compactTo(index)
        wal.release(index)
      },
      onError: (error) => log.warn('checkpoint failed; the WAL is kept', { error: error.message }),
    })
    this.snapshots = new SnapshotReceiver({
      clock,
      log,
      wants: (meta) => core.wantsSnapshot(meta),
      beginInstall: (meta) => stateMachine.beginInstall(meta),
      onComplete: ({ from, senderTerm: term, meta }) =>
        this.#run(() => core.step({ type: 'snapshot', from, to: this.id, term, meta }, clock.monotonicMs())),
    })
    this.#transport = parts.transport(this)
    this.#sender = new SnapshotSender({
      clock,
      log,
      tasks: this.#tasks,
      random: powers.random.fork('snapshots'),
      chunkBytes: tuning.snapshotChunkBytes,
      bytesPerSecond: tuning.snapshotBytesPerSecond,
      dial: (to, signal) => this.#transport.dialSnapshot(to, signal),
      onEnd: (to, isOk) => this.#run(() => core.snapshotSent(to, isOk)),
    })
  }

  /** Listens and begins to take part. @throws NetworkError when the peer address cannot be used */
  async start(): Promise<void> {
    this.#membership.refresh(this.#core.status().confState)
    await this.#transport.start()
    this.#run(() => this.#core.tick(this.#nowMs()))
    this.#arm()
  }

  propose(data: Uint8Array): ProposeResult {
    const result = this.#append(data)
    if (!result.accepted) this.#parts.metrics.proposals.add(1, { outcome: result.reason })
    return result
  }

  #append(data: Uint8Array): ProposeResult {
    if (this.#state !== 'running')
      return { accepted: false, reason: 'closing', leaderId: this.#core.status().leaderId }
    const result = this.#core.propose(data)
    if (result.accepted) {
      this.#accepted += 1
      this.#schedulePump()
    }
    return result
  }

  proposeOrForward(data: Uint8Array, done: (place: ProposalPlace) => void): void {
    const result = this.#append(data)
    if (!result.accepted && (result.reason === 'not-leader' || result.reason === 'transferring')) {
      this.#correspondence.forward(data, done)
      return
    }
    if (!result.accepted) this.#parts.metrics.proposals.add(1, { outcome: result.reason })
    done(result)
  }

  changeMembership(change: ConfChange): ChangeResult {
    if (this.#state !== 'running')
      return { accepted: false, reason: 'this member is closing', isFinal: false }
    const result = this.#core.proposeConfChange(change)
    if (result.accepted) this.#schedulePump()
    return result
  }

  ask(
    question: { readonly to: MemberId; readonly data: Uint8Array; readonly timeoutMs: number },
    done: (answer: Uint8Array | undefined) => void,
  ): void {
    const isAble = this.#state === 'running' && (this.levels.get(question.to) ?? 0) >= correspondenceLevel
    if (isAble) this.#correspondence.ask(question, done)
    else this.#parts.powers.clock.setTimer(0, () => done(undefined))
  }

  isRemoved(id: MemberId): boolean {
    return this.#membership.removed.has(id)
  }

  /** A peer, or the log, says that this member was removed. What is on its way still leaves. */
  removed(how: string): void {
    if (this.#removal || this.#state === 'ended') return
    this.#parts.powers.log.warn('this member was removed from the cluster', { how })
    const delayMs = 2 * this.#parts.tuning.heartbeatMs
    this.#removal = this.#parts.powers.clock.setTimer(delayMs, () => this.onRemoved(how))
  }

  readIndex(done: (result: ReadIndexResult) => void): void {
    if (this.#state !== 'running') {
      this.#parts.powers.clock.setTimer(0, () => done({ ok: false, reason: 'closing' }))
      return
    }
    this.#reads.add(done)
    this.#schedulePump()
  }

  beforeTurn(work: () => void): void {
    this.#beforeTurn.push(work)
    this.#schedulePump()
  }

  transferLeadership(to?: MemberId): Promise<void> {
    const target = to ?? this.#mostCaughtUp()
    if (!target || !this.#core.transferLeadership(target, this.#nowMs())) {
      return Promise.reject(
        new Error(
          `cannot transfer leadership to ${target ?? 'anyone'}: this member does not lead, or there is no such voter`,
        ),
      )
    }
    this.#schedulePump()
    return this.#transfers.await(target, 2 * longestElectionTimeoutMs(coreOptions(this.#parts.tuning)))
  }

  get standing(): RaftNode['standing'] {
    return this.#core.status()
  }

  status(): RaftStatus {
    const { term, role, leaderId, confState, log } = this.#core.status()
    const { latencies } = this.#parts.wal
    const nowMs = this.#nowMs()
    const connectedMs = () => Object.fromEntries(this.#transport.connectedMs())
    const peerLevels = () => ({ ...Object.fromEntries(this.levels), [this.id]: this.#parts.level })
    return {
      id: this.id,
      role: role.kind,
      term,
      leaderId,
      commitIndex: log.commitIndex,
      appliedIndex: log.appliedIndex,
      lastIndex: log.lastIndex,
      firstIndex: log.firstIndex,
      confState,
      lastChange: this.#history.at(-1),
      history: this.#history,
      // Asked for by people, not by the hot path that only wants the role.
      get fsyncP99Ms() {
        return latencies.quantile(0.99)
      },
      get connectedMs() {
        return connectedMs()
      },
      get peerLevels() {
        return peerLevels()
      },
      get progress() {
        return role.kind === 'leader' ? progressOf(role, nowMs) : []
      },
    }
  }

  activity(): RaftActivity {
    return this.#activity.read(this.#core.status().log)
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  /** All messages of one frame from a peer. */
  receive(messages: readonly WireMessage[]): void {
    const nowMs = this.#nowMs()
    this.#run(() => {
      for (const message of messages) {
        if (isDriverMessage(message)) this.#correspondence.receive(message)
        else this.#core.step(message, nowMs)
      }
    })
  }

  #forwardRoute(): ForwardRoute {
    const { role, term, leaderId } = this.#core.status()
    if (role.kind === 'leader') return role.transfer ? { to: 'wait', leaderId } : { to: 'self' }
    if (leaderId === undefined || !this.#transport.isConnected(leaderId)) return { to: 'wait', leaderId }
    const isAble = (this.levels.get(leaderId) ?? 0) >= correspondenceLevel
    return isAble ? { to: 'leader', id: leaderId, term } : { to: 'refuse', leaderId }
  }

  /** Messages to the peer were dropped. May be called from within a turn. */
  peerLost(id: MemberId): void {
    if (this.#state === 'ended') return
    this.#parts.metrics.lostFrames.add(1, { peer: id })
    this.#core.unreachable(id)
  }

  /** The peer's process has ended. */
  peerGone(id: MemberId): void {
    this.#run(() => this.#core.leaderGone(id, this.#nowMs()))
  }

  /** Every write up to `sequence` is on this member's disk. */
  durable(sequence: number): void {
    this.#run(() => {
      this.#core.appended(sequence, this.#nowMs())
      this.#send(this.#promises.release(sequence))
    })
  }

  /** The WAL cannot be written. */
  walFailed(error: Error): void {
    this.#fatal(error)
  }

  #nowMs(): number {
    return this.#parts.powers.clock.monotonicMs()
  }

  /** Runs one event's work and what follows from it; an exception ends the member. */
  #run(work: () => void): void {
    if (this.#state === 'ended') return
    try {
      work()
      this.#pump()
    } catch (error) {
      this.#fatal(error)
    }
  }

  #schedulePump(): void {
    if (this.#isPumpScheduled) return
    this.#isPumpScheduled = true
    this.#parts.powers.clock.setTimer(0, () => {
      const works = this.#beforeTurn
      this.#beforeTurn = []
      // Also after the end: who gathered something is told then that it cannot be taken.
      for (const work of works) work()
      this.#isPumpScheduled = false
      this.#run(() => {})
    })
  }

  /** Handles readies until there is none, or until it is time to let other events in. */
  #pump(): void {
    if (this.#isPumping) {
      this.#schedulePump()
      return
    }
    this.#isPumping = true
    if (this.#accepted > 0) this.#parts.metrics.proposals.add(this.#accepted, { outcome: 'accepted' })
    this.#accepted = 0
    try {
      const context = this.#reads.take()
      if (context !== undefined) this.#core.readIndex(context)
      if (this.#correspondence.isDirty) this.#send(this.#correspondence.flush())
      for (let ready = this.#core.ready(); ready && this.#state !== 'ended'; ready = this.#core.ready()) {
        this.#handle(ready)
        if (ready.committed.length > 0 && this.#core.hasMoreCommitted) {
          this.#schedulePump()
          break
        }
      }
    } finally {
      this.#isPumping = false
    }
    this.#armNews()
  }

  /** What a peer need not hear at once goes out in time, if nothing has carried it meanwhile. */
  #armNews(): void {
    const dueMs = this.#core.newsDueMs
    if (dueMs === undefined || this.#newsTimer) return
    this.#newsTimer = this.#parts.powers.clock.setTimer(Math.max(1, dueMs - this.#nowMs()), () => {
      this.#newsTimer = undefined
      // Mostly an append has carried it by now, and there is later news.
      const isDue = (this.#core.newsDueMs ?? Number.POSITIVE_INFINITY) <= this.#nowMs()
      if (isDue) this.#run(() => this.#core.tick(this.#nowMs()))
      else if (this.#state !== 'ended') this.#armNews()
    })
  }

  #handle(ready: Ready): void {
    for (const change of ready.changes) this.#noteChange(change)
    this.#send(ready.messages)
    if (ready.write) this.#write(ready.write)
    this.#apply(ready)
    this.#send(this.#promises.hold(ready.promisedAfter, ready.promises))
    for (const { contexts, index } of ready.readStates) this.#reads.confirm(contexts, index)
    for (const to of ready.snapshotsToSend) this.#sendSnapshot(to)
    if (ready.install) this.#install(ready.install)
  }

  #write(write: DiskWrite): void {
    this.#parts.wal.append(write)
    this.#parts.wal.flush()
  }

  #apply(ready: Ready): void {
    const { committed } = ready
    const last = committed.at(-1)
    if (!last) return
    const { stateMachine, metrics } = this.#parts
    stateMachine.apply(committed)
    this.#membership.refresh(this.#core.status().confState)
    metrics.appliedIndex.set(last.entry.index)
    metrics.commitIndex.set(this.#core.status().log.commitIndex)
    this.#checkpoints.applied(last.entry.index)
  }

  /** One frame per peer for consecutive runs of messages; the core emits them peer by peer. */
  #send(messages: readonly WireMessage[]): void {
    const byPeer = new Map<MemberId, WireMessage[]>()
    for (const message of messages) {
      const group = byPeer.get(message.to)
      if (group) group.push(message)
      else byPeer.set(message.to, [message])
    }
    for (const [to, group] of byPeer) {
      this.#activity.countSent(to, group)
      if (this.#transport.send(to, group)) continue
      for (const message of group) this.#correspondence.notSent(message)
    }
  }

  #sendSnapshot(to: MemberId): void {
    if (!this.#sender.mayBegin(to)) {
      this.#core.snapshotSent(to, false)
      return
    }
    const { term, confState } = this.#core.status()
    const reader = this.#parts.stateMachine.openSnapshot()
    this.#parts.powers.log.info('sending snapshot', { peer: to, index: reader.meta.index })
    this.#core.snapshotStarted(to, reader.meta.index)
    this.#activity.countSent(to, [{ type: 'snapshot' }])
    this.#sender.begin({ to, term, confState, reader })
  }

  #install(meta: SnapshotMeta): void {
    const writer = this.snapshots.takeComplete(meta)
    if (!writer) {
      this.#core.snapshotRefused()
      return
    }
    const { wal, powers } = this.#parts
    wal.mark({ index: meta.index, term: meta.term }, () =>
      writer.finish((error) =>
        this.#run(() => {
          if (error) {
            powers.log.error('snapshot not installed', { index: meta.index, error: error.message })
            this.#core.snapshotRefused()
          } else {
            this.#core.snapshotInstalled()
            this.#membership.refresh(this.#core.status().confState)
            wal.resetTo({ index: meta.index, term: meta.term })
            powers.log.info('snapshot installed', { index: meta.index, term: meta.term })
          }
          this.snapshots.concluded(error)
        }),
      ),
    )
  }

  #noteChange(change: LeadershipChange): void {
    const { metrics, powers } = this.#parts
    const { term, leaderId, role, reason } = change
    this.#history = [...this.#history, { ...change, wallMs: powers.clock.wallMs() }].slice(-historyMax)
    this.#correspondence.leaderChanged(leaderId)
    metrics.leadershipChanges.add(1, { role, reason })
    metrics.term.set(term)
    metrics.isLeader.set(role === 'leader' ? 1 : 0)
    metrics.hasLeader.set(leaderId === undefined ? 0 : 1)
    // Candidacies without end, where a quorum is missing, are no news.
    const isNews = role === 'leader' || leaderId !== undefined || this.#hadLeader
    this.#hadLeader = leaderId !== undefined
    powers.log[isNews ? 'info' : 'debug']('raft leadership changed', { ...change })
    if (role !== 'leader' && leaderId !== undefined) this.#transfers.moved()
    this.onLeadershipChange(change)
  }

  #mostCaughtUp(): MemberId | undefined {
    const { role, confState } = this.#core.status()
    if (role.kind !== 'leader') return undefined
    const voters = [...role.progress].filter(
      ([id]) => confState.voters.includes(id) && this.#transport.isConnected(id),
    )
    voters.sort(([, a], [, b]) => b.matchIndex - a.matchIndex)
    return voters[0]?.[0]
  }

  #arm(): void {
    if (this.#state === 'ended') return
    const nowMs = this.#nowMs()
    const longestMs = this.#parts.tuning.heartbeatMs / 2
    const delayMs = Math.max(1, Math.min(longestMs, this.#core.nextDeadlineMs() - nowMs))
    this.#timer = this.#parts.powers.clock.setTimer(delayMs, () => {
      this.#run(() => {
        this.#core.tick(this.#nowMs())
        const expired = this.#reads.expire(this.#core.status().leaderId !== undefined)
        this.#correspondence.expire()
        if (expired.length > 0) this.#core.dropReads(new Set(expired))
        this.#transport.tick()
        // A removed leader first hands over.
        if (this.#membership.isRemoved && this.#core.status().role.kind !== 'leader')
          this.removed('the log says so')
      })
      this.#arm()
    })
  }

  async #close(): Promise<void> {
    if (this.#state === 'running' && this.#core.status().role.kind === 'leader') {
      await this.transferLeadership().catch((error: unknown) => {
        this.#parts.powers.log.info('closing without a successor', { reason: messageOf(error) })
      })
    }
    if (this.#state !== 'ended') await this.#end()
  }

  /** Nothing happens after this. */
  async #end(): Promise<void> {
    this.#state = 'ended'
    this.#timer?.cancel()
    this.#newsTimer?.cancel()
    this.#removal?.cancel()
    this.#reads.close()
    this.#correspondence.close()
    this.snapshots.close()
    this.#transfers.close()
    await Promise.all([this.#parts.wal.close(), this.#transport.close(), this.#tasks.close()])
    this.#parts.release()
  }

  #fatal(error: unknown): void {
    if (this.#state === 'ended') return
    const { fatal, log } = this.#parts.powers
    this.#closing = this.#end().catch((problem: unknown) => {
      log.warn('raft did not end cleanly', { error: messageOf(problem) })
    })
    fatal(error instanceof Error ? error : new Error(String(error)))
  }
}

function progressOf(leader: LeaderRole, nowMs: number): RaftStatus['progress'] {
  return [...leader.progress].map(([id, { matchIndex, state, heardMs }]) => {
    return { id, matchIndex, state, silentMs: Math.round(nowMs - heardMs) }
  })
}
