/**
 * `Files` on a simulated disk. Both interfaces see the same tree, and a power cut tears whatever was not
 * synced. Directories that `Disk` made exist only while they have content.
 */
import { type Files, FilesError, type FileStat, type OpenFile } from '../files.ts'
import { decodeTextFile } from '../encoding/text-encoding.ts'
import { treePath } from '../host/tree-path.ts'
import type { Inode, SimDisk } from './disk.ts'
import type { EventLoop, EventOwner } from './event-loop.ts'

const symlinksMax = 16

export class SimFiles {
  readonly #loop: EventLoop
  readonly #disk: SimDisk
  readonly #watchers = new Set<{ path: string; owner: EventOwner; onChange: () => void }>()

  constructor(loop: EventLoop, disk: SimDisk) {
    this.#loop = loop
    this.#disk = disk
  }

  view(owner: EventOwner): Files {
    const disk = this.#disk.view(owner)

    return {
      readText: (path) => decodeTextFile(this.#file(path).read()),
      readBytes: (path, range) => this.#file(path).read(range?.position, range?.length),
      openForReading: (path) => opened(this.#file(path)),
      write: (path, content, { mode = 0o644, append, isDurable } = {}) =>
        this.#change('write', path, (resolved) => {
          const bytes = typeof content === 'string' ? new TextEncoder().encode(content) : content
          const file = append && this.#disk.entry(resolved) && disk.open(this.#resolve(resolved))
          if (file) file.write(bytes, file.sizeBytes())
          else this.#disk.put(this.#placed(resolved), { type: 'file', mode, bytes, isDurable })
        }),
      makeDirectory: (path, { mode = 0o755 } = {}) =>
        this.#change('create directory', path, (resolved) => this.#makeDirectory(resolved, mode)),
      list: (path) => {
        if (this.#stat(this.#resolve(path))?.type === 'directory') return disk.list(this.#resolve(path))
        throw new FilesError({ code: 'ENOENT', path, attempted: 'list' })
      },
      stat: (path) => this.#stat(this.#entryPath(path)),
      exists: (path) => this.#stat(this.#resolve(path)) !== undefined,
      symlink: (target, path) =>
        this.#change('link', path, (resolved) =>
          this.#disk.put(this.#placed(resolved), { type: 'symlink', mode: 0o777, target }),
        ),
      readLink: (path) => {
        const target = this.#disk.entry(this.#entryPath(path))?.target
        if (target === undefined) throw new FilesError({ code: 'EINVAL', path, attempted: 'read link' })
        return target
      },
      link: (existing, path) =>
        this.#change('link', path, (resolved) =>
          this.#disk.link(this.#placed(resolved), this.#file(existing)),
        ),
      rename: (from, to) => {
        this.#change(`rename to ${to}`, from, (resolved) =>
          disk.rename(resolved, this.#placed(this.#entryPath(to))),
        )
        this.#changed(this.#entryPath(to))
      },
      remove: (path) => this.#change('remove', path, (found) => disk.exists(found) && disk.remove(found)),
      removeTree: (...parts) =>
        this.#change('remove', treePath(...parts), (found) => disk.exists(found) && disk.removeTree(found)),
      chmod: (path, mode) => {
        const entry = this.#existing(path)
        if (entry) entry.mode = mode
      },
      chown: (path) => {
        this.#existing(path)
      },
      makeFifo: (path) =>
        this.#change('create fifo', path, (resolved) =>
          this.#disk.put(this.#placed(resolved), { type: 'other', mode: 0o600 }),
        ),
      watch: (path, onChange) => {
        const watcher = { path, owner, onChange }
        this.#watchers.add(watcher)
        return {
          close: () => {
            this.#watchers.delete(watcher)
          },
        }
      },
    }
  }

  /** Runs `work` on the resolved path, names the user's path in any error, and notifies the watchers. */
  #change(attempted: string, path: string, work: (resolved: string) => void): void {
    const resolved = this.#entryPath(path)
    try {
      work(resolved)
    } catch (cause) {
      throw cause instanceof FilesError ? new FilesError({ code: cause.code, path, attempted, cause }) : cause
    }
    this.#changed(resolved)
  }

  /** Follows symbolic links in every part of a path. */
  #resolve(path: string, depth = 0): string {
    if (depth > symlinksMax) throw new FilesError({ code: 'ELOOP', path, attempted: 'follow links of' })
    let resolved = ''
    const parts = path.split('/').filter((part) => part !== '' && part !== '.')
    for (const [index, part] of parts.entries()) {
      resolved = part === '..' ? parentOf(resolved) : `${resolved}/${part}`
      const target = this.#disk.entry(resolved)?.target
      if (target === undefined) continue
      const base = target.startsWith('/') ? target : `${parentOf(resolved)}/${target}`
      return this.#resolve([base, ...parts.slice(index + 1)].join('/'), depth + 1)
    }
    return resolved
  }

  /** Follows symbolic links in every part but the last. */
  #entryPath(path: string): string {
    const name = path.slice(path.lastIndexOf('/') + 1)
    return /^\.{0,2}$/.test(name) ? this.#resolve(path) : `${this.#resolve(parentOf(path))}/${name}`
  }

  /** @throws FilesError unless the path's directory exists */
  #placed(path: string): string {
    if (this.#stat(parentOf(path))?.type === 'directory') return path
    throw new FilesError({ code: 'ENOENT', path, attempted: 'write' })
  }

  /** Undefined for a directory that has no entry of its own. */
  #existing(path: string): Inode | undefined {
    if (this.#stat(this.#entryPath(path))) return this.#disk.entry(this.#entryPath(path))
    throw new FilesError({ code: 'ENOENT', path, attempted: 'find' })
  }

  #file(path: string): Inode {
    const entry = this.#disk.entry(this.#resolve(path))
    if (entry?.type === 'file') return entry
    throw new FilesError({ code: entry ? 'EISDIR' : 'ENOENT', path, attempted: 'read' })
  }

  #makeDirectory(path: string, mode: number): void {
    if (path === '' || this.#disk.entry(path)) return
    this.#makeDirectory(parentOf(path), mode)
    this.#disk.put(path, { type: 'directory', mode })
  }

  #stat(path: string): FileStat | undefined {
    const entry = this.#disk.entry(path)
    if (entry === undefined && path !== '' && !this.#disk.hasEntriesBelow(path)) return undefined
    const { type = 'directory', sizeBytes = 0, mode = 0o755, modifiedMs = 0, number = 0 } = entry ?? {}
    return { type, sizeBytes, mode, uid: 0, gid: 0, modifiedMs, inode: number }
  }

  #changed(path: string): void {
    for (const watcher of this.#watchers) {
      if (!watcher.owner.isAlive) this.#watchers.delete(watcher)
      else if (path === watcher.path || path.startsWith(`${watcher.path}/`))
        this.#loop.schedule({ delayUs: 0, label: 'file change', owner: watcher.owner, run: watcher.onChange })
    }
  }
}

function opened(file: Inode): OpenFile {
  return {
    inode: file.number,
    sizeBytes: () => file.sizeBytes,
    read: (position, length) => file.read(position, length),
    close: () => {},
  }
}

function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}
