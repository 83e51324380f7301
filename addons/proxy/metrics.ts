/** The proxy's metrics, under kube-proxy's names. */
import type { Platform } from '../../lib/platform/platform.ts'

type Sync = (isPeriodic: boolean) => Promise<void>

export function measuredSync({ clock, metrics }: Pick<Platform, 'clock' | 'metrics'>, sync: Sync): Sync {
  const syncSeconds = metrics.histogram({
    name: 'kubeproxy_sync_proxy_rules_duration_seconds',
    help: 'Duration of successful rule syncs.',
    buckets: Array.from({ length: 15 }, (_, exponent) => 2 ** exponent / 1000),
  })
  const lastSync = metrics.gauge({
    name: 'kubeproxy_sync_proxy_rules_last_timestamp_seconds',
    help: 'Time of the last successful rule sync.',
  })
  return async (isPeriodic) => {
    const startMs = clock.monotonicMs()
    await sync(isPeriodic)
    syncSeconds.observe((clock.monotonicMs() - startMs) / 1000)
    lastSync.set(clock.wallMs() / 1000)
  }
}
