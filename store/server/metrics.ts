/** Prometheus metrics for a member, using etcd's names where they exist. */
import type { Metrics } from '../../lib/platform/metrics.ts'
import type { MemberStatus } from '../client/store-client.ts'
import type { RevisionChanges } from '../mvcc/mvcc.ts'
import { isTombstone } from '../mvcc/record.ts'
import { clusterVersion, etcdVersion } from './etcd/version.ts'

export interface ServerFacts {
  readonly status: MemberStatus
  readonly proposalsPending: number
  readonly proposalsFailed: number
  readonly watchers: number
  readonly watchersBehind: number
  readonly leases: number
  readonly keys: number
  readonly isDiskFull: boolean
  readonly isDiskStalled: boolean
  /** As defined in `members/rules.ts`. */
  readonly healthyVoters: number
}

/** Returns a function that updates all gauges. Call it a few times a second. */
export function createServerMetrics(metrics: Metrics): (facts: ServerFacts) => void {
  const gauge = (name: string, help: string) => metrics.gauge({ name, help })
  const updateMemberMetrics = createMemberMetrics(metrics)
  const hasLeader = gauge(
    'etcd_server_has_leader',
    'Whether or not a leader exists. 1 is existence, 0 is not.',
  )
  const isLeader = gauge(
    'etcd_server_is_leader',
    'Whether or not this member is a leader. 1 if is, 0 otherwise.',
  )
  const pending = gauge('etcd_server_proposals_pending', 'The current number of pending proposals to commit.')
  const failed = gauge('etcd_server_proposals_failed_total', 'The total number of failed proposals seen.')
  const applied = gauge('etcd_server_proposals_applied_total', 'The last applied log index.')
  const committed = gauge('etcd_server_proposals_committed_total', 'The last committed log index.')
  const size = gauge('etcd_mvcc_db_total_size_in_bytes', 'Total size of the underlying database in bytes.')
  const inUse = gauge(
    'etcd_mvcc_db_total_size_in_use_in_bytes',
    'Total size of the database logically in use, in bytes.',
  )
  const quota = gauge('etcd_server_quota_backend_bytes', 'Current backend storage quota size in bytes.')
  const revision = gauge('etcd_debugging_mvcc_current_revision', 'The current revision of store.')
  const compact = gauge(
    'etcd_debugging_mvcc_compact_revision',
    'The revision of the last compaction in store.',
  )
  const keys = gauge('etcd_debugging_mvcc_keys_total', 'Total number of keys.')
  const watchers = gauge('etcd_debugging_mvcc_watcher_total', 'Total number of watchers.')
  const slow = gauge('etcd_debugging_mvcc_slow_watcher_total', 'Total number of unsynced slow watchers.')
  const leases = gauge('skedia_store_leases', 'The number of active leases.')
  const full = gauge('skedia_store_disk_full', 'Whether writes are rejected because the disk is full.')
  const stalled = gauge('skedia_store_disk_stalled', 'Whether a write of the WAL does not finish.')
  const healthy = gauge(
    'skedia_store_healthy_voters',
    'Voters connected to this member for at least 5 s, including itself. The leader uses this to validate membership changes.',
  )
  return (facts) => {
    const { status } = facts
    updateMemberMetrics(status)
    hasLeader.set(status.leaderId === undefined ? 0 : 1)
    isLeader.set(status.role === 'leader' ? 1 : 0)
    pending.set(facts.proposalsPending)
    failed.set(facts.proposalsFailed)
    applied.set(status.appliedIndex)
    committed.set(status.commitIndex)
    size.set(status.dbSizeBytes)
    inUse.set(status.dbSizeInUseBytes ?? status.dbSizeBytes)
    quota.set(status.quotaBytes ?? 0)
    revision.set(status.revision)
    compact.set(status.compactRevision)
    stalled.set(Number(facts.isDiskStalled))
    keys.set(facts.keys)
    watchers.set(facts.watchers)
    slow.set(facts.watchersBehind)
    leases.set(facts.leases)
    full.set(facts.isDiskFull ? 1 : 0)
    healthy.set(facts.healthyVoters)
  }
}

/** Metrics for the member's identity and leader changes. */
function createMemberMetrics(metrics: Metrics): (status: MemberStatus) => void {
  const isLearner = metrics.gauge({
    name: 'etcd_server_is_learner',
    help: 'Whether or not this member is a learner. 1 if is, 0 otherwise.',
  })
  const changes = metrics.counter({
    name: 'etcd_server_leader_changes_seen_total',
    help: 'The number of leader changes seen.',
  })
  const version = metrics.gauge({
    name: 'etcd_server_version',
    help: 'Which version is running. 1 for the server_version label with current version.',
    labels: ['server_version'],
  })
  const id = metrics.gauge({
    name: 'etcd_server_id',
    help: 'Server or member ID in hexadecimal format. 1 for the server_id label with current ID.',
    labels: ['server_id'],
  })
  version.set(1, { server_version: etcdVersion })
  metrics
    .gauge({
      name: 'etcd_cluster_version',
      help: 'Which version is running. 1 for the cluster_version label with current cluster version.',
      labels: ['cluster_version'],
    })
    .set(1, { cluster_version: clusterVersion.replace(/\.\d+$/, '') })
  let leaderId: string | undefined
  return (status) => {
    isLearner.set(status.isLearner ? 1 : 0)
    id.set(1, { server_id: status.id })
    if (status.leaderId === undefined || status.leaderId === leaderId) return
    leaderId = status.leaderId
    changes.add(1)
  }
}

/** Returns a function that records the duration of a backend write. */
export function createCommitMetric(metrics: Metrics): (durationMs: number) => void {
  const histogram = metrics.histogram({
    name: 'etcd_disk_backend_commit_duration_seconds',
    help: 'The latency distributions of commit called by backend.',
    buckets: Array.from({ length: 14 }, (_, index) => 0.001 * 2 ** index),
  })
  return (durationMs) => histogram.observe(durationMs / 1000)
}

/** Returns a function that counts applied changes. */
export function createChangeMetrics(metrics: Metrics): (revisions: readonly RevisionChanges[]) => void {
  const puts = metrics.counter({
    name: 'etcd_mvcc_put_total',
    help: 'Total number of puts seen by this member.',
  })
  const deletes = metrics.counter({
    name: 'etcd_mvcc_delete_total',
    help: 'Total number of deletes seen by this member.',
  })
  return (revisions) => {
    let changed = 0
    let deleted = 0
    for (const { changes } of revisions) {
      changed += changes.length
      for (const { record } of changes) if (isTombstone(record)) deleted += 1
    }
    puts.add(changed - deleted)
    deletes.add(deleted)
  }
}
