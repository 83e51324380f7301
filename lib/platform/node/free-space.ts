/** Free space of a file system. */
import { chownSync, statfsSync, statSync } from 'node:fs'
import { codeOf } from '../assert.ts'

export interface FreeSpace {
  /** Available to unprivileged users. */
  readonly freeBytes: number
  /** Undefined where there is no fixed number, as on Btrfs. */
  readonly freeInodes?: number | undefined
  readonly isReadOnly?: boolean | undefined
  /** Equal for two paths on one file system. */
  readonly device: number
}

/** Undefined if the path cannot be examined. */
export function spaceAt(path: string): FreeSpace | undefined {
  try {
    const { bavail, bsize, files, ffree } = statfsSync(path)
    const freeInodes = files > 0 ? ffree : undefined
    return {
      freeBytes: bavail * bsize,
      freeInodes,
      device: statSync(path).dev,
      get isReadOnly() {
        return refusesChanges(path)
      },
    }
  } catch {
    return undefined
  }
}

/**
 * Tests whether the file system refuses writes, by attempting a change that has no effect. The mount flags do
 * not tell, because after an error ext4 refuses writes but stays mounted read-write.
 */
function refusesChanges(path: string): boolean {
  try {
    chownSync(path, -1, -1)
    return false
  } catch (error) {
    return codeOf(error) === 'EROFS' || codeOf(error) === 'EIO'
  }
}
