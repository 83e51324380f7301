/**
 * One store member, from data directory to client port: the store's front door on the server's side.
 *
 *   lock → identity → state back to its checkpoint → Raft replays its WAL → clients
 */
import { deferred } from '../../platform/deferred.ts'
import { frameAt } from '../command.ts'
import type { Address, TlsIdentity } from '../../platform/network.ts'
import type { GrpcHandler } from '../../platform/grpc.ts'
import type { Component, Powers } from '../../platform/powers.ts'
import { version } from '../../platform/version.ts'
import {
  defaultTuning,
  entryBytesMax,
  openRaftNode,
  type RaftNode,
  type RaftTuning,
} from '../../raft/index.ts'
import type { MemberId } from '../../raft/types.ts'
import type { BackendHost } from '../backend/backend.ts'
import { createLevelHost } from '../backend/level/level-backend.ts'
import type { MemberStatus } from '../client/store-client.ts'
import type { MemberRecord } from '../members/actions.ts'
import { defaultLearnersMax } from '../members/rules.ts'
import { formatUrl } from '../members/urls.ts'
import { openStoreMachine } from '../machine-boot.ts'
import { SnapshotFiles } from '../snapshot-file/snapshot-writer.ts'
import type { StoreMachine } from '../state-machine.ts'
import { openTokens } from './auth-token.ts'
import type { AutoCompaction } from '../compaction/auto-compaction.ts'
import { Chores } from './chores.ts'
import { type ClientPorts, type Endpoint, grpcOverheadBytes, openClientPorts } from './client-ports.ts'
import { createEtcdApi, type EtcdApi } from './etcd/index.ts'
import { createGrpcMetrics } from './http/grpc-metrics.ts'
import { createHttpApi } from './http/index.ts'
import { createCommitMetric } from './metrics.ts'
import { type Identity, lockDirectory } from './identity.ts'
import type { MemberKeeper } from './member-keeper.ts'
import { initialRecords, introduce, peerAddressOf, raftMembers, resolveIdentity } from './membership-start.ts'
import { newClusterOptions } from './new-cluster.ts'
import { createNativeServer, type NativeServer } from './native/native-server.ts'
import { defaultLimits, type ServiceLimits, StoreService } from './service.ts'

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
  /** Told to who asks for the list of members. Default: made of `advertiseClient`, and of the initial cluster. */
  readonly advertiseClientUrls?: readonly string[]
  readonly advertisePeerUrls?: readonly string[]
  /** What is shown to clients, and what is wanted of them (`Endpoint.tls`). `undefined`: no TLS. */
  readonly tls: Endpoint['tls']
  /** More places where clients connect. */
  readonly alsoListen?: readonly Endpoint[]
  /** Places where health and metrics are served to who is no client. */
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

export interface StoreMember extends Component {
  readonly id: MemberId
  readonly clusterId: string
  /** Where clients connect. */
  readonly address: Address
  status(): MemberStatus
  /** etcd's API, for whatever listens for it. */
  readonly etcd: GrpcHandler
  /** Raft, state machine and verbs, for the harness's checkers and for tests. */
  readonly inspect: {
    readonly raft: RaftNode
    readonly machine: StoreMachine
    readonly service: StoreService
  }
  /** Resolves, and the member closes, when it was removed from the cluster. */
  readonly removed: Promise<MemberRemoved>
  /** Hands leadership to another member; resolves when one leads. */
  transferLeadership(to?: string): Promise<void>
}

/** The member was removed from the cluster: it serves no more, and its id is never used again. */
export class MemberRemoved extends Error {
  readonly code = 'E_MEMBER_REMOVED'
  constructor(options: { readonly name: string; readonly id: string; readonly how: string }) {
    const { name, id, how } = options
    super(
      `${name} was removed from the cluster (${how}). Its id ${id} is never used again: to let this machine take part ` +
        'anew, empty its data directory, add it as a new member and start it with --initial-cluster-state existing',
    )
    this.name = 'MemberRemoved'
  }
}

/**
 * Starts a member; resolves when clients are served (a leader may still be missing).
 * @throws DataDirectoryError, BackendError, NetworkError, or Raft's own: each says what to do
 */
export async function startStoreMember(powers: Powers, config: StoreMemberConfig): Promise<StoreMember> {
  const undo: (() => Promise<void> | void)[] = []
  try {
    return await start(powers, config, undo)
  } catch (error) {
    for (const step of undo.reverse()) await step()
    throw error
  }
}

async function start(
  powers: Powers,
  config: StoreMemberConfig,
  undo: (() => Promise<void> | void)[],
): Promise<StoreMember> {
  const { dataDir, name } = config
  const lock = lockDirectory(powers.disk, dataDir)
  undo.push(() => lock.release())
  const identity = await resolveIdentity(powers, config)
  const machine = await openStoreMachine(powers, { directory: dataDir, host: hostOf(powers, config) })
  undo.push(() => machine.close())
  const initial = initialRecords(powers, { config, identity })
  const wiring: { service?: StoreService; server?: NativeServer; chores?: Chores } = {}
  wireMachine(machine, wiring)
  const raft = await openRaftNode({
    powers,
    id: identity.memberId,
    clusterId: identity.clusterId,
    directory: dataDir,
    ...raftMembers(identity, initial),
    listenPeer: config.listenPeer,
    advertisePeer: peerAddressOf(config),
    introduction: () => introduce({ machine, identity, initial }),
    tls: config.peerTls,
    stateMachine: machine,
    tuning: tuningOf(config),
    ...(config.forceNewCluster
      ? { newCluster: newClusterOptions({ log: powers.log, name, machine, initial }) }
      : {}),
  })
  undo.push(() => raft.close())
  const service = openService(powers, config, { machine, raft, identity, initial })
  wiring.service = service
  const chores = new Chores(powers, { service, machine, raft, ...choreTimes(config) })
  wiring.chores = chores
  const server = createNativeServer({
    service,
    hello: { clusterId: identity.clusterId, memberId: identity.memberId, name },
    onWatch: () => chores.pumpSoon(),
  })
  wiring.server = server
  service.onFlush = () => server.flush()
  const etcd = createEtcdApi({
    clock: powers.clock,
    service,
    clusterId: identity.clusterId,
    memberId: identity.memberId,
    leaderlessMs: 3 * (config.raftTuning?.electionTimeoutMs ?? defaultTuning.electionTimeoutMs),
    onWatch: () => chores.pumpSoon(),
  })
  const { ports, removal } = await takePart({ powers, config, identity, raft, service, server, etcd })
  chores.start()
  const keeper = service.members.keeper(powers, {
    self: selfOf(config, { identity, client: ports.address }),
    onChanged: () => server.tellLeader(),
  })
  keeper.start()
  return makeMember(
    { powers, identity, machine, raft, service, server, etcd, ports, chores, keeper, lock },
    removal,
  )
}

function hostOf(powers: Powers, { backend, dataDir }: StoreMemberConfig): BackendHost {
  if (backend !== 'level') return backend
  const { clock, metrics } = powers
  return createLevelHost({ directory: dataDir, clock, onWritten: createCommitMetric(metrics) })
}

function openPorts(parts: {
  readonly powers: Powers
  readonly config: StoreMemberConfig
  readonly service: StoreService
  readonly server: NativeServer
  readonly etcd: EtcdApi
}): Promise<ClientPorts> {
  const { powers, config, service, server, etcd } = parts
  const { requestBytesMax } = limitsOf(config)
  const http = createHttpApi({
    service,
    metrics: powers.metrics,
    grpc: etcd.handle,
    messageBytesMax: requestBytesMax + grpcOverheadBytes,
  })
  return openClientPorts({
    network: powers.network,
    clients: [{ address: config.listenClient, tls: config.tls }, ...(config.alsoListen ?? [])],
    monitors: config.listenMetrics ?? [],
    onFrames: (connection) => server.accept(connection),
    grpc: etcd.handle,
    observer: createGrpcMetrics(powers.metrics),
    http: http.clients,
    monitorHttp: http.monitors,
    messageBytesMax: requestBytesMax + grpcOverheadBytes,
  })
}

function choreTimes(config: StoreMemberConfig) {
  return {
    progressEveryMs: config.progressEveryMs ?? 5_000,
    leaderlessMs: config.leaderlessMs ?? 2_000,
  }
}

/** A request must outlive an election. Source: etcd `ReqTimeout`. */
function requestTimeoutOf({ raftTuning }: StoreMemberConfig): number {
  return Math.max(defaultLimits.requestTimeoutMs, 5_000 + 2 * (raftTuning?.electionTimeoutMs ?? 0))
}

/** What a request waits for in Raft ends before the request does. */
function tuningOf(config: StoreMemberConfig): RaftTuningOptions {
  const timeoutMs = requestTimeoutOf(config) - 3_000
  return { readTimeoutMs: timeoutMs, forwardTimeoutMs: timeoutMs, ...config.raftTuning }
}

function limitsOf(config: StoreMemberConfig): ServiceLimits {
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

function openService(
  powers: Powers,
  config: StoreMemberConfig,
  parts: {
    readonly machine: StoreMachine
    readonly raft: RaftNode
    readonly identity: Identity
    readonly initial: readonly MemberRecord[]
  },
): StoreService {
  const { machine, raft, identity, initial } = parts
  return new StoreService(powers, {
    machine,
    raft,
    version,
    jwt: openTokens(powers, config.authToken),
    snapshots: new SnapshotFiles({
      ...powers,
      directory: `${config.dataDir}/snapshot-files`,
      source: () => machine.snapshotSource(),
    }),
    self: {
      id: identity.memberId,
      name: identity.name,
    },
    limits: limitsOf(config),
    autoCompaction: config.autoCompaction,
    auth: { tokenTtlMs: config.authTokenTtlMs, bcryptCost: config.bcryptCost },
    members: {
      initial,
      isStrict: config.strictReconfigCheck ?? true,
      learnersMax: config.maxLearners ?? defaultLearnersMax,
    },
  })
}

/** As it tells of itself in the log. */
function selfOf(config: StoreMemberConfig, at: { readonly identity: Identity; readonly client: Address }) {
  const url = (address: Address, tls: unknown) => formatUrl({ address, isTls: tls !== undefined })
  return {
    id: at.identity.memberId,
    name: config.name,
    peerUrls: config.advertisePeerUrls ?? [url(peerAddressOf(config), config.peerTls)],
    clientUrls: config.advertiseClientUrls ?? [url(config.advertiseClient ?? at.client, config.tls)],
  }
}

/** Raft applies entries before the service stands: what it does then concerns nobody yet. */
function wireMachine(machine: StoreMachine, wiring: { service?: StoreService; chores?: Chores }): void {
  machine.events = {
    wantsResults: (index, term) => wiring.service?.wantsResults(index, term) ?? false,
    onApplied: (outcomes, changes) => {
      wiring.service?.applied(outcomes, changes)
      wiring.chores?.pumpSoon()
    },
    onReplaced: () => {
      wiring.service?.replaced()
      wiring.chores?.pumpSoon()
    },
  }
}

/**
 * Starts Raft, then opens the clients' ports. Every change of leader goes to the clients at once.
 */
async function takePart(
  parts: Pick<Parts, 'powers' | 'identity' | 'raft' | 'service' | 'server' | 'etcd'> & {
    readonly config: StoreMemberConfig
  },
): Promise<{ readonly ports: ClientPorts; readonly removal: Promise<string> }> {
  const { raft, service, server } = parts
  const removal = deferred<string>()
  await raft.start({
    onLeadershipChange: () => {
      const { role, term } = raft.status()
      service.leaseClock.lead(role === 'leader' ? term : undefined)
      server.tellLeader()
    },
    onQuestion: (_from, data, answer) => service.questions.asked(data, answer),
    // A follower's lease clock stands since the last entry: a lease granted by it could be over at once.
    onForwarded: (data) => frameAt(data, service.leaseClock.nowMs()),
    onRemoved: removal.resolve,
  })
  const ports = await openPorts(parts)
  return { ports, removal: removal.promise }
}

interface Parts {
  readonly powers: Powers
  readonly identity: Identity
  readonly machine: StoreMachine
  readonly raft: RaftNode
  readonly service: StoreService
  readonly server: NativeServer
  readonly etcd: EtcdApi
  readonly ports: ClientPorts
  readonly chores: Chores
  readonly keeper: MemberKeeper
  readonly lock: { release(): void }
}

function makeMember(parts: Parts, removal: Promise<string>): StoreMember {
  const { powers, identity, machine, raft, service, server, etcd, ports, chores, keeper, lock } = parts
  let closing: Promise<void> | undefined
  const close = async () => {
    chores.close()
    keeper.close()
    etcd.close()
    await raft.close()
    service.close()
    server.close()
    await ports.close()
    await machine.close()
    lock.release()
  }
  const closeOnce = () => {
    closing ??= close()
    return closing
  }
  const removed = removal.then(async (how) => {
    const error = new MemberRemoved({ name: identity.name, id: identity.memberId, how })
    powers.log.error(error.message)
    await closeOnce().catch(powers.fatal)
    return error
  })
  return {
    id: identity.memberId,
    clusterId: identity.clusterId,
    address: ports.address,
    status: () => service.status(),
    etcd: etcd.handle,
    inspect: { raft, machine, service },
    transferLeadership: (to) => {
      const member = raft.status().confState.voters.find((id) => id === to)
      return raft.transferLeadership(member)
    },
    removed,
    close: closeOnce,
  }
}
