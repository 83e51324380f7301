/** Builds a Raft node from a platform and a data directory. */
import type { Address, TlsIdentity } from '../../lib/platform/network.ts'
import { drawIncarnation } from '../lineage.ts'
import type { RaftMember, RaftNode } from '../raft-node.ts'
import { RawNode } from '../raw-node.ts'
import type { RestoredState } from '../raw-node.ts'
import type { StateMachine } from '../state-machine.ts'
import { protocolLevel } from '../transport/handshake.ts'
import type { MemberId } from '../types.ts'
import { toLogIndex, toTerm } from '../types.ts'
import { WalError } from '../wal/recovery.ts'
import { Wal, type WalOptions } from '../wal/wal.ts'
import { reconcile } from './boot.ts'
import type { DriverParts, RaftPlatform } from './driver.ts'
import { RaftDriver } from './driver.ts'
import { RaftIdentity } from './identity.ts'
import { createRaftMetrics } from './metrics.ts'
import type { NewClusterOptions } from './new-cluster.ts'
import { planNewCluster, withPlan } from './new-cluster.ts'
import { TracedNode } from './trace.ts'
import type { RaftTuning } from './tuning.ts'
import { completeTuning, coreOptions } from './tuning.ts'

/** Minimum time before an unresponsive connection is redialed. Long heartbeat intervals raise it. */
const silenceMsMin = 2_000

export interface RaftNodeOptions {
  readonly platform: RaftPlatform
  readonly id: MemberId
  readonly clusterId: string
  /** The WAL and the identity live in `<directory>/wal`. */
  readonly directory: string
  /** The initial members, including this one. Every member must be given the same ids. */
  readonly members: readonly RaftMember[]
  /**
   * The voters before the first entry; defaults to `members`. A joining member lists the existing voters
   * without itself, and learns its own role from a snapshot.
   */
  readonly initialVoters?: readonly MemberId[]
  readonly listenPeer: Address
  /** The address that peers dial; defaults to `listenPeer`. */
  readonly advertisePeer?: Address
  /** `undefined` disables TLS. */
  readonly tls: TlsIdentity | undefined
  /** Raft resumes after `stateMachine.applied()`, which need not be durable. */
  readonly stateMachine: StateMachine
  readonly tuning?: Partial<RaftTuning>
  /** Forces a new single-member cluster; see `new-cluster.ts`. */
  readonly newCluster?: NewClusterOptions
  /** Builds the response to a joining member's discovery request; see `transport/discovery.ts`. */
  readonly discovery?: () => Uint8Array
  /** The protocol level to announce to peers; defaults to this release's. */
  readonly level?: number
}

/**
 * Opens the WAL and checks it against the state machine. The node is inactive until `start` is called.
 * @throws WalError if the directory is corrupt, foreign or inconsistent with the state machine
 * @throws FilesError, or RangeError for invalid tuning
 */
export async function openRaftNode(options: RaftNodeOptions): Promise<RaftNode> {
  const { platform, id, clusterId } = options
  const { random, disk } = platform
  const tuning = completeTuning(options.tuning)
  const directory = `${options.directory}/wal`
  disk.makeDirectory(directory)
  const lock = disk.lock(directory)
  const walFailure = Promise.withResolvers<Error>()
  // Until the driver exists, a failed write makes this function reject.
  let onWalError: (error: Error) => void = walFailure.resolve
  let wal: Wal | undefined
  let driver: RaftDriver | undefined
  try {
    const identity = RaftIdentity.open({ disk, random, directory, clusterId, memberId: id })
    wal = openWal(options, {
      directory,
      segmentBytes: tuning.walSegmentBytes,
      onDurable: (sequence) => driver?.durable(sequence),
      onError: (error) => onWalError(error),
    })
    if (identity.isInitialised && !wal.recovered) throw missingWal(directory)
    const found = restore(options, { wal, identity, directory })
    const restored = await Promise.race([walFailure.promise, prepare(options, { wal, identity, found })])
    if (restored instanceof Error) throw restored
    driver = createDriver(options, { tuning, wal, identity, restored, release: () => lock.release() })
    // This also frees `walFailure`, whose part in the race would keep all recovered entries in memory.
    onWalError = (error) => driver?.walFailed(error)
    return driver
  } catch (error) {
    await wal?.close()
    lock.release()
    throw error
  }
}

function openWal(
  options: RaftNodeOptions,
  parts: Pick<WalOptions, 'directory' | 'segmentBytes' | 'onDurable' | 'onError'>,
): Wal {
  const { directory } = parts
  const { clock, random, disk, log } = options.platform
  const wal = new Wal({
    disk,
    clock,
    random: random.fork('wal'),
    clusterId: options.clusterId,
    memberId: options.id,
    ...parts,
  })
  const { tornBytes = 0 } = wal.recovered ?? {}
  if (tornBytes > 0)
    log.warn('the last frame of the WAL is torn; it was never acknowledged', { directory, bytes: tornBytes })
  return wal
}

/** Derives the core's initial state from the WAL and the state machine. */
function restore(
  options: RaftNodeOptions,
  {
    wal,
    identity,
    directory,
  }: { readonly wal: Wal; readonly identity: RaftIdentity; readonly directory: string },
): RestoredState {
  const given = options.initialVoters ?? options.members.map((member) => member.id)
  const voters = identity.settleVoters(given, { hasTerm: (wal.recovered?.hardState.term ?? 0) > 0 })
  const applied = options.stateMachine.applied()
  const restored = reconcile({ recovered: wal.recovered, applied, voters, directory })
  const { index, term } = restored.entries.at(-1) ?? restored.offset
  wal.resetTo({ index, term })
  return restored
}

function createDriver(
  options: RaftNodeOptions,
  parts: {
    readonly tuning: RaftTuning
    readonly wal: Wal
    readonly identity: RaftIdentity
    readonly restored: RestoredState
    readonly release: () => void
  },
): RaftDriver {
  const { platform, id, members, stateMachine } = options
  const { tuning, wal, identity, restored, release } = parts
  const settings: ConstructorParameters<typeof RawNode>[0] = {
    id,
    core: { ...coreOptions(tuning), incarnation: drawIncarnation(platform.random.fork('incarnation')) },
    random: platform.random.fork('raft'),
    restored,
    nowMs: platform.clock.monotonicMs(),
    storage: {
      heldBytesMax: tuning.heldLogBytes,
      read: (from, to, bytesMax) => wal.read(from, to, bytesMax),
    },
  }
  const start = {
    type: 'start',
    cluster: options.clusterId,
    isForced: options.newCluster !== undefined,
  } as const
  const traced = platform.trace && new TracedNode(settings, platform.trace, start)
  wal.dropRecovered()
  const metrics = createRaftMetrics(platform.metrics)
  const handshake = {
    clusterId: options.clusterId,
    id,
    storeUuid: identity.storeUuid,
    level: options.level ?? protocolLevel,
    address: options.advertisePeer ?? options.listenPeer,
    rememberStore: (peer: MemberId, storeUuid: string) => identity.rememberStore(peer, storeUuid),
  }
  const transport = transportSettings(options, tuning)
  return new RaftDriver({
    platform,
    tuning,
    core: traced ?? new RawNode(settings),
    onSend: traced && ((messages) => traced.sending(messages)),
    wal,
    identity,
    members,
    stateMachine,
    metrics,
    release,
    transport,
    handshake,
  })
}

function transportSettings(options: RaftNodeOptions, tuning: RaftTuning): DriverParts['transport'] {
  const { clock, random, network, log } = options.platform
  return {
    clock,
    random: random.fork('transport'),
    network,
    log,
    tls: options.tls,
    listenPeer: options.listenPeer,
    // A follower receives a message from its leader at least once per idle heartbeat.
    silenceMs: Math.max(silenceMsMin, 2 * tuning.idleHeartbeatMs, 2 * tuning.heartbeatMs),
    lingerMs: 4 * tuning.electionTimeoutMs,
    discovery: options.discovery ?? (() => new Uint8Array(0)),
  }
}

/**
 * Makes the core's initial state durable. A new WAL gets its first frame before the identity records that a
 * WAL exists. With `newCluster`, also appends the entries that remove the other members.
 */
async function prepare(
  { id, newCluster }: RaftNodeOptions,
  {
    wal,
    identity,
    found,
  }: { readonly wal: Wal; readonly identity: RaftIdentity; readonly found: RestoredState },
): Promise<RestoredState> {
  await new Promise<void>((resolve) => {
    if (wal.recovered) wal.confirm(resolve)
    else wal.mark({ index: toLogIndex(0), term: toTerm(0) }, resolve)
  })
  identity.markInitialised()
  const isFresh = found.entries.length === 0 && found.offset.index === 0
  if (!newCluster || isFresh) return found
  const plan = planNewCluster(found, id, newCluster.contextOf)
  newCluster.onPlan(plan)
  const restored = withPlan(found, plan)
  const prevTerm = found.entries.at(-1)?.term ?? found.offset.term
  await new Promise<void>((resolve) => {
    wal.amend({ hardState: restored.hardState, prevTerm, entries: plan.entries }, resolve)
  })
  identity.setFork(undefined)
  return restored
}

function missingWal(directory: string): WalError {
  return new WalError(
    'E_WAL_CORRUPT',
    `cannot start with ${directory}: raft.json says that this member has run before, but there are no WAL segments. ` +
      'Its votes and acknowledgements are lost. Restore the segments, or remove this member from the cluster and ' +
      'add it again with an empty data directory.',
  )
}
