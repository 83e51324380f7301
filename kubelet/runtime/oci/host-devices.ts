/**
 * The machine's devices: all for privileged containers, single ones for those that were given them.
 * Source: containerd `oci.WithHostDevices`, which leaves out what a container has of its own.
 */
import { lstatSync, readdirSync, realpathSync } from 'node:fs'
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
  /** What the devices controller allows, where the container is not privileged. */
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

/** All below a directory, `/dev`. One that vanishes meanwhile is left out. */
export function hostDevices(directory: string): readonly OciDevice[] {
  return readdirSync(directory, { withFileTypes: true })
    .filter((entry) => !ownOfContainers.has(entry.name))
    .flatMap((entry) => {
      const path = `${directory}/${entry.name}`
      if (entry.isDirectory()) return hostDevices(path)
      return entry.isCharacterDevice() || entry.isBlockDevice() ? deviceAt(path) : []
    })
}

/** The devices at a host path, as the container shall see them. @throws Error when there is none */
export function grantedDevices({
  hostPath,
  containerPath,
  permissions,
}: ContainerDevice): readonly OciDevice[] {
  const real = realpathSync(hostPath)
  // Only the machine's own directories count: in a volume, a pod may have made any device file.
  const found = real.startsWith('/dev/') && lstatSync(real).isDirectory() ? hostDevices(real) : deviceAt(real)
  if (found.length === 0) throw new Error(`${hostPath} is no device`)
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

/** As glibc packs them: 12 bits of major and 20 of minor, in four pieces. */
function numbersOf(device: number): { readonly major: number; readonly minor: number } {
  const packed = BigInt(device)
  const major = ((packed >> 8n) & 0xfffn) | ((packed >> 32n) & 0xfffff000n)
  const minor = (packed & 0xffn) | ((packed >> 12n) & 0xffffff00n)
  return { major: Number(major), minor: Number(minor) }
}
