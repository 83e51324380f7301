/**
 * The I/O layer around the Raft core: feeds events to the core and carries out each Ready.
 *
 *   frames, proposals, reads, timers, disk acks ─▶ core ─▶ Ready ─▶ peers ∥ WAL ─▶ apply ─▶ votes and acks
 *
 * One *turn* (`#pump`) runs after each event; proposals and reads from the same event-loop iteration share a
 * turn. A Ready is handled in the order specified in `raw-node.ts`. Ordinary messages are sent before the
 * disk write starts, so the leader writes in parallel with its peers. Votes and acks are sent only once the
 * write they depend on is durable.
 *
 * To follow an event, read `#receive`, `#run`, `#pump` and `#handle`. Each collaborator has one job and a
 * file of its own. The constructor gives it, as callbacks, the few things that it needs from the driver.
 *
 * A bug or a disk failure is reported to `fatal` and stops the member.
 */
import { asError, defined, messageOf } from '../../lib/platform/assert.ts'
import type { Timer } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { sliceBytes, type Sliced } from '../../lib/platform/async/slices.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { ConfChange } from '../conf-change.ts'
import type { WireMessage } from '../message.ts'
import type {
  ChangeResult,
  LeadershipChange,
  Fork,
  ForwardResult,
  ProposeResult,
  RaftActivity,
  RaftHandlers,
  RaftMember,
  RaftNode,
  RaftStatus,
  ReadIndexResult,
} from '../raft-node.ts'
import type { DiskWrite, RawNode, Ready } from '../raw-node.ts'
import type { StateMachine } from '../state-machine.ts'
import type { HandshakeRules } from '../transport/handshake.ts'
import { PeerTransport, type TransportOptions } from '../transport/transport.ts'
import type { LogIndex, MemberId } from '../types.ts'
import type { Wal } from '../wal/wal.ts'
import { ActivityRecorder } from './activity.ts'
import { BulkWork } from './bulk-work.ts'
import { Checkpoints } from './checkpoints.ts'
import { diskStateOf } from './disk-state.ts'
import { PeerRpc, isDriverMessage } from './peer-rpc.ts'
import type { ForwardRoute } from './forwarding.ts'
import { ForkGuard } from './fork-guard.ts'
import type { RaftIdentity } from './identity.ts'
import { HeldMessages } from './held-messages.ts'
import { LeadershipReport } from './leadership-report.ts'
import { MembershipWatch } from './membership-watch.ts'
import { createRoundTripMetric, type RaftMetrics } from './metrics.ts'
import { ReadIndexRequests } from './reads.ts'
import { SilentPeers } from './silent-peers.ts'
import { Snapshots } from './snapshots.ts'
import { raftStatusOf } from './status.ts'
import { TickTimer } from './tick-timer.ts'
import { mostCaughtUp, Transfers } from './transfers.ts'
import { TurnRecorder } from './turn-recorder.ts'
import type { RaftTuning } from './tuning.ts'
import { createTrafficMetrics } from '../transport/traffic-metrics.ts'

export type RaftPlatform = Pick<
  Platform,
  'clock' | 'random' | 'disk' | 'network' | 'log' | 'metrics' | 'trace' | 'recorder' | 'fatal'
>

export interface DriverParts {
  readonly platform: RaftPlatform
  readonly tuning: RaftTuning
  readonly core: RawNode
  readonly wal: Wal
  readonly identity: Pick<RaftIdentity, 'fork' | 'setFork'>
  readonly members: readonly RaftMember[]
  readonly stateMachine: StateMachine
  readonly metrics: RaftMetrics
  /** The transport's settings; the driver adds its handlers. */
  readonly transport: Omit<TransportOptions, `on${string}` | 'rules'>
  readonly handshake: Omit<HandshakeRules, 'isRemoved' | 'onLevel'>
  /** Releases the resources acquired by `openRaftNode`. */
  readonly release: () => void
  readonly onSend?: ((messages: readonly WireMessage[]) => void) | undefined
}

export class RaftDriver implements RaftNode {
  readonly id: MemberId
  readonly bulkWork: BulkWork
  /** The protocol level last announced by each peer. */
  readonly #levels = new Map<MemberId, number>()
  readonly #parts: DriverParts
  readonly #core: RawNode
  readonly #tasks: TaskGroup
  readonly #tickTimer: TickTimer
  // Communication with the peers.
  readonly #transport: PeerTransport
  readonly #membership: MembershipWatch
  readonly #forkGuard: ForkGuard
  readonly #messagesAfterSync = new HeldMessages()
  // The owner's calls that wait for a result.
  readonly #reads: ReadIndexRequests
  readonly #rpc: PeerRpc
  readonly #transfers: Transfers
  // Truncating the log, and serving the peers that are behind it.
  readonly #checkpoints: Checkpoints
  readonly #snapshots: Snapshots
  // Observers, which have no effect on the protocol.
  readonly #report: LeadershipReport
  readonly #silentPeers: SilentPeers
  readonly #activity = new ActivityRecorder()
  readonly #turns: TurnRecorder | undefined
  #tickedMs = 0
  #handlers: RaftHandlers | undefined
  /** Proposals accepted since the last metrics update. */
  #accepted = 0
  #isPumping = false
  /**
   * True if this member follows a leader or has transferred leadership. Otherwise, a removed member may be
   * the only one that knows of its removal, so it keeps responding to vote requests until a peer rejects it.
   */
  #hasSuccessor = false
  #isPumpScheduled = false
  #removal: Timer | undefined
  /** Callbacks to run just before the next turn. */
  #beforeTurn: (() => void)[] = []
  #state: 'running' | 'ended' = 'running'
  #closing: Promise<void> | undefined

  constructor(parts: DriverParts) {
    const { platform, tuning, core, stateMachine, wal } = parts
    const { clock, log, recorder } = platform
    this.#parts = parts
    this.#core = core
    this.id = core.id
    this.bulkWork = new BulkWork(clock)
    this.#tasks = new TaskGroup((error) => this.#fatal(error))
    this.#tickTimer = new TickTimer(clock, tuning.heartbeatMs / 2, () => this.#run(() => this.#tick()))
    this.#transfers = new Transfers(clock)
    this.#reads = new ReadIndexRequests(clock, () => stretchMs(tuning.readTimeoutMs, core.slowdown))
    this.#rpc = new PeerRpc({
      self: this.id,
      clock,
      random: platform.random.fork('correspondence'),
      forwardTimeoutMs: () => stretchMs(tuning.forwardTimeoutMs, core.slowdown),
      term: () => core.status().term,
      route: () => this.#forwardRoute(),
      propose: (data) => this.#append(this.#owner.onForwarded(data)),
      onAppendedFor: (id, index) => core.expedite(id, index),
      onPeerRequest: (from, data, response) => this.#owner.onPeerRequest(from, data, response),
      onDirty: () => this.#schedulePump(),
    })
    this.#membership = new MembershipWatch({
      self: this.id,
      initial: parts.members,
      peerDirectory: () => stateMachine.peers(),
      update: (peers) => this.#transport.update(peers),
    })
    this.#checkpoints = new Checkpoints({
      ...tuning,
      log: wal,
      durableIndex: () => stateMachine.durableIndex(),
      oldestStreamIndex: () => this.#snapshots.oldestIndex(),
      checkpoint: (done) => stateMachine.checkpoint((error) => this.#run(() => done(error))),
      release: (index) => {
        core.compactTo(index)
        wal.release(index)
      },
      onError: (error) => log.warn('checkpoint failed; the WAL is kept', { error: error.message }),
    })
    this.#report = new LeadershipReport(platform, parts.metrics)
    this.#silentPeers = new SilentPeers({
      core,
      isConnected: (peer) => this.#transport.isConnected(peer),
      onSilent: (peer) => this.#owner.onPeerSilent(peer),
    })
    this.#turns = recorder && new TurnRecorder(recorder, core, (id) => this.#membership.nameOf(id))
    this.#transport = this.#createTransport()
    this.#forkGuard = new ForkGuard({
      log,
      core,
      stateMachine,
      levelWith: (peer) => Math.min(parts.handshake.level, this.#levels.get(peer) ?? 0),
      isRemoved: (peer) => this.#membership.removed.has(peer),
      send: (message) => this.#send([message]),
      onFork: (fork) => this.#halt(fork),
    })
    this.#snapshots = new Snapshots({
      ...parts,
      transport: this.#transport,
      forkGuard: this.#forkGuard,
      tasks: this.#tasks,
      run: (work) => this.#run(work),
      onSending: (to) => this.#activity.countSent(to, [{ type: 'snapshot' }]),
      onInstalled: () => this.#membership.refresh(core.status().confState),
    })
  }

  #createTransport(): PeerTransport {
    const { transport, handshake, platform } = this.#parts
    return new PeerTransport({
      ...transport,
      rules: {
        ...handshake,
        isRemoved: (peer) => this.#membership.removed.has(peer),
        onLevel: (peer, level) => this.#levels.set(peer, level),
      },
      onMessages: (messages) => this.#receive(messages),
      onLost: (peer) => this.#peerLost(peer),
      traffic: createTrafficMetrics(platform.metrics),
      onRoundTrip: createRoundTripMetric(platform.metrics),
      onGone: (peer) => this.#run(() => this.#core.leaderGone(peer, this.#nowMs())),
      onRemoved: (how) => this.#removed(how),
      onSnapshotConnection: (from, connection) => this.#snapshots.accept(from, connection),
    })
  }

  async start(handlers: RaftHandlers): Promise<void> {
    this.#handlers = handlers
    this.#membership.refresh(this.#core.status().confState)
    if (this.fork) this.#halt(this.fork)
    else await this.#transport.start()
    this.#run(() => this.#core.tick(this.#nowMs()))
  }

  /**
   * Halts the member permanently because its history has forked. To its peers, a halted member looks like one
   * that is down.
   */
  #halt(fork: Fork): void {
    this.#parts.identity.setFork(fork)
    this.#core.halt()
    this.#snapshots.close()
    this.#tasks.run('halt', () => this.#transport.close())
    this.#owner.onForked(fork)
  }

  get fork(): Fork | undefined {
    return this.#parts.identity.fork
  }

  get forkedPeers(): ReadonlySet<MemberId> {
    return this.#forkGuard.forkedPeers
  }

  get #owner(): RaftHandlers {
    return defined(this.#handlers, 'the handlers of a started node')
  }

  propose(data: Uint8Array): ProposeResult {
    const result = this.#append(data)
    if (!result.accepted) this.#parts.metrics.proposals.add(1, { outcome: result.reason })
    return result
  }

  #append(data: Uint8Array): ProposeResult {
    if (this.#state !== 'running')
      return { accepted: false, reason: 'closing', leaderId: this.#core.status().leaderId }
    this.#observe()
    const result = this.#core.propose(data)
    if (result.accepted) {
      this.#accepted += 1
      this.#schedulePump()
    }
    return result
  }

  proposeOrForward(data: Uint8Array, done: (result: ForwardResult) => void): void {
    const result = this.#append(data)
    if (!result.accepted && (result.reason === 'not-leader' || result.reason === 'transferring')) {
      this.#rpc.forward(data, done)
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

  requestPeer(
    request: { readonly to: MemberId; readonly data: Uint8Array; readonly timeoutMs: number },
    done: (response: Uint8Array | undefined) => void,
  ): void {
    const isKnown = this.#levels.has(request.to)
    if (this.#state === 'running' && isKnown) this.#rpc.requestPeer(request, done)
    else this.#parts.platform.clock.setTimer(0, () => done(undefined))
  }

  /** Handles this member's removal, as reported by a peer or the log. Pending messages are still sent. */
  #removed(how: string): void {
    if (this.#removal || this.#state === 'ended') return
    this.#parts.platform.log.warn('this member was removed from the cluster', { how })
    const delayMs = 2 * this.#parts.tuning.heartbeatMs
    this.#removal = this.#parts.platform.clock.setTimer(delayMs, () => this.#owner.onRemoved(how))
  }

  readIndex(done: (result: ReadIndexResult) => void): void {
    if (this.#state !== 'running') {
      this.#parts.platform.clock.setTimer(0, () => done({ ok: false, reason: 'closing' }))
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
    const target = to ?? mostCaughtUp(this.#core, (id) => this.#transport.isConnected(id))
    if (!target || !this.#core.transferLeadership(target, this.#nowMs())) {
      return Promise.reject(
        new Error(
          `cannot transfer leadership to ${target ?? 'another member'}: this member is not the leader, or there is no such voter`,
        ),
      )
    }
    this.#schedulePump()
    return this.#transfers.await(target, 2 * this.#core.longestElectionTimeoutMs)
  }

  get standing(): RaftNode['standing'] {
    return this.#core.status()
  }

  get slowdown(): number {
    return this.#core.slowdown
  }

  get disk(): RaftNode['disk'] {
    return diskStateOf(this.#core.status(), this.#nowMs(), this.#core.slowdown)
  }

  status(): RaftStatus {
    return raftStatusOf(this.#core, {
      nowMs: this.#nowMs(),
      latencies: this.#parts.wal.latencies,
      history: this.#report.history,
      connectedMs: () => Object.fromEntries(this.#transport.connectedMs()),
      peerLevels: () => ({ ...Object.fromEntries(this.#levels), [this.id]: this.#parts.handshake.level }),
    })
  }

  activity(): RaftActivity {
    return this.#activity.read(this.#core.status().log)
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  /** Handles the messages in one frame from a peer. */
  #receive(messages: readonly WireMessage[]): void {
    if (this.fork) return
    const nowMs = this.#nowMs()
    this.#run(() => {
      this.#forkGuard.receive(messages, (message) => {
        this.#turns?.receiving(message, nowMs)
        if (isDriverMessage(message)) this.#rpc.receive(message)
        else this.#core.step(message, nowMs)
      })
      // Tick here too, because each heartbeat postpones a follower's timer, which may then never fire.
      if (nowMs - this.#tickedMs >= this.#parts.tuning.heartbeatMs / 2) this.#tick()
    })
  }

  #forwardRoute(): ForwardRoute {
    const { role, term, leaderId } = this.#core.status()
    if (role.kind === 'leader') return role.transfer ? { to: 'wait' } : { to: 'self' }
    if (leaderId === undefined || !this.#transport.isConnected(leaderId)) return { to: 'wait' }
    return { to: 'leader', id: leaderId, term }
  }

  /** Called when messages to the peer were dropped, possibly during a turn. */
  #peerLost(id: MemberId): void {
    if (this.#state === 'ended') return
    this.#parts.metrics.lostFrames.add(1, { peer: id })
    this.#forkGuard.lost(id)
    this.#core.unreachable(id)
  }

  /** Called when every write up to `sequence` is durable. */
  durable(sequence: number): void {
    this.#parts.platform.metrics.timeline.mark('synced', 0, sequence)
    this.#parts.metrics.fsyncSeconds.observe(this.#parts.wal.latencies.last / 1000)
    this.#run(() => {
      this.#core.durable(sequence, this.#nowMs())
      this.#send(this.#messagesAfterSync.release(sequence))
    })
  }

  walFailed(error: Error): void {
    this.#fatal(error)
  }

  #nowMs(): number {
    return this.#parts.platform.clock.monotonicMs()
  }

  #observe(): void {
    this.#core.observe(this.#nowMs(), Math.max(this.#parts.platform.clock.slowdown(), this.bulkWork.slowdown))
  }

  /** Runs an event handler, then a turn. An exception is fatal. */
  #run(work: () => void): void {
    if (this.#state === 'ended') return
    try {
      this.#observe()
      work()
      this.#pump()
    } catch (error) {
      this.#turns?.endTurn(this.#nowMs())
      this.#fatal(error)
    }
  }

  #schedulePump(): void {
    if (this.#isPumpScheduled) return
    this.#isPumpScheduled = true
    this.#parts.platform.clock.setTimer(0, () => {
      const works = this.#beforeTurn
      this.#beforeTurn = []
      // Run these even after close, so that callers with batched work get a rejection.
      for (const work of works) work()
      this.#isPumpScheduled = false
      if (this.#beforeTurn.length > 0) this.#schedulePump()
      this.#run(() => {})
    })
  }

  /** Handles Readys until none is left or it is time to yield to the event loop. */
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
      if (this.#rpc.isDirty) this.#send(this.#rpc.flush())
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
    const nowMs = this.#nowMs()
    this.#turns?.endTurn(nowMs)
    this.#armTimer(nowMs)
  }

  #handle(ready: Ready): void {
    this.#turns?.handling(ready)
    for (const change of ready.changes) this.#noteChange(change)
    this.#send(ready.messages)
    if (ready.write) this.#write(ready.write)
    this.#apply(ready)
    this.#send(this.#messagesAfterSync.hold(ready.syncSequence, ready.messagesAfterSync))
    for (const { contexts, index } of ready.readStates) this.#reads.confirm(contexts, index)
    for (const to of ready.snapshotsToSend) this.#snapshots.send(to)
    for (const peer of ready.peersThatLostEntries)
      this.#parts.platform.log.warn(
        'a member has lost entries that it had acknowledged; sending them again',
        { peer },
      )
    if (ready.install) this.#snapshots.install(ready.install)
  }

  #write(write: DiskWrite): void {
    const last = write.entries.at(-1)
    if (last) this.#parts.platform.metrics.timeline.mark('written', last.index, write.sequence)
    this.#parts.wal.append(write)
    this.#parts.wal.flush()
  }

  #apply(ready: Ready): void {
    const { committed } = ready
    const last = committed.at(-1)
    if (!last) return
    const { stateMachine, platform } = this.#parts
    platform.metrics.timeline.mark('committed', last.entry.index)
    this.#continueApply(stateMachine.apply(committed), last.entry.index)
  }

  #continueApply(work: Sliced, lastIndex: LogIndex): void {
    const { metrics, platform } = this.#parts
    this.#core.isApplying = !work.next().done
    sometimes('raft: applying takes several turns', this.#core.isApplying)
    if (this.#core.isApplying) {
      this.bulkWork.add(sliceBytes())
      platform.clock.setTimer(0, () => this.#run(() => this.#continueApply(work, lastIndex)))
      return
    }
    this.#membership.refresh(this.#core.status().confState)
    metrics.appliedIndex.set(lastIndex)
    metrics.commitIndex.set(this.#core.status().log.commitIndex)
    this.#checkpoints.applied(lastIndex)
  }

  /** Sends one frame per peer, preserving message order. */
  #send(messages: readonly WireMessage[]): void {
    this.#parts.onSend?.(messages)
    this.#turns?.sending(messages)
    const byPeer = new Map<MemberId, WireMessage[]>()
    for (const message of messages) {
      const group = byPeer.get(message.to)
      if (group) group.push(message)
      else byPeer.set(message.to, [message])
    }
    for (const [to, group] of byPeer) {
      this.#activity.countSent(to, group)
      const frame = this.#transport.isConnected(to) ? this.#forkGuard.withHistory(to, group) : group
      if (this.#transport.send(to, frame)) continue
      for (const message of group) this.#rpc.notSent(message)
    }
  }

  #noteChange(change: LeadershipChange): void {
    this.#report.add(change, change.leaderId && this.#membership.nameOf(change.leaderId))
    this.#hasSuccessor =
      change.role === 'follower' && (change.leaderId !== undefined || change.reason === 'removed')
    this.#rpc.leaderChanged(change.leaderId)
    if (change.role !== 'leader' && change.leaderId !== undefined) this.#transfers.moved()
    this.#owner.onLeadershipChange(change)
    this.#silentPeers.leadershipChanged(change, this.#nowMs())
  }

  #armTimer(nowMs: number): void {
    if (this.#state === 'ended') return
    const retryMs = this.#rpc.isDirty ? nowMs + this.#parts.tuning.heartbeatMs / 2 : Number.POSITIVE_INFINITY
    this.#tickTimer.set(Math.max(nowMs + 1, Math.min(retryMs, this.#core.nextTickMs())), nowMs)
  }

  #tick(): void {
    this.#tickedMs = this.#nowMs()
    this.#core.tick(this.#tickedMs)
    const expired = this.#reads.expire(this.#core.status().leaderId !== undefined)
    this.#rpc.expire()
    if (expired.length > 0) this.#core.dropReads(new Set(expired))
    this.#silentPeers.tick(this.#tickedMs)
    this.#transport.tick(this.#core.slowdown)
    if (this.#membership.isRemoved && this.#hasSuccessor)
      this.#removed('the removal was applied from the log')
  }

  async #close(): Promise<void> {
    if (this.#state === 'running' && this.#core.status().role.kind === 'leader') {
      await this.transferLeadership().catch((error: unknown) => {
        this.#parts.platform.log.info('closing without transferring leadership', { reason: messageOf(error) })
      })
    }
    if (this.#state !== 'ended') await this.#end()
  }

  /** Stops all activity and releases resources. */
  async #end(): Promise<void> {
    this.#state = 'ended'
    this.#tickTimer.cancel()
    this.#removal?.cancel()
    this.#reads.close()
    this.#rpc.close()
    this.#snapshots.close()
    this.#transfers.close()
    await Promise.all([this.#parts.wal.close(), this.#transport.close(), this.#tasks.close()])
    this.#parts.release()
  }

  #fatal(error: unknown): void {
    if (this.#state === 'ended') return
    const { fatal, log } = this.#parts.platform
    this.#closing = this.#end().catch((problem: unknown) => {
      log.warn('raft did not shut down cleanly', { error: messageOf(problem) })
    })
    fatal(asError(error))
  }
}
