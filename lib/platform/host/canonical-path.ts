/** Resolves a path to the form in which the kernel reports it, so that two paths can be compared as text. */
import { type Files, FilesError, type FileStat } from '../files.ts'

/** Linux's MAXSYMLINKS. */
const symlinksMax = 40

/**
 * Resolves symbolic links, `.` and `..` in an absolute path, like `realpath -m`: the path need not exist.
 * @throws FilesError ELOOP
 */
export function canonicalPath(files: Pick<Files, 'stat' | 'readLink'>, path: string): string {
  const pending = path.split('/')
  let resolved = ''
  let symlinkCount = 0
  for (let name = pending.shift(); name !== undefined; name = pending.shift()) {
    if (name === '' || name === '.') continue
    if (name === '..') {
      resolved = resolved.slice(0, resolved.lastIndexOf('/'))
    } else if (!isSymlink(files, `${resolved}/${name}`)) {
      resolved = `${resolved}/${name}`
    } else {
      symlinkCount += 1
      if (symlinkCount > symlinksMax) throw new FilesError({ code: 'ELOOP', path, attempted: 'resolve' })
      const target = files.readLink(`${resolved}/${name}`)
      if (target.startsWith('/')) resolved = ''
      pending.unshift(...target.split('/'))
    }
  }
  return resolved || '/'
}

export type FileKind = FileStat['type'] | NonNullable<FileStat['special']> | 'nothing'

/**
 * Returns the kind of file at a path, following symbolic links. A path that cannot be resolved gives
 * `nothing`.
 */
export function kindAt(files: Files, path: string): FileKind {
  try {
    const stat = files.stat(canonicalPath(files, path))
    return stat?.special ?? stat?.type ?? 'nothing'
  } catch (error) {
    if (error instanceof FilesError) return 'nothing'
    throw error
  }
}

function isSymlink(files: Pick<Files, 'stat'>, path: string): boolean {
  try {
    return files.stat(path)?.type === 'symlink'
  } catch {
    return false // EACCES or ENOTDIR: the caller gets the error when it uses the path
  }
}
