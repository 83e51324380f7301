/**
 * Temporary directories that a later process can remove if their owner was killed. The name identifies the
 * owner, so there is no moment at which a directory exists without that record:
 *
 *     skedia-<kind>-<process table>-<pid>-<start time>-<random>
 *
 * A file whose name adds an extension to the name of a directory has the same owner.
 */
import { existsSync, lstatSync, mkdtempSync, readdirSync, readlinkSync, realpathSync } from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import { crc32 } from 'node:zlib'
import { processStartTicks } from './process-table.ts'

const ownedPath = /\/skedia-[a-z]+-(\w+)-(\d+)-(\d+)-\w{6}(\.[\w.]+)?$/

/** `kind` is a word in lower case. @returns the canonical path */
export function createOwnedDirectory(kind: string): string {
  const owner = `${processTableId()}-${process.pid}-${processStartTicks(process.pid)}`
  return mkdtempSync(`${realpathSync(tmpdir())}/skedia-${kind}-${owner}-`)
}

/** The abandoned paths in the temporary directory, of all kinds or of one. */
export function findAbandoned(kind = ''): readonly string[] {
  try {
    const parent = realpathSync(tmpdir())
    const names = readdirSync(parent).filter((name) => name.startsWith(`skedia-${kind}`))
    return names.map((name) => `${parent}/${name}`).filter(isAbandoned)
  } catch {
    return [] // the temporary directory is missing, or may not be listed
  }
}

/** Whether this user created `path`, which need not exist any more, in a process that has certainly ended. */
export function isAbandoned(path: string): boolean {
  const [, table, pid, startTicks] = ownedPath.exec(path) ?? []
  if (table !== processTableId() || processStartTicks(Number(pid)) === Number(startTicks)) return false
  const stat = lstatSync(path, { throwIfNoEntry: false })
  return stat === undefined || (!stat.isSymbolicLink() && stat.uid === process.getuid?.())
}

/** Containers and machines can share a directory, and the pid of one means nothing in another. */
function processTableId(): string {
  const namespace = existsSync('/proc/self/ns/pid') ? readlinkSync('/proc/self/ns/pid') : ''
  return crc32(hostname() + namespace).toString(36)
}
