/**
 * Renders usage samples in the Prometheus text format, with upstream's names and labels. A value that the
 * runtime does not report is omitted. Pure.
 * Source: kubelet `metrics/collectors`; cAdvisor `metrics/prometheus.go`.
 */
import type { MetricLabels } from '../../lib/platform/metrics.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { podGroupPath } from '../pods/control-groups.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { FilesystemStats } from '../volumes/volume-host.ts'
import { pressureResources } from './pressure.ts'
import {
  type ContainerUsage,
  type NodeUsage,
  type PodUsage,
  totalUsageOf,
  type Usage,
  type VolumeUsage,
} from './summary.ts'

type Row<T> = readonly [labels: MetricLabels, source: T]
type Column<T> = readonly [name: string, help: string, read: (source: T) => number | undefined]

/** One metric family. It is a counter if its name ends in `_total`, and otherwise a gauge. */
export function family(name: string, help: string, samples: readonly Row<number | undefined>[]): string {
  const lines = samples
    .map(([labels, value]) => {
      const text = Object.entries(labels).map(([label, given]) => `${label}=${JSON.stringify(given)}`)
      return value === undefined
        ? undefined
        : `${name}${text.length === 0 ? '' : `{${text.join(',')}}`} ${value}\n`
    })
    .filter(isDefined)
  const type = name.endsWith('_total') ? 'counter' : 'gauge'
  return lines.length === 0 ? '' : `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join('')}`
}

function table<T>(prefix: string, rows: readonly Row<T>[], columns: readonly Column<T>[]): string {
  const render = ([name, help, read]: Column<T>): string =>
    family(
      `${prefix}_${name}`,
      help,
      rows.map(([labels, source]) => [labels, read(source)]),
    )
  return columns.map(render).join('')
}

const cpu: Column<Usage> = [
  'cpu_usage_seconds_total',
  'CPU time consumed.',
  (usage) => usage.cpuNanoseconds / 1e9,
]
const workingSet: Column<Usage> = [
  'memory_working_set_bytes',
  'Working set.',
  (usage) => usage.workingSetBytes,
]
const startTime: Column<ContainerUsage> = [
  'start_time_seconds',
  'Start time.',
  ({ startedAtMs }) => startedAtMs / 1000,
]

const cadvisorColumns: readonly Column<Usage>[] = [
  workingSet,
  ['memory_usage_bytes', 'Memory usage, including the page cache.', (usage) => usage.memoryBytes],
  ['memory_rss', 'Anonymous memory in bytes.', (usage) => usage.rssBytes],
  ['memory_cache', 'Page cache in bytes.', (usage) => usage.cacheBytes],
  ['memory_swap', 'Swap usage in bytes.', (usage) => usage.swapBytes],
  ['oom_events_total', 'Processes killed for lack of memory.', (usage) => usage.oomKills],
  ['cpu_cfs_periods_total', 'Elapsed CFS periods.', ({ cfs }) => cfs?.periods],
  ['cpu_cfs_throttled_periods_total', 'Throttled CFS periods.', ({ cfs }) => cfs?.throttledPeriods],
  ['cpu_cfs_throttled_seconds_total', 'Time throttled.', ({ cfs }) => cfs && cfs.throttledNanoseconds / 1e9],
  ...pressureResources.flatMap((resource): Column<Usage>[] => [
    [
      `pressure_${resource}_waiting_seconds_total`,
      `Time in which some tasks waited for ${resource}.`,
      ({ pressure }) => pressure?.[resource] && pressure[resource].some.total / 1e6,
    ],
    [
      `pressure_${resource}_stalled_seconds_total`,
      `Time in which all tasks waited for ${resource}.`,
      ({ pressure }) => pressure?.[resource] && pressure[resource].full.total / 1e6,
    ],
  ]),
  ['last_seen', 'Time of the last sample.', ({ atMs }) => atMs / 1000],
]

/** `/metrics/resource`, which metrics-server scrapes. */
export function resourceMetrics(node: NodeUsage, pods: readonly PodUsage[]): string {
  const containers = pods.flatMap(({ pod, containers: own }) =>
    own.map(
      (container): Row<ContainerUsage> => [{ container: container.name, ...podLabels(pod) }, container],
    ),
  )
  const totals = pods
    .map(({ pod, containers: own }): Row<Usage> | undefined => {
      const total = totalUsageOf(own)
      return total ? [podLabels(pod), total] : undefined
    })
    .filter(isDefined)
  return [
    table('container', usagesOf(containers), [cpu, workingSet]),
    table('container', containers, [startTime]),
    table('node', [[{}, node.usage]], [cpu, workingSet]),
    table('pod', totals, [cpu, workingSet]),
    family('resource_scrape_error', '1 if the container metrics could not be read.', [[{}, 0]]),
  ].join('')
}

/** The `container_*` families of `/metrics/cadvisor`. */
export function cadvisorMetrics(node: NodeUsage, pods: readonly PodUsage[]): string {
  const containers = pods.flatMap(({ pod, containers: own }) =>
    own.map((container): Row<ContainerUsage> => {
      const { name, id, image } = container
      return [{ container: name, id: `/${id}`, image, name: id, ...podLabels(pod) }, container]
    }),
  )
  const usages = usagesOf(containers)
  const groups = [
    [{ container: '', id: '/' }, node.usage] as const,
    ...pods
      .map(({ pod, containers: own }): Row<Usage> | undefined => {
        const total = totalUsageOf(own)
        return total ? [{ container: '', id: `/${podGroupPath(pod)}`, ...podLabels(pod) }, total] : undefined
      })
      .filter(isDefined),
    ...usages,
  ]
  const disks = usages.flatMap(([labels, { blockDevices = [] }]) =>
    blockDevices.map((disk) => [{ ...labels, device: disk.device }, disk] as const),
  )
  return [
    table(
      'container',
      groups.map(([labels, usage]): Row<Usage> => [{ ...labels, cpu: 'total' }, usage]),
      [cpu],
    ),
    table('container', groups, cadvisorColumns),
    table('container', containers, [startTime]),
    table('container_fs', disks, [
      ['reads_total', 'Completed reads.', (disk) => disk.reads],
      ['writes_total', 'Completed writes.', (disk) => disk.writes],
      ['reads_bytes_total', 'Bytes read.', (disk) => disk.readBytes],
      ['writes_bytes_total', 'Bytes written.', (disk) => disk.writeBytes],
    ]),
    networkMetrics(pods, 'receive'),
    networkMetrics(pods, 'transmit'),
  ].join('')
}

/** A pod's containers share their interfaces, so these are reported once per pod. */
function networkMetrics(pods: readonly PodUsage[], direction: 'receive' | 'transmit'): string {
  const rows = pods.flatMap(({ pod, containers: [first] }) => {
    const labels = { container: '', id: `/${podGroupPath(pod)}`, ...podLabels(pod) }
    return (first?.usage.interfaces ?? []).map(
      (link) => [{ ...labels, interface: link.name }, link[direction]] as const,
    )
  })
  return table(`container_network_${direction}`, rows, [
    ['bytes_total', `Bytes (${direction}).`, ({ bytes }) => bytes],
    ['packets_total', `Packets (${direction}).`, ({ packets }) => packets],
    ['packets_dropped_total', `Dropped packets (${direction}).`, ({ dropped }) => dropped],
    ['errors_total', `Errors (${direction}).`, ({ errors }) => errors],
  ])
}

/** `kubelet_volume_stats_*`. A PVC that several pods mount is reported once. */
export function volumeMetrics(volumes: readonly VolumeUsage[]): string {
  const rows = new Map<string, Row<FilesystemStats>>()
  for (const {
    pvcRef: { namespace, name },
    ...stats
  } of volumes)
    rows.set(`${namespace}/${name}`, [{ namespace, persistentvolumeclaim: name }, stats])
  return table(
    'kubelet_volume_stats',
    [...rows.values()],
    [
      ['capacity_bytes', "Size of the volume's filesystem.", (stats) => stats.capacityBytes],
      ['available_bytes', 'Available bytes.', (stats) => stats.availableBytes],
      ['used_bytes', 'Used bytes.', (stats) => stats.usedBytes],
      ['inodes', 'Total inodes.', (stats) => stats.inodes],
      ['inodes_free', 'Free inodes.', (stats) => stats.inodesFree],
      ['inodes_used', 'Used inodes.', (stats) => stats.inodesUsed],
    ],
  )
}

function usagesOf(containers: readonly Row<ContainerUsage>[]): readonly Row<Usage>[] {
  return containers.map(([labels, { usage }]) => [labels, usage])
}

export function podLabels({ metadata }: KubeletPod): MetricLabels {
  return { namespace: metadata.namespace, pod: metadata.name }
}
