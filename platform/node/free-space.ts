/** Free space of a file system. */
import { statfsSync } from 'node:fs'

/** Bytes available to unprivileged users at `path`. Undefined if the path cannot be examined. */
export function freeSpaceBytes(path: string): number | undefined {
  try {
    const { bavail, bsize } = statfsSync(path)
    return bavail * bsize
  } catch {
    return undefined
  }
}
