/** Server metrics that are collected at scrape time. The names match upstream. */
import type { Kind } from '../../lib/api/kind.ts'
import type { Metrics } from '../../lib/platform/metrics.ts'
import type { Cacher } from '../cacher/cacher.ts'
import { pruneSeries, qualifiedName } from '../metric-series.ts'
import type { Parts } from '../parts.ts'
import { kindPrefix } from '../storage/keys.ts'
import { versionInfoOf } from './version.ts'

/** Registers the watch cache and build metrics. */
export function exposeServer({ platform: { metrics }, features, cachers, kinds }: Parts): void {
  const labels = ['resource']
  const objects = metrics.gauge({
    name: 'apiserver_storage_objects',
    help: 'Number of stored objects by resource, according to the watch caches.',
    labels,
  })
  const revisions = metrics.gauge({
    name: 'apiserver_watch_cache_resource_version',
    help: 'The resourceVersion that each watch cache has reached.',
    labels,
  })
  const watchers = metrics.gauge({
    name: 'apiserver_watch_cache_watchers',
    help: 'Open watches by resource.',
    labels,
  })
  const received = metrics.counter({
    name: 'apiserver_watch_cache_events_received_total',
    help: 'Number of events received from the store.',
    labels,
  })
  const counted = new WeakMap<Cacher, number>()
  const { gitVersion, major, minor, platform } = versionInfoOf(features)
  metrics
    .gauge({
      name: 'kubernetes_build_info',
      help: 'Always 1, labeled with build information.',
      labels: ['git_version', 'major', 'minor', 'platform'],
    })
    .set(1, { git_version: gitVersion, major, minor, platform })
  metrics.collect(() => {
    const names = new Map(kinds.all().map((kind) => [kind.storagePath, qualifiedName(kind)]))
    // A request that was in flight when its CRD was deleted may have added a series again.
    pruneSeries(metrics, kinds.all())
    for (const gauge of [objects, revisions, watchers]) gauge.clear()
    for (const [storagePath, cacher] of cachers.started()) {
      const resource = names.get(storagePath) ?? kindPrefix({ storagePath })
      objects.set(cacher.objectCount, { resource })
      revisions.set(cacher.revision, { resource })
      watchers.set(cacher.watcherCount, { resource })
      received.add(cacher.changes - (counted.get(cacher) ?? 0), { resource })
      counted.set(cacher, cacher.changes)
    }
  })
}

export function recordDeprecatedUse(metrics: Metrics, { group, version, resource }: Kind): void {
  const requested = metrics.gauge({
    name: 'apiserver_requested_deprecated_apis',
    help: 'Deprecated APIs that have been requested.',
    labels: ['group', 'version', 'resource'],
  })
  requested.set(1, { group, version, resource })
}
