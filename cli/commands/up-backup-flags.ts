/** The flags of `skedia up` that schedule backups. */
import { type Command, InvalidArgumentError } from 'commander'
import { parseDurationFlag } from '../../lib/component/component-flags.ts'
import { integer } from '../../lib/component/integer-flag.ts'

export function addBackupFlags(command: Command): Command {
  return command
    .option(
      '--backup-every <duration>',
      'take a backup at this interval, such as 6h; 0 turns it off',
      parseInterval,
    )
    .option('--backup-keep <n>', 'number of scheduled backups to keep (default: 7)', integer(1, 10_000))
    .option('--backup-dir <path>', "where to store them (default: backups/ in the cluster's directory)")
    .option('--backup-hook <command>', 'shell command to run after each one; "$1" is the file')
}

function parseInterval(text: string): number {
  const ms = parseDurationFlag(text)
  if (ms > 0 && ms < 1000) throw new InvalidArgumentError('expected 0, or at least 1s.')
  return ms
}
