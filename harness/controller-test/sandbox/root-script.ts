/**
 * The shell commands that build a root directory which shows the machine's files plus some mounts.
 *
 * An ordinary user cannot create a mount point in a directory such as `/run`. Such a directory is rebuilt on
 * a tmpfs, with a bind mount for each of its entries. Only mount points in `/tmp` are created on the machine.
 */
import { existsSync, readdirSync, readlinkSync, realpathSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { quoted } from '../../../lib/platform/encoding/shell-words.ts'

export interface MountPoint {
  /** Absolute, as the program sees it. */
  readonly path: string
  readonly isFile: boolean
}

/** Each mount's content is at its path below `filesRoot`. The commands must run in a mount namespace. */
export function rootScript(
  root: string,
  filesRoot: string,
  mounts: readonly MountPoint[],
): readonly string[] {
  const resolved = mounts
    .map((mount) => ({ ...mount, target: resolveExisting(mount.path) }))
    .sort((a, b) => a.target.length - b.target.length)
  const absent = resolved
    .map(({ target }) => target)
    .filter((path) => !existsSync(path) && !path.startsWith('/tmp/'))
  const inside = (path: string): string => quoted(join(root, path))
  const create = (path: string, isFile: boolean): string =>
    isFile ? `[ -e ${inside(path)} ] || : > ${inside(path)}` : `mkdir -p ${inside(path)}`
  const rebuild = (directory: string): readonly string[] =>
    readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
      const path = join(directory, entry.name)
      if (entry.isSymbolicLink()) return [`ln -s ${quoted(readlinkSync(path))} ${inside(path)}`]
      if (absent.some((one) => one.startsWith(`${path}/`))) return [create(path, false), ...rebuild(path)]
      // An entry may vanish, or be out of the user's reach.
      return [
        create(path, !entry.isDirectory()),
        `mount --rbind ${quoted(path)} ${inside(path)} 2>/dev/null || :`,
      ]
    })
  return [
    `mount -t tmpfs tmpfs ${quoted(root)}`,
    // Keeps the new root out of the bind mount of the directory that contains it.
    `mount --make-unbindable ${quoted(root)}`,
    ...rebuild('/'),
    ...resolved.flatMap(({ path, target, isFile }) => [
      create(dirname(target), false),
      create(target, isFile),
      `mount --bind ${quoted(join(filesRoot, path))} ${inside(target)}`,
    ]),
  ]
}

/** Follows the symbolic links in the part of `path` that exists. */
function resolveExisting(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(resolveExisting(dirname(path)), basename(path))
}
