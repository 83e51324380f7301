/** Writes a report that a command was asked for. */
import type { Shell } from '../../cluster/host/shell.ts'
import { absolute } from '../../cluster/state/directory/location.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Platform } from '../../lib/platform/platform.ts'

/** Returns the absolute path. A file that cannot be written does not change the verdict. */
export function saveFile(shell: Shell, { files }: Platform, given: string, text: string): string | undefined {
  const path = absolute(shell, given)
  try {
    files.makeDirectory(path.slice(0, path.lastIndexOf('/') + 1))
    files.write(path, text)
    return path
  } catch (error) {
    shell.stderr.write(` ! ${given} was not written: ${messageOf(error)}\n`)
    return undefined
  }
}
