/**
 * The part of volumes that touches the machine: directories, tmpfs mounts and files that containers
 * see. What goes into them is computed above, purely. The fake host keeps nothing.
 */

/** A file of a volume, its path relative to the volume. */
export interface VolumeFile {
  readonly path: string
  readonly content: Uint8Array
  readonly mode: number
  /** The owner; root by default. */
  readonly uid?: number | undefined
}

export interface VolumeHost {
  /** A directory of the pod for a volume; made when missing. Gives its host path. */
  prepareDirectory(options: {
    readonly podUid: string
    readonly volume: string
    readonly medium: 'disk' | 'memory' | { readonly hugePageBytes: number }
    readonly sizeLimitBytes: number | undefined
    readonly fsGroup: number | undefined
  }): Promise<string>
  /**
   * Makes the volume's content exactly these files, in one step as seen by a reader
   * (`..data` is swapped). Gives the host path. Secrets are kept in memory and never reach a disk.
   */
  writeFiles(options: {
    readonly podUid: string
    readonly volume: string
    readonly files: readonly VolumeFile[]
    readonly fsGroup: number | undefined
    readonly isSecret: boolean
  }): Promise<string>
  /** Bytes that all below each path take, in their order; 0 for what is not there. Looks at every file. */
  measure(paths: readonly string[]): Promise<readonly number[]>
  /** The host path of a volume that was made before, or undefined. */
  find(podUid: string, volume: string): Promise<string | undefined>
  /** Checks or makes a host path by Kubernetes' HostPathType. @throws Error fit for an event */
  checkHostPath(path: string, type: string): Promise<void>
  /**
   * What a pod of this node sees at a host path: usually the path itself. Some places belong to the node
   * (its containers' logs) although the machine is shared; `inner` are those below the path.
   */
  viewOf(path: string): {
    readonly source: string
    readonly inner: readonly { readonly path: string; readonly source: string }[]
  }
  /**
   * Gives a host path at which one container finds `subPath` of a volume, whatever others do to the volume
   * meanwhile. A directory that is missing is made with the volume's mode; never anything outside. @throws
   * Error
   */
  mountSubPath(options: {
    readonly podUid: string
    readonly container: string
    /** Tells the mounts of one container apart. */
    readonly index: number
    readonly volumePath: string
    readonly subPath: string
  }): Promise<string>
  /** A single file of the pod (its /etc/hosts, resolv.conf). Gives its host path. */
  writePodFile(podUid: string, name: string, content: string): Promise<string>
  /** Unmounts and removes all of the pod. Idempotent. */
  removePod(podUid: string): Promise<void>
  /** Pods that have volumes here. */
  listPods(): Promise<readonly string[]>
}
