/**
 * One simulated store member: production code on its own machine, checked by the oracles after each event.
 */
import { defined, messageOf } from '../../../../lib/platform/assert.ts'
import type { Clock } from '../../../../lib/platform/clock.ts'
import { sometimes } from '../../../../lib/platform/instrumentation/coverage.ts'
import type { Address } from '../../../../lib/platform/network.ts'
import type { SimProcess } from '../../../../lib/platform/sim/index.ts'
import { type RaftStatus, WalError } from '../../../../raft/index.ts'
import type { WireMessage } from '../../../../raft/message.ts'
import {
  JoinError,
  MemoryBackendHost,
  type StoreMember,
  type StoreMemberConfig,
  startStoreMember,
} from '../../../../store/index.ts'
import { DurableLog } from '../../oracles/durable-log.ts'
import type { RaftObserver } from '../../oracles/raft-observer.ts'
import type { MemberTransition } from '../../../../raft/model/safety.ts'
import type { ReplicaOracle } from '../../oracles/replicas.ts'
import type { Simulation } from '../../run/simulation.ts'
import { Slot } from '../../run/slot.ts'
import { type FrameFaults, tapPeers } from './peer-tap.ts'
import { withSlowReaders } from './slow-readers.ts'

const dataDir = '/data'
/** The mean interval of the reads that check the read index. Each costs a round of heartbeats. */
const readEveryMs = 400
/** How long the first frame of a snapshot takes to arrive, at most. */
const snapshotArrivalMs = 5
const moveDelayMs = 20

interface MemberOptions {
  readonly config: Omit<StoreMemberConfig, 'backend' | 'dataDir'>
  /** A member's peer address, as the operator writes it into `--initial-cluster`. */
  readonly addressOf: (name: string, isRestart: boolean) => Address
  readonly checkpointMs: number
  readonly isUnprobed: boolean
  readonly observer: RaftObserver
  readonly replicas: ReplicaOracle
}

export class SimStoreMember {
  readonly name: string
  readonly slot: Slot
  readonly backend: MemoryBackendHost
  readonly #simulation: Simulation
  readonly #options: MemberOptions
  readonly #wal: DurableLog
  readonly #frameFaults = new Map<string, FrameFaults>()
  /** The clock of the member's latest process. */
  #clock: Clock | undefined
  /** Kept after the process exits, because its last event must still be observed. */
  #running: { readonly member: StoreMember; status: RaftStatus | undefined } | undefined
  #sent: WireMessage[] = []
  #isApplying = false
  #diskRequests = 0
  #isDamaged = false
  #hasStarted = false
  #peerAddress: Address

  constructor(simulation: Simulation, options: MemberOptions) {
    const { world } = simulation
    this.#simulation = simulation
    this.#options = options
    this.name = options.config.name
    this.#peerAddress = options.config.listenPeer
    const random = world.random.fork(`backend ${this.name}`)
    // The backend outlives processes, but its callbacks run as events of the calling process.
    const setTimer: Clock['setTimer'] = (delayMs, callback) =>
      defined(this.#clock, 'a process').setTimer(delayMs, callback)
    this.backend = new MemoryBackendHost({
      clock: { ...simulation.outside.clock, setTimer },
      checkpointMs: options.checkpointMs,
    })
    this.slot = new Slot(world, {
      name: this.name,
      start: (process) => this.#start(process),
      isExpected: (error) =>
        error instanceof JoinError ||
        /ENOSPC|EIO|no space left/.test(messageOf(error)) ||
        (this.#isDamaged && error instanceof WalError),
      onDeath: (cause) => {
        if (cause === 'kill') this.backend.kill()
        else this.backend.crash(random)
        options.observer.down(this.name)
      },
    })
    this.#wal = new DurableLog(this.slot.machine.disk, `${dataDir}/wal`)
  }

  /** Undefined while it is down or starting. */
  get running(): StoreMember | undefined {
    return this.slot.isAlive ? this.#running?.member : undefined
  }

  /** The status after the member's last event. Undefined while the member is down or starting. */
  get status(): RaftStatus | undefined {
    return this.slot.isAlive ? this.#running?.status : undefined
  }

  get peerAddress(): Address {
    return this.#peerAddress
  }

  /** Restarts the member with a new peer address, as an operator does after `MemberUpdate`. */
  moveTo(address: Address): void {
    if (address.port === this.#peerAddress.port) return
    sometimes('store: a member moves to another address')
    this.#peerAddress = address
    this.#simulation.outside.clock.setTimer(moveDelayMs, () => this.slot.takeDown('kill')())
  }

  frameFaultsTo(host: string): FrameFaults {
    const faults = this.#frameFaults.get(host) ?? { drop: 0, duplicate: 0, reorder: 0 }
    this.#frameFaults.set(host, faults)
    return faults
  }

  /**
   * Restarts the member with a flipped bit in its WAL, which it must detect. The returned function repairs
   * the bit.
   */
  damageWal(): (() => void) | undefined {
    const location = this.#wal.confirmedByte
    if (!location || !this.running || this.#isDamaged) return undefined
    const restart = this.slot.takeDown('kill')
    const repair = this.slot.machine.disk.flipBit(location.path, location.position)
    this.#isDamaged = true
    restart()
    return () => {
      const release = this.slot.takeDown('kill')
      repair()
      this.#isDamaged = false
      release()
    }
  }

  /** Runs the oracles on what the member's last event did. Undefined while it is starting. */
  observe(): MemberTransition | undefined {
    const { name } = this
    const { requestCount } = this.slot.machine.disk
    if (requestCount > this.#diskRequests) this.#simulation.fire('before-sync', name)
    this.#diskRequests = requestCount
    if (!this.#running) return undefined
    const { member, status: before } = this.#running
    const after = member.inspect.raft.status()
    const checkpointIndex = member.inspect.machine.durableIndex()
    const step: MemberTransition = {
      name,
      before,
      after,
      records: this.#wal.read(),
      checkpointIndex,
      sent: this.#sent,
    }
    this.#running.status = after
    this.#sent = []
    this.#options.observer.observe(step)
    if (this.#wal.releasedIndex > checkpointIndex)
      this.#simulation.violate(
        'durability',
        `${name} removed its WAL up to entry ${this.#wal.releasedIndex}, and its state is durable only up to ${checkpointIndex}`,
        { entries: [this.#wal.releasedIndex] },
      )
    const { raft, service } = member.inspect
    if (service.replica.isCorrupt || raft.forkedPeers.size > 0)
      this.#simulation.violate(
        'no false alarm',
        `${name} reports a fork or diverged data, although no disk was reverted`,
      )
    if (!this.slot.isAlive) return step
    const hasApplied = this.#isApplying || after.appliedIndex !== before?.appliedIndex
    this.#isApplying = member.inspect.machine.isApplying
    if (hasApplied && !this.#isApplying) this.#options.replicas.observe(name, member.inspect)
    if (after.role === 'leader' && step.sent[0]?.type === 'heartbeat')
      for (const { id, matchIndex } of after.progress)
        this.#options.observer.safety.checkMatch(step, id, matchIndex)
    if (after.role === 'leader' && before?.role !== 'leader') this.#read(member)
    return step
  }

  async #start(process: SimProcess): Promise<StoreMember> {
    const { platform } = process
    this.#clock = platform.clock
    this.#running = undefined
    const network = tapPeers(platform, {
      faultsTo: (host) => this.frameFaultsTo(host),
      onMessages: (messages) => {
        if (process.isAlive) this.#sent.push(...messages)
      },
      // Also delay a new leader's empty entry, so that a fault triggered by the election can hit that entry.
      holdsBack: ({ kind }) => kind === 'empty' || this.#simulation.fire('appending', this.name),
      onSnapshotFrame: (ageMs) => {
        this.#simulation.fire('sending-snapshot', this.name)
        if (ageMs > snapshotArrivalMs) this.#simulation.fire('streaming-snapshot', this.name)
      },
    })
    const { config } = this.#options
    const listenPeer = this.#peerAddress
    const initialCluster = config.initialCluster.map(({ name }) => ({
      name,
      address: this.#options.addressOf(name, this.#hasStarted),
    }))
    const report = this.#simulation.trace
    const trace = report && ((event: object) => process.isAlive && report(event))
    const member = await startStoreMember(
      { ...platform, trace, network: withSlowReaders(network, platform.clock) },
      { ...config, listenPeer, initialCluster, dataDir, backend: this.backend },
    )
    this.#running = { member, status: undefined }
    this.#hasStarted = true
    this.#simulation.background(
      'removal',
      member.removed.then(() => this.slot.takeDown('kill')),
    )
    const random = platform.random.fork('reads')
    const readAgain = (): void => {
      this.#read(member)
      platform.clock.setTimer(random.int(2 * readEveryMs), readAgain)
    }
    if (!this.#options.isUnprobed) readAgain()
    return member
  }

  /**
   * Checks that a read index covers all earlier commits. Clients would notice an outdated read index only in
   * a race.
   */
  #read({ inspect }: StoreMember): void {
    const { commitIndex } = this.#options.observer.safety
    inspect.raft.readIndex((result) => {
      if (result.ok && result.index < commitIndex)
        this.#simulation.violate(
          'read index',
          `${this.name} may read at entry ${result.index}, but ${commitIndex} was committed before the request`,
          { entries: [result.index, commitIndex] },
        )
    })
  }
}
