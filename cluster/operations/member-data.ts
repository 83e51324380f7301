/** Replaces the data directories of stopped members. Old data is moved aside, never deleted. */
import type { Platform } from '../../platform/platform.ts'
import { type ByteSource, defaultBumpRevision, restoreSnapshot } from '../../store/index.ts'
import { fileTimestamp } from '../backup/schedule.ts'
import { type ClusterFile, clusterPaths } from '../definition/cluster-file.ts'
import { foundedMembership } from '../store/store-members.ts'

interface DataLocation {
  readonly platform: Platform
  readonly dir: string
}

/** Creates a directory for old data, inside `data/` so that it is on the same file system. */
export function makeAsideDirectory({ platform, dir }: DataLocation): string {
  const base = `${clusterPaths(dir).data}/old-${fileTimestamp(platform.clock.wallMs())}`
  let path = base
  for (let suffix = 2; platform.files.exists(path); suffix += 1) path = `${base}-${suffix}`
  platform.files.makeDirectory(path, { mode: 0o700 })
  return path
}

/** Returns where the data went; undefined if these members had none. */
export function setAside(
  location: DataLocation,
  names: readonly string[],
  directory?: string,
): string | undefined {
  const { disk } = location.platform
  const { data } = clusterPaths(location.dir)
  const present = names.filter((name) => disk.exists(`${data}/${name}`))
  if (present.length === 0) return undefined
  const aside = directory ?? makeAsideDirectory(location)
  for (const name of present) disk.rename(`${data}/${name}`, `${aside}/${name}`)
  disk.syncDirectory(data)
  return aside
}

/**
 * Restores a snapshot for each of the cluster's members, and only then swaps the directories.
 * Returns where the old data went.
 */
export async function installSnapshot(
  location: DataLocation,
  cluster: ClusterFile,
  source: ByteSource,
  asideDirectory?: string,
): Promise<string | undefined> {
  const { platform } = location
  const { data } = clusterPaths(location.dir)
  const staging = `${data}/restoring`
  const memberNames = foundedMembership(cluster).founders
  platform.files.remove(staging)
  try {
    for (const name of memberNames)
      await restoreSnapshot(platform, {
        source,
        directory: `${staging}/${name}`,
        host: 'level',
        name,
        memberNames,
        clusterToken: cluster.token,
        bumpRevision: defaultBumpRevision,
        skipHashCheck: false,
      })
    const aside = setAside(
      location,
      platform.files.list(data).filter((name) => /^m\d+$/.test(name)),
      asideDirectory,
    )
    for (const name of memberNames) platform.disk.rename(`${staging}/${name}`, `${data}/${name}`)
    platform.disk.syncDirectory(data)
    return aside
  } finally {
    platform.files.remove(staging)
  }
}
