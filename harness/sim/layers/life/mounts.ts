/** The mount table of a simulated machine, and the file systems that live in its memory. */
import { type Files, FilesError } from '../../../../lib/platform/files.ts'
import { mountInfoPath } from '../../../../lib/platform/host/mounts.ts'
import type { EventOwner } from '../../../../lib/platform/sim/event-loop.ts'
import type { SimMachine } from '../../../../lib/platform/sim/index.ts'

export interface SimMount {
  /** A tmpfs covers its mount point with a directory in memory. */
  readonly type: 'tmpfs' | 'overlay' | 'nsfs'
  /** For an overlay: its layer directories, the top one first. */
  readonly layers?: readonly string[]
}

const memoryRoots = /^\/(proc|sys|run)(\/|$)/

export class Mounts {
  readonly table = new Map<string, SimMount>()
  /** A directory whose own file system refuses changes until the next boot. */
  readOnly: string | undefined
  /** Holds the in-memory file systems. It is a second simulated disk, which every boot wipes. */
  readonly #memory: SimMachine

  constructor(memory: SimMachine) {
    this.#memory = memory
  }

  clear(): void {
    this.table.clear()
    this.readOnly = undefined
    this.#memory.disk.wipe()
  }

  add(path: string, mount: SimMount, owner: EventOwner): void {
    this.table.set(path, mount)
    if (mount.type === 'tmpfs') this.#memory.files.view(owner).makeDirectory(path)
  }

  delete(path: string, owner: EventOwner): void {
    if (this.table.get(path)?.type === 'tmpfs') this.#memory.files.view(owner).removeTree(path)
    this.table.delete(path)
  }

  /** The files as a process sees them: `disk`, with the mounted file systems on top. */
  view(disk: Files, owner: EventOwner): Files {
    const memory = this.#memory.files.view(owner)
    const at = (path: string): Files => (this.#isInMemory(path) ? memory : disk)
    const unmountedAt = (path: string): Files => {
      if ([...this.table.keys()].some((point) => point === path || point.startsWith(`${path}/`)))
        throw new FilesError({ code: 'EBUSY', path, attempted: 'remove' })
      return at(path)
    }
    const writableAt = (path: string): Files => {
      if (this.readOnly && path.startsWith(this.readOnly) && at(path) === disk)
        throw new FilesError({ code: 'EROFS', path, attempted: 'change' })
      return at(path)
    }
    return {
      readText: (path) => (path === mountInfoPath ? this.#mountInfo() : at(path).readText(path)),
      readBytes: (path, range) => at(path).readBytes(path, range),
      openForReading: (path) => at(path).openForReading(path),
      write: (path, content, options) => writableAt(path).write(path, content, options),
      makeDirectory: (path, options) => at(path).makeDirectory(path, options),
      list: (path) => at(path).list(path),
      stat: (path) => at(path).stat(path),
      exists: (path) => path === mountInfoPath || at(path).exists(path),
      symlink: (target, path) => writableAt(path).symlink(target, path),
      readLink: (path) => at(path).readLink(path),
      link: (existing, path) => at(path).link(existing, path),
      rename: (from, to) => at(from).rename(from, to),
      remove: (path) => {
        // Removing a cgroup that has no process also removes its control files.
        const processes = `${path}/cgroup.procs`
        if (memory.exists(processes) && memory.readText(processes) === '') memory.remove(processes)
        unmountedAt(path).remove(path)
      },
      removeTree: (...parts) => unmountedAt(parts.join('/')).removeTree(...parts),
      chmod: (path, mode) => at(path).chmod(path, mode),
      chown: (path, uid, gid) => writableAt(path).chown(path, uid, gid),
      makeFifo: (path) => at(path).makeFifo(path),
      watch: (path, onChange) => at(path).watch(path, onChange),
    }
  }

  #isInMemory(path: string): boolean {
    if (memoryRoots.test(path)) return true
    for (const [point, { type }] of this.table)
      if (
        type === 'tmpfs' &&
        path.startsWith(point) &&
        (path.length === point.length || path[point.length] === '/')
      )
        return true
    return false
  }

  #mountInfo(): string {
    const lineOf = ([path, { type, layers = [] }]: readonly [string, SimMount]) =>
      `1 1 0:1 / ${path} rw - ${type} ${type} lowerdir=${layers.join(':')}\n`
    return Array.from(this.table, lineOf).join('')
  }
}
