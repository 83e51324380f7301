/** Queries the mount table (proc_pid_mountinfo(5)), which lists canonical paths with octal escapes. */
import { isDefined } from '../narrowing.ts'
import { canonicalPath } from './canonical-path.ts'
import type { Files } from '../files.ts'
import type { Processes } from '../processes.ts'
import { treePath } from './tree-path.ts'

export const mountInfoPath = '/proc/self/mountinfo'
const unmountTimeoutMs = 30_000
const unmountBatchSize = 200

/** The mount points in `mountInfo` that are at or under the canonical path `root`, in mount order. */
export function parseMountPoints(mountInfo: string, root: string): readonly string[] {
  const prefix = root === '/' ? root : `${root}/`
  return mountInfo
    .split('\n')
    .map((line) => line.split(' ', 5)[4])
    .filter(isDefined)
    .map((path) =>
      path.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8))),
    )
    .filter((path) => path === root || path.startsWith(prefix))
}

/** The canonical paths of the mount points at or under `path`, in mount order. */
export function mountPointsUnder(files: Files, path: string): readonly string[] {
  if (!files.exists(mountInfoPath)) return []
  return parseMountPoints(files.readText(mountInfoPath), canonicalPath(files, path))
}

/** The per-mount options, such as `nodev`, of the mount that contains `path`. */
export function mountOptionsOf(files: Files, path: string): readonly string[] {
  const directory = `${canonicalPath(files, path)}/`
  const mounts = files
    .readText(mountInfoPath)
    .trimEnd()
    .split('\n')
    .map((line) => ({
      prefix: parseMountPoints(line, '/').join().replace(/\/?$/, '/'),
      options: line.split(' ')[5],
    }))
    .filter(({ prefix }) => directory.startsWith(prefix))
    .sort((one, other) => one.prefix.length - other.prefix.length)
  return mounts.at(-1)?.options?.split(',') ?? []
}

export function isMountPoint(files: Files, path: string): boolean {
  return mountPointsUnder(files, path).includes(canonicalPath(files, path))
}

/**
 * The command that deletes `treePath(directory, ...ids)` in a child process.
 * @throws Error if the tree contains a mount point, because rm(1) does not recognize bind mounts
 */
export function removalCommand(
  files: Files,
  directory: string,
  ...ids: readonly string[]
): readonly [string, ...string[]] {
  const path = treePath(directory, ...ids)
  const [mountPoint] = mountPointsUnder(files, path)
  if (mountPoint !== undefined) throw new Error(`cannot delete ${path}: ${mountPoint} is a mount point`)
  return ['rm', '-rf', '--', path]
}

/**
 * Lazily unmounts everything at or under `path`.
 * @throws Error if a mount remains
 */
export async function unmountUnder(
  { files, processes }: { readonly files: Files; readonly processes: Processes },
  path: string,
): Promise<void> {
  const mounts = mountPointsUnder(files, path).toReversed()
  if (mounts.length === 0) return
  for (let from = 0; from < mounts.length; from += unmountBatchSize) {
    const args = ['-l', ...mounts.slice(from, from + unmountBatchSize)]
    // umount fails for a mount that is already gone, so ignore its exit code and check the mount table
    // afterwards.
    await processes.run({ command: 'umount', args, timeoutMs: unmountTimeoutMs, allowFailure: true })
  }
  const [remaining] = mountPointsUnder(files, path)
  if (remaining !== undefined) throw new Error(`${remaining} is still mounted; nothing under it was removed`)
}
