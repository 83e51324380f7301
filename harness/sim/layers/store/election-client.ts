/**
 * Campaigns in one election through etcd's Election service, and observes it. Every response is compared with
 * a read of the candidates' keys at the response's revision: the leader is the oldest of them.
 */
import { defined } from '../../../../lib/platform/assert.ts'
import { sometimes } from '../../../../lib/platform/instrumentation/coverage.ts'
import { GrpcError } from '../../../../lib/platform/grpc.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import { type KeyValue, prefixEnd, type StoreClient, StoreError } from '../../../../store/client/index.ts'
import {
  CampaignRequest,
  CampaignResponse,
  LeaderRequest,
  LeaderResponse,
  ProclaimRequest,
  ResignRequest,
} from '../../../../store/etcd-protocol/concurrency.ts'
import { HeaderOnly } from '../../../../store/etcd-protocol/header.ts'
import { LeaseTimeToLiveRequest, LeaseTimeToLiveResponse } from '../../../../store/etcd-protocol/lease.ts'
import { bytesOf, binaryTextOf } from '../../../../store/model/key-space.ts'
import type { Simulation } from '../../run/simulation.ts'
import type { SimStoreCluster } from './cluster.ts'

const name = bytesOf('/election')
const prefix = bytesOf('/election/')
const electionService = '/v3electionpb.Election'
const ttlSeconds = 2
const options = { timeoutMs: 500 }

type Leader = NonNullable<ReturnType<typeof CampaignResponse.decode>['leader']>
type Candidate = Pick<KeyValue, 'key' | 'value' | 'createRevision'>

export class ElectionClient {
  readonly #simulation: Simulation
  readonly #store: SimStoreCluster
  readonly #client: StoreClient
  readonly #random: Random

  constructor(simulation: Simulation, store: SimStoreCluster, random: Random) {
    this.#simulation = simulation
    this.#store = store
    this.#client = store.nativeClient(simulation.outside)
    this.#random = random
  }

  async run(untilMs: number): Promise<void> {
    const repeat = async (turn: () => Promise<void>): Promise<void> => {
      while (this.#simulation.world.nowMs < untilMs) {
        await turn().catch((error: unknown) => {
          if (!(error instanceof GrpcError || error instanceof StoreError)) throw error
        })
        await this.#simulation.sleep(this.#random.int(150))
      }
    }
    await Promise.all([repeat(() => this.#campaign()), repeat(() => this.#observe())])
  }

  async #campaign(): Promise<void> {
    const lease = await this.#client.leaseGrant(ttlSeconds, options)
    const request = CampaignRequest.encode({ name, lease, value: bytesOf('elected') })
    const leader = defined(CampaignResponse.decode(await this.#call('Campaign', request)).leader, 'a leader')
    const candidates = await this.#candidatesAt(undefined)
    // No older candidate may exist. The winner's own key may be missing, if its lease has expired since.
    if (candidates.findIndex(({ createRevision }) => createRevision === leader.rev) > 0)
      this.#violate(
        `${binaryTextOf(leader.key)} was elected after ${show(candidates[0])}, which still exists`,
      )
    sometimes('store: a leader is elected while another candidate waits', candidates.length > 1)
    await this.#checkLease(lease)
    await this.#proclaim(leader)
    await this.#checkLeader(await this.#call('Leader', LeaderRequest.encode({ name })), leader.rev)
    await this.#simulation.sleep(this.#random.int(150))
    if (this.#random.int(2) === 0) await this.#call('Resign', ResignRequest.encode({ leader }))
    else await this.#client.leaseRevoke(lease, options)
    await this.#proclaim(leader)
    this.#violate(`${binaryTextOf(leader.key)} proclaimed a value after it had resigned`)
  }

  /** A lease that has expired has a negative TTL and no keys. */
  async #checkLease(id: string): Promise<void> {
    const request = LeaseTimeToLiveRequest.encode({ id, keys: true })
    const response = await this.#call('LeaseTimeToLive', request, '/etcdserverpb.Lease')
    const { header, ttl, keys } = LeaseTimeToLiveResponse.decode(response)
    const attached = (await this.#candidatesAt(header?.revision)).filter(({ lease }) => lease === id)
    const found = keys.map(binaryTextOf).join()
    const expected = attached.map(({ key }) => binaryTextOf(key)).join()
    if (found !== expected || ttl > ttlSeconds)
      this.#violate(`the lease ${id} of [${expected}] reports the keys [${found}] and a TTL of ${ttl} s`)
  }

  async #proclaim(leader: Leader): Promise<void> {
    const value = bytesOf(`value ${this.#random.int(1_000_000)}`)
    const response = await this.#call('Proclaim', ProclaimRequest.encode({ leader, value }))
    const revision = HeaderOnly.decode(response).header?.revision
    await this.#checkOldest({ key: leader.key, value, createRevision: leader.rev }, revision)
  }

  async #observe(): Promise<void> {
    const messages: Uint8Array[] = []
    await this.#store.withChannel(pick(this.#random, this.#store.names), async (channel) => {
      const stream = channel.stream(`${electionService}/Observe`, {})
      stream.onMessage = (message) => messages.push(message.slice())
      stream.send(LeaderRequest.encode({ name }))
      stream.end()
      await this.#simulation.sleep(400)
      stream.cancel()
    })
    sometimes('store: an observer sees several proclamations', messages.length > 2)
    let revision = 0
    for (const message of messages) revision = await this.#checkLeader(message, revision + 1)
  }

  /** Checks the leader that a response reports, and returns the revision of the response. */
  async #checkLeader(message: Uint8Array, revisionMin: number): Promise<number> {
    const { header, kv } = LeaderResponse.decode(message)
    const revision = header?.revision ?? 0
    if (revision < revisionMin)
      this.#violate(`a leader was reported at revision ${revision}, expected ${revisionMin} or later`)
    await this.#checkOldest(kv, revision)
    return revision
  }

  async #checkOldest(leader: Candidate | undefined, revision: number | undefined): Promise<void> {
    const [oldest] = await this.#candidatesAt(revision)
    if (show(leader) !== show(oldest))
      this.#violate(
        `the leader at revision ${revision} was ${show(leader)}, but the oldest key ${show(oldest)}`,
      )
  }

  async #candidatesAt(revision: number | undefined): Promise<readonly KeyValue[]> {
    const { kvs } = await this.#client.range({ key: prefix, rangeEnd: prefixEnd(prefix), revision }, options)
    return kvs.toSorted((a, b) => a.createRevision - b.createRevision)
  }

  #call(method: string, request: Uint8Array, service: string = electionService): Promise<Uint8Array> {
    return this.#store.withChannel(pick(this.#random, this.#store.names), (channel) =>
      channel.unary(`${service}/${method}`, request, options),
    )
  }

  #violate(message: string): void {
    this.#simulation.violate('elections', message)
  }
}

function show(candidate: Candidate | undefined): string {
  if (!candidate) return 'nothing'
  return `${binaryTextOf(candidate.key)}=${binaryTextOf(candidate.value)} (created at ${candidate.createRevision})`
}
