/** Free space of a file system. */
import { statfsSync, statSync } from 'node:fs'

export interface Space {
  /** Available to unprivileged users. */
  readonly freeBytes: number
  /** Equal for two paths on one file system. */
  readonly device: number
}

/** Undefined if the path cannot be examined. */
export function spaceAt(path: string): Space | undefined {
  try {
    const { bavail, bsize } = statfsSync(path)
    return { freeBytes: bavail * bsize, device: statSync(path).dev }
  } catch {
    return undefined
  }
}
