/** A full disk can fail any write of any command, and is not a bug. */
import { messageOf } from '../../platform/assert.ts'
import { CliError } from '../../component/cli-error.ts'
import { quoted } from '../../platform/shell-words.ts'

/** Undefined for any other error. `dir` is on the file system that was written to, if that is known. */
export function fullDiskError(error: unknown, dir?: string): CliError | undefined {
  if (error instanceof CliError || !/ENOSPC|EDQUOT|no space left/i.test(messageOf(error))) return undefined
  const command = dir === undefined ? 'df -h' : `df -h ${quoted(dir)}`
  const fixes = [{ command, why: 'free space on this file system' }]
  return new CliError({ code: 'E_DISK_FULL', message: messageOf(error), fixes, cause: error })
}
