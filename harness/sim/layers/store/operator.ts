/**
 * A simulated administrator, not a Kubernetes operator. It changes the cluster through etcd's API during
 * faults. The store may reject any of its requests.
 */
import { type GrpcChannel, GrpcError } from '../../../../lib/platform/grpc.ts'
import { formatAddress } from '../../../../lib/platform/network.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import {
  MemberAddRequest,
  MemberIdRequest,
  MemberUpdateRequest,
} from '../../../../store/etcd-protocol/cluster.ts'
import { replaceMember } from '../../../../store/index.ts'
import type { Administration } from '../../faults/sim-target.ts'
import type { Simulation } from '../../run/simulation.ts'
import { peerAddress, type SimStoreCluster } from './cluster.ts'

const membersMax = 7
const timeoutMs = 2000
const promoteEveryMs = 700

export class StoreOperator implements Administration {
  readonly #simulation: Simulation
  readonly #store: SimStoreCluster
  readonly #random: Random
  #lastNumber: number
  #inFlight = 0

  constructor(simulation: Simulation, store: SimStoreCluster) {
    this.#simulation = simulation
    this.#store = store
    this.#random = simulation.world.random.fork('operator')
    this.#lastNumber = store.names.length
    store.onJoin((name) => simulation.background('operator', this.#promote(name)))
  }

  get isIdle(): boolean {
    return this.#inFlight === 0
  }

  addMember(via: string): boolean {
    if (this.#store.names.length >= membersMax) return false
    const request = MemberAddRequest.encode({
      peerUrls: [this.#newPeerUrl()],
      isLearner: this.#random.int(2) === 0,
    })
    return this.#send(via, 'Cluster/MemberAdd', request)
  }

  removeMember(name: string): boolean {
    const id = this.#store.idOf(name)
    return (
      id !== undefined &&
      this.#send(this.#anyMember(), 'Cluster/MemberRemove', MemberIdRequest.encode({ id }))
    )
  }

  replaceMember(name: string): boolean {
    const remove = this.#store.idOf(name)
    if (remove === undefined) return false
    const peerUrls = [this.#newPeerUrl()]
    return this.#call(this.#anyMember(), (channel) =>
      replaceMember(channel, { user: undefined, replacedId: remove, peerUrls }),
    )
  }

  /** Gives a running member the next peer port. */
  moveMember(name: string): boolean {
    const id = this.#store.idOf(name)
    const member = this.#store.members.get(name)
    if (id === undefined || !member?.running) return false
    const peerUrls = [`https://${formatAddress(peerAddress(name, member.peerAddress.port + 1))}`]
    return this.#send(this.#anyMember(), 'Cluster/MemberUpdate', MemberUpdateRequest.encode({ id, peerUrls }))
  }

  /** Moves leadership to the named member, or away from it when it leads. */
  transferLeadership(name: string): boolean {
    const leader = this.#store.leader?.name
    const others = this.#store.names.filter((other) => other !== leader)
    if (leader === undefined || others.length === 0) return false
    const id = this.#store.idOf(name === leader ? pick(this.#random, others) : name)
    return id !== undefined && this.#send(leader, 'Maintenance/MoveLeader', MemberIdRequest.encode({ id }))
  }

  defragment(name: string): boolean {
    return this.#send(name, 'Maintenance/Defragment', new Uint8Array(0))
  }

  async #promote(name: string): Promise<void> {
    for (;;) {
      await this.#simulation.sleep(promoteEveryMs)
      const id = this.#store.idOf(name)
      if (id === undefined || this.#store.leader?.status?.confState.voters.includes(id)) return
      this.#send(this.#store.leader?.name ?? name, 'Cluster/MemberPromote', MemberIdRequest.encode({ id }))
    }
  }

  #anyMember(): string {
    return pick(this.#random, this.#store.names)
  }

  #newPeerUrl(): string {
    this.#lastNumber += 1
    return `https://${formatAddress(peerAddress(`m${this.#lastNumber}`))}`
  }

  #send(via: string, method: string, request: Uint8Array): true {
    return this.#call(via, (channel) => channel.unary(`/etcdserverpb.${method}`, request, { timeoutMs }))
  }

  #call(via: string, call: (channel: GrpcChannel) => Promise<unknown>): true {
    const attempt = async (): Promise<void> => {
      this.#inFlight += 1
      try {
        await this.#store.withChannel(via, call)
      } catch (error) {
        if (!(error instanceof GrpcError)) throw error
        this.#simulation.outside.log.info("the operator's request failed", { via, error })
      }
      this.#inFlight -= 1
    }
    this.#simulation.background('operator', attempt())
    return true
  }
}
