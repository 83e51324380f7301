/** The faults of volumes that have a disk of their own. Directories and hostPaths are never touched. */
import { type FaultTarget, isMember, processesOf } from '../../lib/faults/active/fault-target.ts'
import { FaultRefused } from '../../lib/faults/refusal.ts'
import { readStoredVolumes, type StoredVolume } from '../../kubelet/volumes/volume-disks.ts'
import { defined } from '../../lib/platform/assert.ts'
import type { LoopDisk, LoopDiskHost } from '../../lib/platform/host/loop-disk.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { processLayoutOf } from '../definition/machines.ts'
import type { FoundCluster } from '../state/directory/location.ts'

/** Each method can throw ProcessError and FilesError. */
export class VolumeFaults {
  readonly #host: LoopDiskHost
  readonly #found: FoundCluster

  /** `found.cluster` is read at each use. */
  constructor(host: LoopDiskHost, found: FoundCluster) {
    this.#host = host
    this.#found = found
  }

  /**
   * @throws FaultRefused if the owner has no disk, because the fault would have no effect and a test could
   * pass by mistake
   */
  admit(kind: 'power-cut' | 'full-disk' | 'bit-flip', owner: FaultTarget): void {
    if (this.hasDisk(owner)) return
    const createsDisks = this.#found.cluster.nodeSettings?.volumeType === 'disk'
    // A node without disks is not an error here, because the application may have its claims on other nodes.
    if (kind === 'power-cut' && createsDisks) return
    throw new FaultRefused(
      'E_USAGE',
      `cannot inject ${kind} into ${owner.name}`,
      createsDisks
        ? 'it has no volume with a disk of its own; only a new ReadWriteOnce or ReadWriteOncePod claim gets one'
        : "it has no volume with a disk of its own; new claims get one with skedia up --volume-type disk, or volumeType: 'disk' in startCluster",
    )
  }

  hasDisk(owner: FaultTarget): boolean {
    return this.#disksOf(owner).length > 0
  }

  /**
   * The volume of a claim. Undefined if there is none, or if several were created for claims of this name, as
   * with `reclaimPolicy: Retain`.
   */
  soleVolumeOf(claim: FaultTarget): string | undefined {
    const [first, second] = this.#volumesOf().filter((one) => `pvc/${claimOf(one)}` === claim.name)
    return second ? undefined : first?.name.split('_')[0]
  }

  /** Describes which volumes the fault affects, and which data it spares although a real fault would not. */
  evidenceOf(kind: 'power-cut' | 'full-disk', owner: FaultTarget): string {
    const disks = this.#volumesOf(owner)
      .filter((one) => one.disk)
      .map((one) => claimOf(one))
    const done = kind === 'power-cut' ? 'dropped the unsynced data of' : 'filled the disk of'
    const parts = [disks.length > 0 ? `${done} ${disks.join(', ')}` : 'no claim has a disk on it']
    // Name the directories of all nodes, because a pod can share the directory of any node.
    const directories = this.#volumesOf()
      .filter((one) => !one.disk)
      .map((one) => claimOf(one))
    if (kind === 'power-cut' && directories.length > 0)
      parts.push(`syncing was not tested for the directories ${directories.join(', ')}`)
    const member = processesOf(processLayoutOf(this.#found.cluster), owner).find(isMember)
    if (member) parts.push(`the files of the store member ${member} were not affected`)
    return parts.join('; ')
  }

  /** The node's pods must be frozen or dead, or they would see I/O errors. */
  async cutPower(node: FaultTarget): Promise<void> {
    await Promise.all(this.#mountedDisksOf(node).map((disk) => disk.cutPower()))
  }

  /** Follows `cutPower`, once the node's pods and kubelet have exited. Returns the errors of failed disks. */
  async remount(node: FaultTarget): Promise<readonly unknown[]> {
    const results = await Promise.allSettled(this.#mountedDisksOf(node).map((disk) => disk.mount()))
    return results.filter((result) => result.status === 'rejected').map((result) => result.reason)
  }

  /** Fills the disks of these owners, and frees all others. */
  async setFull(owners: readonly FaultTarget[]): Promise<void> {
    const full = new Set(owners.flatMap((owner) => this.#disksOf(owner)).map(({ image }) => image))
    await Promise.all(this.#disksOf().map((disk) => disk.setFull(full.has(disk.image))))
  }

  /** Whether a disk of this owner has no free block. */
  async isFull(owner: FaultTarget): Promise<boolean> {
    return (await Promise.all(this.#mountedDisksOf(owner).map((disk) => disk.isFull()))).includes(true)
  }

  /** Flips one bit on each disk. Returns the evidence, or undefined if no disk has any data. */
  async flipBit(owner: FaultTarget): Promise<string | undefined> {
    const flips: string[] = []
    for (const volume of this.#volumesOf(owner)) {
      const flip = await volume.disk?.flipBit()
      if (flip) flips.push(`flipped a bit at offset ${flip.offset} of ${flip.file} in ${claimOf(volume)}`)
    }
    return flips.join('; ') || undefined
  }

  isUsedBy(owner: FaultTarget, uid: string): boolean {
    const images = this.#disksOf(owner).map(({ image }) => image)
    return this.#disksOf({ kind: 'pod', name: uid, uid }).some(({ image }) => images.includes(image))
  }

  /** The volumes of `owner`, or else those of the whole cluster. */
  #volumesOf(owner?: FaultTarget): readonly StoredVolume[] {
    const { cluster, dir } = this.#found
    const nodes = owner && 'node' in owner ? [owner] : (cluster.network?.nodes ?? [])
    const podUid = owner?.kind === 'pod' ? defined(owner.uid, `the UID of ${owner.name}`) : undefined
    return nodes
      .flatMap(({ node }) => readStoredVolumes(this.#host, `${clusterPaths(dir).nodes}/${node}`, podUid))
      .filter(({ name }) => owner?.kind !== 'volume' || name.split('_')[0] === owner.uid)
  }

  #disksOf(owner?: FaultTarget): readonly LoopDisk[] {
    return this.#volumesOf(owner)
      .map(({ disk }) => disk)
      .filter(isDefined)
  }

  #mountedDisksOf(node: FaultTarget): readonly LoopDisk[] {
    return this.#disksOf(node).filter(({ isMounted }) => isMounted)
  }
}

/** A volume is named `<volume>_<namespace>_<claim>`. */
function claimOf({ name }: StoredVolume): string {
  return name.split('_').slice(-2).join('/')
}
