/** Explains a failed `skedia up` to the caller of `startCluster()`, who has options in place of its flags. */
import { tmpdir } from 'node:os'
import { CliError } from '../../lib/component/cli-error.ts'
import { codeOf, messageOf } from '../../lib/platform/assert.ts'
import { DeadlineExceeded } from '../../lib/platform/clock.ts'
import type { LibrarySettings } from './settings.ts'

/** The first line has the cause, and the second the fix. */
export function clusterStartError(cause: unknown, settings: LibrarySettings): Error {
  const isTimeout = cause instanceof DeadlineExceeded
  const message = isTimeout ? `timed out after ${settings.timeoutMs} ms` : messageOf(cause)
  const [first, ...details] = message.split('\n')
  const commands = cause instanceof CliError ? cause.fixes.map(({ command }) => command) : []
  // Keep the fixes that are commands for the host, such as installing a program. `skedia` commands do not
  // help a caller of the library.
  const fixes = [...commands.filter((command) => !/skedia|^…/.test(command)), adviceFor(cause, settings)]
  const lines = [`the cluster did not start: ${first}`, `fix: ${fixes.join(', or ')}`, ...details]
  return new Error(lines.join('\n  '), { cause })
}

function adviceFor(cause: unknown, { extraArgs, runtime, volumeType }: LibrarySettings): string {
  const code = codeOf(cause) ?? ''
  if (['E_DISK_FULL', 'E_DIR_UNWRITABLE', 'ENOSPC', 'ENOENT', 'ENOTDIR', 'EACCES', 'EROFS'].includes(code))
    return `set TMPDIR to a writable directory with free space, in place of ${tmpdir()}`
  if (['E_TIMEOUT', 'E_NOT_READY', 'E_DEADLINE_EXCEEDED'].includes(code))
    return 'raise timeoutMs, or start fewer clusters at once'
  const suspects = [
    ...(Object.keys(extraArgs).length > 0 ? ['extraArgs'] : []),
    ...(volumeType === 'disk' ? ["volumeType: 'disk'"] : []),
    ...(runtime === 'runc' ? ["runtime: 'runc'"] : []),
  ]
  return `${suspects.length > 0 ? `try without ${suspects.join(' or ')}, or ` : ''}check this machine with npx skedia doctor`
}
