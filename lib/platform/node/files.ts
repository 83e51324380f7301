/** Implements `Files` with `node:fs`. */
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { decodeTextFile } from '../encoding/text-encoding.ts'
import { closing, fileTree, guarded, readAt, replace } from './file-calls.ts'
import { makeDirectories } from './make-directories.ts'
import type { Files, FileStat, OpenFile } from '../files.ts'
import { watchPath } from './watch.ts'

function typeOf(stat: fs.Stats): Pick<FileStat, 'type' | 'special'> {
  if (stat.isFile()) return { type: 'file' }
  if (stat.isDirectory()) return { type: 'directory' }
  if (stat.isSymbolicLink()) return { type: 'symlink' }
  if (stat.isSocket()) return { type: 'other', special: 'socket' }
  if (stat.isBlockDevice()) return { type: 'other', special: 'block device' }
  return { type: 'other', special: stat.isCharacterDevice() ? 'character device' : 'pipe' }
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

function write(
  path: string,
  content: Uint8Array | string,
  { mode = 0o644, append, isDurable }: { mode?: number; append?: boolean; isDurable?: boolean },
): void {
  if (append) fs.appendFileSync(path, content, { mode })
  else replace(path, content, { temporary: `${path}.${process.pid}.new`, mode, isDurable })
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
      device: stat.dev,
    }
  )
}

/** Applies to this process, and to those that it starts from now on. */
export function setUmask(mask: number): void {
  process.umask(mask)
}

export function createNodeFiles(): Files {
  return {
    ...fileTree,
    readText: (path) => guarded('read', path, () => decodeTextFile(fs.readFileSync(path))),
    readBytes: (path, range) =>
      guarded('read', path, () =>
        range
          ? closing(fs.openSync(path, 'r'), (fd) => readAt(fd, range.position, range.length))
          : new Uint8Array(fs.readFileSync(path)),
      ),
    openForReading: (path) => guarded('open', path, () => openForReading(path)),
    write: (path, content, options = {}) => guarded('write', path, () => write(path, content, options)),
    makeDirectory: (path, options = {}) => {
      guarded('create directory', path, () => makeDirectories(path, options.mode ?? 0o755))
    },
    list: (path) => guarded('list', path, () => fs.readdirSync(path).sort()),
    stat: (path) => guarded('stat', path, () => statOf(path)),
    symlink: (target, path) =>
      guarded('link', path, () => {
        const temporary = `${path}.${process.pid}.new`
        fs.symlinkSync(target, temporary)
        fs.renameSync(temporary, path)
      }),
    readLink: (path) => guarded('read link', path, () => fs.readlinkSync(path)),
    link: (existing, path) => guarded('link', path, () => fs.linkSync(existing, path)),
    chmod: (path, mode) => guarded('change mode of', path, () => fs.chmodSync(path, mode)),
    chown: (path, uid, gid) => guarded('change owner of', path, () => fs.lchownSync(path, uid, gid)),
    makeFifo: (path) =>
      guarded('create fifo', path, () => {
        execFileSync('mkfifo', [path])
      }),
    watch: (path, onChange) => guarded('watch', path, () => watchPath(path, onChange)),
  }
}
