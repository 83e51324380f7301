/** Takes a backup of a running cluster. */
import { formatTime } from '../../platform/clock.ts'
import type { DiskFile } from '../../platform/disk.ts'
import type { Files } from '../../platform/files.ts'
import type { Platform } from '../../platform/platform.ts'
import { type ByteSource, fetchSnapshot } from '../../store/index.ts'
import { rootCredentialFiles } from '../pki/certificate-plan.ts'
import { CliError, describeError } from '../messages/cli-error.ts'
import { processesOfKind } from '../definition/cluster-file.ts'
import type { FoundCluster } from '../directory/location.ts'
import { withStoreMember } from '../operations/admin-clients.ts'
import { readBackup, writeBackup } from './backup-file.ts'

/** The file appears at `path` only after it has been read back and verified. @throws CliError E_BACKUP */
export async function takeBackup(platform: Platform, found: FoundCluster, path: string): Promise<void> {
  const { disk, files, crypto, clock } = platform
  const part = `${path}.${platform.processes.pid}.part`
  let snapshot: DiskFile | undefined
  let archive: DiskFile | undefined
  try {
    if (files.exists(path)) throw new Error('the file already exists')
    const createdAt = formatTime(clock.wallMs())
    archive = createPrivateFile(platform, part)
    snapshot = await saveSnapshot(platform, found, `${part}.db`)
    await writeBackup(crypto, archive, {
      createdAt,
      cluster: found.cluster,
      files: filesToBackUp(files, found),
      snapshot: sourceOf(snapshot),
    })
    await readBackup(platform, part)
    disk.rename(part, path)
    disk.syncDirectory(path.slice(0, path.lastIndexOf('/')) || '/')
  } catch (cause) {
    throw new CliError({
      code: 'E_BACKUP',
      message: `cannot write the backup ${path}`,
      found: describeError(cause),
      fixes: [{ command: 'skedia status' }],
      cause,
    })
  } finally {
    for (const file of [archive, snapshot]) {
      file?.close()
      if (file) files.remove(file.path)
    }
  }
}

/** Saves the store as an etcd snapshot. The caller closes the file. */
export async function saveSnapshot(platform: Platform, found: FoundCluster, path: string): Promise<DiskFile> {
  const file = createPrivateFile(platform, path)
  try {
    await withStoreMember(platform, found, (channel) =>
      fetchSnapshot(channel, { user: undefined, write: (bytes) => file.write(bytes, file.sizeBytes()) }),
    )
    return file
  } catch (error) {
    file.close()
    platform.files.remove(path)
    throw error
  }
}

export function sourceOf(file: DiskFile): ByteSource {
  return {
    path: file.path,
    sizeBytes: file.sizeBytes(),
    read: (position, length) => file.read(position, length),
  }
}

function createPrivateFile({ files, disk }: Platform, path: string): DiskFile {
  files.write(path, '', { mode: 0o600 })
  return disk.open(path)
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
