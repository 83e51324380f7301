/**
 * Starts and stops one store member. The startup order is:
 *
 *   lock → identity → roll back to the checkpoint → Raft replays its WAL → open client ports
 */
import { withLivenessClock } from '../../lib/platform/clock.ts'
import type { GrpcHandler, GrpcObserver } from '../../lib/platform/grpc.ts'
import type { Address } from '../../lib/platform/network.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import { defaultTuning, openRaftNode, type RaftNode } from '../../raft/index.ts'
import type { RaftHandlers } from '../../raft/raft-node.ts'
import type { MemberId } from '../../raft/types.ts'
import type { BackendHost } from '../backend/backend.ts'
import { createLevelHost } from '../backend/level/level-backend.ts'
import type { MemberStatus } from '../client/store-client.ts'
import { openStoreMachine } from '../machine/boot.ts'
import { withLeaseClock } from '../machine/command.ts'
import type { StoreMachine } from '../machine/state-machine.ts'
import type { MemberRecord } from '../members/actions.ts'
import { formatUrl } from '../members/urls.ts'
import { startPeriodicTasks } from './periodic-tasks.ts'
import { type ClientPorts, grpcOverheadBytes, openClientPorts } from './client-ports.ts'
import { type StoreMemberConfig, tuningOf } from './config.ts'
import { createEtcdApi, type EtcdApi } from './etcd/index.ts'
import { createGrpcMetrics } from './http/grpc-metrics.ts'
import { createHttpApi } from './http/index.ts'
import { type MemberIdentity, lockDataDirectory } from './identity.ts'
import { MemberMaintenance } from './member-maintenance.ts'
import {
  initialRecords,
  discoveryResponse,
  peerAddressOf,
  raftMembers,
  resolveIdentity,
} from './membership-start.ts'
import { createCommitMetric } from './metrics.ts'
import { createNativeServer, type NativeServer } from './native/native-server.ts'
import { newClusterOptions } from './new-cluster.ts'
import { createStoreService, type ServiceParts, type StoreService } from './service.ts'
import { StartupGate } from './startup-gate.ts'

export interface StoreMember extends Component {
  readonly id: MemberId
  readonly clusterId: string
  /** Where clients connect. */
  readonly address: Address
  status(): MemberStatus
  /** The reason that the running member makes no progress; undefined if it makes progress. */
  stall(): string | undefined
  /** The gRPC handler for etcd's API. */
  readonly etcd: GrpcHandler
  /** Internals exposed for tests and the harness's checkers. */
  readonly inspect: {
    readonly raft: RaftNode
    readonly machine: StoreMachine
    readonly service: StoreService
  }
  /** Resolves if the member is removed from the cluster, after which it closes itself. */
  readonly removed: Promise<MemberRemoved>
  /** Resolves once another member has become the leader. */
  transferLeadership(to?: string): Promise<void>
}

/** The member was removed from the cluster. It stops serving, and its id is never reused. */
export class MemberRemoved extends Error {
  readonly code = 'E_MEMBER_REMOVED'
  constructor(options: { readonly name: string; readonly id: string; readonly how: string }) {
    const { name, id, how } = options
    super(
      `${name} was removed from the cluster (${how}). Its id ${id} cannot be reused: to rejoin, ` +
        'empty its data directory, add it as a new member and start it with --initial-cluster-state existing',
    )
    this.name = 'MemberRemoved'
  }
}

/**
 * Starts a member and resolves once it accepts clients, possibly before there is a leader.
 * @throws DataDirectoryError, BackendError, NetworkError or a Raft error, each with recovery advice
 */
export async function startStoreMember(host: Platform, config: StoreMemberConfig): Promise<StoreMember> {
  // Use the liveness clock, which the simulation may fast-forward (docs/decisions/skipping-time.md). Only the
  // timers of leases and tokens need the ordinary clock.
  const platform = withLivenessClock(host)
  const undo: Undo = []
  try {
    const lock = lockDataDirectory(platform.disk, config.dataDir)
    undo.push(() => lock.release())
    const recovered = await recover(platform, config, undo)
    return await serve(platform, config, { ...recovered, lock }, undo)
  } catch (error) {
    for (const step of undo.reverse()) await step()
    throw error
  }
}

/** Cleanup steps to run if startup fails. */
type Undo = (() => Promise<void> | void)[]

interface Recovered extends ServiceParts {
  readonly identity: MemberIdentity
}

/** Opens the data directory without starting anything. */
async function recover(platform: Platform, config: StoreMemberConfig, undo: Undo): Promise<Recovered> {
  const { dataDir, name } = config
  const identity = await resolveIdentity(platform, config)
  const machine = await openStoreMachine(platform, { directory: dataDir, host: hostOf(platform, config) })
  undo.push(() => machine.close())
  const initial = initialRecords(platform, { config, identity })
  const raft = await openRaftNode({
    platform,
    id: identity.memberId,
    clusterId: identity.clusterId,
    directory: dataDir,
    ...raftMembers(identity, initial),
    listenPeer: config.listenPeer,
    advertisePeer: peerAddressOf(config),
    discovery: () => discoveryResponse({ machine, identity, initial }),
    tls: config.peerTls,
    stateMachine: machine,
    tuning: tuningOf(config),
    ...(config.forceNewCluster
      ? { newCluster: newClusterOptions({ log: platform.log, name, machine, initial }) }
      : {}),
  })
  undo.push(() => raft.close())
  return { identity, initial, machine, raft }
}

/** Builds the service and its protocols, starts Raft, then opens the client ports. */
async function serve(
  platform: Platform,
  config: StoreMemberConfig,
  recovered: Recovered & { readonly lock: { release(): void } },
  undo: Undo,
): Promise<StoreMember> {
  const { identity, initial, machine, raft, lock } = recovered
  const { clusterId, memberId: id } = identity
  const { clock } = platform
  const service = createStoreService(platform, config, recovered)
  undo.push(() => service.close())
  const observer = createGrpcMetrics(platform.metrics, clock)
  const server = createNativeServer({
    clock,
    observer,
    service,
    hello: { clusterId, memberId: id, name: config.name },
  })
  const leaderlessMs = 3 * (config.raftTuning?.electionTimeoutMs ?? defaultTuning.electionTimeoutMs)
  const etcd = createEtcdApi({ clock, service, clusterId, memberId: id, leaderlessMs })
  const removal = Promise.withResolvers<string>()
  await raft.start(raftHandlers(platform, service, server, removal.resolve))
  const gate = new StartupGate()
  const ports = await openPorts({ platform, config, service, server, etcd, gate, observer })
  const self = selfOf(config, identity, ports.address)
  const maintenance = new MemberMaintenance(platform, {
    replica: service.replica,
    operations: service.members,
    initial,
    self,
    onServing: () => gate.open(),
  })
  const periodicTasks = startPeriodicTasks(platform, service, maintenance)

  // Close Raft before the ports, so that clients are notified of the new leader.
  const closeAll = async (): Promise<void> => {
    periodicTasks.cancel()
    etcd.close()
    await raft.close()
    service.close()
    server.close()
    await ports.close()
    await machine.close()
    lock.release()
  }
  let closing: Promise<void> | undefined
  const close = (): Promise<void> => (closing ??= closeAll())
  return {
    id,
    clusterId,
    address: ports.address,
    status: () => service.status(),
    stall: () => stallOf(service, config),
    etcd: etcd.handle,
    inspect: { raft, machine, service },
    transferLeadership: (to) => {
      // If `to` names no voter, the target is undefined, and Raft chooses the most up-to-date voter.
      const target = raft.status().confState.voters.find((voter) => voter === to)
      return raft.transferLeadership(target)
    },
    removed: removal.promise.then(async (how) => {
      const error = new MemberRemoved({ name: identity.name, id, how })
      platform.log.error(error.message, { causeCode: error.code })
      await close().catch(platform.fatal)
      return error
    }),
    close,
  }
}

function stallOf({ replica, fullDisk }: StoreService, { dataDir }: StoreMemberConfig): string | undefined {
  const { raft } = replica
  if (replica.alarms().some(({ alarm, memberId }) => alarm === 'corrupt' && memberId === raft.id))
    return 'its data differs from that of other members'
  const isConnected = (id: MemberId): boolean => id in raft.status().connectedMs
  const forked = replica.hasLeader ? [] : [...raft.forkedPeers].filter(isConnected)
  if (forked.length > 0)
    return `its history differs from that of ${forked.map((id) => replica.nameOf(id)).join(' and ')}, so they cannot elect a leader together`
  if (replica.raft.disk !== 'working') return `the disk of ${dataDir} does not respond`
  // A full disk counts as this member's stall only if the other voters can go on without this member.
  return fullDisk.hasQuorumOfOthers ? `the disk of ${dataDir} is full` : undefined
}

function raftHandlers(
  { log }: Platform,
  { replica, peerRequests }: StoreService,
  server: NativeServer,
  onRemoved: (how: string) => void,
): RaftHandlers {
  return {
    onLeadershipChange: () => replica.leadershipChanged(),
    onPeerSilent: (peer) => server.announceSilence(peer),
    onPeerRequest: (_from, data, response) => peerRequests.dispatch(data, response),
    // Stamp a forwarded entry with the leader's lease clock. A follower's lease clock advances only with
    // entries, so a lease with the follower's stamp could expire immediately.
    onForwarded: (data) => withLeaseClock(data, replica.leaseClock.nowMs()),
    onRemoved,
    onForked: ({ index, leaderId }) =>
      log.error(
        `this member has stopped serving: its history differs from that of the leader ${replica.nameOf(leaderId)} from entry ${index} on, ` +
          'probably because a member was reverted to an older copy. Its data is kept, and may be the only copy of acknowledged writes. ' +
          "To keep the other history, replace this member. To keep this member's history, stop all members and start this member with --force-new-cluster. " +
          'Then restart all clients that cache data. If `skedia up` manages the cluster, run `skedia status` and follow its advice instead',
      ),
  }
}

function hostOf(platform: Platform, { backend, dataDir }: StoreMemberConfig): BackendHost {
  if (backend !== 'level') return backend
  const { clock, metrics } = platform
  return createLevelHost({ directory: dataDir, clock, onWritten: createCommitMetric(metrics) })
}

function openPorts(parts: {
  readonly platform: Platform
  readonly config: StoreMemberConfig
  readonly service: StoreService
  readonly server: NativeServer
  readonly etcd: EtcdApi
  readonly gate: StartupGate
  readonly observer: GrpcObserver
}): Promise<ClientPorts> {
  const { platform, config, service, server, etcd, gate } = parts
  const { requestBytesMax } = service.limits
  const http = createHttpApi({
    service,
    metrics: platform.metrics,
    grpc: gate.grpc(etcd.handle),
    messageBytesMax: requestBytesMax + grpcOverheadBytes,
  })
  return openClientPorts({
    network: platform.network,
    clients: [{ address: config.listenClient, tls: config.tls }, ...(config.alsoListen ?? [])],
    monitors: config.listenMetrics ?? [],
    onFrames: (connection) => server.accept(connection),
    grpc: gate.grpc(etcd.handle),
    observer: parts.observer,
    http: gate.http(http.clients),
    monitorHttp: gate.http(http.monitors),
    messageBytesMax: requestBytesMax + grpcOverheadBytes,
  })
}

/** Returns the record that this member publishes about itself. */
function selfOf(config: StoreMemberConfig, identity: MemberIdentity, clientAddress: Address): MemberRecord {
  const url = (address: Address, tls: unknown) => formatUrl({ address, isTls: tls !== undefined })
  return {
    id: identity.memberId,
    name: config.name,
    peerUrls: config.advertisePeerUrls ?? [url(peerAddressOf(config), config.peerTls)],
    clientUrls: config.advertiseClientUrls ?? [url(config.advertiseClient ?? clientAddress, config.tls)],
  }
}
