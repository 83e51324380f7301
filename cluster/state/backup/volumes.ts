/**
 * The data of local claims, as one tar archive for each node. The system's tar keeps owners, modes and links,
 * and for a rootless cluster runs in a user namespace, where the containers' files are readable.
 */
import { syncVolumeDisks } from '../../../kubelet/volumes/volume-disks.ts'
import { removalCommand } from '../../../lib/platform/host/mounts.ts'
import { treePath } from '../../../lib/platform/host/tree-path.ts'
import type { RandomAccessFile } from '../../../store/index.ts'
import { clusterPaths } from '../../definition/cluster-file.ts'
import type { FoundCluster } from '../directory/location.ts'
import type { ClusterPlatform } from '../../host/cluster-platform.ts'
import type { ToolCommand } from '../../host/network-tools.ts'
import { runInUserNamespace } from '../../host/user-namespace.ts'
import { fileSource } from '../store/member-data.ts'
import { checksumsOf } from './backup-file.ts'

const copiesMax = 5
const timeoutMs = 30 * 60_000

/** By node: the directory of its volumes, which may not exist yet. */
export function volumeDirectories({ cluster, dir }: FoundCluster): ReadonlyMap<string, string> {
  const { nodes } = clusterPaths(dir)
  return new Map(cluster.network?.nodes.map(({ node }) => [node, treePath(nodes, node, 'volumes')]))
}

/**
 * Writes `<prefix>.<node>.tar` for each node. Pods keep running, so the volumes are read until two copies in
 * a row are equal. Such a copy shows the state at one moment, like a disk after a power cut.
 * @throws Error
 */
export async function archiveVolumes(
  platform: ClusterPlatform,
  found: FoundCluster,
  { prefix, mayBeTorn }: { readonly prefix: string; readonly mayBeTorn: boolean },
): Promise<ReadonlyMap<string, RandomAccessFile>> {
  const archives = new Map<string, RandomAccessFile>()
  for (let count = 0, last: string | undefined; count < copiesMax; count += 1) {
    let isQuiet = true
    for (const [node, directory] of volumeDirectories(found)) {
      const path = `${prefix}.${node}.tar`
      platform.files.makeDirectory(directory)
      platform.files.write(path, '', { mode: 0o600 })
      await syncVolumeDisks(platform, `${clusterPaths(found.dir).nodes}/${node}`)
      // Exit code 1 means that a file has changed meanwhile.
      const code = await runAsOwner(
        platform,
        found,
        ['tar', '--numeric-owner', '--sparse', '-cf', path, '-C', directory, '.'],
        1,
      )
      isQuiet &&= code === 0
      archives.set(node, fileSource(platform, path))
    }
    const digests = await checksumsOf(platform, [...archives.values()])
    if (isQuiet && digests === last) return archives
    last = isQuiet ? digests : undefined
  }
  if (mayBeTorn) return archives
  throw new Error(
    'a pod keeps writing to its volume; stop it first, for example with kubectl scale --replicas=0',
  )
}

/** Replaces `directory` by the contents of an archive, durably. @throws Error */
export async function extractVolumes(
  platform: ClusterPlatform,
  found: FoundCluster,
  { archive, directory }: { readonly archive: string; readonly directory: string },
): Promise<void> {
  await removeVolumes(platform, found, directory)
  platform.files.makeDirectory(directory)
  await runAsOwner(platform, found, ['tar', '--numeric-owner', '-xpf', archive, '-C', directory])
  await runAsOwner(platform, found, ['sync', '-f', directory])
}

/** @throws Error */
export async function removeVolumes(
  platform: ClusterPlatform,
  found: FoundCluster,
  directory: string,
): Promise<void> {
  if (platform.files.exists(directory))
    await runAsOwner(platform, found, removalCommand(platform.files, directory))
}

async function runAsOwner(
  platform: ClusterPlatform,
  { cluster }: FoundCluster,
  [command, ...args]: ToolCommand,
  codeMax = 0,
): Promise<number> {
  const { code, stderr } = cluster.runtime.rootless
    ? await runInUserNamespace(platform, [command, ...args])
    : await platform.processes.run({ command, args, timeoutMs, allowFailure: true })
  if (code === undefined || code === null || code > codeMax)
    throw new Error(`${command} failed: ${stderr.trim()}`)
  return code
}
