/** Prometheus metrics for Raft. */
import type { MetricCounter, Gauge, Histogram, Metrics } from '../../lib/platform/metrics.ts'

export interface RaftMetrics {
  readonly leadershipChanges: MetricCounter
  readonly term: Gauge
  readonly isLeader: Gauge
  readonly hasLeader: Gauge
  readonly commitIndex: Gauge
  readonly appliedIndex: Gauge
  readonly proposals: MetricCounter
  readonly lostFrames: MetricCounter
  readonly fsyncSeconds: Histogram
}

/** Returns a function that records a peer's round-trip time. */
export function createRoundTripMetric(metrics: Metrics): (peer: string, durationMs: number) => void {
  const histogram = metrics.histogram({
    name: 'etcd_network_peer_round_trip_time_seconds',
    help: 'Round-Trip-Time histogram between peers',
    labels: ['To'],
    buckets: [
      0.0001, 0.0002, 0.0004, 0.0008, 0.0016, 0.0032, 0.0064, 0.0128, 0.0256, 0.0512, 0.1024, 0.2048, 0.4096,
      0.8192, 1.6384, 3.2768,
    ],
  })
  return (peer, durationMs) => histogram.observe(durationMs / 1000, { To: peer })
}

export function createRaftMetrics(metrics: Metrics): RaftMetrics {
  return {
    leadershipChanges: metrics.counter({
      name: 'skedia_raft_leadership_changes_total',
      help: 'Changes of role, term or known leader, by reason.',
      labels: ['role', 'reason'],
    }),
    term: metrics.gauge({ name: 'skedia_raft_term', help: 'The current term.' }),
    isLeader: metrics.gauge({ name: 'skedia_raft_is_leader', help: '1 if this member is the leader.' }),
    hasLeader: metrics.gauge({ name: 'skedia_raft_has_leader', help: '1 if a leader is known.' }),
    commitIndex: metrics.gauge({ name: 'skedia_raft_commit_index', help: 'The commit index.' }),
    appliedIndex: metrics.gauge({ name: 'skedia_raft_applied_index', help: 'The applied index.' }),
    proposals: metrics.counter({
      name: 'skedia_raft_proposals_total',
      help: 'Commands proposed on this member, by outcome.',
      labels: ['outcome'],
    }),
    lostFrames: metrics.counter({
      name: 'skedia_raft_dropped_sends_total',
      help: 'Frames to peers dropped because there was no connection or the send buffer was full.',
      labels: ['peer'],
    }),
    fsyncSeconds: metrics.histogram({
      name: 'etcd_disk_wal_fsync_duration_seconds',
      help: 'The latency distributions of fsync called by WAL.',
      buckets: [
        0.00025, 0.0005, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024, 2.048,
        4.096, 8.192,
      ],
    }),
  }
}
