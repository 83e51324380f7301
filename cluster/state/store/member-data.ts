/** The data directories of stopped members. Old data is moved aside, never deleted. */
import { formatTime, sleep } from '../../../lib/platform/clock.ts'
import type { DiskFile } from '../../../lib/platform/disk.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { RandomAccessFile, OfflineMember } from '../../../store/index.ts'
import { clusterPaths, storeTokenOf } from '../../definition/cluster-file.ts'
import type { FoundCluster } from '../directory/location.ts'
import type { ClusterPlatform } from '../../host/cluster-platform.ts'
import { initialMembersOf } from './store-members.ts'

interface DataLocation {
  readonly platform: Pick<Platform, 'clock' | 'disk' | 'files'>
  readonly dir: string
}

const chunkBytes = 1024 * 1024

/** `20260101T120000Z`: sorts by time, and is safe in file names. */
export function fileTimestamp(wallMs: number): string {
  return formatTime(wallMs).replace(/[-:]/g, '')
}

/** Names a directory for old data, inside `data/` so that it is on the same file system. */
export function newAsidePath({ platform, dir }: DataLocation): string {
  return unusedPath(platform, `${clusterPaths(dir).data}/old-${fileTimestamp(platform.clock.wallMs())}`)
}

/** Moves the data of those members that have any into `aside`, durably. */
export function setAside({ platform, dir }: DataLocation, names: readonly string[], aside: string): void {
  const { disk, files } = platform
  const { data } = clusterPaths(dir)
  for (const name of names.filter((one) => disk.exists(`${data}/${one}`))) {
    files.makeDirectory(aside, { mode: 0o700 })
    disk.rename(`${data}/${name}`, unusedPath(platform, `${aside}/${name}`))
  }
  if (disk.exists(aside)) disk.syncDirectory(aside)
  disk.syncDirectory(data)
}

/** Whether a member has written its identity, which comes before any vote or log entry. */
export function hasMemberData({ files }: Pick<Platform, 'files'>, dir: string, name: string): boolean {
  return files.exists(`${clusterPaths(dir).data}/${name}/identity`)
}

/** Copies a stopped member's data, for use without a network. The copy is not durable. */
export async function copyMember(
  platform: ClusterPlatform,
  { cluster, dir }: FoundCluster,
  { name, to, check }: { readonly name: string; readonly to: string; readonly check: () => void },
): Promise<OfflineMember> {
  const { disk, files, clock } = platform
  const copy = async (from: string, target: string): Promise<void> => {
    if (files.stat(from)?.type !== 'file') {
      files.makeDirectory(target, { mode: 0o700 })
      for (const entry of files.list(from)) await copy(`${from}/${entry}`, `${target}/${entry}`)
      return
    }
    files.write(target, '', { mode: 0o600 })
    const sizeBytes = files.stat(from)?.sizeBytes ?? 0
    for (let position = 0; position < sizeBytes; position += chunkBytes) {
      check()
      files.write(target, files.readBytes(from, { position, length: chunkBytes }), { append: true })
      await sleep(clock, 0)
    }
  }
  disk.removeTree(to)
  await copy(`${clusterPaths(dir).data}/${name}`, to)
  return offlineMemberAt(platform, cluster, { name, directory: to })
}

export function offlineMemberAt(
  platform: ClusterPlatform,
  cluster: FoundCluster['cluster'],
  { name, directory }: { readonly name: string; readonly directory: string },
): OfflineMember {
  return {
    name,
    dataDir: directory,
    backend: platform.backendAt(directory),
    initialClusterToken: storeTokenOf(cluster),
    initialCluster: initialMembersOf(cluster, name).map((member) => ({
      name: member.name,
      address: member.peer,
    })),
  }
}

/** Creates or empties a file that only its owner can read. The caller closes it. */
export function createPrivateFile({ files, disk }: Pick<Platform, 'files' | 'disk'>, path: string): DiskFile {
  files.write(path, '', { mode: 0o600 })
  return disk.open(path)
}

export function fileSource({ files }: Pick<Platform, 'files'>, path: string): RandomAccessFile {
  return {
    path,
    sizeBytes: files.stat(path)?.sizeBytes ?? 0,
    read: (position, length) => files.readBytes(path, { position, length }),
  }
}

function unusedPath({ disk }: Pick<Platform, 'disk'>, base: string): string {
  let path = base
  for (let suffix = 2; disk.exists(path); suffix += 1) path = `${base}-${suffix}`
  return path
}
