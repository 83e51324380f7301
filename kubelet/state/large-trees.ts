/** Deletes files and directories of any size without blocking the event loop, which `removeTree` would. */
import type { Files } from '../../lib/platform/files.ts'
import { removalCommand } from '../../lib/platform/host/mounts.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { treePath } from '../../lib/platform/host/tree-path.ts'

const removeTimeoutMs = 3_600_000
/**
 * A larger file is deleted by a child process, because freeing it takes many milliseconds. A larger directory
 * is not even listed here, for the same reason.
 */
const smallBytesMax = 1024 * 1024

/** A missing path is ignored. @throws Error, before deleting anything, if it contains a mount point */
export async function removeLargeTree(
  { files, processes }: { readonly files: Files; readonly processes: Processes },
  directory: string,
  ...ids: readonly string[]
): Promise<void> {
  const path = treePath(directory, ...ids)
  const { type, sizeBytes = 0 } = files.stat(path) ?? {}
  if (sizeBytes <= smallBytesMax && (type !== 'directory' || files.list(path).length === 0))
    return files.removeTree(path)
  const [command, ...args] = removalCommand(files, path)
  await processes.run({ command, args, timeoutMs: removeTimeoutMs })
}
