/**
 * Lists host devices: all of them for privileged containers, or those allocated to a container.
 * Source: containerd `oci.WithHostDevices`, which skips the devices that each container has its own copy of.
 */
import { accessSync, constants, lstatSync, readdirSync, realpathSync } from 'node:fs'
import type { ContainerDevice } from '../oci-runtime.ts'

/** An entry of OCI's `linux.devices`. */
export interface OciDevice {
  readonly path: string
  readonly type: 'b' | 'c'
  readonly major: number
  readonly minor: number
  readonly fileMode: number
  readonly uid: number
  readonly gid: number
  /** The devices cgroup permissions of an unprivileged container. */
  readonly access?: string
}

const ownOfContainers: ReadonlySet<string> = new Set([
  'pts',
  'shm',
  'fd',
  'mqueue',
  'console',
  'ptmx',
  '.udev',
])

/** Lists devices recursively, skipping any that disappear during the scan. */
export function hostDevices(directory: string): readonly OciDevice[] {
  return readdirSync(directory, { withFileTypes: true })
    .filter((entry) => !ownOfContainers.has(entry.name))
    .flatMap((entry) => {
      const path = `${directory}/${entry.name}`
      if (entry.isDirectory()) return canList(path) ? hostDevices(path) : []
      return entry.isCharacterDevice() || entry.isBlockDevice() ? deviceAt(path) : []
    })
}

/** A rootless kubelet cannot list directories such as /dev/vboxusb. */
function canList(directory: string): boolean {
  try {
    accessSync(directory, constants.R_OK | constants.X_OK)
    return true
  } catch {
    return false
  }
}

/** Maps the devices at a host path to their container paths. @throws Error if there are none */
export function grantedDevices({
  hostPath,
  containerPath,
  permissions,
}: ContainerDevice): readonly OciDevice[] {
  const real = realpathSync(hostPath)
  // Only directories under /dev are expanded, because a pod can create arbitrary device nodes in a volume.
  const found = real.startsWith('/dev/') && lstatSync(real).isDirectory() ? hostDevices(real) : deviceAt(real)
  if (found.length === 0) throw new Error(`${hostPath} is not a device`)
  return found.map((device) => ({
    ...device,
    path: `${containerPath}${device.path.slice(real.length)}`,
    access: permissions,
  }))
}

/** The device at a path, or none. */
export function deviceAt(path: string): readonly OciDevice[] {
  const stat = lstatSync(path, { throwIfNoEntry: false })
  if (stat === undefined || !(stat.isBlockDevice() || stat.isCharacterDevice())) return []
  const { rdev, mode, uid, gid } = stat
  return [
    { path, type: stat.isBlockDevice() ? 'b' : 'c', ...numbersOf(rdev), fileMode: mode & 0o777, uid, gid },
  ]
}

/** Decodes glibc's `dev_t`, which interleaves a 12-bit major and a 20-bit minor number. */
function numbersOf(device: number): { readonly major: number; readonly minor: number } {
  const packed = BigInt(device)
  const major = ((packed >> 8n) & 0xfffn) | ((packed >> 32n) & 0xfffff000n)
  const minor = (packed & 0xffn) | ((packed >> 12n) & 0xffffff00n)
  return { major: Number(major), minor: Number(minor) }
}
