/**
 * The host interface for pod volumes: directories, tmpfs mounts and files. Their content is computed by
 * `volume-content.ts`. The fake host stores nothing.
 */
import type { Image } from '../images/image-service.ts'

/** A file of a volume, its path relative to the volume. */
export interface VolumeFile {
  readonly path: string
  readonly content: Uint8Array
  readonly mode: number
  /** The owner; root by default. */
  readonly uid?: number | undefined
}

export type FilesystemStats = Readonly<
  Record<'capacityBytes' | 'availableBytes' | 'usedBytes' | 'inodes' | 'inodesFree' | 'inodesUsed', number>
>

export interface VolumeHost {
  /** The usage of the filesystem that holds a volume; undefined if it is not mounted or is a block device. */
  filesystemStats?(podUid: string, volume: string): Promise<FilesystemStats | undefined>
  /** Creates an emptyDir if it does not exist, and returns its host path. */
  prepareDirectory(options: {
    readonly podUid: string
    readonly volume: string
    readonly medium: 'disk' | 'memory' | { readonly hugePageBytes: number }
    readonly sizeLimitBytes: number | undefined
    readonly fsGroup: number | undefined
  }): Promise<string>
  /**
   * Atomically replaces the volume's content with these files, and returns its host path. Secrets are stored
   * on tmpfs.
   */
  writeFiles(options: {
    readonly podUid: string
    readonly volume: string
    readonly files: readonly VolumeFile[]
    readonly fsGroup: number | undefined
    readonly isSecret: boolean
  }): Promise<string>
  /** The disk usage of each path in bytes or inodes, or 0 if it is missing. Walks every file. */
  measure(paths: readonly string[], unit?: 'bytes' | 'inodes'): Promise<readonly number[]>
  /** The host path of an existing volume. */
  find(podUid: string, volume: string): Promise<string | undefined>
  /** Checks or creates a path according to its HostPathType. @throws Error with a message for an event */
  checkHostPath(path: string, type: string): Promise<void>
  /**
   * Resolves a hostPath, usually to itself. Container logs and the directories of `own-state.ts` are per node
   * even though nodes share the machine. `inner` lists the log directories that are under the path.
   */
  viewOf(
    path: string,
    creates?: boolean,
  ): {
    readonly source: string
    readonly inner: readonly { readonly path: string; readonly source: string }[]
  }
  /**
   * Bind-mounts `subPath` of a volume and returns the mount point, which later changes to the volume cannot
   * redirect. A missing directory is created with the volume's mode.
   * @throws Error if the path escapes the volume
   */
  mountSubPath(options: {
    readonly podUid: string
    readonly container: string
    /** The index in the container's `volumeMounts`. */
    readonly index: number
    readonly volumePath: string
    readonly subPath: string
  }): Promise<string>
  /** Undefined if the file does not exist. @throws Error if the path escapes the volume */
  readFile(podUid: string, volume: string, path: string): string | undefined
  /** Mounts an image read-only, unless the volume exists already, and returns its host path. */
  mountImage(podUid: string, volume: string, image: Pick<Image, 'id' | 'layers'>): Promise<string>
  /** The ids of the images that are mounted as volumes. */
  mountedImages(): readonly string[]
  /**
   * Writes a per-pod file, such as /etc/hosts, and returns its host path. With `isOnce`, the name ends in a
   * dot and a sandbox's id: an existing file is kept, and those of other sandboxes are removed.
   */
  writePodFile(podUid: string, name: string, content: string, isOnce?: boolean): Promise<string>
  /** Unmounts and removes all of a pod's volumes. Idempotent. */
  removePod(podUid: string): Promise<void>
  /** Pods that have volumes here. */
  listPods(): Promise<readonly string[]>
}
