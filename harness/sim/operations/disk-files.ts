/**
 * One file system for a simulated machine. A supervisor moves with `Disk` what it wrote with `Files`, so here
 * both are views of the same simulated disk, and a power cut tears whatever was not synced. Directories are
 * implicit.
 */
import { type Disk, DiskError } from '../../../platform/disk.ts'
import { type Files, FilesError, type FileStat } from '../../../platform/files.ts'
import { decodeText } from '../../../platform/text-encoding.ts'

/** What the supervisor's checks look for outside its directory. */
const systemFiles: Readonly<Record<string, string>> = {
  '/proc/sys/net/ipv4/ip_forward': '1',
  '/proc/sys/net/bridge': '',
  '/sys/fs/cgroup': '',
  '/usr/lib/cni/bridge': '',
  ...Object.fromEntries(
    'runc ip nft nsenter unshare mount perl tar'.split(' ').map((name) => [`/usr/bin/${name}`, '']),
  ),
}

/** Calls `beforeChange` before every change, so that a fault can come between any two. */
export function watchedDisk(disk: Disk, beforeChange: () => void): Disk {
  const watched =
    <Args extends unknown[], Result>(change: (...args: Args) => Result) =>
    (...args: Args): Result => {
      beforeChange()
      return change(...args)
    }
  return {
    ...disk,
    open: (path, options) => {
      if (options?.create) beforeChange()
      const file = disk.open(path, options)
      return { ...file, sync: watched(file.sync) }
    },
    replaceFile: watched(disk.replaceFile),
    rename: watched(disk.rename),
    remove: watched(disk.remove),
    syncDirectory: watched(disk.syncDirectory),
  }
}

export function filesOn(disk: Disk): Files {
  const unsupported = (path: string): never => {
    throw new FilesError({ code: 'ENOTSUP', path, attempted: 'use links or special files at' })
  }
  const readBytes: Files['readBytes'] = (path, range) =>
    guarded(path, 'read', () =>
      range ? disk.open(path).read(range.position, range.length) : disk.readFile(path),
    )
  return {
    readText: (path) => systemFiles[path] ?? decodeText(readBytes(path)),
    readBytes,
    write: (path, content, options = {}) =>
      guarded(path, 'write', () => write(disk, path, Buffer.from(content), options)),
    makeDirectory: () => {},
    list: (path) => disk.list(path),
    stat: (path) => statOf(disk, path),
    exists: (path) => path in systemFiles || disk.exists(path),
    rename: (from, to) => guarded(from, 'rename', () => disk.rename(from, to)),
    remove: (path) => disk.remove(path),
    chmod: () => {},
    chown: () => {},
    symlink: unsupported,
    readLink: unsupported,
    link: unsupported,
    makeFifo: unsupported,
    watch: unsupported,
  }
}

function write(
  disk: Disk,
  path: string,
  bytes: Uint8Array,
  options: Parameters<Files['write']>[2] = {},
): void {
  if (options.isDurable) return disk.replaceFile(path, bytes)
  const target = options.append ? path : `${path}.new`
  if (!options.append && disk.exists(target)) disk.remove(target)
  const file = disk.open(target, { create: !disk.exists(target) })
  file.write(bytes, file.sizeBytes())
  if (!options.append) disk.rename(target, path)
}

function statOf(disk: Disk, path: string): FileStat | undefined {
  if (!disk.exists(path)) return undefined
  const isDirectory = disk.list(path).length > 0
  const sizeBytes = isDirectory ? 0 : disk.open(path).sizeBytes()
  return {
    type: isDirectory ? 'directory' : 'file',
    sizeBytes,
    mode: 0o700,
    uid: 0,
    gid: 0,
    modifiedMs: 0,
    inode: 0,
  }
}

function guarded<T>(path: string, attempted: string, work: () => T): T {
  try {
    return work()
  } catch (cause) {
    throw cause instanceof DiskError ? new FilesError({ code: cause.code, path, attempted, cause }) : cause
  }
}
