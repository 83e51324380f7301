/** Admission plugin latency metrics. The names match k8s.io/apiserver/pkg/admission/metrics. */
import type { Clock } from '../../lib/platform/clock.ts'
import type { Metrics } from '../../lib/platform/metrics.ts'
import type { PluginTimer } from './plugin.ts'

export function pluginTimer({
  clock,
  metrics,
}: {
  readonly clock: Clock
  readonly metrics: Metrics
}): PluginTimer {
  const seconds = metrics.histogram({
    name: 'apiserver_admission_controller_admission_duration_seconds',
    help: 'Admission plugin latency, by operation and outcome.',
    labels: ['name', 'type', 'operation', 'rejected'],
    buckets: [0.005, 0.025, 0.1, 0.5, 1, 2.5],
  })
  return (type, operation) => {
    let startMs = clock.monotonicMs()
    return (name, isRejected) => {
      const nowMs = clock.monotonicMs()
      seconds.observe((nowMs - startMs) / 1000, { type, operation, rejected: String(isRejected), name })
      startMs = nowMs
    }
  }
}
