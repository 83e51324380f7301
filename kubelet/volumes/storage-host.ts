/**
 * The host interface for persistent volumes: local-path directories and disks, block devices, and fsGroup.
 */

export interface DeviceMount {
  readonly path: string
  readonly fsType: string
  readonly options: readonly string[]
}

/** The directory of a local-path volume is missing, or out of date. */
export class LostVolumeError extends Error {}

export interface StorageHost {
  /** Creates a world-writable volume directory if it does not exist, and returns its host path. */
  createVolumeDirectory(name: string): Promise<string>
  /**
   * Creates a volume's loop disk if there is none, and returns the path of its image. Undefined if this node
   * creates no disks, or the volume is a directory already.
   */
  createVolumeDisk?(name: string, sizeBytes: number): Promise<string | undefined>
  /**
   * Where a volume's files are now, given its path when it was created. Mounts it if it is a disk.
   * @throws LostVolumeError
   */
  locateVolume(originalPath: string): Promise<string>
  /** Deletes a volume's directory or disk. Idempotent. @throws Error if the path is not a volume's */
  removeVolume(path: string): Promise<void>
  /**
   * Mounts the file system of a block device as a volume of the pod, and returns its host path. A blank
   * device is formatted first. Returns undefined if the path is not a block device.
   */
  mountDevice?(podUid: string, volume: string, device: DeviceMount): Promise<string | undefined>
  /** Grows a mounted file system to the size of its device. */
  growFilesystem?(device: string, path: string): Promise<void>
  /** Applies fsGroup recursively: group ownership, group write access, and setgid on directories. */
  applyFsGroup(path: string, group: number): Promise<void>
  /** Whether fsGroup is already applied to the volume's root. */
  hasFsGroup(path: string, group: number): boolean
  /** Records `path` as a volume of the pod, so that `VolumeHost.find` returns it even after a restart. */
  remember(podUid: string, volume: string, path: string): void
}
