/** Raft traffic per peer, under etcd's metric names. Snapshots are not included. */
import type { Metrics } from '../../lib/platform/metrics.ts'

export type TrafficMetrics = Readonly<
  Record<'sent' | 'received' | 'failed', (peer: string, amount: number) => void>
>

export function createTrafficMetrics(metrics: Metrics): TrafficMetrics {
  const counter = (name: string, help: string, label: string): TrafficMetrics['sent'] => {
    const total = metrics.counter({ name, help, labels: [label] })
    // Summed here and flushed on each scrape, to keep label lookups off the replication path.
    const pending = new Map<string, number>()
    metrics.collect(() => {
      for (const [peer, amount] of pending) total.add(amount, { [label]: peer })
      pending.clear()
    })
    return (peer, amount) => {
      pending.set(peer, (pending.get(peer) ?? 0) + amount)
    }
  }
  return {
    sent: counter('etcd_network_peer_sent_bytes_total', 'Bytes sent to peers.', 'To'),
    received: counter('etcd_network_peer_received_bytes_total', 'Bytes received from peers.', 'From'),
    failed: counter('etcd_network_peer_sent_failures_total', 'Frames that could not be sent to peers.', 'To'),
  }
}
