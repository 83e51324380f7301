/**
 * A `StoreClient` for etcd's v3 gRPC API, which works with etcd 3.4 or later and with Skedia's store. It uses
 * one member until that fails instead of balancing load, so that its reads do not go back in time.
 *
 * Source: etcd API reference v3 (`rpc.proto`), `clientv3`.
 */
import { type Clock, withLivenessClock } from '../../../lib/platform/clock.ts'
import type { Log } from '../../../lib/platform/log.ts'
import type { Address, Network, TlsIdentity } from '../../../lib/platform/network.ts'
import type { Random } from '../../../lib/platform/random.ts'
import { assert, defined, messageOf } from '../../../lib/platform/assert.ts'
import {
  CompactionRequest,
  EtcdRangeRequest as RangeRequestMessage,
  EtcdRangeResponse as RangeResponseMessage,
} from '../../etcd-protocol/kv.ts'
import {
  EtcdTxnRequest as TxnRequestMessage,
  EtcdTxnResponse as TxnResponseMessage,
} from '../../etcd-protocol/kv.ts'
import { LeaseGrantRequest, LeaseGrantResponse, LeaseIdRequest } from '../../etcd-protocol/lease.ts'
import { noId } from '../../../lib/platform/encoding/protobuf/field.ts'
import { tunable } from '../../../lib/platform/instrumentation/tunable.ts'
import { toKeyText } from '../../mvcc/key.ts'
import { isReadOnly } from '../../txn/validate.ts'
import {
  type StoreCallOptions,
  type KeyValue,
  type MemberStatus,
  type RangeRequest,
  type RangeResponse,
  type StoreClient,
  StoreError,
  type TxnRequest,
  type TxnResponse,
  type Watch,
  type WatchRequest,
} from '../store-client.ts'
import { EtcdCalls } from './etcd-calls.ts'
import { EtcdEndpoint, type EndpointStatus, paths } from './etcd-endpoint.ts'
import { rangeMessage, fromEtcdRangeResponse, toResults, txnMessage } from './etcd-messages.ts'
import { EtcdWatches } from './etcd-watches.ts'

export interface EtcdClientOptions {
  /** Client addresses of the members; any of them may be down. */
  readonly endpoints: readonly Address[]
  /** Undefined disables TLS. Without a certificate, the client is anonymous. */
  readonly tls?: Partial<TlsIdentity> | undefined
}

/**
 * The page size. A page must fit in memory, but small pages are slow: etcd counts the whole range for each.
 */
const pageKeysMax = tunable('etcd client page keys', 5_000, [2])
/** Maximum number of attempts at a paginated list whose revision keeps being compacted. */
const listTriesMax = 3
const statusTimeoutMs = 2_000

type ClientPlatform = {
  readonly clock: Clock
  readonly log: Log
  readonly random: Random
  readonly network: Network
}

/** Creates a client that connects on first use. */
export function createEtcdClient(platform: ClientPlatform, options: EtcdClientOptions): StoreClient {
  return new EtcdClient(withLivenessClock(platform), options)
}

class EtcdClient implements StoreClient {
  readonly #endpoints: readonly EtcdEndpoint[]
  readonly #calls: EtcdCalls
  readonly #watches: EtcdWatches
  #clusterId: string | undefined

  constructor(platform: ClientPlatform, options: EtcdClientOptions) {
    assert(options.endpoints.length > 0, 'an etcd client without endpoints')
    const accepts = (clusterId: string) => {
      this.#clusterId ??= clusterId
      return this.#clusterId === clusterId
    }
    const onTerm = (term: number) => this.#calls.sawTerm(term)
    this.#endpoints = options.endpoints.map(
      (address) => new EtcdEndpoint(platform, { address, tls: options.tls, accepts, onTerm }),
    )
    this.#calls = new EtcdCalls(platform, this.#endpoints)
    this.#watches = new EtcdWatches(platform.clock, platform.log, this.#calls)
  }

  async range(request: RangeRequest, options?: StoreCallOptions): Promise<RangeResponse> {
    for (let tries = 1; ; tries += 1) {
      try {
        return await this.#rangeOnce(request, options)
      } catch (error) {
        const isOvertaken = error instanceof StoreError && error.code === 'compacted' && !request.revision
        if (!isOvertaken || tries >= listTriesMax) throw error
      }
    }
  }

  /** Reads all pages at one revision and combines them. */
  async #rangeOnce(request: RangeRequest, options: StoreCallOptions | undefined): Promise<RangeResponse> {
    const wanted = request.limit || Number.POSITIVE_INFINITY
    const isPaged = request.rangeEnd !== undefined && !request.countOnly && isByKey(request)
    const first = await this.#page(
      isPaged ? { ...request, limit: Math.min(wanted, pageKeysMax()) } : request,
      options,
    )
    if (!isPaged) return first
    const kvs: KeyValue[] = [...first.kvs]
    for (let page = first; page.more && kvs.length < wanted;) {
      const last = defined(page.kvs.at(-1), 'last key of a page')
      const rest = {
        ...request,
        key: Uint8Array.of(...last.key, 0),
        limit: Math.min(wanted - kvs.length, pageKeysMax()),
        revision: request.revision || first.revision,
      }
      page = await this.#page(rest, options)
      for (const kv of page.kvs) kvs.push(kv)
    }
    return { revision: first.revision, kvs, more: first.count > kvs.length, count: first.count }
  }

  async #page(request: RangeRequest, options: StoreCallOptions | undefined): Promise<RangeResponse> {
    const response = await this.#calls.call(
      {
        path: paths.range,
        message: RangeRequestMessage.encode(rangeMessage(request)),
        kind: 'read',
        isLocal: request.serializable ?? false,
        attempted: `range from ${describe(request.key)}`,
      },
      options,
    )
    const found = decodeResponse(RangeResponseMessage, response, 'unavailable')
    this.#calls.sawTerm(found.header?.raftTerm ?? 0)
    return fromEtcdRangeResponse(found, 0)
  }

  async txn(request: TxnRequest, options?: StoreCallOptions): Promise<TxnResponse> {
    const key = request.compare[0]?.key ?? firstKey(request)
    const response = await this.#calls.call(
      {
        path: paths.txn,
        message: TxnRequestMessage.encode(txnMessage(request)),
        kind: isReadOnly(request) ? 'read' : 'write',
        attempted: `transaction on ${key ? describe(key) : 'nothing'}`,
      },
      options,
    )
    const { header, succeeded, responses } = decodeResponse(TxnResponseMessage, response, 'unknown-outcome')
    const revision = header?.revision ?? 0
    this.#calls.sawTerm(header?.raftTerm ?? 0)
    return { revision, succeeded, results: toResults(responses, revision) }
  }

  watch(request: WatchRequest): Watch {
    return this.#watches.open(request)
  }

  async leaseGrant(ttlSeconds: number, options?: StoreCallOptions): Promise<string> {
    const message = LeaseGrantRequest.encode({ ttl: Math.ceil(ttlSeconds) })
    const response = await this.#write(paths.leaseGrant, 'lease grant', message, options)
    return decodeResponse(LeaseGrantResponse, response, 'unknown-outcome').id
  }

  async leaseRevoke(lease: string, options?: StoreCallOptions): Promise<void> {
    const message = LeaseIdRequest.encode({ id: lease })
    await this.#write(paths.leaseRevoke, `revoke of lease ${lease}`, message, options)
  }

  async compact(revision: number, options?: StoreCallOptions): Promise<void> {
    const message = CompactionRequest.encode({ revision })
    await this.#write(paths.compact, `compaction of revision ${revision}`, message, options)
  }

  #write(
    path: string,
    attempted: string,
    message: Uint8Array,
    options: StoreCallOptions | undefined,
  ): Promise<Uint8Array> {
    return this.#calls.call({ path, message, kind: 'write', attempted }, options)
  }

  status(
    options?: StoreCallOptions,
  ): Promise<
    readonly { readonly endpoint: string; readonly status?: MemberStatus; readonly error?: string }[]
  > {
    return Promise.all(
      this.#endpoints.map(async (endpoint) => {
        try {
          const status = await endpoint.status(options?.timeoutMs ?? statusTimeoutMs)
          return { endpoint: endpoint.name, status: toMemberStatus(endpoint.name, status) }
        } catch (error) {
          return { endpoint: endpoint.name, error: messageOf(error) }
        }
      }),
    )
  }

  close(): Promise<void> {
    if (this.#calls.isClosed) return Promise.resolve()
    this.#calls.close()
    this.#watches.close()
    for (const endpoint of this.#endpoints) endpoint.close()
    return Promise.resolve()
  }
}

/** @throws StoreError with `code` if the response is malformed */
function decodeResponse<Out>(
  table: { decode(bytes: Uint8Array): Out },
  bytes: Uint8Array,
  code: 'unavailable' | 'unknown-outcome',
): Out {
  try {
    return table.decode(bytes)
  } catch (error) {
    throw new StoreError(code, `malformed response from the store: ${messageOf(error)}`)
  }
}

/** Whether the range is unfiltered and in key order, so that it can be paginated by key. */
function isByKey(request: RangeRequest): boolean {
  const { sort, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request
  return !sort && !minModRevision && !maxModRevision && !minCreateRevision && !maxCreateRevision
}

function firstKey(request: TxnRequest): Uint8Array | undefined {
  const [first] = request.success
  return first && 'key' in first ? first.key : undefined
}

function describe(key: Uint8Array): string {
  return JSON.stringify(toKeyText(key.subarray(0, 200)))
}

/** etcd does not report its name, fsync latency or leadership changes. */
function toMemberStatus(name: string, status: EndpointStatus): MemberStatus {
  const id = status.header?.memberId ?? noId
  return {
    id,
    name,
    role: status.isLearner ? 'learner' : status.leader === id ? 'leader' : 'follower',
    leaderId: status.leader === noId ? undefined : status.leader,
    term: status.raftTerm,
    commitIndex: status.raftIndex,
    appliedIndex: status.raftAppliedIndex,
    revision: status.header?.revision ?? 0,
    compactRevision: 0,
    dbSizeBytes: status.dbSize,
    fsyncP99Ms: 0,
    version: status.version,
    lastChange: '',
    dbSizeInUseBytes: status.dbSizeInUse,
    quotaBytes: status.dbSizeQuota,
    alarms: status.errors,
    isLearner: status.isLearner,
    level: 0,
    changes: [],
  }
}
