/** The part of claims that touches the machine: folders that outlive pods, and who may write to them. */

export interface StorageHost {
  /**
   * A folder of this name below the node's own directory, writable by all; made when missing. Gives its host
   * path.
   */
  makeFolder(name: string): Promise<string>
  /** Removes such a folder with all in it. Idempotent. @throws Error when the path is none of them */
  removeFolder(path: string): Promise<void>
  /**
   * Gives all of a volume to a group, which may then write it; what is made there later belongs to it too.
   */
  giveToGroup(path: string, group: number): Promise<void>
  /** Whether the volume's root belongs to the group already. */
  belongsToGroup(path: string, group: number): boolean
  /** Makes `path` known as a volume of the pod: `VolumeHost.find` gives it, also after a restart. */
  remember(podUid: string, volume: string, path: string): void
}
