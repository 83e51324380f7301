/**
 * Control groups, versions 1 and 2, as far as the runtime does not do it: those above containers, whether the
 * kernel killed for memory, present use, and taking away what is empty.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import type { Files } from '../../../platform/files.ts'
import type { ContainerUse, GroupResources } from '../oci-runtime.ts'

const mountPoint = '/sys/fs/cgroup'

export interface Cgroups {
  readonly version: 1 | 2
  has(controller: string): boolean
  /** How often the kernel killed a process of the group for want of memory. */
  oomKills(path: string): number
  usage(path: string): ContainerUse | undefined
  /** Makes the group where it is missing and sets its weight and limits. */
  set(path: string, resources: GroupResources): void
  /** Moves a process into a group, made where it is missing. */
  join(path: string, pid: number): void
  /** Removes the group and all below it where they hold no process. Idempotent. */
  remove(path: string): void
}

/** Finds out which version is mounted. */
export function openCgroups(files: Files): Cgroups {
  const isV2 = files.exists(`${mountPoint}/cgroup.controllers`)
  const read = (controller: string, path: string, name: string): string | undefined => {
    const file = isV2 ? `${mountPoint}${path}/${name}` : `${mountPoint}/${controller}${path}/${name}`
    return files.exists(file) ? files.readText(file) : undefined
  }
  return {
    version: isV2 ? 2 : 1,
    has: (controller) =>
      (isV2 ? (read('', '', 'cgroup.controllers') ?? '').split(/\s/) : controllers()).includes(controller),
    oomKills: (path) =>
      field(read('memory', path, isV2 ? 'memory.events' : 'memory.oom_control'), 'oom_kill') ?? 0,
    usage: (path) => {
      const memory = read('memory', path, isV2 ? 'memory.current' : 'memory.usage_in_bytes')
      if (memory === undefined) return undefined
      const processes = Number(read('pids', path, 'pids.current') ?? 0)
      const cpu = isV2
        ? (field(read('', path, 'cpu.stat'), 'usage_usec') ?? 0) * 1000
        : Number(read('cpuacct', path, 'cpuacct.usage') ?? 0)
      const memoryBytes = Number(memory)
      const inactive = field(
        read('memory', path, 'memory.stat'),
        isV2 ? 'inactive_file' : 'total_inactive_file',
      )
      const workingSetBytes = Math.max(0, memoryBytes - (inactive ?? 0))
      return { memoryBytes, workingSetBytes, cpuNanoseconds: cpu, processes }
    },
    set: (path, resources) => {
      if (isV2) enableControllers(path)
      for (const { controller, name, value } of isV2 ? settingsV2(resources) : settingsV1(resources)) {
        const directory = isV2 ? `${mountPoint}${path}` : `${mountPoint}/${controller}${path}`
        mkdirSync(directory, { recursive: true })
        // A controller that this machine does not have has no file.
        if (existsSync(`${directory}/${name}`)) writeFileSync(`${directory}/${name}`, value)
      }
    },
    join: (path, pid) => {
      if (isV2) enableControllers(path)
      for (const root of isV2 ? [mountPoint] : controllers().map((name) => `${mountPoint}/${name}`)) {
        // cpuset takes nobody before it has been told of processors; who is not in there is not limited by
        // it.
        if (root.endsWith('/cpuset') || !existsSync(`${root}/cgroup.procs`)) continue
        mkdirSync(`${root}${path}`, { recursive: true })
        writeFileSync(`${root}${path}/cgroup.procs`, `${pid}`)
      }
    },
    remove: (path) => {
      const roots = isV2 ? [mountPoint] : controllers().map((name) => `${mountPoint}/${name}`)
      for (const root of roots) removeTree(`${root}${path}`)
    },
  }
}

interface Setting {
  readonly controller: string
  readonly name: string
  readonly value: string
}

/** Files of version 1. A limit of -1 is none. */
export function settingsV1(resources: GroupResources): readonly Setting[] {
  const { cpuShares, cpuPeriodUs, cpuQuotaUs, memoryLimitBytes, pidsLimit } = resources
  return [
    { controller: 'cpu', name: 'cpu.shares', value: `${cpuShares}` },
    { controller: 'cpu', name: 'cpu.cfs_period_us', value: `${cpuPeriodUs}` },
    { controller: 'cpu', name: 'cpu.cfs_quota_us', value: `${cpuQuotaUs ?? -1}` },
    { controller: 'memory', name: 'memory.limit_in_bytes', value: `${memoryLimitBytes ?? -1}` },
    { controller: 'pids', name: 'pids.max', value: `${pidsLimit ?? 'max'}` },
  ]
}

/** Files of version 2. Shares from 2 to 262144 become a weight from 1 to 10000, as runc does it. */
export function settingsV2(resources: GroupResources): readonly Setting[] {
  const { cpuShares, cpuPeriodUs, cpuQuotaUs, memoryLimitBytes, pidsLimit } = resources
  const weight = 1 + Math.floor(((cpuShares - 2) * 9999) / 262_142)
  return [
    { controller: '', name: 'cpu.weight', value: `${weight}` },
    { controller: '', name: 'cpu.max', value: `${cpuQuotaUs ?? 'max'} ${cpuPeriodUs}` },
    { controller: '', name: 'memory.max', value: `${memoryLimitBytes ?? 'max'}` },
    { controller: '', name: 'pids.max', value: `${pidsLimit ?? 'max'}` },
  ]
}

/** In version 2 a group has the controllers that each group above it hands down. */
function enableControllers(path: string): void {
  const steps = path.split('/').filter(Boolean)
  for (let depth = 0; depth < steps.length; depth += 1) {
    const parent = [mountPoint, ...steps.slice(0, depth)].join('/')
    mkdirSync(parent, { recursive: true })
    for (const name of readFileSync(`${parent}/cgroup.controllers`, 'utf8').trim().split(' ')) {
      try {
        if (name !== '') writeFileSync(`${parent}/cgroup.subtree_control`, `+${name}`)
      } catch {
        // One that cannot be handed down here (real-time tasks hold cpu back) leaves its settings without
        // effect.
      }
    }
  }
}

function controllers(): readonly string[] {
  return readdirSync(mountPoint, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map((entry) => entry.name)
}

/** Directories only: a cgroup's files cannot be removed and vanish with it. A busy group stays. */
function removeTree(directory: string): void {
  try {
    for (const entry of readdirSync(directory, { withFileTypes: true })) {
      if (entry.isDirectory()) removeTree(`${directory}/${entry.name}`)
    }
    rmdirSync(directory)
  } catch {
    // Gone already, or busy with a process that is just ending: whoever cleans next takes it.
  }
}

function field(text: string | undefined, name: string): number | undefined {
  const line = text?.split('\n').find((one) => one.startsWith(`${name} `))
  return line === undefined ? undefined : Number(line.slice(name.length + 1))
}
