/** Free space of a file system. */
import { accessSync, constants, statfsSync, statSync } from 'node:fs'

export interface Space {
  /** Available to unprivileged users. */
  readonly freeBytes: number
  /** Undefined where there is no fixed number, as on Btrfs. */
  readonly freeInodes?: number | undefined
  readonly isReadOnly?: boolean | undefined
  /** Equal for two paths on one file system. */
  readonly device: number
}

/** Undefined if the path cannot be examined. */
export function spaceAt(path: string): Space | undefined {
  try {
    const { bavail, bsize, files, ffree } = statfsSync(path)
    const freeInodes = files > 0 ? ffree : undefined
    return { freeBytes: bavail * bsize, freeInodes, isReadOnly: isReadOnly(path), device: statSync(path).dev }
  } catch {
    return undefined
  }
}

function isReadOnly(path: string): boolean {
  try {
    accessSync(path, constants.W_OK)
    return false
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'EROFS'
  }
}
