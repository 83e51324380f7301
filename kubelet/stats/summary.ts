/**
 * What pods use, in the three forms in which collectors ask a kubelet for it: the summary (JSON), resource
 * metrics and the container metrics that came from cAdvisor (both text). Pure.
 * Source: k8s.io/kubelet pkg/apis/stats/v1alpha1; Kubernetes
 * pkg/kubelet/metrics/collectors/resource_metrics.go.
 */
import { formatTime } from '../../api/meta/time.ts'
import type { Pod } from '../../api/types.ts'

/** A usage sample of a container or the node. */
export interface Usage {
  readonly atMs: number
  readonly cpuNanoseconds: number
  /** The rate since the previous sample; undefined for the first one. */
  readonly cpuNanoCores: number | undefined
  readonly memoryBytes: number
  /** Memory usage minus the inactive page cache. */
  readonly workingSetBytes: number
}

export interface ContainerUsage {
  readonly name: string
  readonly image: string
  readonly id: string
  readonly startedAtMs: number
  readonly usage: Usage
}

export interface PodUsage {
  readonly pod: Pod
  readonly containers: readonly ContainerUsage[]
}

export interface NodeUsage {
  readonly name: string
  readonly startedAtMs: number
  readonly usage: Usage
  readonly memoryAvailableBytes: number
  readonly disk: { readonly availableBytes: number; readonly capacityBytes: number }
}

function cpuOf({ atMs, cpuNanoseconds, cpuNanoCores }: Usage): object {
  return {
    time: formatTime(atMs),
    ...(cpuNanoCores === undefined ? {} : { usageNanoCores: cpuNanoCores }),
    usageCoreNanoSeconds: cpuNanoseconds,
  }
}

function memoryOf({ atMs, memoryBytes, workingSetBytes }: Usage): object {
  return { time: formatTime(atMs), usageBytes: memoryBytes, workingSetBytes }
}

/** Sums the usage of a pod's containers. */
export function totalOf(containers: readonly ContainerUsage[]): Usage | undefined {
  const [first, ...more] = containers.map(({ usage }) => usage)
  if (first === undefined) return undefined
  return more.reduce((sum, usage) => {
    const isRated = sum.cpuNanoCores !== undefined && usage.cpuNanoCores !== undefined
    return {
      atMs: Math.max(sum.atMs, usage.atMs),
      cpuNanoseconds: sum.cpuNanoseconds + usage.cpuNanoseconds,
      cpuNanoCores: isRated ? (sum.cpuNanoCores ?? 0) + (usage.cpuNanoCores ?? 0) : undefined,
      memoryBytes: sum.memoryBytes + usage.memoryBytes,
      workingSetBytes: sum.workingSetBytes + usage.workingSetBytes,
    }
  }, first)
}

/** `/stats/summary`. */
export function summaryOf(node: NodeUsage, pods: readonly PodUsage[]): object {
  const { usage, disk } = node
  return {
    node: {
      nodeName: node.name,
      startTime: formatTime(node.startedAtMs),
      cpu: cpuOf(usage),
      memory: { ...memoryOf(usage), availableBytes: node.memoryAvailableBytes },
      fs: { time: formatTime(usage.atMs), ...disk, usedBytes: disk.capacityBytes - disk.availableBytes },
    },
    pods: pods.map(({ pod, containers }) => {
      const { name = '', namespace = '', uid = '' } = pod.metadata
      const total = totalOf(containers)
      return {
        podRef: { name, namespace, uid },
        startTime: pod.status?.startTime ?? pod.metadata.creationTimestamp,
        containers: containers.map((container) => ({
          name: container.name,
          startTime: formatTime(container.startedAtMs),
          cpu: cpuOf(container.usage),
          memory: memoryOf(container.usage),
        })),
        ...(total ? { cpu: cpuOf(total), memory: memoryOf(total) } : {}),
      }
    }),
  }
}

type Sample = readonly [labels: Readonly<Record<string, string>>, value: number]

function family(name: string, type: 'counter' | 'gauge', help: string, samples: readonly Sample[]): string {
  if (samples.length === 0) return ''
  const lines = samples.map(([labels, value]) => {
    const text = Object.entries(labels)
      .map(([label, given]) => `${label}=${JSON.stringify(given)}`)
      .join(',')
    return `${name}${text === '' ? '' : `{${text}}`} ${value}\n`
  })
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join('')}`
}

/** `/metrics/resource`: what metrics-server reads. */
export function resourceMetrics(node: NodeUsage, pods: readonly PodUsage[]): string {
  const containers = pods.flatMap((one) =>
    one.containers.map(
      (container) => [{ container: container.name, ...podLabels(one.pod) }, container] as const,
    ),
  )
  const totals = pods.flatMap(({ pod, containers: own }) => {
    const total = totalOf(own)
    return total ? [[podLabels(pod), total] as const] : []
  })
  const seconds = ({ cpuNanoseconds }: Usage) => cpuNanoseconds / 1e9
  return [
    family(
      'container_cpu_usage_seconds_total',
      'counter',
      'Processor time of the container.',
      containers.map(([labels, { usage }]) => [labels, seconds(usage)]),
    ),
    family(
      'container_memory_working_set_bytes',
      'gauge',
      'Working set of the container.',
      containers.map(([labels, { usage }]) => [labels, usage.workingSetBytes]),
    ),
    family(
      'container_start_time_seconds',
      'gauge',
      'When the container started, since the epoch.',
      containers.map(([labels, { startedAtMs }]) => [labels, startedAtMs / 1000]),
    ),
    family('node_cpu_usage_seconds_total', 'counter', 'Processor time of the node.', [
      [{}, seconds(node.usage)],
    ]),
    family('node_memory_working_set_bytes', 'gauge', 'Working set of the node.', [
      [{}, node.usage.workingSetBytes],
    ]),
    family(
      'pod_cpu_usage_seconds_total',
      'counter',
      'Processor time of the pod.',
      totals.map(([labels, usage]) => [labels, seconds(usage)]),
    ),
    family(
      'pod_memory_working_set_bytes',
      'gauge',
      'Working set of the pod.',
      totals.map(([labels, usage]) => [labels, usage.workingSetBytes]),
    ),
    family('resource_scrape_error', 'gauge', '1 if the container metrics could not be read.', [[{}, 0]]),
  ].join('')
}

/** `/metrics/cadvisor`: the container families that dashboards ask for. */
export function cadvisorMetrics(pods: readonly PodUsage[]): string {
  const samples = pods.flatMap(({ pod, containers }) =>
    containers.map(
      ({ name, image, id, usage }) =>
        [{ container: name, id: `/${id}`, image, name: id, ...podLabels(pod) }, usage] as const,
    ),
  )
  return [
    family(
      'container_cpu_usage_seconds_total',
      'counter',
      'Processor time of the container.',
      samples.map(([labels, usage]) => [{ ...labels, cpu: 'total' }, usage.cpuNanoseconds / 1e9]),
    ),
    family(
      'container_memory_usage_bytes',
      'gauge',
      'Memory of the container.',
      samples.map(([labels, usage]) => [labels, usage.memoryBytes]),
    ),
    family(
      'container_memory_working_set_bytes',
      'gauge',
      'Working set of the container.',
      samples.map(([labels, usage]) => [labels, usage.workingSetBytes]),
    ),
  ].join('')
}

function podLabels({ metadata }: Pod): Readonly<Record<'namespace' | 'pod', string>> {
  return { namespace: metadata.namespace ?? '', pod: metadata.name ?? '' }
}
