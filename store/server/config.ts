/** What a member is started with, and the limits that follow from it. */
import type { Address, TlsIdentity } from '../../platform/network.ts'
import { entryBytesMax, type RaftTuning } from '../../raft/index.ts'
import type { BackendHost } from '../backend/backend.ts'
import type { AutoCompaction } from '../compaction/auto-compaction.ts'
import { defaultTxnLimits, requestBytesMax } from '../txn/validate.ts'
import type { Endpoint } from './client-ports.ts'
import type { KeyValueLimits } from './key-values.ts'
import type { ReplicaLimits } from './replica.ts'
import type { SpaceLimits } from './space.ts'

export interface StoreMemberConfig {
  readonly name: string
  /** Holds identity, WAL, state. One member's alone. */
  readonly dataDir: string
  /** Every initial member with its peer address, this one included. */
  readonly initialCluster: readonly { readonly name: string; readonly address: Address }[]
  readonly initialClusterToken: string
  readonly listenPeer: Address
  /** Where clients connect: native protocol, etcd's gRPC, HTTP. Port 0: any. */
  readonly listenClient: Address
  /** Told to clients instead of `listenClient`. */
  readonly advertiseClient?: Address
  /** Shown in the list of members. Default: made of `advertiseClient`, and of the initial cluster. */
  readonly advertiseClientUrls?: readonly string[]
  readonly advertisePeerUrls?: readonly string[]
  /** What is shown to clients, and what is wanted of them (`Endpoint.tls`). `undefined`: no TLS. */
  readonly tls: Endpoint['tls']
  /** More endpoints where clients connect. */
  readonly alsoListen?: readonly Endpoint[]
  /** Endpoints that serve only health and metrics. */
  readonly listenMetrics?: readonly Endpoint[]
  /** Shown and demanded among members. `undefined`: no TLS. */
  readonly peerTls: TlsIdentity | undefined
  /** `level`, or a host that outlives the member (the harness's). */
  readonly backend: 'level' | BackendHost
  /** Bytes of records. Default 8 GiB; 0 is the default too, less is none. */
  readonly quotaBackendBytes?: number
  /** `existing`: joins a cluster that runs. Default `new`. */
  readonly initialClusterState?: 'new' | 'existing'
  /** Starts the data directory's state over as a cluster of this member alone. Default false. */
  readonly forceNewCluster?: boolean
  /** Member changes that would lose the quorum of started members are refused. Default true. */
  readonly strictReconfigCheck?: boolean
  /** History is compacted by itself. Default: it is not. */
  readonly autoCompaction?: AutoCompaction
  /** `simple`, or `jwt,…` as etcd spells it. Default `simple`. */
  readonly authToken?: string
  /** Life of a simple token after its last use. Default 300,000. */
  readonly authTokenTtlMs?: number
  /** Of new hashes of passwords. Default 10. */
  readonly bcryptCost?: number
  /** Members that learn, at most. Default 1. */
  readonly maxLearners?: number
  /** Operations in a transaction. Default 128. */
  readonly maxTxnOps?: number
  /** Bytes of a request, at most `requestBytesLargest`. Default 1.5 MiB. */
  readonly maxRequestBytes?: number
  readonly raftTuning?: RaftTuningOptions
  /** Default 5,000. */
  readonly progressEveryMs?: number
  /** Default 2,000. */
  readonly leaderlessMs?: number
}

/** `maxRequestBytes` at most: a request becomes one entry of the log, with some bytes about it. */
export const requestBytesLargest = entryBytesMax - 1024 * 1024

/** Passed on to Raft as it is. */
export type RaftTuningOptions = Partial<RaftTuning>

export interface ServiceLimits extends ReplicaLimits, SpaceLimits, KeyValueLimits {
  /** Shorter leases live so long. */
  readonly leaseTtlSecondsMin: number
}

export const defaultLimits: ServiceLimits = {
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

/** A request must outlive an election. Source: etcd `ReqTimeout`. */
function requestTimeoutOf({ raftTuning }: StoreMemberConfig): number {
  return Math.max(defaultLimits.requestTimeoutMs, 5_000 + 2 * (raftTuning?.electionTimeoutMs ?? 0))
}

/** What a request waits for in Raft ends before the request does. */
export function tuningOf(config: StoreMemberConfig): RaftTuningOptions {
  const timeoutMs = requestTimeoutOf(config) - 3_000
  return { readTimeoutMs: timeoutMs, forwardTimeoutMs: timeoutMs, ...config.raftTuning }
}

export function limitsOf(config: StoreMemberConfig): ServiceLimits {
  const electionMs = config.raftTuning?.electionTimeoutMs ?? 0
  return {
    ...defaultLimits,
    requestTimeoutMs: requestTimeoutOf(config),
    quotaBytes: config.quotaBackendBytes || defaultLimits.quotaBytes,
    txnOperationsMax: config.maxTxnOps ?? defaultLimits.txnOperationsMax,
    requestBytesMax: config.maxRequestBytes ?? defaultLimits.requestBytesMax,
    // A lease must outlive an election (etcd `minLeaseTTL`).
    leaseTtlSecondsMin: Math.max(defaultLimits.leaseTtlSecondsMin, Math.ceil((1.5 * electionMs) / 1000)),
  }
}
