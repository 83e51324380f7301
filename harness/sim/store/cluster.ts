/** Starts the store members of a simulation, including those added later, and fires their triggers. */
import type { GrpcChannel } from '../../../platform/grpc.ts'
import type { Address } from '../../../platform/network.ts'
import type { Platform } from '../../../platform/platform.ts'
import { simIdentity } from '../../../platform/sim/index.ts'
import type { MemberId } from '../../../raft/index.ts'
import { createEtcdClient, createStoreClient, type StoreClient } from '../../../store/client/index.ts'
import type { MemberSample } from '../../history/run.ts'
import { RaftSafety, type Step } from '../oracles/raft-safety.ts'
import { Refinement } from '../oracles/refinement.ts'
import { Replicas } from '../oracles/replicas.ts'
import { memberNames, type Settings } from '../scenario.ts'
import type { Problem, Simulation } from '../simulation.ts'
import { SimMember } from './member.ts'

const tls = simIdentity('store-ca', 'simulation')
const sampleEveryEntries = 20

export const peerAddress = (host: string): Address => ({ host, port: 2380 })
const clientAddress = (host: string): Address => ({ host, port: 2379 })

export class StoreCluster {
  /** Includes removed members. */
  readonly members = new Map<string, SimMember>()
  readonly samples: MemberSample[] = []
  readonly replicas: Replicas
  readonly #simulation: Simulation
  readonly #settings: Settings
  readonly #safety: RaftSafety
  readonly #refinement: Refinement
  readonly #joinListeners: ((name: string) => void)[] = []
  /** The membership according to the most advanced member. */
  #membership: { readonly index: number; readonly ids: ReadonlyMap<string, MemberId> } | undefined

  constructor(simulation: Simulation, settings: Settings) {
    this.#simulation = simulation
    this.#settings = settings
    const violate = (checker: string, message: string): void => simulation.violate(checker, message)
    this.#safety = new RaftSafety(violate)
    this.#refinement = new Refinement(violate)
    this.replicas = new Replicas(violate)
  }

  start(): void {
    const { roles, world } = this.#simulation
    // Without a leader, the member with the highest term is most likely the next one.
    roles.set('leader', () => this.#ranked().slice(0, 1))
    roles.set('follower', () => this.#ranked().slice(1, 2))
    roles.set('members', () => this.names)
    world.loop.afterEachEvent((owner) => {
      const member = owner && this.members.get(owner.name)
      const step = member?.observe()
      if (member && step) this.#follow(member, step)
    })
    for (const name of this.names) this.#add(name, 'new')
  }

  /** The current members, including learners. */
  get names(): readonly string[] {
    return this.#membership ? [...this.#membership.ids.keys()].sort() : memberNames(this.#settings.members)
  }

  get commitIndex(): number {
    return this.#safety.commitIndex
  }

  get leader(): SimMember | undefined {
    const first = this.members.get(this.#ranked()[0] ?? '')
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
  findLag(index: number): Problem {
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

  #ranked(): readonly string[] {
    const rankOf = (name: string): number => {
      const status = this.members.get(name)?.status
      return status ? 2 * status.term + Number(status.role === 'leader') : -1
    }
    return this.names.toSorted((a, b) => rankOf(b) - rankOf(a))
  }

  #add(name: string, initialClusterState: 'new' | 'existing'): void {
    const { world, slots } = this.#simulation
    const { tuning, checkpointMs, syncUs } = this.#settings
    const member = new SimMember(this.#simulation, {
      config: {
        name,
        initialCluster: this.names.map((each) => ({ name: each, address: peerAddress(each) })),
        initialClusterState,
        initialClusterToken: 'simulation',
        listenPeer: peerAddress(name),
        listenClient: clientAddress(name),
        tls,
        peerTls: tls,
        raftTuning: tuning,
        progressEveryMs: 1000,
        // The check requires five stable seconds before a change, and safety must not depend on it.
        strictReconfigCheck: false,
      },
      checkpointMs,
      safety: this.#safety,
      replicas: this.replicas,
      onDown: () => this.samples.push({ atMs: world.nowMs, member: name, role: 'down' }),
    })
    member.slot.machine.disk.faults.syncUs = [100, syncUs]
    this.members.set(name, member)
    slots.set(name, member.slot)
    member.slot.start()
  }

  #follow(member: SimMember, step: Step): void {
    const { name, before, after } = step
    this.#refinement.observe(step)
    if (!member.running) return
    fireTriggers(this.#simulation, step)
    const { role, term, commitIndex, appliedIndex } = after
    const hasApplied = appliedIndex !== before?.appliedIndex
    if (
      role !== before?.role ||
      term !== before.term ||
      (hasApplied && appliedIndex % sampleEveryEntries === 0)
    )
      this.samples.push({
        atMs: this.#simulation.world.nowMs,
        member: name,
        role,
        term,
        commitIndex,
        appliedIndex,
      })
    if (appliedIndex <= (this.#membership?.index ?? 0)) return
    const { members } = member.running.inspect.machine.peers()
    // The initial members appear in the log one by one.
    if (!this.#membership && members.length < this.#settings.members) return
    this.#membership = {
      index: appliedIndex,
      ids: new Map(members.map(({ id, peerAddress: { host } }) => [host, id])),
    }
    for (const joined of this.#membership.ids.keys()) {
      if (this.members.has(joined)) continue
      this.#add(joined, 'existing')
      for (const listener of this.#joinListeners) listener(joined)
    }
  }
}

function fireTriggers(simulation: Simulation, { name, before, after, records, sent }: Step): void {
  if (!before) return
  if (after.role === 'leader' && before.role !== 'leader') simulation.fire('became-leader', name)
  if (after.role === 'leader' && after.commitIndex > before.commitIndex) simulation.fire('committed', name)
  if (after.confState !== before.confState) simulation.fire('membership-changed', name)
  if (records.some(({ type }) => type === 'marker')) simulation.fire('installing-snapshot', name)
  for (const message of sent) {
    if (message.type === 'append-accepted') simulation.fire('acknowledged', name)
    if (message.type === 'vote-response' && message.isGranted && !message.isPre)
      simulation.fire('voted', name)
  }
}
