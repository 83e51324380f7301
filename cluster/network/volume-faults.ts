/** The faults of volumes that have a disk of their own. Directories and hostPaths are never touched. */
import { FaultRefused } from '../../faults/refusal.ts'
import { readStoredVolumes, type StoredVolume } from '../../kubelet/volumes/volume-disks.ts'
import type { LoopDisk, LoopDiskHost } from '../../platform/loop-disk.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import type { FoundCluster } from '../directory/location.ts'

/** Selects the volumes that match every field that is set. */
export interface VolumeOwner {
  readonly node?: string | undefined
  readonly podUid?: string | undefined
  /** `NAMESPACE/NAME`. */
  readonly claim?: string | undefined
}

/** Calls must not overlap. Each can throw ProcessError and FilesError. */
export class VolumeFaults {
  readonly #host: LoopDiskHost
  readonly #found: FoundCluster

  /** `found.cluster` is read at each use. */
  constructor(host: LoopDiskHost, found: FoundCluster) {
    this.#host = host
    this.#found = found
  }

  /** @throws FaultRefused if a test could pass only because the volumes are directories */
  admit(kind: 'power-cut' | 'full-disk' | 'bit-flip', owner: VolumeOwner): void {
    if (this.#disksOf(owner).length > 0) return
    const createsDisks = this.#found.cluster.nodeSettings?.volumeType === 'disk'
    // The application may have its claims on other nodes.
    if (kind === 'power-cut' && createsDisks) return
    throw new FaultRefused(
      'E_USAGE',
      `cannot inject ${kind} into ${owner.node ?? owner.claim ?? 'the pod'}`,
      createsDisks
        ? 'it has no volume with a disk of its own; only a new ReadWriteOnce or ReadWriteOncePod claim gets one'
        : "it has no volume with a disk of its own; new claims get one with skedia up --volume-type disk, or volumeType: 'disk' in startCluster",
    )
  }

  /** The nodes' pods must be frozen or dead, or they would see I/O errors. Returns the evidence by node. */
  async cutPower(nodes: readonly string[]): Promise<ReadonlyMap<string, string>> {
    await Promise.all(nodes.flatMap((node) => this.#mountedDisksOf(node)).map((disk) => disk.cutPower()))
    const hasAnyDisk = this.#disksOf({}).length > 0
    return new Map(nodes.map((node) => [node, describePowerCut(this.#volumesOf({ node }), hasAnyDisk)]))
  }

  /** Follows `cutPower`, once the node's pods and kubelet have exited. */
  async remount(node: string): Promise<void> {
    await Promise.all(this.#mountedDisksOf(node).map((disk) => disk.mount()))
  }

  /** Fills the disks of these owners, and frees all others. */
  async setFull(owners: readonly VolumeOwner[]): Promise<void> {
    const full = new Set(owners.flatMap((owner) => this.#disksOf(owner)).map(({ image }) => image))
    await Promise.all(this.#disksOf({}).map((disk) => disk.setFull(full.has(disk.image))))
  }

  /** Flips one bit on each disk. Returns the evidence, or undefined if no disk has any data. */
  async flipBit(owner: VolumeOwner): Promise<string | undefined> {
    const flips: string[] = []
    for (const volume of this.#volumesOf(owner)) {
      const flip = await volume.disk?.flipBit()
      if (flip) flips.push(`flipped a bit at offset ${flip.offset} of ${flip.file} in ${claimOf(volume)}`)
    }
    return flips.join('; ') || undefined
  }

  isUsedBy(owner: VolumeOwner, podUid: string): boolean {
    const images = this.#disksOf(owner).map(({ image }) => image)
    return this.#disksOf({ podUid }).some(({ image }) => images.includes(image))
  }

  #volumesOf({ node, podUid, claim }: VolumeOwner): readonly StoredVolume[] {
    const { cluster, dir } = this.#found
    return (cluster.network?.nodes ?? [])
      .filter((one) => node === undefined || one.node === node)
      .flatMap((one) => readStoredVolumes(this.#host, `${clusterPaths(dir).nodes}/${one.node}`, podUid))
      .filter((volume) => claim === undefined || claimOf(volume) === claim)
  }

  #disksOf(owner: VolumeOwner): readonly LoopDisk[] {
    return this.#volumesOf(owner).flatMap(({ disk }) => disk ?? [])
  }

  #mountedDisksOf(node: string): readonly LoopDisk[] {
    return this.#disksOf({ node }).filter(({ isMounted }) => isMounted)
  }
}

function describePowerCut(volumes: readonly StoredVolume[], hasAnyDisk: boolean): string {
  if (!hasAnyDisk) return 'syncing was not tested, because no claim has a disk of its own'
  const disks = volumes.filter(({ disk }) => disk).map(claimOf)
  const directories = volumes.filter(({ disk }) => !disk).map(claimOf)
  return [
    disks.length > 0 ? `dropped the unsynced data of ${disks.join(', ')}` : 'it has no disk',
    ...(directories.length > 0
      ? [`syncing was not tested for the directories ${directories.join(', ')}`]
      : []),
  ].join('; ')
}

/** A volume is named `<volume>_<namespace>_<claim>`. */
function claimOf({ name }: StoredVolume): string {
  return name.split('_').slice(-2).join('/')
}
