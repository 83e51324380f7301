/** Raft's way in: builds a member from powers and its directory. */
import { deferred } from '../../platform/deferred.ts'
import type { Address, TlsIdentity } from '../../platform/network.ts'
import type { RaftMember, RaftNode } from '../raft-node.ts'
import { RawNode } from '../raw-node.ts'
import type { Restored } from '../raw-node.ts'
import type { StateMachine } from '../state-machine.ts'
import { protocolLevel } from '../transport/handshake.ts'
import type { MemberId } from '../types.ts'
import { toLogIndex, toTerm } from '../types.ts'
import { WalError } from '../wal/recovery.ts'
import { Wal, type WalOptions } from '../wal/wal.ts'
import { reconcile } from './boot.ts'
import type { DriverParts, RaftPlatform } from './driver.ts'
import { Driver } from './driver.ts'
import { Identity } from './identity.ts'
import { createRaftMetrics } from './metrics.ts'
import type { NewClusterOptions } from './new-cluster.ts'
import { planNewCluster, withPlan } from './new-cluster.ts'
import type { RaftTuning } from './tuning.ts'
import { completeTuning, coreOptions } from './tuning.ts'

/** Links on which nothing is answered are dialled anew after so long, or longer where heartbeats are rare. */
const silenceMsMin = 2_000

export interface RaftNodeOptions {
  readonly platform: RaftPlatform
  readonly id: MemberId
  readonly clusterId: string
  /** The WAL and the identity live in `<directory>/wal`. */
  readonly directory: string
  /** The initial members with their addresses, this one among them; all must be given the same ids. */
  readonly members: readonly RaftMember[]
  /**
   * The voters before the first entry, if these are not `members`. A member that joins a cluster names those
   * that it found there, without itself: it learns its own part by a snapshot.
   */
  readonly initialVoters?: readonly MemberId[]
  readonly listenPeer: Address
  /** Where peers find it, if not there. */
  readonly advertisePeer?: Address
  /** `undefined`: plain connections. */
  readonly tls: TlsIdentity | undefined
  /** Must stand at what it has applied durably or not; see `StateMachine.applied`. */
  readonly stateMachine: StateMachine
  readonly tuning?: Partial<RaftTuning>
  /** Starts the cluster over with this member alone; see `new-cluster`. */
  readonly newCluster?: NewClusterOptions
  /** What somebody who would join is told when he asks on the peers' port; see `transport/introduction`. */
  readonly introduction?: () => Uint8Array
  /** What to announce to peers; default: what this release understands. */
  readonly level?: number
}

/**
 * Opens the WAL and checks it against the state machine. The node takes part from `start` on.
 * @throws WalError when the directory is damaged, foreign or does not fit the state machine; DiskError;
 *   RangeError for tuning that cannot work
 */
export async function openRaftNode(options: RaftNodeOptions): Promise<RaftNode> {
  const { platform, id, clusterId } = options
  const { random, disk } = platform
  const tuning = completeTuning(options.tuning)
  const directory = `${options.directory}/wal`
  disk.makeDirectory(directory)
  const lock = disk.lock(directory)
  const walFailure = deferred<Error>()
  let wal: Wal | undefined
  let driver: Driver | undefined
  try {
    const identity = Identity.open({ disk, random, directory, clusterId, memberId: id })
    wal = openWal(options, {
      directory,
      segmentBytes: tuning.walSegmentBytes,
      onDurable: (sequence) => driver?.durable(sequence),
      // Until there is a driver, a failed write is this function's error.
      onError: (error) => (driver ? driver.walFailed(error) : walFailure.resolve(error)),
    })
    if (identity.isInitialised && !wal.recovered) throw missingWal(directory)
    const found = restore(options, wal, directory)
    const restored = await Promise.race([walFailure.promise, prepare(options, { wal, identity, found })])
    if (restored instanceof Error) throw restored
    driver = createDriver(options, { tuning, wal, identity, restored, release: () => lock.release() })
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

/** What the core starts from, by WAL and state machine together. */
function restore(options: RaftNodeOptions, wal: Wal, directory: string): Restored {
  const voters = options.initialVoters ?? options.members.map((member) => member.id)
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
    readonly identity: Identity
    readonly restored: Restored
    readonly release: () => void
  },
): Driver {
  const { platform, id, members, stateMachine } = options
  const { tuning, wal, identity, restored, release } = parts
  const core = new RawNode({
    id,
    core: coreOptions(tuning),
    random: platform.random.fork('raft'),
    restored,
    nowMs: platform.clock.monotonicMs(),
    storage: {
      heldBytesMax: tuning.heldLogBytes,
      read: (from, to, bytesMax) => wal.read(from, to, bytesMax),
    },
  })
  wal.takenOver()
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
  return new Driver({
    platform,
    tuning,
    core,
    wal,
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
    // What a follower says is answered by the next heartbeat at the latest.
    silenceMs: Math.max(silenceMsMin, 2 * tuning.heartbeatMs),
    lingerMs: 4 * tuning.electionTimeoutMs,
    introduction: options.introduction ?? (() => new Uint8Array(0)),
  }
}

/**
 * Makes durable what the core starts from. A new WAL gets a first frame before the identity says that there
 * is one. With `newCluster`, entries follow that remove everyone else.
 */
async function prepare(
  { id, newCluster }: RaftNodeOptions,
  { wal, identity, found }: { readonly wal: Wal; readonly identity: Identity; readonly found: Restored },
): Promise<Restored> {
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
  return restored
}

function missingWal(directory: string): WalError {
  return new WalError(
    'E_WAL_CORRUPT',
    `cannot start with ${directory}: raft.json says that this member has run before, but there are no WAL segments. ` +
      'Its votes and acknowledgements are lost. Restore the segments, or remove this member from the cluster and ' +
      'add it anew with an empty data directory.',
  )
}
