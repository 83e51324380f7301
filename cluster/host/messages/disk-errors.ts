/** A full or read-only disk can fail any write of any command, and is not a bug. */
import { codeOf, messageOf } from '../../../lib/platform/assert.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import { fullDiskFixes, readOnlyDiskFix } from '../../../lib/component/disk-fixes.ts'

/** Turns the error of a full or read-only disk into a `CliError`, and returns undefined for any other. */
export function diskError(error: unknown): CliError | undefined {
  if (codeOf(error) !== 'EROFS') return fullDiskError(error)
  const fixes = [readOnlyDiskFix]
  return new CliError({ code: 'E_DIR_UNWRITABLE', message: messageOf(error), fixes, cause: error })
}

/**
 * Turns the error of a full disk into E_DISK_FULL, and returns undefined for any other error.
 * @param dir a directory on the file system that was written to, if known
 */
export function fullDiskError(error: unknown, dir?: string): CliError | undefined {
  if (error instanceof CliError || !isDiskFull(error)) return undefined
  const fixes = fullDiskFixes(dir)
  return new CliError({ code: 'E_DISK_FULL', message: messageOf(error), fixes, cause: error })
}

/** Whether the error, or one of its causes, is that of a full disk or an exhausted disk quota. */
export function isDiskFull(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  if (['ENOSPC', 'EDQUOT', 'E_DISK_FULL'].includes(codeOf(error) ?? '')) return true
  // Check the error's name too, because the code `no-space` of a StoreError can also mean that the store has
  // reached its quota.
  if (error.name === 'BackendError' && codeOf(error) === 'no-space') return true
  // LevelDB and other programs pass on only the text of the system's error.
  const isForeign = error.name === 'BackendError' || error.name === 'ProcessError'
  return (isForeign && /no space left/i.test(error.message)) || isDiskFull(error.cause)
}
