/**
 * The disk interface for data that must survive a power loss: the WAL, snapshots and identity files. Paths
 * are absolute. It uses callbacks, not promises, and never calls them synchronously.
 *
 * Bytes written before a successful `sync` are durable. A create, rename or remove is durable after a
 * successful `syncDirectory` of the parent. Any other write may be lost, in whole or in any part.
 */
import { FilesError, type FileTree } from './files.ts'

export interface DiskFile {
  readonly path: string
  /**
   * Writes at byte offset `position`. Returns once the OS has the data, without syncing. @throws FilesError
   */
  write(bytes: Uint8Array, position: number): void
  /**
   * fdatasync. `done(undefined)` means that all bytes written before this call are durable. Set `isBrief` if
   * syncs have been fast and the caller is idle: the sync may then run on the calling thread, which saves two
   * thread handoffs. `done` is still called asynchronously.
   */
  sync(done: (error: FilesError | undefined) => void, options?: { readonly isBrief: boolean }): void
  /** Reads at most `length` bytes at `position`; shorter at the end of the file. @throws FilesError */
  read(position: number, length: number): Uint8Array
  /** @throws FilesError */
  truncate(sizeBytes: number): void
  sizeBytes(): number
  close(): void
}

export interface Disk extends FileTree {
  /**
   * Opens a file for reading and writing. With `create`, it fails with EEXIST if the file exists.
   * @throws FilesError
   */
  open(path: string, options?: { create?: boolean }): DiskFile
  /** Reads the whole file. @throws FilesError, with ENOENT if it does not exist */
  readFile(path: string): Uint8Array
  /** Atomically replaces a small file: temporary file, fsync, rename, directory fsync. */
  replaceFile(path: string, bytes: Uint8Array): void
  /** Names in a directory, sorted; empty when it does not exist. */
  list(directory: string): readonly string[]
  /** Creates the directory and any missing parents. The new directories are durable. */
  makeDirectory(directory: string): void
  syncDirectory(directory: string): void
  /** Asynchronously renames, then syncs the directory of `to`. */
  renameSoon(from: string, to: string, done: (error: FilesError | undefined) => void): void
  /** Asynchronously removes a file. */
  removeSoon(path: string, done: (error: FilesError | undefined) => void): void
  /**
   * Locks the directory for this process until `release`.
   * @throws FilesError ELOCKED, naming the holder, if a running process has the lock
   */
  lock(directory: string): { release(): void }
}

/** Undefined only if the file does not exist. @throws FilesError if it cannot be read */
export function readIfPresent(disk: Disk, path: string): Uint8Array | undefined {
  try {
    return disk.readFile(path)
  } catch (error) {
    if (error instanceof FilesError && error.code === 'ENOENT') return undefined
    throw error
  }
}
