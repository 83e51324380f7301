/**
 * User namespaces for pods with `hostUsers: false` (KEP-127).
 *
 * Files keep their owners on disk, and idmapped mounts shift them into the pod's range of host IDs. runc 1.1
 * cannot make such mounts, and the container's root could not reach the kubelet's directory. So a launcher
 * makes them, in a mount namespace of its own, and then executes `runc create`. They end with the container.
 */
import type { Files } from '../../../lib/platform/files.ts'
import type { Processes } from '../../../lib/platform/processes.ts'
import { isInUserNamespace } from '../../../lib/platform/host/user-namespace.ts'
import type { ContainerSpec, PodUserNamespace } from '../oci-runtime.ts'
import launcher from './launcher.pl' with { type: 'text' }
import { withLimitsOfUserNamespace } from './rootless.ts'
import creator from './user-namespace.pl' with { type: 'text' }

export const idsPerPod = 65_536

/** Above the ranges that useradd hands out, and below 2^31, which some programs treat as negative. */
const defaultRange = { first: 2 ** 30, count: 2 ** 30 }
/** Where a launcher makes its idmapped mounts. They are visible only in its own mount namespace. */
const stagingDirectory = '/run/skedia-userns'
const createTimeoutMs = 60_000
const unshareCalls: Readonly<Record<string, number>> = { amd64: 272, arm64: 97 }
const mountCalls: Readonly<Record<string, number>> = { amd64: 165, arm64: 40 }

/** Linux 6.3 added idmapped mounts of tmpfs, which holds Secrets. A rootless node has no IDs to spare. */
export function canMapUsers(files: Files): boolean {
  const read = (path: string): string => (files.exists(path) ? files.readText(path) : '')
  const [major = 0, minor = 0] = read('/proc/sys/kernel/osrelease').split(/\D/).map(Number)
  const isEnabled = Number(read('/proc/sys/user/max_user_namespaces')) > 0
  return (major > 6 || (major === 6 && minor >= 3)) && isEnabled && !isInUserNamespace(files)
}

/**
 * Returns the first host ID of a free range, from those of the user `kubelet` in `subuid` if it has any.
 * The search starts at a position derived from the sandbox, because several nodes can share a kernel.
 * @throws Error if every range is in use
 */
export function allocateHostId(subuid: string, sandboxId: string, used: readonly number[]): number {
  const [, start, length] = /^kubelet:(\d+):(\d+)$/m.exec(subuid) ?? []
  const { first, count } =
    start === undefined ? defaultRange : { first: Number(start), count: Number(length) }
  if (first < idsPerPod)
    throw new Error(`the kubelet's range in /etc/subuid must start at ${idsPerPod} or above`)
  const ranges = Math.floor(count / idsPerPod)
  const offset = Buffer.from(sandboxId).reduce((hash, byte) => (hash * 31 + byte) >>> 0, 0)
  for (let i = 0; i < ranges; i += 1) {
    const hostId = first + ((offset + i) % ranges) * idsPerPod
    if (!used.includes(hostId)) return hostId
  }
  throw new Error(
    `all ${ranges} ID ranges for user namespaces are in use; extend the kubelet's range in /etc/subuid`,
  )
}

/** Creates a user namespace, and network and IPC namespaces that it owns, and pins them to existing files. */
export async function createUserNamespace(
  processes: Processes,
  user: PodUserNamespace,
  { networkPath, ipcPath }: { readonly networkPath: string; readonly ipcPath: string },
): Promise<void> {
  const pins = ['user', user.path, 'net', networkPath, 'ipc', ipcPath]
  const args = ['-e', creator, `0 ${user.hostId} ${idsPerPod}`, ...pins]
  await processes.run({ command: 'perl', args, timeoutMs: createTimeoutMs })
}

/** The paths that `config.json` refers to. */
export interface MountedContainer {
  readonly spec: ContainerSpec
  readonly rootfs: string
  readonly terminationFile: string
}

/** Writes the bundle's `launcher.pl`, which the shim runs before the runtime. */
export function writeLauncher(
  { files, architecture }: { readonly files: Files; readonly architecture: string },
  { spec, terminationFile }: Omit<MountedContainer, 'rootfs'>,
  bundle: { readonly directory: string; readonly rootMountName: string; readonly user: PodUserNamespace },
): MountedContainer {
  const layers = [...new Set(spec.layers.toReversed())]
  const sources = [...layers]
  const stage = (source: string): string => `${stagingDirectory}/${sources.push(source) - 1}`
  const limited = withLimitsOfUserNamespace(files, spec)
  const mounts = limited.mounts.map((mount) =>
    mount.type === 'bind' ? { ...mount, source: stage(mount.source) } : mount,
  )
  const mapped = {
    spec: { ...limited, mounts },
    rootfs: `${stagingDirectory}/rootfs`,
    terminationFile: stage(terminationFile),
  }
  const { directory, rootMountName, user } = bundle
  const calls = [unshareCalls[architecture], mountCalls[architecture]]
  const plan = [
    ...calls,
    user.path,
    user.hostId,
    stagingDirectory,
    rootMountName,
    directory,
    layers.length,
    ...sources,
  ]
  // Hexadecimal needs no quoting.
  const words = plan.map((value) => Buffer.from(String(value)).toString('hex')).join(' ')
  files.write(`${directory}/launcher.plan`, words)
  files.write(`${directory}/launcher.pl`, launcher)
  return mapped
}
