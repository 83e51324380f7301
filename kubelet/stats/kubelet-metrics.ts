/**
 * The kubelet's operation metrics, under upstream's names. Each kubelet has its own registry, because one
 * process can run many simulated nodes.
 */
import type { PodStatus } from '../../lib/api/types.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { MetricCounter, Histogram, Metrics } from '../../lib/platform/metrics.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { KubeletPlatform } from '../platform.ts'

const buckets = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 120, 300, 600] as const

const containerTypes = [
  ['init_container', 'initContainerStatuses'],
  ['container', 'containerStatuses'],
  ['ephemeral_container', 'ephemeralContainerStatuses'],
] as const

export class KubeletMetrics {
  readonly registry: Metrics
  readonly podStartSeconds: Histogram
  readonly evictions: MetricCounter
  readonly #clock: Clock
  readonly #terminations: MetricCounter
  readonly #runtimeOperations: MetricCounter
  readonly #runtimeErrors: MetricCounter
  readonly #runtimeSeconds: Histogram
  readonly #syncSeconds: Histogram
  readonly #cgroupSeconds: Histogram
  readonly #storageSeconds: Histogram

  constructor({ clock, metrics }: Pick<KubeletPlatform, 'clock' | 'metrics'>) {
    const registry = metrics.another()
    const counter = (name: string, help: string, labels = ['operation_type']): MetricCounter =>
      registry.counter({ name, help, labels })
    const histogram = (name: string, help: string, labels = ['operation_type']): Histogram =>
      registry.histogram({ name, help, labels, buckets })
    this.registry = registry
    this.#clock = clock
    this.podStartSeconds = histogram(
      'kubelet_pod_start_duration_seconds',
      'Time from first seeing a pod until it runs.',
      [],
    )
    this.evictions = counter('kubelet_evictions', 'Node-pressure evictions.', ['eviction_signal'])
    this.#terminations = counter('kubelet_terminated_containers_total', 'Container terminations.', [
      'container_type',
      'exit_code',
      'reason',
    ])
    this.#runtimeOperations = counter('kubelet_runtime_operations_total', 'Runtime operations.')
    this.#runtimeErrors = counter('kubelet_runtime_operations_errors_total', 'Failed runtime operations.')
    this.#runtimeSeconds = histogram('kubelet_runtime_operations_duration_seconds', 'Runtime latency.')
    this.#syncSeconds = histogram('kubelet_pod_worker_duration_seconds', 'Time to sync one pod.')
    this.#cgroupSeconds = histogram('kubelet_cgroup_manager_duration_seconds', 'Cgroup operation latency.')
    this.#storageSeconds = histogram(
      'storage_operation_duration_seconds',
      "Time to set up or tear down a pod's volumes.",
      ['operation_name', 'status'],
    )
  }

  /**
   * Counts the containers that terminated between two statuses. A container that has restarted may show its
   * termination only in `lastState`.
   */
  countTerminations(before: PodStatus | undefined, after: PodStatus): void {
    for (const [type, field] of containerTypes) {
      const endsIn = (status: PodStatus | undefined) =>
        (status?.[field] ?? [])
          .map(({ state, lastState }) => state?.terminated ?? lastState?.terminated)
          .filter(isDefined)
      for (const { containerID, exitCode, reason = '' } of endsIn(after)) {
        if (endsIn(before).some((known) => known.containerID === containerID)) continue
        this.#terminations.add(1, { container_type: type, exit_code: String(exitCode), reason })
      }
    }
  }

  runtime<T>(operation: string, work: () => Promise<T>): Promise<T> {
    const labels = { operation_type: operation }
    return this.#time(operation, work, (seconds, hasFailed) => {
      this.#runtimeOperations.add(1, labels)
      this.#runtimeErrors.add(hasFailed ? 1 : 0, labels)
      this.#runtimeSeconds.observe(seconds, labels)
    })
  }

  podSync(work: () => Promise<void>): Promise<void> {
    return this.#time('sync_pod', work, (seconds) =>
      this.#syncSeconds.observe(seconds, { operation_type: 'sync' }),
    )
  }

  cgroup(operation: 'create' | 'update', work: () => Promise<void>): Promise<void> {
    return this.#time(`${operation}_cgroup`, work, (seconds) =>
      this.#cgroupSeconds.observe(seconds, { operation_type: operation }),
    )
  }

  storage(operation: 'volume_mount' | 'volume_unmount', work: () => Promise<void>): Promise<void> {
    return this.#time(operation, work, (seconds, hasFailed) =>
      this.#storageSeconds.observe(seconds, {
        operation_name: operation,
        status: hasFailed ? 'fail-unknown' : 'success',
      }),
    )
  }

  #time<T>(
    name: string,
    work: () => Promise<T>,
    record: (seconds: number, hasFailed: boolean) => void,
  ): Promise<T> {
    const startMs = this.#clock.monotonicMs()
    const finish = (hasFailed: boolean): void => {
      const durationMs = this.#clock.monotonicMs() - startMs
      record(durationMs / 1000, hasFailed)
      this.registry.timeline.span(name, '', durationMs)
    }
    const result = work()
    result.then(
      () => finish(false),
      () => finish(true),
    )
    return result
  }
}
