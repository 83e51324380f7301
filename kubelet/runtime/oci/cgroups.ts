/**
 * The cgroup v1 and v2 operations that runc does not cover: pod and QoS cgroups, OOM counts, usage and
 * cleanup.
 */
import { existsSync, mkdirSync, readdirSync, rmdirSync, writeFileSync } from 'node:fs'
import type { Files } from '../../../lib/platform/files.ts'
import type { Log } from '../../../lib/platform/log.ts'
import { isInUserNamespace } from '../../../lib/platform/host/user-namespace.ts'
import type { ContainerStats, GroupResources } from '../oci-runtime.ts'
import { limitControllers } from './config-json.ts'
import { createControllerEnabler } from './cgroup-delegation.ts'
import { cgroupStats, oomKillsOf } from './cgroup-stats.ts'

const mountPoint = '/sys/fs/cgroup'

export interface Cgroups {
  readonly version: 1 | 2
  /** The `limitControllers` that cannot be used, typically because they are not delegated to this user. */
  readonly missing: readonly string[]
  has(controller: string): boolean
  /** The number of OOM kills in the cgroup. */
  oomKills(path: string): number
  usage(path: string): ContainerStats | undefined
  /** Sets the weight and limits, creating the cgroup if necessary. */
  set(path: string, resources: GroupResources): void
  /** Moves a process into the cgroup, creating it if necessary. */
  join(path: string, pid: number): void
  /** Removes the cgroup and its descendants, except those that still have processes. Idempotent. */
  remove(path: string): void
}

/** Detects which cgroup version is mounted. */
export function openCgroups(files: Files, log: Log): Cgroups {
  const enableControllers = createControllerEnabler(mountPoint, log)
  const isV2 = files.exists(`${mountPoint}/cgroup.controllers`)
  const version = isV2 ? 2 : 1
  if (isInUserNamespace(files) && files.stat(isV2 ? mountPoint : `${mountPoint}/memory`)?.uid !== 0)
    return withoutCgroups(version)
  const read = (controller: string, path: string, name: string): string | undefined => {
    const file = isV2 ? `${mountPoint}${path}/${name}` : `${mountPoint}/${controller}${path}/${name}`
    return files.exists(file) ? files.readText(file) : undefined
  }
  const has = (controller: string): boolean =>
    (isV2 ? (read('', '', 'cgroup.controllers') ?? '').split(/\s/) : controllers()).includes(controller)
  return {
    version,
    missing: isV2 ? limitControllers.filter((controller) => !has(controller)) : [],
    has,
    oomKills: (path) => oomKillsOf(version, (controller, name) => read(controller, path, name)),
    usage: (path) => cgroupStats(version, (controller, name) => read(controller, path, name)),
    set: (path, resources) => {
      if (isV2) enableControllers(path)
      for (const { controller, name, value } of isV2 ? settingsV2(resources) : settingsV1(resources)) {
        const directory = isV2 ? `${mountPoint}${path}` : `${mountPoint}/${controller}${path}`
        mkdirSync(directory, { recursive: true })
        // The file is absent if the controller is unavailable.
        if (existsSync(`${directory}/${name}`)) writeFileSync(`${directory}/${name}`, value)
      }
    },
    join: (path, pid) => {
      if (isV2) enableControllers(path)
      for (const root of isV2 ? [mountPoint] : controllers().map((name) => `${mountPoint}/${name}`)) {
        // A v1 cpuset rejects processes until its CPUs are configured, and no cpuset limit is needed here.
        if (root.endsWith('/cpuset') || !existsSync(`${root}/cgroup.procs`)) continue
        mkdirSync(`${root}${path}`, { recursive: true })
        writeFileSync(`${root}${path}/cgroup.procs`, `${pid}`)
      }
    },
    remove: (path) => {
      const roots = isV2 ? [mountPoint] : controllers().map((name) => `${mountPoint}/${name}`)
      for (const root of roots) removeGroup(`${root}${path}`)
    },
  }
}

/** For a rootless node without cgroup delegation: no limits and no statistics. */
function withoutCgroups(version: 1 | 2): Cgroups {
  const ignore = (): undefined => undefined
  return {
    version,
    missing: limitControllers,
    has: () => false,
    oomKills: () => 0,
    usage: ignore,
    set: ignore,
    join: ignore,
    remove: ignore,
  }
}

interface Setting {
  readonly controller: string
  readonly name: string
  readonly value: string
}

/** The cgroup v1 files. -1 means unlimited. */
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

/** The cgroup v2 files. Shares of 2–262144 map to a weight of 1–10000, as in runc. */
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

function controllers(): readonly string[] {
  return readdirSync(mountPoint, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map((entry) => entry.name)
}

/** Uses rmdir, because a cgroup's files cannot be unlinked. A busy cgroup is left in place. */
function removeGroup(directory: string): void {
  try {
    for (const entry of readdirSync(directory, { withFileTypes: true })) {
      if (entry.isDirectory()) removeGroup(`${directory}/${entry.name}`)
    }
    rmdirSync(directory)
  } catch {
    // Already removed, or a process is still exiting. A later cleanup removes it.
  }
}
