/**
 * Opens a path within an untrusted directory without escaping it. A container can swap in symlinks at any
 * time, so checking a path before using it would be a race. Instead, each component is opened relative to its
 * parent, symlinks are resolved here, and the result is a file descriptor.
 *
 * Node has no `openat(n, name)`; `/proc/self/fd/<n>/<name>` is equivalent.
 * Source: kubelet `volume/util/subpath/subpath_linux.go` (CVE-2017-1002101, CVE-2021-25741).
 */
import {
  chmodSync,
  closeSync,
  constants,
  fstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  readlinkSync,
} from 'node:fs'
import { pid } from 'node:process'
import { codeOf } from '../../../lib/platform/assert.ts'

/** Linux's O_PATH, for which Node has no constant. */
const pathOnly = 0o10000000
const linksMax = 40

export interface OpenedPath {
  /** A /proc path to the descriptor, which other processes can use until `close`. */
  readonly path: string
  readonly type: 'directory' | 'file' | 'other'
  /** Returns '' unless this is a regular file of at most `sizeMax` bytes. */
  readText(sizeMax: number): string
  close(): void
}

export interface OpenInsideOptions {
  /** Create missing directories with the mode of `root`, instead of failing. */
  readonly createsMissing: boolean
  /** Whether an absolute or escaping symlink is rejected, or resolved as if `root` were `/`. */
  readonly onEscape: 'refuse' | 'rebase'
}

/** @throws Error if the path escapes `root`, or ENOENT if a component is missing */
export function openInside(root: string, path: string, options: OpenInsideOptions): OpenedPath {
  const opened = [openSync(root, pathOnly | constants.O_DIRECTORY)]
  const close = () => {
    for (const descriptor of opened.splice(0)) closeSync(descriptor)
  }
  try {
    walk(opened, path, options)
    const descriptor = opened.at(-1) ?? -1
    const stat = fstatSync(descriptor)
    const entryPath = `/proc/${pid}/fd/${descriptor}`
    return {
      path: entryPath,
      type: stat.isDirectory() ? 'directory' : stat.isFile() ? 'file' : 'other',
      readText: (sizeMax) => (stat.isFile() && stat.size <= sizeMax ? readFileSync(entryPath, 'utf8') : ''),
      close,
    }
  } catch (error) {
    close()
    throw error
  }
}

/** Pushes a descriptor for each path component onto `opened`, which starts with the root. */
function walk(opened: number[], path: string, { createsMissing, onEscape }: OpenInsideOptions): void {
  const makeMode = createsMissing ? fstatSync(opened[0] ?? -1).mode & 0o7777 : undefined
  const escapeError = (target: string) => new Error(`"${path}" escapes its volume through ${target}`)
  const pending = path.split('/').reverse()
  let linkCount = 0
  for (let name = pending.pop(); name !== undefined; name = pending.pop()) {
    if (name === '' || name === '.') continue
    if (name === '..') {
      if (opened.length > 1) closeSync(opened.pop() ?? -1)
      else if (onEscape === 'refuse') throw escapeError('its parent')
      continue
    }
    const entryPath = `/proc/self/fd/${opened.at(-1)}/${name}`
    const descriptor = openStep(entryPath, makeMode)
    if (!fstatSync(descriptor).isSymbolicLink()) {
      opened.push(descriptor)
      continue
    }
    closeSync(descriptor)
    linkCount += 1
    if (linkCount > linksMax) throw new Error(`"${path}" goes through more than ${linksMax} links`)
    const target = readlinkSync(entryPath)
    if (target.startsWith('/')) {
      if (onEscape === 'refuse') throw escapeError(target)
      for (const left of opened.splice(1)) closeSync(left)
    }
    pending.push(...target.split('/').reverse())
  }
}

/** Opens one component without following symlinks. With `makeMode`, creates it as a directory if missing. */
function openStep(entryPath: string, makeMode: number | undefined): number {
  try {
    return openSync(entryPath, pathOnly | constants.O_NOFOLLOW)
  } catch (error) {
    if (makeMode === undefined || codeOf(error) !== 'ENOENT') throw error
  }
  try {
    mkdirSync(entryPath, makeMode)
  } catch (error) {
    // If it was created concurrently, open whatever is there.
    if (codeOf(error) !== 'EEXIST') throw error
    return openSync(entryPath, pathOnly | constants.O_NOFOLLOW)
  }
  const descriptor = openSync(entryPath, pathOnly | constants.O_NOFOLLOW)
  // `mkdir` applied the umask.
  if (fstatSync(descriptor).isDirectory()) chmodSync(`/proc/self/fd/${descriptor}`, makeMode)
  return descriptor
}
