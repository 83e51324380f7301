/** Deletes files and directories of any size without blocking the event loop, which `Files.remove` would. */
import type { Files } from '../platform/files.ts'
import { mountPointsUnder } from '../platform/mounts.ts'
import type { Processes } from '../platform/processes.ts'

const removeTimeoutMs = 3_600_000
/** Freeing a larger file, or listing a directory whose entries take more space, takes many milliseconds. */
const smallBytesMax = 1024 * 1024

/** A missing path is ignored. @throws Error, before deleting anything, if it contains a mount point */
export async function removeLargeTree(
  { files, processes }: { readonly files: Files; readonly processes: Processes },
  path: string,
): Promise<void> {
  const { type, sizeBytes = 0 } = files.stat(path) ?? {}
  if (sizeBytes <= smallBytesMax && (type !== 'directory' || files.list(path).length === 0))
    return files.remove(path)
  const [mountPoint] = mountPointsUnder(files, path)
  if (mountPoint !== undefined) throw new Error(`cannot delete ${path}: ${mountPoint} is a mount point`)
  await processes.run({ command: 'rm', args: ['-rf', '--', path], timeoutMs: removeTimeoutMs })
}
