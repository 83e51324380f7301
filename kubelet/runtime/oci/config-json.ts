/**
 * Generates a container's `config.json` (OCI runtime-spec 1.0). Pure.
 *
 * Source: OCI runtime-spec config.md and config-linux.md; the defaults follow containerd's
 * `oci.WithDefaultSpec`.
 */
import type { ContainerMount, ContainerResources, ContainerSpec, ResolvedUser } from '../oci-runtime.ts'
import type { OciDevice } from './host-devices.ts'
import { idsPerPod } from './user-namespace.ts'

/** The inputs that depend on the host. */
export interface BundleFacts {
  /** Absolute path of the mounted root file system. */
  readonly rootfs: string
  /** Relative to the cgroup mount: `/skedia/n1/kubepods/pod…/…`. */
  readonly cgroupsPath: string
  readonly cgroupVersion: 1 | 2
  /** runc refuses a limit whose controller is unavailable. */
  readonly missingControllers: readonly string[]
  readonly user: ResolvedUser
  /** Host path of the termination message file. */
  readonly terminationFile: string
  /** True if the spec already mounts `/dev/shm`. */
  readonly hasSharedMemoryMount: boolean
  /** The bounding set of the container's processes. */
  readonly capabilities: readonly string[]
  /** In addition to the runtime's default devices. */
  readonly devices: readonly OciDevice[]
  readonly oomScoreAdj: number
  /** `linux.seccomp`; undefined: every system call is allowed. */
  readonly seccomp: object | undefined
}

export const limitControllers = ['cpu', 'memory', 'pids'] as const

export const maskedPaths = [
  '/proc/acpi',
  '/proc/asound',
  '/proc/interrupts',
  '/proc/kcore',
  '/proc/keys',
  '/proc/latency_stats',
  '/proc/sched_debug',
  '/proc/scsi',
  '/proc/timer_list',
  '/proc/timer_stats',
  '/sys/devices/virtual/powercap',
  '/sys/firmware',
] as const

export const readonlyPaths = [
  '/proc/bus',
  '/proc/fs',
  '/proc/irq',
  '/proc/sys',
  '/proc/sysrq-trigger',
] as const

/** The output is deterministic. */
export function configJson(spec: ContainerSpec, facts: BundleFacts): Readonly<Record<string, unknown>> {
  const { security } = spec
  // The last device at a path wins.
  const devices = new Map(facts.devices.map(({ access: _access, ...device }) => [device.path, device]))
  return {
    ociVersion: '1.0.2',
    process: processOf(spec, facts),
    root: { path: facts.rootfs, readonly: security.hasReadOnlyRoot },
    hostname: spec.hostname,
    mounts: mountsOf(spec, facts),
    annotations: spec.annotations,
    linux: {
      namespaces: namespacesOf(spec, facts),
      ...idMappingsOf(spec),
      ...(devices.size === 0 ? {} : { devices: [...devices.values()] }),
      ...(facts.missingControllers.length === limitControllers.length
        ? {}
        : { cgroupsPath: facts.cgroupsPath, resources: resourcesOf(spec, facts) }),
      rootfsPropagation: spec.mounts.some((mount) => mount.propagation === 'rshared') ? 'rshared' : 'rslave',
      ...(security.isPrivileged || security.isProcUnmasked ? {} : { maskedPaths, readonlyPaths }),
      ...(facts.seccomp === undefined ? {} : { seccomp: facts.seccomp }),
      ...(Object.keys(security.sysctls).length === 0 ? {} : { sysctl: security.sysctls }),
    },
  }
}

function processOf(spec: ContainerSpec, facts: BundleFacts): Readonly<Record<string, unknown>> {
  const { user, capabilities, oomScoreAdj } = facts
  const { appArmor } = spec.security
  return {
    terminal: spec.hasTty,
    user: { uid: user.uid, gid: user.gid, additionalGids: user.additionalGids },
    args: spec.arguments,
    env: spec.environment.map(({ name, value }) => `${name}=${value}`),
    cwd: spec.workingDirectory === '' ? '/' : spec.workingDirectory,
    // For a non-root user, execve(2) clears all but the program's file capabilities. Under no_new_privs, it
    // grants only those that were permitted before.
    capabilities: { bounding: capabilities, effective: capabilities, permitted: capabilities },
    noNewPrivileges: !spec.security.allowsPrivilegeEscalation,
    oomScoreAdj,
    ...(typeof appArmor === 'object' ? { apparmorProfile: appArmor.profile } : {}),
  }
}

function namespacesOf(
  spec: ContainerSpec,
  facts: BundleFacts,
): readonly { readonly type: string; readonly path?: string }[] {
  const { networkPath, ipcPath, pidPath, usesHostIpc, usesHostPid, user } = spec.namespaces
  return [
    ...(user === undefined ? [] : [{ type: 'user', path: user.path }]),
    { type: 'mount' },
    { type: 'uts' },
    ...(facts.cgroupVersion === 2 && !spec.security.isPrivileged ? [{ type: 'cgroup' }] : []),
    ...(usesHostPid ? [] : [pidPath === undefined ? { type: 'pid' } : { type: 'pid', path: pidPath }]),
    ...(usesHostIpc ? [] : [ipcPath === undefined ? { type: 'ipc' } : { type: 'ipc', path: ipcPath }]),
    ...(networkPath === undefined ? [] : [{ type: 'network', path: networkPath }]),
  ]
}

/** runc needs the mappings even for a namespace that exists. */
function idMappingsOf({ namespaces: { user } }: ContainerSpec): Readonly<Record<string, unknown>> {
  if (user === undefined) return {}
  const mappings = [{ containerID: 0, hostID: user.hostId, size: idsPerPod }]
  return { uidMappings: mappings, gidMappings: mappings }
}

interface OciMount {
  readonly destination: string
  readonly type: string
  readonly source: string
  readonly options: readonly string[]
}

function mountsOf(spec: ContainerSpec, facts: BundleFacts): readonly OciMount[] {
  const own = new Set(spec.mounts.map((mount) => mount.destination))
  const isWritable = spec.security.isPrivileged
  const access = isWritable ? 'rw' : 'ro'
  const system: OciMount[] = [
    { destination: '/proc', type: 'proc', source: 'proc', options: ['nosuid', 'noexec', 'nodev'] },
    {
      destination: '/dev',
      type: 'tmpfs',
      source: 'tmpfs',
      options: ['nosuid', 'strictatime', 'mode=755', 'size=65536k'],
    },
    {
      destination: '/dev/pts',
      type: 'devpts',
      source: 'devpts',
      options: ['nosuid', 'noexec', 'newinstance', 'ptmxmode=0666', 'mode=0620', 'gid=5'],
    },
    ...(facts.hasSharedMemoryMount
      ? []
      : [
          {
            destination: '/dev/shm',
            type: 'tmpfs',
            source: 'shm',
            options: ['nosuid', 'noexec', 'nodev', 'mode=1777', 'size=65536k'],
          },
        ]),
    { destination: '/dev/mqueue', type: 'mqueue', source: 'mqueue', options: ['nosuid', 'noexec', 'nodev'] },
    { destination: '/sys', type: 'sysfs', source: 'sysfs', options: ['nosuid', 'noexec', 'nodev', access] },
    {
      destination: '/sys/fs/cgroup',
      type: 'cgroup',
      source: 'cgroup',
      options: ['nosuid', 'noexec', 'nodev', 'relatime', access],
    },
  ]
  const last: OciMount[] = own.has(spec.terminationMessagePath)
    ? []
    : [
        {
          destination: spec.terminationMessagePath,
          type: 'bind',
          source: facts.terminationFile,
          options: ['rbind', 'rprivate', 'rw'],
        },
      ]
  const wanted = [...spec.mounts].sort((a, b) => depth(a) - depth(b))
  return [...system.filter((mount) => !own.has(mount.destination)), ...wanted.map(mountOf), ...last]
}

function depth(mount: ContainerMount): number {
  return mount.destination.split('/').length
}

function mountOf(mount: ContainerMount): OciMount {
  const access = mount.isReadOnly ? 'ro' : 'rw'
  if (mount.type === 'tmpfs') {
    return {
      destination: mount.destination,
      type: 'tmpfs',
      source: 'tmpfs',
      options: ['nosuid', 'nodev', 'mode=1777', access],
    }
  }
  const propagation = { private: 'rprivate', rslave: 'rslave', rshared: 'rshared' }[
    mount.propagation ?? 'private'
  ]
  return {
    destination: mount.destination,
    type: 'bind',
    source: mount.source,
    options: [
      'rbind',
      propagation,
      access,
      ...(mount.isRecursiveReadOnly ? ['rro'] : []),
      ...(mount.flags ?? []),
    ],
  }
}

function resourcesOf(
  spec: ContainerSpec,
  { devices, cgroupVersion, missingControllers }: BundleFacts,
): Readonly<Record<string, unknown>> {
  const { isPrivileged } = spec.security
  const granted = isPrivileged
    ? []
    : devices.map(({ type, major, minor, access }) => ({ allow: true, type, major, minor, access }))
  return {
    devices: [{ allow: isPrivileged, access: 'rwm' }, ...granted],
    ...(spec.hugePageLimits.length === 0 ? {} : { hugepageLimits: spec.hugePageLimits }),
    ...groupLimits(spec.resources, missingControllers),
    // An OOM kill takes down the whole container, so that it restarts (`singleProcessOOMKill: false`).
    ...(cgroupVersion === 2 && !missingControllers.includes('memory')
      ? { unified: { 'memory.oom.group': '1' } }
      : {}),
  }
}

/** The part of `linux.resources` that may change while the container runs. */
export function groupLimits(
  resources: ContainerResources,
  missingControllers: readonly string[],
): Readonly<Record<string, unknown>> {
  const { cpuShares, cpuQuotaUs, cpuPeriodUs, memoryLimitBytes, pidsLimit } = resources
  const limits = {
    cpu: {
      shares: cpuShares,
      ...(cpuQuotaUs === undefined ? {} : { quota: cpuQuotaUs, period: cpuPeriodUs }),
    },
    ...(memoryLimitBytes === undefined
      ? {}
      : { memory: { limit: memoryLimitBytes, swap: memoryLimitBytes } }),
    ...(pidsLimit === undefined ? {} : { pids: { limit: pidsLimit } }),
  }
  return Object.fromEntries(Object.entries(limits).filter(([name]) => !missingControllers.includes(name)))
}
