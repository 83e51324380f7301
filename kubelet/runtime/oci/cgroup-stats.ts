/** Parses the accounting files of a cgroup, v1 or v2. The values are defined as in cAdvisor. */
import type { Files } from '../../../lib/platform/files.ts'
import { pressureOf } from '../../stats/pressure.ts'
import type { BlockDeviceStats, ContainerStats } from '../oci-runtime.ts'

/** Returns a file of the cgroup, or undefined if it does not exist. cgroup v2 ignores `controller`. */
type ReadFile = (controller: string, name: string) => string | undefined

export function cgroupStats(version: 1 | 2, read: ReadFile): ContainerStats | undefined {
  const isV2 = version === 2
  const usage = read('memory', isV2 ? 'memory.current' : 'memory.usage_in_bytes')
  if (usage === undefined) return undefined
  const memoryStat = read('memory', 'memory.stat')
  const cpuStat = read('cpu', 'cpu.stat')
  const memory = (v1: string, v2 = v1): number => counterOf(memoryStat, isV2 ? v2 : `total_${v1}`)
  const cpu = (name: string): number => counterOf(cpuStat, name)
  return {
    memoryBytes: Number(usage),
    workingSetBytes: Math.max(0, Number(usage) - memory('inactive_file')),
    rssBytes: memory('rss', 'anon'),
    cacheBytes: memory('cache', 'file'),
    swapBytes: isV2 ? Number(read('memory', 'memory.swap.current') ?? 0) : memory('swap'),
    oomKills: oomKillsOf(version, read),
    pageFaults: memory('pgfault'),
    majorPageFaults: memory('pgmajfault'),
    cpuNanoseconds: isV2 ? cpu('usage_usec') * 1000 : Number(read('cpuacct', 'cpuacct.usage') ?? 0),
    cfs: {
      periods: cpu('nr_periods'),
      throttledPeriods: cpu('nr_throttled'),
      throttledNanoseconds: isV2 ? cpu('throttled_usec') * 1000 : cpu('throttled_time'),
    },
    processes: Number(read('pids', 'pids.current') ?? 0),
    blockDevices: isV2 ? blockDevicesV2(read) : blockDevicesV1(read),
    ...(isV2 ? { pressure: pressureOf((resource) => read(resource, `${resource}.pressure`)) } : {}),
  }
}

export function oomKillsOf(version: 1 | 2, read: ReadFile): number {
  return counterOf(read('memory', version === 2 ? 'memory.events' : 'memory.oom_control'), 'oom_kill')
}

/** The value of the line `<name> <value>`, or 0. */
function counterOf(text: string | undefined, name: string): number {
  return Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(text ?? '')?.[1] ?? 0)
}

function blockDevicesV1(read: ReadFile): readonly BlockDeviceStats[] {
  const bytes = read('blkio', 'blkio.throttle.io_service_bytes') ?? ''
  const operations = read('blkio', 'blkio.throttle.io_serviced')
  return Array.from(bytes.matchAll(/^(\d+:\d+) Total /gm), ([, device = '']) => ({
    device,
    reads: counterOf(operations, `${device} Read`),
    writes: counterOf(operations, `${device} Write`),
    readBytes: counterOf(bytes, `${device} Read`),
    writeBytes: counterOf(bytes, `${device} Write`),
  }))
}

function blockDevicesV2(read: ReadFile): readonly BlockDeviceStats[] {
  const lines = (read('io', 'io.stat') ?? '').matchAll(
    /(\d+:\d+) rbytes=(\d+) wbytes=(\d+) rios=(\d+) wios=(\d+)/g,
  )
  return Array.from(lines, ([, device = '', ...counters]) => {
    const [readBytes = 0, writeBytes = 0, reads = 0, writes = 0] = counters.map(Number)
    return { device, reads, writes, readBytes, writeBytes }
  })
}

/** Replaces device numbers with names, which dashboards filter on. */
export function withDeviceNames(
  files: Files,
  disks: readonly BlockDeviceStats[],
): readonly BlockDeviceStats[] {
  return disks.map((disk) => {
    const link = `/sys/dev/block/${disk.device}`
    return files.exists(link) ? { ...disk, device: `/dev/${files.readLink(link).split('/').at(-1)}` } : disk
  })
}
