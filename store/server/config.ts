/** A member's configuration and the limits derived from it. */
import type { Address, TlsIdentity } from '../../lib/platform/network.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import { entryBytesMax, type RaftTuning } from '../../raft/index.ts'
import type { BackendHost } from '../backend/backend.ts'
import type { AutoCompaction } from '../compaction/auto-compaction.ts'
import { defaultTxnLimits, requestBytesMax } from '../txn/validate.ts'
import type { ClientListener } from './client-ports.ts'
import type { KeyValueLimits } from './key-values.ts'
import type { ReplicaLimits } from './replica.ts'
import type { SpaceLimits } from './space.ts'

export interface StoreMemberConfig {
  readonly name: string
  /** Holds the identity, WAL and state. Must not be shared between members. */
  readonly dataDir: string
  /** Every initial member with its peer address, this one included. */
  readonly initialCluster: readonly { readonly name: string; readonly address: Address }[]
  readonly initialClusterToken: string
  readonly listenPeer: Address
  /** Serves the native protocol, etcd's gRPC and HTTP. Port 0 picks a free port. */
  readonly listenClient: Address
  /** The address advertised to clients. Defaults to `listenClient`. */
  readonly advertiseClient?: Address
  /** URLs shown in the member list. Derived by default from `advertiseClient` and `initialCluster`. */
  readonly advertiseClientUrls?: readonly string[]
  readonly advertisePeerUrls?: readonly string[]
  /** TLS settings for clients; see `ClientListener.tls`. `undefined` disables TLS. */
  readonly tls: ClientListener['tls']
  /** Additional client endpoints. */
  readonly alsoListen?: readonly ClientListener[]
  /** Endpoints that serve only health and metrics. */
  readonly listenMetrics?: readonly ClientListener[]
  /** Mutual TLS between members. `undefined` disables TLS. */
  readonly peerTls: TlsIdentity | undefined
  /** `level` for LevelDB, or a custom host that outlives the member, as in the simulation. */
  readonly backend: 'level' | BackendHost
  /** Limit on the total size of records. Undefined or 0 means 8 GiB; a negative value disables it. */
  readonly quotaBackendBytes?: number
  /** `existing` joins a running cluster. Default `new`. */
  readonly initialClusterState?: 'new' | 'existing'
  /** Restarts from the data directory as a single-member cluster. Default false. */
  readonly forceNewCluster?: boolean
  /** Rejects membership changes that would leave no quorum of started members. Default true. */
  readonly strictReconfigCheck?: boolean
  /** Disabled by default. */
  readonly autoCompaction?: AutoCompaction
  /** `simple` or `jwt,…`, in etcd's syntax. Default `simple`. */
  readonly authToken?: string
  /** How long a simple token stays valid after its last use. Default 300,000. */
  readonly authTokenTtlMs?: number
  /** The cost of new password hashes. Default 10. */
  readonly bcryptCost?: number
  /** Default 1. */
  readonly maxLearners?: number
  /** Maximum number of operations in a transaction. Default 128. */
  readonly maxTxnOps?: number
  /** Must not exceed `requestBytesLargest`. Default 1.5 MiB. */
  readonly maxRequestBytes?: number
  readonly raftTuning?: RaftTuningOptions
  /** Default 5,000. */
  readonly progressEveryMs?: number
}

/** The upper bound for `maxRequestBytes`. A request and its framing must fit in one log entry. */
export const requestBytesLargest = entryBytesMax - 1024 * 1024

export type RaftTuningOptions = Partial<RaftTuning>

export interface ServiceLimits extends ReplicaLimits, SpaceLimits, KeyValueLimits {
  /** Shorter TTLs are raised to this value. */
  readonly leaseTtlSecondsMin: number
}

export const defaultServiceLimits: ServiceLimits = {
  proposalsMax: 10_000,
  proposalBytesMax: 64 * 1024 * 1024,
  backendBytesMax: 64 * 1024 * 1024,
  quotaBytes: 8 * 1024 * 1024 * 1024,
  requestTimeoutMs: 7_000,
  leaseTtlSecondsMin: 2,
  pageBytesMax: 1024 * 1024,
  pageKeysMax: 1_000,
  txnReadBytesMax: 64 * 1024 * 1024,
  wholeBytesMax: 512 * 1024 * 1024,
  txnOperationsMax: defaultTxnLimits.operationsMax,
  requestBytesMax,
}

const proposalsMax = tunable('pending proposals', defaultServiceLimits.proposalsMax, [4])
const pageKeysMax = tunable('page keys', defaultServiceLimits.pageKeysMax, [1, 3])
const pageBytesMax = tunable('page bytes', defaultServiceLimits.pageBytesMax, [150])

/** A request must outlive an election. Source: etcd `ReqTimeout`. */
function requestTimeoutOf({ raftTuning }: StoreMemberConfig): number {
  return Math.max(defaultServiceLimits.requestTimeoutMs, 5_000 + 2 * (raftTuning?.electionTimeoutMs ?? 0))
}

/** Sets Raft's read and forwarding timeouts to expire before the request timeout. */
export function tuningOf(config: StoreMemberConfig): RaftTuningOptions {
  const timeoutMs = requestTimeoutOf(config) - 3_000
  return { readTimeoutMs: timeoutMs, forwardTimeoutMs: timeoutMs, ...config.raftTuning }
}

export function serviceLimitsOf(config: StoreMemberConfig): ServiceLimits {
  const electionMs = config.raftTuning?.electionTimeoutMs ?? 0
  return {
    ...defaultServiceLimits,
    proposalsMax: proposalsMax(),
    pageKeysMax: pageKeysMax(),
    pageBytesMax: pageBytesMax(),
    requestTimeoutMs: tunable('request timeout ms', requestTimeoutOf(config), [150])(),
    quotaBytes: config.quotaBackendBytes || defaultServiceLimits.quotaBytes,
    txnOperationsMax: config.maxTxnOps ?? defaultServiceLimits.txnOperationsMax,
    requestBytesMax: config.maxRequestBytes ?? defaultServiceLimits.requestBytesMax,
    // A lease must outlive an election (etcd `minLeaseTTL`).
    leaseTtlSecondsMin: Math.max(
      defaultServiceLimits.leaseTtlSecondsMin,
      Math.ceil((1.5 * electionMs) / 1000),
    ),
  }
}
