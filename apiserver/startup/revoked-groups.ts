/** `--revoked-groups-file`, by which the apiservers refuse the certificates of a removed machine. */
import type { Command } from 'commander'
import { readFlagFile } from '../../lib/component/flag-file.ts'
import type { Platform } from '../../lib/platform/platform.ts'

export function addRevokedGroupsFlag(command: Command): Command {
  return command.option(
    '--revoked-groups-file <file>',
    'refuse client certificates with a group in this file, one per line',
  )
}

/** Reads the file again at most once a second, and keeps the last list if it is gone. @throws CliError */
export function revokedGroupsOf(
  { files, clock }: Platform,
  path: string | undefined,
): ((group: string) => boolean) | undefined {
  if (path === undefined) return undefined
  const read = () => new Set(readFlagFile(files, '--revoked-groups-file', path).split(/\s+/))
  let groups = read()
  let readAtMs = clock.monotonicMs()
  return (group) => {
    if (clock.monotonicMs() - readAtMs > 1000 && files.exists(path)) {
      groups = read()
      readAtMs = clock.monotonicMs()
    }
    return groups.has(group)
  }
}
