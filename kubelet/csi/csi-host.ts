/** The host interface for CSI: registration sockets, and mount records that survive kubelet restarts. */

/** A volume published to a pod. It is recorded before the driver is called. */
export interface Publication {
  readonly podUid: string
  /** The volume's name in the pod. */
  readonly volume: string
  readonly driver: string
  readonly volumeHandle: string
  /** The host paths for NodePublish and NodeStage. The staging path is '' if the driver does not stage. */
  readonly target: string
  readonly staging: string
  /** Whether the volume must stay attached to the node while it is mounted. */
  readonly isAttached: boolean
}

export interface CsiHost {
  /** The kubelet's root directory, which drivers in pods see as /var/lib/kubelet. */
  readonly rootDir: string
  /** The paths of the registration sockets. */
  sockets(): readonly string[]
  /** Calls `onChange` when a socket is created or removed. */
  watchSockets(onChange: () => void): { close(): void }
  makeDirectory(path: string): void
  /** Removes a directory, unless it is a mount point or not empty. */
  removeDirectory(path: string): Promise<void>
  publications(): readonly Publication[]
  save(publication: Publication): void
  forget(publication: Publication): void
}
