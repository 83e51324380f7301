/** Takes a backup of a running or stopped cluster. */
import { formatTime } from '../../../lib/platform/clock.ts'
import type { DiskFile } from '../../../lib/platform/disk.ts'
import type { Files } from '../../../lib/platform/files.ts'
import { fetchSnapshot } from '../../../store/index.ts'
import { clusterPaths, processesOfKind } from '../../definition/cluster-file.ts'
import type { FoundCluster } from '../directory/location.ts'
import type { ClusterPlatform } from '../../host/cluster-platform.ts'
import { CliError, describeError } from '../../../lib/component/cli-error.ts'
import { isDiskFull } from '../../host/messages/disk-errors.ts'
import { fullDiskFixes } from '../../../lib/component/disk-fixes.ts'
import { withStoreMember } from '../store/admin-clients.ts'
import { rootCredentialFiles } from '../pki/certificate-plan.ts'
import { createPrivateFile, fileSource } from '../store/member-data.ts'
import { readBackup, writeBackup } from './backup-file.ts'
import { snapshotStopped } from './stopped-store.ts'
import { archiveVolumes, volumeDirectories } from './volumes.ts'

interface BackupOptions {
  readonly isRunning: boolean
  readonly hasVolumes?: boolean | undefined
  /** Accepts a copy of volumes that kept changing. */
  readonly mayBeTorn?: boolean
}

/** Twice the free space that the store needs to accept writes. */
const reserveBytes = 128 * 1024 * 1024

/**
 * The file appears at `path` only after it has been read back and verified.
 * @returns a warning if the backup may lack data @throws CliError E_BACKUP
 */
export async function takeBackup(
  platform: ClusterPlatform,
  found: FoundCluster,
  path: string,
  { isRunning, hasVolumes, mayBeTorn = false }: BackupOptions,
): Promise<string | undefined> {
  const { disk, files, clock } = platform
  const part = `${path}.${platform.processes.pid}.part`
  const directory = path.slice(0, path.lastIndexOf('/')) || '/'
  const opened: DiskFile[] = []
  const create = (name: string): DiskFile => {
    const file = createPrivateFile(platform, name)
    opened.push(file)
    return isRunning ? withStoreReserve(platform, clusterPaths(found.dir).data, file) : file
  }
  try {
    if (files.exists(path)) throw new Error('the file already exists')
    const createdAt = formatTime(clock.wallMs())
    const archive = create(part)
    const snapshot = create(`${part}.db`)
    const write = (bytes: Uint8Array) => snapshot.write(bytes, snapshot.sizeBytes())
    let caveat: string | undefined
    if (isRunning || found.cluster.etcd)
      await withStoreMember(platform, found, ({ channel }) =>
        fetchSnapshot(channel, { user: undefined, write }),
      )
    else caveat = await snapshotStopped(platform, found, { scratch: `${part}.copy`, write })
    await writeBackup(platform, archive, {
      createdAt,
      cluster: found.cluster,
      files: filesToBackUp(files, found),
      snapshot: fileSource(platform, snapshot.path),
      volumes: hasVolumes ? await archiveVolumes(platform, found, { prefix: part, mayBeTorn }) : undefined,
    })
    await readBackup(platform, part)
    disk.rename(part, path)
    disk.syncDirectory(directory)
    return caveat
  } catch (cause) {
    throw new CliError({
      code: 'E_BACKUP',
      message: `cannot write the backup ${path}`,
      found: describeError(cause),
      fixes: isDiskFull(cause) ? fullDiskFixes(directory) : [{ command: 'skedia status' }],
      cause,
    })
  } finally {
    for (const file of opened) {
      file.close()
      files.remove(file.path)
    }
    if (hasVolumes) for (const node of volumeDirectories(found).keys()) files.remove(`${part}.${node}.tar`)
  }
}

/**
 * Wraps `file` so that, if it is on the store's file system, its writes fail before they take the space that
 * the store needs.
 */
function withStoreReserve(platform: ClusterPlatform, data: string, file: DiskFile): DiskFile {
  if (platform.spaceAt(file.path)?.device !== platform.spaceAt(data)?.device) return file
  return {
    ...file,
    write: (bytes, position) => {
      if ((platform.spaceAt(data)?.freeBytes ?? Number.POSITIVE_INFINITY) - bytes.length < reserveBytes)
        throw new CliError({
          code: 'E_DISK_FULL',
          // A supervisor of release 0.8.0 that runs this command looks for the system's error code in the
          // message.
          message: `it would leave the store less than ${reserveBytes / 2 ** 20} MiB (ENOSPC)`,
        })
      file.write(bytes, position)
    },
  }
}

/** Leaf certificates are omitted, because a restore reissues them. */
function filesToBackUp(files: Files, { cluster, dir }: FoundCluster): ReadonlyMap<string, Uint8Array> {
  const manifests = processesOfKind(cluster, 'proxy')
    .map(({ node }) => `manifests/${node}`)
    .filter((directory) => files.exists(`${dir}/${directory}`))
    .flatMap((directory) => files.list(`${dir}/${directory}`).map((name) => `${directory}/${name}`))
    .filter((path) => files.stat(`${dir}/${path}`)?.type === 'file')
  // Release 0.1.0 had fewer CAs.
  const keys = rootCredentialFiles
    .map((name) => `pki/${name}`)
    .filter((path) => files.exists(`${dir}/${path}`))
  return new Map([...keys, ...manifests].map((path) => [path, files.readBytes(`${dir}/${path}`)]))
}
