/**
 * A member's protocol-independent operations, grouped as in `service.kv.txn` and `service.leases.grant`. Each
 * group has a file in this directory and is built on `replica.ts`.
 */
import { exactClock } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { RaftNode } from '../../raft/raft-node.ts'
import type { Caller } from '../auth/actions.ts'
import type { MemberStatus } from '../client/store-client.ts'
import type { MachineListener, StoreMachine } from '../machine/state-machine.ts'
import type { MemberRecord } from '../members/actions.ts'
import { defaultLearnersMax } from '../members/rules.ts'
import { SnapshotFiles } from '../snapshot-file/snapshot-writer.ts'
import { AlarmOperations } from './alarms.ts'
import { AuthOperations } from './auth.ts'
import { openTokens } from './auth-token.ts'
import { type ClientOperations, authorizedOperations } from './authorized-operations.ts'
import { CompactionOperations } from './compaction.ts'
import { serviceLimitsOf, type ServiceLimits, type StoreMemberConfig } from './config.ts'
import { CorruptionCheck } from './corruption.ts'
import { FullDisk } from './full-disk.ts'
import { HashOperations } from './hashes.ts'
import { KeyValueOperations } from './key-values.ts'
import { LeaseOperations } from './leases.ts'
import { memberStatus } from './member-status.ts'
import { MemberOperations } from './member-operations.ts'
import { createChangeMetrics } from './metrics.ts'
import { PeerRequests } from './peer-requests.ts'
import { LocalReplica } from './replica.ts'
import { StorageQuota } from './space.ts'
import { StalledRenewals } from './stalled-renewals.ts'
import { Watches } from './watches.ts'

export interface StoreService {
  readonly replica: LocalReplica
  readonly limits: ServiceLimits
  readonly kv: KeyValueOperations
  readonly watches: Watches
  readonly leases: LeaseOperations
  readonly compaction: CompactionOperations
  readonly alarms: AlarmOperations
  readonly auth: AuthOperations
  readonly members: MemberOperations
  readonly hashes: HashOperations
  readonly snapshots: SnapshotFiles
  readonly corruption: CorruptionCheck
  /** Requests between members that bypass the log. */
  readonly peerRequests: PeerRequests
  readonly fullDisk: FullDisk
  /**
   * Returns the operations with a caller's permissions. Call it per request: auth can be enabled at any time.
   */
  operationsFor(caller: Caller | undefined): ClientOperations
  status(): MemberStatus
  /** Ends all requests and watches. */
  close(): void
}

export interface ServiceParts {
  readonly machine: StoreMachine
  /** Must not be started yet, so that the service sees every entry. */
  readonly raft: RaftNode
  /** The members from the startup configuration, used until they are published in the log. */
  readonly initial: readonly MemberRecord[]
}

export function createStoreService(
  platform: Platform,
  config: StoreMemberConfig,
  { machine, raft, initial }: ServiceParts,
): StoreService {
  const { clock, log, random } = platform
  const limits = serviceLimitsOf(config)
  const replica = new LocalReplica(platform, { machine, raft, limits })
  const peerRequests = new PeerRequests(raft, log)
  const fullDisk = new FullDisk(log, replica, peerRequests)
  const space = new StorageQuota(machine, limits, config.name, fullDisk)
  const alarms = new AlarmOperations(replica, space)
  const hashes = new HashOperations(replica, clock)
  const service: StoreService = {
    replica,
    limits,
    peerRequests,
    fullDisk,
    alarms,
    hashes,
    kv: new KeyValueOperations(replica, { clock, bulkWork: raft.bulkWork, space, alarms, limits }),
    watches: new Watches(replica, {
      clock,
      progressEveryMs: config.progressEveryMs ?? 5_000,
      leaderlessMs: 2_000,
    }),
    leases: new LeaseOperations(replica, {
      clock: exactClock(clock),
      random,
      ttlSecondsMin: limits.leaseTtlSecondsMin,
      stalledRenewals: new StalledRenewals(replica, peerRequests),
    }),
    compaction: new CompactionOperations(platform, replica, config.autoCompaction),
    auth: new AuthOperations(platform, {
      replica,
      jwt: openTokens(platform, config.authToken),
      tokenTtlMs: config.authTokenTtlMs,
      bcryptCost: config.bcryptCost,
    }),
    members: new MemberOperations(platform, replica, {
      peerRequests,
      initial,
      isStrict: config.strictReconfigCheck ?? true,
      learnersMax: config.maxLearners ?? defaultLearnersMax,
    }),
    snapshots: new SnapshotFiles({
      ...platform,
      directory: `${config.dataDir}/snapshot-files`,
      onSlice: (bytes) => raft.bulkWork.add(bytes),
      whenConsistent: (run) => machine.whenConsistent(run),
      source: () => machine.snapshotSource(),
    }),
    corruption: new CorruptionCheck(replica, { clock, log, hashes, peerRequests }),
    operationsFor: (caller) =>
      service.auth.isEnabled ? authorizedOperations(service, replica, caller) : service,
    status: () => memberStatus({ replica, name: config.name, quotaBytes: limits.quotaBytes }),
    close: () => {
      for (const part of [replica, service.compaction, service.snapshots, service.watches, service.leases])
        part.close()
    },
  }
  machine.listen(listenerOf(service, platform))
  return service
}

/** Updates tokens and watches before responding, because the client's next request may depend on them. */
function listenerOf(
  { replica, watches, auth, compaction, leases }: StoreService,
  { metrics }: Platform,
): MachineListener {
  const countChanges = createChangeMetrics(metrics)
  return {
    wantsResults: (index, term) => replica.proposals.has(index, term),
    onApplied: (outcomes, changes) => {
      auth.applied(outcomes)
      watches.applied(changes)
      replica.applied(outcomes)
      compaction.applied()
      leases.applied()
      countChanges(changes)
    },
    onReplaced: () => {
      auth.replaced()
      watches.hub.restart()
      replica.replaced()
    },
  }
}
