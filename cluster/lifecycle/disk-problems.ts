/** Whether the file systems of a cluster's directories can take writes. Each may be a disk of its own. */
import type { FreeSpace } from '../../lib/platform/node/free-space.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'

/** The store refuses writes below this reserve. */
const fullBytes = 64 * 1024 * 1024
const lowBytes = 512 * 1024 * 1024
/** A pod's start creates about fifty files. */
const fewInodes = 200

export function diskProblems(
  spaceAt: (path: string) => FreeSpace | undefined,
  directories: readonly string[],
): readonly ReportedProblem[] {
  const byDevice = new Map<number | undefined, readonly ReportedProblem[]>()
  for (const directory of directories) {
    const space = spaceAt(directory)
    // One mount of a device can be read-only while another is not, so a read-only mount replaces the device's
    // earlier result.
    const known = byDevice.get(space?.device)
    if (known === undefined || (known[0]?.code !== 'disk-failed' && space?.isReadOnly))
      byDevice.set(space?.device, problemsOf(space, quoted(directory)))
  }
  return [...byDevice.values()].flat()
}

function problemsOf(space: FreeSpace | undefined, path: string): readonly ReportedProblem[] {
  const problem = (
    code: string,
    message: string,
    command: string,
    why: string,
  ): readonly ReportedProblem[] => [
    { code, severity: code === 'disk-low' ? 'warning' : 'error', message, fixes: [{ command, why }] },
  ]
  const repair = 'find the reason; then repair the file system and mount it again'
  if (space === undefined) return problem('disk-failed', `${path} cannot be reached`, 'dmesg', repair)
  if (space.isReadOnly)
    return problem('disk-failed', `${path} is on a read-only file system`, 'dmesg', repair)
  const { freeBytes, freeInodes = fewInodes } = space
  const free = `${Math.floor(freeBytes / 2 ** 20)} MiB free`
  const why = 'on this file system; no restart is needed'
  if (freeBytes < fullBytes)
    return problem(
      'disk-full',
      `the disk is full (${free}), so writes are refused`,
      `df -h ${path}`,
      `free space ${why}`,
    )
  if (freeInodes < fewInodes)
    return problem(
      'disk-full',
      `the disk is out of inodes (${freeInodes} free), so no file can be created`,
      `df -i ${path}`,
      `delete files ${why}`,
    )
  return freeBytes < lowBytes
    ? problem('disk-low', `the disk is almost full (${free})`, `df -h ${path}`, `free space ${why}`)
    : []
}
