/**
 * The native protocol client. It stays connected to every member, so failover needs no new connection.
 * Members announce a new leader as soon as they learn of it, and waiting writes are sent immediately.
 *
 * Watches follow the leader too. The leader has each change first, and an idle client then depends on one
 * connection, whose traffic makes most pings unnecessary.
 */
import { defined } from '../../lib/platform/assert.ts'
import { type Clock, type Timer, withLivenessClock } from '../../lib/platform/clock.ts'
import { deadlinesMs, type silencesMs } from '../../lib/platform/timeouts/liveness.ts'
import { type Address, formatAddress, type Network, type TlsIdentity } from '../../lib/platform/network.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { TrafficGauge } from '../../lib/platform/timeouts/traffic-gauge.ts'
import { toKeyText, fromKeyText } from '../mvcc/key.ts'
import { recordKeyText, decodeKeyValue } from '../mvcc/record.ts'
import { type LeaderHint, type MemberEndpoint, type NativeMessage, parseStatus } from '../native-protocol.ts'
import { parseBytes, parseCount, parseFlag, parseList, parseOptionalBytes, parseText } from '../parse.ts'
import { encodeTxn, isSortedOrFiltered, rangeCells } from '../txn/txn-codec.ts'
import { checkRequestSize, checkTxn, isReadOnly } from '../txn/validate.ts'
import { CallRouter } from './calls.ts'
import { MemberConnection } from './endpoint.ts'
import { LaggingMembers } from './lagging-members.ts'
import {
  type StoreCallOptions,
  type KeyValue,
  type MemberStatus,
  type OperationResult,
  type RangeRequest,
  type RangeResponse,
  type StoreClient,
  StoreError,
  type TxnRequest,
  type TxnResponse,
  type Watch,
  type WatchRequest,
} from './store-client.ts'
import { ResumableWatch } from './watch-stream.ts'

export interface StoreClientOptions {
  /** The members' client addresses. List all of them for the fastest failover. */
  readonly endpoints: readonly Address[]
  /** Undefined disables TLS. A certificate is needed only if the members require one. */
  readonly tls: Partial<TlsIdentity> | undefined
}

const statusTimeoutMs = 2_000
/** Maximum number of discovered endpoints, in addition to the configured ones. */
const discoveredMax = 16
const attachRetryMs = 20
/** If a live leader is unreachable for this long, writes are forwarded through another member. */
const forwardAfterMs = 500
/** Maximum number of watches per client. */
const watchesMax = 10_000

const noLeader: LeaderHint = { leaderId: undefined, term: 0, host: undefined, port: 0 }

type ClientPlatform = { readonly clock: Clock; readonly network: Network }

/** Connects in the background; the first calls wait for a connection within their own deadlines. */
export function createStoreClient(platform: ClientPlatform, options: StoreClientOptions): StoreClient {
  return new NativeClient(withLivenessClock(platform), options)
}

class NativeClient implements StoreClient {
  readonly #clock: Clock
  /** The configured and discovered endpoints. */
  #endpoints: readonly MemberConnection[]
  readonly #newEndpoint: (address: Address) => MemberConnection
  /** The member id of each discovered endpoint. */
  readonly #discovered = new Map<MemberConnection, string>()
  readonly #calls: CallRouter
  readonly #streams = new Set<ResumableWatch>()
  /** Streams by the id under which they are attached now. */
  readonly #attached = new Map<number, ResumableWatch>()
  #leader: LeaderHint = noLeader
  #clusterId: string | undefined
  /** When a request first found the known leader disconnected. */
  #missedSinceMs: number | undefined
  #turn = 0
  #attachTimer: Timer | undefined
  readonly #lagging = new LaggingMembers()
  /** Counts responses and batches of events, but not progress notifications. */
  readonly #traffic = new TrafficGauge()
  readonly #silenceListeners: ((memberId: string) => void)[] = []
  #isClosed = false

  constructor(platform: ClientPlatform, options: StoreClientOptions) {
    this.#clock = platform.clock
    this.#calls = new CallRouter(platform.clock, {
      leader: () => this.#leaderEndpoint(),
      forwarder: () => this.#forwarder(),
      any: (avoid) => this.#anyEndpoint(avoid),
      term: () => this.#leader.term,
    })
    const events = {
      onUp: (endpoint: MemberConnection) => this.#up(endpoint),
      onDown: (endpoint: MemberConnection, reason: string) => this.#down(endpoint, reason),
      onLeader: (
        endpoint: MemberConnection,
        hint: LeaderHint,
        memberEndpoints: readonly MemberEndpoint[],
      ) => {
        this.#updateLeader(endpoint, hint)
        this.#updateMembers(hint.term, memberEndpoints)
      },
      onRevision: (endpoint: MemberConnection) => this.#checkLag(endpoint),
      use: (endpoint: MemberConnection) => this.#use(endpoint),
      onMessage: (endpoint: MemberConnection, message: NativeMessage) => this.#message(endpoint, message),
    }
    this.#newEndpoint = (address) => new MemberConnection(platform, { address, tls: options.tls }, events)
    this.#endpoints = options.endpoints.map(this.#newEndpoint)
    for (const endpoint of this.#endpoints) endpoint.start()
  }

  #use(endpoint: MemberConnection): keyof typeof silencesMs {
    if (this.#calls.size > 0 || this.#traffic.isBusy(this.#clock.monotonicMs())) return 'requests'
    if (this.#streams.size === 0) return 'nothing'
    const leader = this.#leaderEndpoint()
    const isNeeded = !leader || leader === endpoint || [...this.#streams].some(({ at }) => at === endpoint)
    return isNeeded ? 'watches' : 'nothing'
  }

  /**
   * Makes the failure detectors of all endpoints adopt their current deadlines. Call it when the followers
   * may soon be needed.
   */
  #expectAll(): void {
    for (const endpoint of this.#endpoints) endpoint.expect()
  }

  #moveWatches(isMisplaced: (at: MemberConnection) => boolean): void {
    for (const stream of this.#streams) {
      if (!stream.at || !isMisplaced(stream.at)) continue
      stream.at.send(['unwatch', stream.id])
      stream.detach()
    }
  }

  #followLeader(): void {
    const leader = this.#leaderEndpoint()
    if (leader) this.#moveWatches((at) => at !== leader)
  }

  #watchEndpoint(avoid: MemberConnection | undefined): MemberConnection | undefined {
    const leader = this.#leaderEndpoint()
    return leader && leader !== avoid && !this.#lagging.has(leader) ? leader : this.#anyEndpoint(avoid)
  }

  #checkLag(endpoint: MemberConnection): void {
    this.#lagging.update(endpoint, this.#endpoints, this.#clock.monotonicMs())
    if (this.#lagging.has(endpoint)) this.#moveWatches((at) => at === endpoint)
  }

  isConnected(): boolean {
    return this.#endpoints.some((endpoint) => endpoint.isUp)
  }

  hasLeader(): boolean {
    return this.#leaderEndpoint() !== undefined
  }

  onSilentMember(listener: (memberId: string) => void): void {
    this.#silenceListeners.push(listener)
  }

  slowdown(): number {
    return this.#leaderEndpoint()?.slowdown ?? this.#clock.slowdown()
  }

  #leaderEndpoint(): MemberConnection | undefined {
    const { leaderId } = this.#leader
    return leaderId === undefined ? undefined : this.#endpoints.find(({ memberId }) => memberId === leaderId)
  }

  #forwarder(): MemberConnection | undefined {
    if (this.#leader.leaderId === undefined || this.#leaderEndpoint()) return undefined
    const nowMs = this.#clock.monotonicMs()
    this.#missedSinceMs ??= nowMs
    if (nowMs - this.#missedSinceMs < forwardAfterMs) return undefined
    return this.#endpoints.find((endpoint) => endpoint.canForward && !this.#lagging.has(endpoint))
  }

  #anyEndpoint(avoid: MemberConnection | undefined): MemberConnection | undefined {
    const up = this.#endpoints.filter((endpoint) => endpoint.isUp)
    const others = up.filter((endpoint) => endpoint !== avoid && !this.#lagging.has(endpoint))
    const choice = others.length > 0 ? others : up
    this.#turn += 1
    return choice[this.#turn % Math.max(1, choice.length)]
  }

  #up(up: MemberConnection): void {
    const { clusterId } = up
    // A cluster restored from a snapshot has taken over these addresses, and its terms start over.
    if (clusterId !== this.#clusterId) {
      this.#clusterId = clusterId
      this.#leader = noLeader
      for (const endpoint of this.#discovered.keys())
        if (endpoint.clusterId !== clusterId) this.#drop(endpoint)
    }
    if (this.#leaderEndpoint()) this.#missedSinceMs = undefined
    if (this.#leaderEndpoint() === up) this.#followLeader()
    this.#calls.dispatchWaiting()
    this.#attachAll()
  }

  #down(endpoint: MemberConnection, reason: string): void {
    this.#calls.endpointDown(endpoint, `${endpoint.name}: ${reason}`)
    for (const stream of [...this.#streams]) if (stream.at === endpoint) stream.detach()
    this.#expectAll()
  }

  /** Members learn of a new leader at different times, so trust the hint with the highest term. */
  #updateLeader(from: MemberConnection, hint: LeaderHint): void {
    if (hint.term < this.#leader.term) return
    if (hint.leaderId === undefined) {
      // One member may have lost contact with a healthy leader. Trust a "no leader" hint only if it comes
      // from the leader itself or the leader is unreachable.
      const leader = this.#leaderEndpoint()
      if (!leader || leader === from) this.#leader = { ...this.#leader, leaderId: undefined }
      return
    }
    const isNew = hint.leaderId !== this.#leader.leaderId || hint.term > this.#leader.term
    this.#leader = hint
    if (!isNew) return
    this.#missedSinceMs = undefined
    this.#calls.leaderChanged(hint.term)
    this.#followLeader()
  }

  /** Follows membership changes, so that the client survives the replacement of all configured members. */
  #updateMembers(term: number, memberEndpoints: readonly MemberEndpoint[]): void {
    // The list is empty if the member runs an older release or the cluster has just started.
    if (memberEndpoints.length === 0 || term < this.#leader.term || this.#isClosed) return
    for (const [endpoint, id] of this.#discovered) {
      if (!memberEndpoints.some((member) => member.id === id && formatAddress(member) === endpoint.name))
        this.#drop(endpoint)
    }
    for (const { id, host, port } of memberEndpoints) {
      const address = { host, port }
      const isKnown = this.#endpoints.some(
        ({ memberId, name }) => memberId === id || name === formatAddress(address),
      )
      if (isKnown || this.#discovered.size >= discoveredMax) continue
      const endpoint = this.#newEndpoint(address)
      this.#discovered.set(endpoint, id)
      this.#endpoints = [...this.#endpoints, endpoint]
      endpoint.start()
    }
  }

  #drop(endpoint: MemberConnection): void {
    this.#discovered.delete(endpoint)
    this.#endpoints = this.#endpoints.filter((other) => other !== endpoint)
    endpoint.close()
    this.#down(endpoint, 'no longer a member')
  }

  #message(endpoint: MemberConnection, message: NativeMessage): void {
    if (message[0] === 'silent') {
      for (const listener of this.#silenceListeners) listener(parseText(message[1], 'member id'))
      return
    }
    const nowMs = this.#clock.monotonicMs()
    const events = message[3]
    const wasBusy = this.#traffic.isBusy(nowMs)
    if (message[0] !== 'events' || !Array.isArray(events) || events.length > 0) this.#traffic.add(nowMs)
    if (!wasBusy && this.#traffic.isBusy(nowMs)) this.#expectAll()
    const id = message[1]
    const stream = typeof id === 'number' ? this.#attached.get(id) : undefined
    if (stream === undefined) this.#calls.handleResponse(endpoint, message)
    else if (stream.at === endpoint && stream.id === id) stream.take(message)
  }

  #newStreamId(stream: ResumableWatch): number {
    this.#attached.delete(stream.id)
    const id = this.#calls.newId()
    this.#attached.set(id, stream)
    return id
  }

  #attachAll(): void {
    for (const stream of [...this.#streams]) stream.attach()
  }

  async range(request: RangeRequest, options?: StoreCallOptions): Promise<RangeResponse> {
    if (request.key.length === 0) throw new StoreError('key-not-provided', 'range: key is not provided')
    const first = await this.#page(request, options)
    const wanted = request.limit ?? 0
    const kvs: KeyValue[] = first.records.map(decodeKeyValue)
    let page = first
    if (isSortedOrFiltered(request)) return { ...first, kvs }
    // Members limit the size of a response, so fetch the remaining pages at the same revision.
    while (page.more && !request.countOnly && (wanted === 0 || kvs.length < wanted)) {
      const last = recordKeyText(defined(page.records[page.records.length - 1], 'last record of a page'))
      const rest = {
        ...request,
        key: fromKeyText(`${last}\0`),
        rangeEnd: defined(request.rangeEnd, 'end of a range of many keys'),
        limit: wanted === 0 ? 0 : wanted - kvs.length,
        revision: request.revision || first.revision,
        skipsCount: true,
      }
      page = await this.#page(rest, options)
      for (const record of page.records) kvs.push(decodeKeyValue(record))
    }
    return {
      revision: first.revision,
      kvs,
      more: first.count > kvs.length && !request.countOnly,
      count: first.count,
    }
  }

  async #page(
    request: RangeRequest & { readonly skipsCount?: boolean },
    options: StoreCallOptions | undefined,
  ) {
    const cells = rangeCells(request)
    const requestType = isSortedOrFiltered(request) ? 'arranged-range' : 'range'
    const response = await this.#call(
      'read',
      () => `range from ${describe(request.key)}`,
      options,
      (id) => [requestType, id, request.serializable ?? false, ...cells],
    )
    return {
      revision: parseCount(response[2], 'revision'),
      records: parseList(response[3], 'records').map((record) => parseBytes(record, 'record')),
      more: parseFlag(response[4]),
      count: parseCount(response[5], 'count'),
    }
  }

  async txn(request: TxnRequest, options?: StoreCallOptions): Promise<TxnResponse> {
    checkTxn(request)
    const bytes = encodeTxn(request)
    checkRequestSize(bytes.length)
    const kind = isReadOnly(request) ? 'read' : 'write'
    const attempted = () => `transaction on ${describeTxn(request)}`
    const response = await this.#call(kind, attempted, options, (id) => ['txn', id, bytes])
    return {
      revision: parseCount(response[2], 'revision'),
      succeeded: parseFlag(response[3]),
      results: parseList(response[4], 'results').map(parseResult),
    }
  }

  #call(
    kind: 'read' | 'write',
    attempted: () => string,
    options: StoreCallOptions | undefined,
    message: (id: number) => NativeMessage,
  ): Promise<NativeMessage> {
    const timeoutMs = options?.timeoutMs ?? stretchMs(deadlinesMs.call, this.slowdown())
    return this.#calls.call({ kind, attempted, timeoutMs, signal: options?.signal, message })
  }

  watch(request: WatchRequest): Watch {
    const stream = new ResumableWatch(request, {
      newId: (attached) => this.#newStreamId(attached),
      route: (avoid) => this.#watchEndpoint(avoid),
      attachLater: () => this.#attachLater(),
      onEnd: (ended) => {
        this.#attached.delete(ended.id)
        this.#streams.delete(ended)
      },
    })
    if (this.#isClosed) {
      stream.fail(new StoreError('closed', 'the store client is closed'))
    } else if (this.#streams.size >= watchesMax) {
      stream.fail(
        new StoreError('too-many-requests', `this client has reached the limit of ${watchesMax} watches`),
      )
    } else {
      this.#streams.add(stream)
      stream.attach()
    }
    return stream
  }

  #attachLater(): void {
    if (this.#isClosed) return
    this.#attachTimer ??= this.#clock.setTimer(attachRetryMs, () => {
      this.#attachTimer = undefined
      this.#attachAll()
    })
  }

  async leaseGrant(ttlSeconds: number, options?: StoreCallOptions): Promise<string> {
    const ttlMs = Math.ceil(ttlSeconds * 1000)
    const response = await this.#call(
      'write',
      () => 'lease grant',
      options,
      (id) => ['lease-grant', id, ttlMs],
    )
    return parseText(response[2], 'lease id')
  }

  async leaseRevoke(lease: string, options?: StoreCallOptions): Promise<void> {
    await this.#call(
      'write',
      () => `revoke of lease ${lease}`,
      options,
      (id) => ['lease-revoke', id, lease],
    )
  }

  async compact(revision: number, options?: StoreCallOptions): Promise<void> {
    await this.#call(
      'write',
      () => `compaction of revision ${revision}`,
      options,
      (id) => ['compact', id, revision],
    )
  }

  status(
    options?: StoreCallOptions,
  ): Promise<
    readonly { readonly endpoint: string; readonly status?: MemberStatus; readonly error?: string }[]
  > {
    const announced = this.#endpoints.filter((endpoint) => !this.#discovered.has(endpoint) || endpoint.isUp)
    return Promise.all(announced.map((endpoint) => this.#statusOf(endpoint, options)))
  }

  async #statusOf(endpoint: MemberConnection, options: StoreCallOptions | undefined) {
    if (!endpoint.isUp) return { endpoint: endpoint.name, error: endpoint.lastError }
    try {
      const response = await this.#calls.call({
        kind: 'read',
        attempted: () => `status of ${endpoint.name}`,
        timeoutMs: options?.timeoutMs ?? stretchMs(statusTimeoutMs, endpoint.slowdown),
        signal: options?.signal,
        only: endpoint,
        message: (id) => ['status', id],
      })
      return { endpoint: endpoint.name, status: parseStatus(response) }
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
      return { endpoint: endpoint.name, error: error.message }
    }
  }

  close(): Promise<void> {
    if (this.#isClosed) return Promise.resolve()
    this.#isClosed = true
    this.#attachTimer?.cancel()
    for (const stream of [...this.#streams]) stream.cancel()
    this.#calls.close()
    for (const endpoint of this.#endpoints) endpoint.close()
    return Promise.resolve()
  }
}

function describe(key: Uint8Array): string {
  return JSON.stringify(toKeyText(key.subarray(0, 200)))
}

function describeTxn({ success, compare }: TxnRequest): string {
  const first = success[0]
  const key = (first?.type === 'txn' ? undefined : first?.key) ?? compare[0]?.key
  return key ? describe(key) : 'nothing'
}

function parseKeyValues(value: unknown): readonly KeyValue[] {
  return parseList(value, 'records').map((record) => decodeKeyValue(parseBytes(record, 'record')))
}

function parseResult(value: unknown): OperationResult {
  const cells = parseList(value, 'result')
  switch (cells[0]) {
    case 0: {
      const previous = parseOptionalBytes(cells[1], 'previous record')
      return { type: 'put', prevKv: previous && decodeKeyValue(previous) }
    }
    case 1:
      return { type: 'delete', deleted: parseCount(cells[1], 'deleted'), prevKvs: parseKeyValues(cells[2]) }
    case 3:
      return {
        type: 'txn',
        succeeded: parseFlag(cells[1]),
        results: parseList(cells[2], 'results').map(parseResult),
      }
    default:
      return {
        type: 'range',
        revision: parseCount(cells[1], 'revision'),
        kvs: parseKeyValues(cells[2]),
        more: parseFlag(cells[3]),
        count: parseCount(cells[4], 'count'),
      }
  }
}
