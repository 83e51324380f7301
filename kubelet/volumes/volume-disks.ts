/**
 * Local-path volumes that have a disk of their own. For them, `<rootDir>/volumes/<name>` is an image instead
 * of a directory, so it is moved and backed up with the other volumes. It is mounted at
 * `<rootDir>/disks/<name>` when a pod first needs it. These functions need no running kubelet.
 */
import type { Files } from '../../lib/platform/files.ts'
import { LoopDisk, type LoopDiskHost, unfinishedSuffix } from '../../lib/platform/host/loop-disk.ts'
import { mountPointsUnder, unmountUnder } from '../../lib/platform/host/mounts.ts'

export interface StoredVolume {
  readonly name: string
  /** Undefined for a directory. */
  readonly disk: LoopDisk | undefined
}

/** The disk need not exist yet. */
export function volumeDisk(host: LoopDiskHost, rootDir: string, name: string): LoopDisk {
  return new LoopDisk(host, { image: `${rootDir}/volumes/${name}`, mountPoint: `${rootDir}/disks/${name}` })
}

/** The local-path volumes of a node, or only those that one of its pods has mounted. */
export function readStoredVolumes(
  host: LoopDiskHost,
  rootDir: string,
  podUid?: string,
): readonly StoredVolume[] {
  const { files } = host
  const used = podUid === undefined ? undefined : claimPathsOf(files, `${rootDir}/pods/${podUid}/volumes`)
  return namesIn(files, `${rootDir}/volumes`)
    .filter((name) => !name.endsWith(unfinishedSuffix))
    .filter((name) => used?.some((path) => path.split('/').includes(name)) ?? true)
    .map((name) => {
      const disk = volumeDisk(host, rootDir, name)
      return { name, disk: files.stat(disk.image)?.type === 'file' ? disk : undefined }
    })
}

/** Writes the cached data of a node's disks to their images. @throws ProcessError */
export async function syncVolumeDisks(host: LoopDiskHost, rootDir: string): Promise<void> {
  for (const name of namesIn(host.files, `${rootDir}/disks`)) await volumeDisk(host, rootDir, name).sync()
}

/** A loop device is released once no container uses it. @throws Error */
export async function unmountVolumeDisks(host: LoopDiskHost, rootDir: string): Promise<void> {
  const { files } = host
  if (mountPointsUnder(files, `${rootDir}/disks`).length === 0) return
  await syncVolumeDisks(host, rootDir)
  // A subPath is another mount of its disk. It is made again at each start of its container.
  for (const uid of namesIn(files, `${rootDir}/pods`))
    if (readStoredVolumes(host, rootDir, uid).some(({ disk }) => disk))
      await unmountUnder(host, `${rootDir}/pods/${uid}/subpaths`)
  for (const name of namesIn(files, `${rootDir}/disks`)) await volumeDisk(host, rootDir, name).unmount()
}

/** Returns the host paths of the volumes that `StorageHost.remember` has recorded in `directory`. */
function claimPathsOf(files: Files, directory: string): readonly string[] {
  return namesIn(files, directory)
    .map((name) => `${directory}/${name}`)
    .filter((path) => files.stat(path)?.type === 'symlink')
    .map((path) => files.readLink(path))
}

function namesIn(files: Files, directory: string): readonly string[] {
  return files.exists(directory) ? files.list(directory) : []
}
