/** Implements `Files` with `node:fs`. */
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { dirname } from 'node:path'
import { decodeText } from '../text-encoding.ts'
import { treePath } from '../tree-path.ts'
import { makeDirectories } from './make-directories.ts'
import { type Files, FilesError, type FileStat, type OpenFile } from '../files.ts'
import { removeTree } from './remove-tree.ts'

function guarded<T>(attempted: string, path: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? String(error.code) : 'EIO'
    throw new FilesError({ code, path, attempted, cause: error })
  }
}

function typeOf(stat: fs.Stats): Pick<FileStat, 'type' | 'special'> {
  if (stat.isFile()) return { type: 'file' }
  if (stat.isDirectory()) return { type: 'directory' }
  if (stat.isSymbolicLink()) return { type: 'symlink' }
  if (stat.isSocket()) return { type: 'other', special: 'socket' }
  if (stat.isBlockDevice()) return { type: 'other', special: 'block device' }
  return { type: 'other', special: stat.isCharacterDevice() ? 'character device' : 'pipe' }
}

function readAt(fd: number, position: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length)
  let filled = 0
  while (filled < length) {
    const count = fs.readSync(fd, bytes, filled, length - filled, position + filled)
    if (count === 0) break
    filled += count
  }
  return bytes.subarray(0, filled)
}

function readRange(path: string, position: number, length: number): Uint8Array {
  const fd = fs.openSync(path, 'r')
  try {
    return readAt(fd, position, length)
  } finally {
    fs.closeSync(fd)
  }
}

function openForReading(path: string): OpenFile {
  const fd = fs.openSync(path, 'r')
  return {
    inode: fs.fstatSync(fd).ino,
    sizeBytes: () => guarded('stat', path, () => fs.fstatSync(fd).size),
    read: (position, length) => guarded('read', path, () => readAt(fd, position, length)),
    close: () => fs.closeSync(fd),
  }
}

function remove(path: string): void {
  try {
    if (fs.lstatSync(path).isDirectory()) fs.rmdirSync(path)
    else fs.unlinkSync(path)
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'ENOENT')) throw error
  }
}

function write(
  path: string,
  content: Uint8Array | string,
  options: { mode?: number; append?: boolean; isDurable?: boolean },
): void {
  if (options.append) {
    fs.appendFileSync(path, content, { mode: options.mode ?? 0o644 })
    return
  }
  const temporary = `${path}.${process.pid}.new`
  try {
    fs.writeFileSync(temporary, content, { mode: options.mode ?? 0o644 })
    if (options.isDurable) sync(temporary)
    fs.renameSync(temporary, path)
  } catch (error) {
    fs.rmSync(temporary, { force: true })
    throw error
  }
  if (options.isDurable) sync(dirname(path))
}

function sync(path: string): void {
  const fd = fs.openSync(path, 'r')
  try {
    fs.fsyncSync(fd)
  } finally {
    fs.closeSync(fd)
  }
}

function statOf(path: string): FileStat | undefined {
  const stat = fs.lstatSync(path, { throwIfNoEntry: false })
  return (
    stat && {
      ...typeOf(stat),
      sizeBytes: stat.size,
      mode: stat.mode & 0o7777,
      uid: stat.uid,
      gid: stat.gid,
      modifiedMs: stat.mtimeMs,
      inode: stat.ino,
    }
  )
}

/** Applies to this process, and to those that it starts from now on. */
export function setUmask(mask: number): void {
  process.umask(mask)
}

export function createNodeFiles(): Files {
  return {
    readText: (path) => guarded('read', path, () => decodeText(fs.readFileSync(path))),
    readBytes: (path, range) =>
      guarded('read', path, () =>
        range ? readRange(path, range.position, range.length) : new Uint8Array(fs.readFileSync(path)),
      ),
    openForReading: (path) => guarded('open', path, () => openForReading(path)),
    write: (path, content, options = {}) => guarded('write', path, () => write(path, content, options)),
    makeDirectory: (path, options = {}) => {
      guarded('create directory', path, () => makeDirectories(path, options.mode ?? 0o755))
    },
    list: (path) => guarded('list', path, () => fs.readdirSync(path).sort()),
    stat: (path) => guarded('stat', path, () => statOf(path)),
    exists: (path) => fs.existsSync(path),
    symlink: (target, path) =>
      guarded('link', path, () => {
        const temporary = `${path}.${process.pid}.new`
        fs.symlinkSync(target, temporary)
        fs.renameSync(temporary, path)
      }),
    readLink: (path) => guarded('read link', path, () => fs.readlinkSync(path)),
    link: (existing, path) => guarded('link', path, () => fs.linkSync(existing, path)),
    rename: (from, to) => guarded(`rename to ${to}`, from, () => fs.renameSync(from, to)),
    remove: (path) => guarded('remove', path, () => remove(path)),
    removeTree: (...parts) => guarded('remove', treePath(...parts), () => removeTree(...parts)),
    chmod: (path, mode) => guarded('change mode of', path, () => fs.chmodSync(path, mode)),
    chown: (path, uid, gid) => guarded('change owner of', path, () => fs.lchownSync(path, uid, gid)),
    makeFifo: (path) => guarded('create fifo', path, () => void execFileSync('mkfifo', [path])),
    watch: (path, onChange) =>
      guarded('watch', path, () => {
        const watcher = fs.watch(path, () => onChange())
        watcher.on('error', () => onChange()) // missing or unreadable: the caller finds out when it reads
        return { close: () => watcher.close() }
      }),
  }
}
