/**
 * Implements `Disk` with `node:fs`. Writes go to the page cache synchronously; `sync` runs on libuv's pool. A
 * directory lock is an O_EXCL file with the holder's pid and start time, so stale locks can be detected.
 */
import fs from 'node:fs'
import { dirname } from 'node:path'
import { asError } from '../assert.ts'
import type { Disk, DiskFile } from '../disk.ts'
import { FilesError } from '../files.ts'
import { filesErrorOf, fileTree, guarded, readAt, replace, syncDirectory } from './file-calls.ts'
import { makeDirectories } from './make-directories.ts'
import { processStartTicks } from './process-table.ts'

function writeAll(fd: number, bytes: Uint8Array, position: number): void {
  let written = 0
  while (written < bytes.length) {
    written += fs.writeSync(fd, bytes, written, bytes.length - written, position + written)
  }
}

type Done = (error: FilesError | undefined) => void

/** Wraps a `node:fs` callback's error in a `FilesError`. */
function reporting(attempted: string, path: string, done: Done): (error: Error | null) => void {
  return (error) => done(error ? filesErrorOf(attempted, path, error) : undefined)
}

function syncDirectorySoon(directory: string, done: Done): void {
  const report = reporting('sync directory', directory, done)
  fs.open(directory, 'r', (openError, fd) => {
    if (openError) report(openError)
    else
      fs.fsync(fd, (error) => {
        fs.closeSync(fd)
        report(error)
      })
  })
}

function renameSoon(from: string, to: string, done: Done): void {
  const report = reporting(`rename to ${to}`, from, done)
  fs.rename(from, to, (error) => {
    if (error) report(error)
    else syncDirectorySoon(dirname(to), done)
  })
}

/** Syncs on this thread, and reports in the next event loop iteration. */
function syncInline(fd: number, report: (error: Error | null) => void): void {
  let failure: Error | null = null
  try {
    fs.fdatasyncSync(fd)
  } catch (error) {
    failure = asError(error)
  }
  setImmediate(report, failure)
}

function openFile(path: string, options: { create?: boolean }): DiskFile {
  const fd = guarded(options.create ? 'create' : 'open', path, () =>
    fs.openSync(path, options.create ? 'wx+' : 'r+'),
  )
  return {
    path,
    write: (bytes, position) => guarded('write', path, () => writeAll(fd, bytes, position)),
    sync: (done, options) => {
      const report = reporting('fdatasync', path, done)
      if (options?.isBrief) syncInline(fd, report)
      else fs.fdatasync(fd, report)
    },
    read: (position, length) => guarded('read', path, () => readAt(fd, position, length)),
    truncate: (sizeBytes) => guarded('truncate', path, () => fs.ftruncateSync(fd, sizeBytes)),
    sizeBytes: () => guarded('stat', path, () => fs.fstatSync(fd).size),
    close: () => guarded('close', path, () => fs.closeSync(fd)),
  }
}

function makeDirectory(directory: string): void {
  const created = guarded('create directory', directory, () => makeDirectories(directory, 0o777))
  for (const path of created) syncDirectory(dirname(path))
}

function holderOf(lockPath: string): { pid: number; startTicks: number } | undefined {
  try {
    const [pid, startTicks] = fs.readFileSync(lockPath, 'utf8').trim().split(' ').map(Number)
    return pid !== undefined && startTicks !== undefined ? { pid, startTicks } : undefined
  } catch {
    return undefined // unreadable or missing: no known holder
  }
}

function lock(directory: string): { release(): void } {
  const path = `${directory}/LOCK.pid`
  const holder = holderOf(path)
  if (holder && processStartTicks(holder.pid) === holder.startTicks) {
    throw new FilesError({
      code: 'ELOCKED',
      path: directory,
      attempted: `lock, which process ${holder.pid} holds: stop it or choose another directory;`,
    })
  }
  guarded('lock', path, () => {
    fs.rmSync(path, { force: true })
    fs.writeFileSync(path, `${process.pid} ${processStartTicks(process.pid) ?? 0}\n`, { flag: 'wx' })
  })
  return { release: () => fs.rmSync(path, { force: true }) }
}

export function createNodeDisk(): Disk {
  return {
    ...fileTree,
    open: (path, options = {}) => openFile(path, options),
    readFile: (path) => guarded('read', path, () => new Uint8Array(fs.readFileSync(path))),
    // The temporary file can have a fixed name, because the directory's lock admits only one writer. The next
    // call overwrites a file that a crash has left.
    replaceFile: (path, bytes) =>
      guarded('replace', path, () => replace(path, bytes, { temporary: `${path}.new`, isDurable: true })),
    list: (directory) =>
      guarded('list', directory, () => (fs.existsSync(directory) ? fs.readdirSync(directory).sort() : [])),
    makeDirectory,
    syncDirectory,
    renameSoon,
    removeSoon: (path, done) => fs.unlink(path, reporting('remove', path, done)),
    lock,
  }
}
