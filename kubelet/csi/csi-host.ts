/**
 * The part of CSI that touches the machine: drivers' sockets, and what was mounted for whom, which outlives
 * kubelets.
 */

/** A volume that a driver was asked to mount for a pod. Noted before it is asked. */
export interface Publication {
  readonly podUid: string
  /** The volume's name in the pod. */
  readonly volume: string
  readonly driver: string
  readonly volumeHandle: string
  /** Host paths: where the pod finds it, and where the driver holds it for all pods; '' where it does not. */
  readonly target: string
  readonly staging: string
  /** It is attached to the node as long as it is mounted. */
  readonly isAttached: boolean
}

export interface CsiHost {
  /** The node's own directory, which drivers in pods see as /var/lib/kubelet. */
  readonly rootDir: string
  /** Paths of the sockets by which drivers register. */
  sockets(): readonly string[]
  /** Calls `onChange` when a socket has come or gone. */
  watchSockets(onChange: () => void): { close(): void }
  makeDirectory(path: string): void
  /** Removes an empty directory; one that is still mounted, or not empty, stays. */
  removeDirectory(path: string): Promise<void>
  publications(): readonly Publication[]
  save(publication: Publication): void
  forget(publication: Publication): void
}
