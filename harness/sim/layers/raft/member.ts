/**
 * One Raft core with a model of its driver. The model uses all the freedom that the contract of `Ready`
 * leaves, such as several inputs per turn and partial syncs, so it covers more orders than the real driver.
 */
import { pick, type Random } from '../../../../lib/platform/random.ts'
import type { SimProcess } from '../../../../lib/platform/sim/index.ts'
import { TurnRecorder } from '../../../../raft/driver/turn-recorder.ts'
import type { Message } from '../../../../raft/message.ts'
import { RawNode, type Ready } from '../../../../raft/raw-node.ts'
import type { SnapshotMeta } from '../../../../raft/state-machine.ts'
import type { ConfState, MemberId } from '../../../../raft/types.ts'
import { toLogIndex } from '../../../../raft/types.ts'
import {
  type ObservedMemberState,
  memberStateOf,
  type MemberTransition,
} from '../../../../raft/model/safety.ts'
import type { Simulation } from '../../run/simulation.ts'
import { Slot } from '../../run/slot.ts'
import type { FrameFaults } from '../store/peer-tap.ts'
import type { CoreContract } from './contract.ts'
import { ModelDisk } from '../../../../raft/model/disk.ts'
import type { CoreNetwork } from './network.ts'
import type { RaftSettings } from './scenario.ts'

export interface MemberParts {
  readonly simulation: Simulation
  readonly settings: RaftSettings
  readonly network: CoreNetwork
  readonly contract: CoreContract
  readonly onStep: (step: MemberTransition, core: RawNode) => void
  readonly onDown: (name: string) => void
}

/** A sync latency above this counts as a stall: nothing is synced until the fault ends. */
const stallUs = 2_000_000

export class CoreMember {
  readonly id: MemberId
  readonly slot: Slot
  readonly #parts: MemberParts
  #process: CoreProcess | undefined

  constructor(id: MemberId, confState: ConfState, parts: MemberParts) {
    const disk = new ModelDisk(confState)
    this.id = id
    this.#parts = parts
    this.slot = new Slot(parts.simulation.world, {
      name: id,
      start: async (process) => {
        this.#process = new CoreProcess(id, { process, disk }, parts)
        return { close: async () => {} }
      },
      isExpected: () => false,
      onDeath: () => parts.onDown(id),
    })
    this.slot.machine.disk.faults.syncUs = [100, parts.settings.syncUs]
  }

  get running(): CoreProcess | undefined {
    return this.slot.isAlive ? this.#process : undefined
  }

  /** The member's status after its last turn. Undefined while it is down. */
  get status(): ObservedMemberState | undefined {
    return this.running?.status
  }

  frameFaultsTo(host: string): FrameFaults {
    return this.#parts.network.faults(this.id, host)
  }
}

/** One run of a member's process, from its start to its crash. */
export class CoreProcess {
  readonly core: RawNode
  status: ObservedMemberState | undefined
  readonly #process: SimProcess
  readonly #disk: ModelDisk
  readonly #parts: MemberParts
  readonly #random: Random
  readonly #turns: TurnRecorder | undefined
  #applied: SnapshotMeta
  #sent: Message[] = []
  readonly #held: { readonly sequence: number; readonly messages: readonly Message[] }[] = []
  #durableSequence = 0
  #isSyncing = false
  #isTurnScheduled = false
  #tickMs = Number.POSITIVE_INFINITY

  constructor(
    id: MemberId,
    on: { readonly process: SimProcess; readonly disk: ModelDisk },
    parts: MemberParts,
  ) {
    const { process, disk } = on
    const { random, clock, recorder } = process.platform
    this.#process = process
    this.#disk = disk
    this.#parts = parts
    this.#random = random
    this.#applied = disk.checkpoint
    disk.crash(random.int(disk.pending.length + 1))
    this.core = new RawNode({
      id,
      core: parts.settings.core,
      random,
      nowMs: clock.monotonicMs(),
      restored: disk.restored,
      storage: { heldBytesMax: parts.settings.heldLogBytes, read: (...range) => disk.read(...range) },
    })
    this.#turns = recorder && new TurnRecorder(recorder, this.core, String)
    parts.contract.started(this.core)
    parts.network.listen(process, (message) => this.#receive(message))
    this.#observe()
    this.#armTimer()
  }

  /** Gives the core an input in an event of this process, which waits while the process is paused. */
  after(delayMs: number, input: (core: RawNode, nowMs: number) => void): void {
    this.#process.platform.clock.setTimer(delayMs, () => {
      input(this.core, this.#nowMs())
      this.#turn()
    })
  }

  #nowMs(): number {
    return this.#process.platform.clock.monotonicMs()
  }

  #receive(message: Message): void {
    const { core } = this
    const isOffered = message.type === 'snapshot' && this.#random.int(2) === 0
    if (isOffered && !core.wantsSnapshot({ ...message.meta, senderTerm: message.term })) return
    this.#turns?.receiving(message, this.#nowMs())
    try {
      this.#parts.contract.step(core, message, this.#nowMs())
    } catch (error) {
      this.#turns?.endTurn(this.#nowMs())
      throw error
    }
    // The oracles need to see each change of role or term, so batch only the steps that change neither.
    const { role, term } = core.status()
    const isSame = role.kind === this.status?.role && term === this.status.term
    if (isSame && this.#random.int(100) < this.#parts.settings.batchPercent) {
      this.#observe()
      this.#scheduleTurn()
    } else {
      this.#turn()
    }
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled) return
    this.#isTurnScheduled = true
    this.after(pick(this.#random, [0, 0.3, 3]), () => {
      this.#isTurnScheduled = false
    })
  }

  #turn(): void {
    const { core } = this
    this.#parts.contract.beforeTurn(core, this.status)
    const isDue = this.#applied.index >= this.#disk.checkpoint.index + this.#parts.settings.snapshotEntries
    if (isDue && this.#random.int(2) === 0) this.#checkpoint()
    for (let ready = core.ready(); ready; ready = core.ready()) {
      this.#handle(ready)
      if (!core.hasMoreCommitted) continue
      this.#scheduleTurn()
      break
    }
    this.#observe()
    this.#armTimer()
  }

  #handle(ready: Ready): void {
    const { simulation, contract, network } = this.#parts
    const { id } = this.core
    this.#turns?.handling(ready)
    contract.ready(this.core, ready, this.#applied.index)
    for (const { role, term, reason } of ready.changes) {
      simulation.world.log(id, 'info', `${role} in term ${term} (${reason})`)
      if (role !== 'follower') for (let count = 0; count < 3; count += 1) network.replayTo(id)
    }
    this.#send(ready.messages)
    if (ready.write) this.#disk.pending.push(ready.write)
    this.#startSync()
    for (const { entry, confState = this.#applied.confState } of ready.committed)
      this.#applied = { index: entry.index, term: entry.term, confState }
    if (ready.syncSequence <= this.#durableSequence) this.#send(ready.messagesAfterSync)
    else if (ready.messagesAfterSync.length > 0)
      this.#held.push({ sequence: ready.syncSequence, messages: ready.messagesAfterSync })
    for (const to of ready.snapshotsToSend) this.#sendSnapshot(to)
    if (ready.install) this.#install(ready.install)
  }

  #send(messages: readonly Message[]): void {
    this.#turns?.sending(messages)
    for (const message of messages) {
      this.#sent.push(message)
      if (message.type === 'append' && message.entries.length > 0)
        this.#parts.simulation.fire('appending', message.from)
      if (!this.#parts.network.send(message) && this.#random.int(2) === 0) this.core.unreachable(message.to)
    }
  }

  #startSync(): void {
    const { pending } = this.#disk
    if (this.#isSyncing || pending.length === 0) return
    this.#isSyncing = true
    this.#parts.simulation.fire('before-sync', this.core.id)
    const [leastUs, mostUs] = this.#process.machine.disk.faults.syncUs
    const count = leastUs > stallUs ? 0 : 1 + this.#random.int(pending.length)
    this.after(
      count === 0 ? 100 : (leastUs + this.#random.int(mostUs - leastUs + 1)) / 1000,
      (core, nowMs) => {
        this.#isSyncing = false
        this.#durableSequence = pending[count - 1]?.sequence ?? this.#durableSequence
        this.#disk.sync(count)
        core.durable(this.#durableSequence, nowMs)
        while (this.#held[0] && this.#held[0].sequence <= this.#durableSequence)
          this.#send(this.#held.shift()?.messages ?? [])
        this.#startSync()
      },
    )
  }

  #checkpoint(): void {
    this.#disk.checkpoint = this.#applied
    const index = toLogIndex(Math.max(0, this.#applied.index - this.#random.int(4)))
    this.core.compactTo(index)
    this.#disk.release(index)
  }

  #sendSnapshot(to: MemberId): void {
    const { core } = this
    const meta = this.#applied
    const message: Message = { type: 'snapshot', from: core.id, to, term: core.status().term, meta }
    core.snapshotStarted(to, meta.index)
    this.#parts.simulation.fire('sending-snapshot', core.id)
    this.after(this.#drawTransferMs(), () => {
      this.#turns?.sending([message])
      const isSent = this.#parts.network.send(message)
      this.after(this.#drawTransferMs(), () => core.snapshotSent(to, isSent))
    })
  }

  /**
   * Installs a snapshot once no write is pending. The real driver first syncs a marker, which makes all
   * earlier writes durable.
   */
  #install(meta: SnapshotMeta): void {
    this.#parts.simulation.fire('installing-snapshot', this.core.id)
    this.after(this.#drawTransferMs(), (core) => {
      if (this.#disk.pending.length > 0) return this.#install(meta)
      this.#parts.contract.installEnded(core.id)
      if (this.#random.int(8) === 0) {
        core.snapshotRefused()
      } else {
        this.#disk.install(meta)
        this.#applied = meta
        core.snapshotInstalled()
      }
    })
  }

  #drawTransferMs(): number {
    return pick(this.#random, [1, 1, 5, 5, 40, 300]) * this.#random.float()
  }

  #armTimer(): void {
    const nowMs = this.#nowMs()
    const tickMs = Math.max(nowMs + 1, this.core.nextTickMs())
    if (tickMs >= this.#tickMs) return
    this.#tickMs = tickMs
    this.#process.platform.clock.setTimer(tickMs - nowMs, () => {
      if (this.#tickMs !== tickMs) return
      this.#tickMs = Number.POSITIVE_INFINITY
      this.#parts.contract.tick(this.core, this.#nowMs())
      this.#turn()
    })
  }

  #observe(): void {
    const { id } = this.core
    const after = memberStateOf(this.core)
    const records = this.#disk.takeRecords()
    const checkpointIndex = this.#disk.checkpoint.index
    const step = { name: id, before: this.status, after, records, checkpointIndex, sent: this.#sent }
    this.status = after
    this.#sent = []
    this.#turns?.endTurn(this.#nowMs())
    this.#parts.onStep(step, this.core)
  }
}
