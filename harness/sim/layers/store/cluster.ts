/** Starts the store members of a simulation, including those added later, and fires their triggers. */
import { sometimes } from '../../../../lib/platform/instrumentation/coverage.ts'
import type { GrpcChannel } from '../../../../lib/platform/grpc.ts'
import type { Address } from '../../../../lib/platform/network.ts'
import type { Platform } from '../../../../lib/platform/platform.ts'
import { simIdentity } from '../../../../lib/platform/sim/index.ts'
import type { MemberId } from '../../../../raft/index.ts'
import { createEtcdClient, createStoreClient, type StoreClient } from '../../../../store/client/index.ts'
import { RaftObserver, rankMembers } from '../../oracles/raft-observer.ts'
import type { MemberTransition } from '../../../../raft/model/safety.ts'
import { ReplicaOracle } from '../../oracles/replicas.ts'
import { memberNames, type SimScenario, type ScenarioSettings } from '../../scenarios/scenario.ts'
import type { UnmetCondition, Simulation } from '../../run/simulation.ts'
import { SimStoreMember } from './member.ts'

/** The common name in the certificate of all clients. */
export const clientName = 'simulation'
/** How long automatic compaction keeps a revision, in the scenarios that use it. */
export const retentionMs = 800

const tls = simIdentity('store-ca', clientName)

export const peerAddress = (host: string, port = 2380): Address => ({ host, port })
const clientAddress = (host: string): Address => ({ host, port: 2379 })

type StoreSettings = SimScenario['settings'] & {
  /**
   * Omits the periodic reads that check each member's read index, because they keep the cluster from being
   * idle.
   */
  readonly isUnprobed?: boolean
}

export class SimStoreCluster {
  /** Includes removed members. */
  readonly members = new Map<string, SimStoreMember>()
  readonly observer: RaftObserver
  readonly replicas: ReplicaOracle
  readonly #simulation: Simulation
  readonly #settings: StoreSettings
  readonly #joinListeners: ((name: string) => void)[] = []
  readonly #isOperatorCareless: boolean
  /** The membership according to the most advanced member. */
  #membership: { readonly index: number; readonly ids: ReadonlyMap<string, MemberId> } | undefined

  constructor(simulation: Simulation, settings: StoreSettings) {
    this.#simulation = simulation
    this.#settings = settings
    this.#isOperatorCareless = simulation.world.random.fork('flags').int(2) === 0
    this.observer = new RaftObserver(simulation)
    this.replicas = new ReplicaOracle((...violation) => simulation.violate(...violation))
  }

  start(): void {
    const { roles, world } = this.#simulation
    roles.set('leader', () => rankMembers(this.names, this.members).slice(0, 1))
    roles.set('follower', () => rankMembers(this.names, this.members).slice(1, 2))
    roles.set('members', () => this.names)
    world.loop.afterEachEvent((owner) => {
      const member = owner && this.members.get(owner.name)
      const step = member?.observe()
      if (!member || !step) return
      this.#follow(member, step)
    })
    for (const name of this.names) this.#add(name, 'new')
  }

  /** The current members, including learners. */
  get names(): readonly string[] {
    return this.#membership ? [...this.#membership.ids.keys()].sort() : memberNames(this.#settings.members)
  }

  get tuning(): ScenarioSettings['tuning'] {
    return this.#settings.tuning
  }

  get commitIndex(): number {
    return this.observer.safety.commitIndex
  }

  get leader(): SimStoreMember | undefined {
    const first = this.members.get(rankMembers(this.names, this.members)[0] ?? '')
    return first?.status?.role === 'leader' ? first : undefined
  }

  idOf(name: string): MemberId | undefined {
    return this.#membership?.ids.get(name)
  }

  onJoin(listener: (name: string) => void): void {
    this.#joinListeners.push(listener)
  }

  /** A client that follows redirects to the leader. */
  nativeClient(platform: Platform): StoreClient {
    return createStoreClient(platform, { endpoints: this.names.map(clientAddress), tls })
  }

  /** A gRPC client that uses only the named members. */
  etcdClient(platform: Platform, names: readonly string[]): StoreClient {
    return createEtcdClient(platform, { endpoints: names.map(clientAddress), tls })
  }

  /** Runs `call` on a new connection to one member, like an etcdctl command. */
  async withChannel<T>(name: string, call: (channel: GrpcChannel) => Promise<T>): Promise<T> {
    const { network } = this.#simulation.outside
    const channel = network.grpcChannel({
      address: clientAddress(name),
      tls,
      connectTimeoutMs: 500,
      messageBytesMax: 1 << 20,
    })
    try {
      return await call(channel)
    } finally {
      channel.close()
    }
  }

  /** Reports a problem unless there is a leader, and every member is a voter that has applied `index`. */
  findLag(index: number): UnmetCondition {
    const leader = this.leader?.status
    if (!leader) return 'there is no leader'
    const { learners, votersOutgoing } = leader.confState
    const replacement = this.leader?.running?.inspect.machine.state.members.replacement
    if (replacement || learners.length + votersOutgoing.length > 0)
      return 'a membership change is in progress'
    for (const name of this.names) {
      const status = this.members.get(name)?.status
      if (!status) return `${name} is not running`
      if (status.leaderId !== leader.id) return `${name} does not follow the leader`
      if (status.appliedIndex < index) return `${name} has applied ${status.appliedIndex} of ${index} entries`
    }
    return undefined
  }

  /**
   * Whether a member restarts with the current peer addresses in its flags. Members that have all moved
   * cannot find each other after a crash, so `docs/guides/etcd.md` tells users to update the flags. Half of
   * the simulated administrators ignore that advice for as long as only one member has moved.
   */
  #areFlagsCurrent(): boolean {
    const moved = [...this.members].filter(
      ([name, member]) => member.peerAddress.port !== peerAddress(name).port,
    )
    return !this.#isOperatorCareless || moved.length > 1
  }

  #add(name: string, initialClusterState: 'new' | 'existing'): void {
    const { slots } = this.#simulation
    const { tuning, checkpointMs, syncUs, extraClients } = this.#settings
    const addressOf = (each: string): Address => this.members.get(each)?.peerAddress ?? peerAddress(each)
    const member = new SimStoreMember(this.#simulation, {
      config: {
        name,
        initialCluster: this.names.map((each) => ({ name: each, address: addressOf(each) })),
        initialClusterState,
        initialClusterToken: 'simulation',
        listenPeer: peerAddress(name),
        listenClient: clientAddress(name),
        tls,
        peerTls: tls,
        raftTuning: tuning,
        progressEveryMs: 1000,
        ...(extraClients === 'retention' && { autoCompaction: { mode: 'periodic', retentionMs } }),
        // `strictReconfigCheck` requires five stable seconds before a change. Safety must not depend on that
        // check.
        strictReconfigCheck: false,
      },
      addressOf: (each, isRestart) => {
        // As in etcd, a new member needs the addresses that `member add` prints.
        const isCurrent = each === name || !isRestart || this.#areFlagsCurrent()
        const flag = isCurrent ? addressOf(each) : peerAddress(each)
        sometimes('store: a member starts with outdated flags', flag.port !== addressOf(each).port)
        return flag
      },
      checkpointMs,
      isUnprobed: this.#settings.isUnprobed === true,
      observer: this.observer,
      replicas: this.replicas,
    })
    member.slot.machine.disk.faults.syncUs = [100, syncUs]
    this.members.set(name, member)
    slots.set(name, member.slot)
    member.slot.start()
  }

  /** Starts the members that have been added to the cluster, and moves those whose address has changed. */
  #follow(member: SimStoreMember, { after: { appliedIndex } }: MemberTransition): void {
    if (!member.running || appliedIndex <= (this.#membership?.index ?? 0)) return
    const { members } = member.running.inspect.machine.peers()
    // Wait for all initial members, which appear in the log one by one.
    if (!this.#membership && members.length < this.#settings.members) return
    this.#membership = {
      index: appliedIndex,
      ids: new Map(members.map(({ id, peerAddress: { host } }) => [host, id])),
    }
    for (const { peerAddress: address } of members) this.members.get(address.host)?.moveTo(address)
    for (const joined of this.#membership.ids.keys()) {
      if (this.members.has(joined)) continue
      this.#add(joined, 'existing')
      for (const listener of this.#joinListeners) listener(joined)
    }
  }
}
