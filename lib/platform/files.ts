/**
 * The interface for ordinary files: configuration, certificates and pod volumes. It is synchronous, and
 * durable only where a call asks for it. Paths are absolute.
 */
export interface FileStat {
  readonly type: 'file' | 'directory' | 'symlink' | 'other'
  /** What a file of type `other` is. */
  readonly special?: 'socket' | 'block device' | 'character device' | 'pipe'
  readonly sizeBytes: number
  /** Permission bits only. */
  readonly mode: number
  readonly uid: number
  readonly gid: number
  readonly modifiedMs: number
  /** Distinguishes successive files at the same path. */
  readonly inode: number
  /** The file system, within which an inode is unique. Absent in simulations. */
  readonly device?: number
}

/** A file that stays readable after it has been renamed or removed. */
export interface OpenFile {
  readonly inode: number
  sizeBytes(): number
  /** Returns fewer bytes at the end of the file. */
  read(position: number, length: number): Uint8Array
  close(): void
}

/** The calls that `Files` shares with `Disk`. */
export interface FileTree {
  exists(path: string): boolean
  rename(from: string, to: string): void
  /** Removes a file, a symbolic link or an empty directory. A missing path is ignored. */
  remove(path: string): void
  /**
   * Recursively removes `treePath(directory, ...ids)`, if it exists. Refuses (EBUSY) a tree that contains a
   * mount point.
   */
  removeTree(directory: string, ...ids: readonly string[]): void
}

/** Every call can throw `FilesError`. */
export interface Files extends FileTree {
  /** Honours and removes a byte order mark. */
  readText(path: string): string
  readBytes(path: string, range?: { readonly position: number; readonly length: number }): Uint8Array
  openForReading(path: string): OpenFile
  /**
   * Replaces the file atomically by renaming a temporary file, unless `append` is set. With `isDurable`, the
   * replacement also survives a power loss.
   */
  write(
    path: string,
    content: Uint8Array | string,
    options?: { readonly mode?: number; readonly append?: boolean; readonly isDurable?: boolean },
  ): void
  /** Like `mkdir -p`. */
  makeDirectory(path: string, options?: { readonly mode?: number }): void
  /** Names only, sorted. */
  list(path: string): readonly string[]
  /** Does not follow a symbolic link. Undefined if the path does not exist. */
  stat(path: string): FileStat | undefined
  /** Creates or replaces (by rename) a symbolic link at `path` to `target`. */
  symlink(target: string, path: string): void
  readLink(path: string): string
  /** Creates a hard link. */
  link(existing: string, path: string): void
  chmod(path: string, mode: number): void
  chown(path: string, uid: number, gid: number): void
  /** Creates a FIFO, socket-like or device node where the OS can; used by container shims. */
  makeFifo(path: string): void
  /**
   * Calls `onChange` after the file or directory changed; coalesced, may be spurious, never lost while open.
   */
  watch(path: string, onChange: () => void): { close(): void }
}

/** A call of `Files` or `Disk` has failed. */
export class FilesError extends Error {
  /** The operating system's code: ENOENT, ENOSPC, EIO, EACCES, EEXIST… */
  readonly code: string
  readonly path: string
  constructor(options: { code: string; path: string; attempted: string; cause?: unknown }) {
    const detail =
      options.code === 'EBUSY' && options.cause instanceof Error ? ` (${options.cause.message})` : ''
    super(`cannot ${options.attempted} ${options.path}: ${options.code}${detail}`, { cause: options.cause })
    this.name = 'FilesError'
    this.code = options.code
    this.path = options.path
  }
}
