/**
 * Temporary directories that a later process can remove if their owner was killed. The name identifies the
 * owner, so there is no moment at which a directory exists without that record:
 *
 *     skedia-<kind>-<process table>-<pid>-<start time>-<random><checksum>
 *
 * The checksum covers the rest of the path and the directory's inode. A copy, an unpacked archive or a moved
 * directory therefore never passes for the original, whatever its name.
 */
import {
  existsSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  renameSync,
  writeFileSync,
} from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import { crc32 } from 'node:zlib'
import { processStartTicks } from './process-table.ts'

const checksumLength = 4
const ownedPath = /^(.*\/skedia-[a-z]+-(\w+)-(\d+)-(\d+)-\w{6})(\w{4})?$/
const keptMarker = '.skedia-keep'

/** `kind` is a word in lower case. @returns the canonical path */
export function createOwnedDirectory(kind: string): string {
  const owner = `${processTableId()}-${process.pid}-${processStartTicks(process.pid)}`
  const stem = mkdtempSync(`${realpathSync(tmpdir())}/skedia-${kind}-${owner}-`)
  const path = stem + checksumOf(stem, lstatSync(stem).ino)
  renameSync(stem, path)
  return path
}

/** If `path` is an owned directory, marks it as kept, so that it is never considered abandoned. */
export function keepOwnedDirectory(path: string): void {
  if (ownedPath.test(path)) writeFileSync(`${path}/${keptMarker}`, '')
}

/** Returns the owned directories in the temporary directory: those of one kind, or by default all. */
export function listOwnedDirectories(kind = ''): readonly string[] {
  try {
    const parent = realpathSync(tmpdir())
    const names = readdirSync(parent).filter((name) => name.startsWith(`skedia-${kind}`))
    return names.map((name) => `${parent}/${name}`).filter((path) => ownedPath.test(path))
  } catch {
    return [] // the temporary directory is missing, or may not be listed
  }
}

/** The abandoned directories of one kind in the temporary directory. */
export function findAbandoned(kind: string): readonly string[] {
  return listOwnedDirectories(kind).filter((path) => abandonmentOf(path) === 'abandoned')
}

/**
 * - `abandoned`: this user created `path`, which need not exist any more, in a process that has ended.
 * - `unproven`: the name indicates the same, but has no checksum, as in releases up to 0.9.0. The directory
 *   may be a copy.
 * - `kept`: anything else.
 */
export function abandonmentOf(path: string): 'abandoned' | 'unproven' | 'kept' {
  const [, stem = '', table, pid, startTicks, checksum] = ownedPath.exec(path) ?? []
  if (table !== processTableId() || processStartTicks(Number(pid)) === Number(startTicks)) return 'kept'
  try {
    const stat = lstatSync(path)
    if (!stat.isDirectory() || stat.uid !== process.getuid?.()) return 'kept'
    const names = readdirSync(path)
    if (names.includes(keptMarker)) return 'kept'
    // The owner may have been killed before it added the checksum.
    if (checksum === undefined) return names.length === 0 ? 'abandoned' : 'unproven'
    return checksum === checksumOf(stem, stat.ino) ? 'abandoned' : 'kept'
  } catch {
    return existsSync(path) ? 'kept' : 'abandoned'
  }
}

function checksumOf(stem: string, inode: number): string {
  return crc32(`${stem} ${inode}`).toString(36).padStart(checksumLength, '0').slice(-checksumLength)
}

/**
 * Identifies this host and pid namespace. Containers and machines can share a directory, and a pid from one
 * of them means nothing in another.
 */
function processTableId(): string {
  const namespace = existsSync('/proc/self/ns/pid') ? readlinkSync('/proc/self/ns/pid') : ''
  return crc32(hostname() + namespace).toString(36)
}
