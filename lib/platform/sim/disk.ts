/**
 * A simulated disk that tracks durability. A killed process's writes survive, as in the page cache. A power
 * loss keeps synced data and any subset of the other sectors, torn at any byte. Creates, renames and removes
 * are journalled, so a power loss keeps a prefix of the unsynced ones.
 */
import type { Disk, DiskFile } from '../disk.ts'
import { FilesError, type FileStat } from '../files.ts'
import type { Random } from '../random.ts'
import { treePath } from '../host/tree-path.ts'
import type { EventLoop, EventOwner } from './event-loop.ts'

interface PendingWrite {
  readonly position: number
  readonly bytes: Uint8Array
}

/** A file's current contents, its durable contents, and the pending writes between them. */
export class Inode {
  // Only `files.ts` uses these five fields. They become durable together with the file's directory entry.
  type: FileStat['type'] = 'file'
  mode = 0o600
  modifiedMs = 0
  number = 0
  /** The target of a symbolic link. */
  target: string | undefined
  current: Uint8Array = new Uint8Array(0)
  sizeBytes = 0
  durable: Uint8Array = new Uint8Array(0)
  pending: PendingWrite[] = []

  write(bytes: Uint8Array, position: number): void {
    const end = position + bytes.length
    if (end > this.current.length) {
      const grown = new Uint8Array(Math.max(end, this.current.length * 2))
      grown.set(this.current.subarray(0, this.sizeBytes))
      this.current = grown
    }
    this.current.set(bytes, position)
    this.sizeBytes = Math.max(this.sizeBytes, end)
    this.pending.push({ position, bytes: bytes.slice() })
  }

  read(position = 0, length = this.sizeBytes): Uint8Array {
    return this.current.slice(position, Math.min(position + length, this.sizeBytes))
  }

  /** A durable copy. */
  copy(): Inode {
    const current = this.read()
    const durable = this.read()
    return Object.assign(new Inode(), this, { current, durable, pending: [] })
  }

  truncate(sizeBytes: number): void {
    const next = new Uint8Array(sizeBytes)
    next.set(this.current.subarray(0, Math.min(sizeBytes, this.sizeBytes)))
    this.current = next
    this.sizeBytes = sizeBytes
    // A real truncation is journalled with the next sync. The model makes it durable at once, which is close
    // to ext4's ordered mode.
    this.durable = next.slice()
    this.pending = []
  }

  /** Makes the first `count` pending writes durable. */
  settle(count: number): void {
    for (const write of this.pending.splice(0, count)) this.durable = applied(this.durable, write)
  }

  /** Applies a power loss. */
  crash(random: Random): void {
    let survived = this.durable
    for (const write of this.pending) {
      const fate = random.int(3)
      if (fate === 0) continue
      const length = fate === 1 ? write.bytes.length : random.int(write.bytes.length + 1)
      const sectors = sectorsOf({ position: write.position, bytes: write.bytes.subarray(0, length) })
      const hasHoles = sectors.length > 1 && random.int(2) === 0
      for (const sector of sectors.toReversed())
        if (!hasHoles || random.int(2) === 0) survived = applied(survived, sector)
    }
    this.durable = survived
    this.current = survived.slice()
    this.sizeBytes = survived.length
    this.pending = []
  }
}

const sectorBytes = 512

function sectorsOf({ position, bytes }: PendingWrite): readonly PendingWrite[] {
  const sectors: PendingWrite[] = []
  for (let at = 0; at < bytes.length;) {
    const end = at + sectorBytes - ((position + at) % sectorBytes)
    sectors.push({ position: position + at, bytes: bytes.subarray(at, end) })
    at = end
  }
  return sectors
}

function applied(content: Uint8Array, write: PendingWrite): Uint8Array {
  const end = write.position + write.bytes.length
  const next = end > content.length ? new Uint8Array(end) : content
  if (next !== content) next.set(content)
  next.set(write.bytes, write.position)
  return next
}

/** As in a real file system, a full journal makes its oldest change durable. */
const journalEntriesMax = 2000

type Names = Map<string, Inode>

function parentOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'))
}

export interface SimDiskFaults {
  /** The range of sync latency in microseconds: [min, max). */
  syncUs: readonly [number, number]
  /** Bytes that may still be written before ENOSPC; undefined: no bound. */
  freeBytes: number | undefined
  /** Syncs fail. As on Linux, the data stays readable, but no later sync makes it durable. */
  failsSyncs: boolean
  /** No file or directory can be created. */
  lacksInodes?: boolean
  isReadOnly?: boolean
}

/** The disk of one machine; it outlives the processes that use it. */
export class SimDisk {
  readonly faults: SimDiskFaults = { syncUs: [100, 1000], freeBytes: undefined, failsSyncs: false }
  readonly #loop: EventLoop
  readonly #random: Random
  #requestCount = 0
  #inodeCount = 0
  #durableVersion = 0
  #names: Names = new Map()
  #durableNames: Names = new Map()
  /** Name changes not yet durable, oldest first. */
  #journal: { directory: string; change: (names: Names) => void }[] = []
  readonly #locks = new Map<string, EventOwner>()
  #hangs = 0
  /** The syncs that wait for the end of a hang. */
  readonly #held: (() => void)[] = []

  constructor(loop: EventLoop, random: Random) {
    this.#loop = loop
    this.#random = random
  }

  /** No new sync returns until the returned function is called. */
  hang(): () => void {
    this.#hangs += 1
    return () => {
      this.#hangs -= 1
      if (this.#hangs === 0) for (const resume of this.#held.splice(0)) resume()
    }
  }

  /** Cuts the power: un-synced bytes and names are lost at random. Every process on it must be dead. */
  crash(): void {
    this.#durableVersion += 1
    const kept = this.#random.int(this.#journal.length + 1)
    for (const { change } of this.#journal.slice(0, kept)) change(this.#durableNames)
    this.#journal = []
    this.#names = new Map(this.#durableNames)
    for (const inode of new Set(this.#names.values())) inode.crash(this.#random)
  }

  /** Removes everything: a wiped or replaced disk. */
  wipe(): void {
    this.#names = new Map()
    this.#durableNames = new Map()
    this.#journal = []
  }

  /**
   * Copies everything below `directory`. Returns a function that durably restores the copy, at the same path
   * or at another.
   */
  saveCopy(directory = ''): (to?: string) => void {
    const saved = this.entriesAt(directory).map(
      ([path, inode]) => [path.slice(directory.length), inode.copy()] as const,
    )
    return (to = directory) => {
      this.#remove(to)
      for (const [path, inode] of saved) this.link(to + path, inode.copy())
      this.syncAll()
    }
  }

  /** syncfs(2). */
  syncAll(): void {
    this.#durableVersion += 1
    for (const { change } of this.#journal.splice(0)) change(this.#durableNames)
    for (const inode of this.#names.values()) inode.settle(inode.pending.length)
  }

  entry(path: string): Inode | undefined {
    return this.#names.get(path)
  }

  /** `path` and everything below it. */
  entriesAt(path: string): readonly (readonly [string, Inode])[] {
    return [...this.#names].filter(([name]) => name === path || name.startsWith(`${path}/`))
  }

  hasEntriesBelow(path: string): boolean {
    const prefix = `${path}/`
    for (const name of this.#names.keys()) if (name.startsWith(prefix)) return true
    return false
  }

  /** Creates or atomically replaces an entry of any type. @throws FilesError */
  put(
    path: string,
    entry: Pick<Inode, 'type' | 'mode'> & {
      readonly target?: string
      readonly bytes?: Uint8Array
      readonly isDurable?: boolean | undefined
    },
  ): void {
    const { bytes, isDurable, ...facts } = entry
    const inode = Object.assign(this.#newInode(path), facts)
    this.#charge(path, bytes?.length ?? 0)
    if (bytes?.length) inode.write(bytes, 0)
    this.link(path, inode)
    if (!isDurable) return
    inode.settle(1)
    this.#syncDirectory(parentOf(path))
  }

  link(path: string, inode: Inode): void {
    this.#change(parentOf(path), (names) => {
      names.set(path, inode)
    })
  }

  /** Flips one bit in a file's durable and current contents. Returns a function that flips it back. */
  flipBit(path: string, position: number): () => void {
    const inode = this.#inode(path, 'flip a bit of')
    const mask = 1 << this.#random.int(8)
    const flip = (): void => {
      for (const bytes of [inode.current, inode.durable]) {
        const byte = bytes[position]
        if (byte !== undefined) bytes[position] = byte ^ mask
      }
    }
    flip()
    return flip
  }

  /** A file's durable contents, not copied. Undefined until its directory entry is durable. */
  durableBytes(path: string): Uint8Array | undefined {
    return this.#durableNames.get(path)?.durable
  }

  /** The number of syncs and directory operations requested so far. */
  get requestCount(): number {
    return this.#requestCount
  }

  /** Rises whenever `durableBytes` may have changed. */
  get durableVersion(): number {
    return this.#durableVersion
  }

  paths(): readonly string[] {
    return [...this.#names.keys()].sort()
  }

  /** The disk as one process sees it; its callbacks die with the process. */
  view(owner: EventOwner): Disk {
    return {
      open: (path, options = {}) => this.#open(owner, path, options),
      readFile: (path) => this.#inode(path, 'read').read(),
      replaceFile: (path, bytes) => this.put(path, { type: 'file', mode: 0o600, bytes, isDurable: true }),
      list: (directory) => this.#list(directory),
      exists: (path) => this.#names.has(path) || this.hasEntriesBelow(path),
      makeDirectory: () => {},
      rename: (from, to) => this.#rename(from, to),
      remove: (path) => {
        if (this.hasEntriesBelow(path)) throw new FilesError({ code: 'ENOTEMPTY', path, attempted: 'remove' })
        this.#remove(path)
      },
      removeTree: (...parts) => this.#remove(treePath(...parts)),
      syncDirectory: (directory) => this.#syncDirectory(directory),
      renameSoon: (from, to, done) =>
        this.#tryAfterSyncLatency(owner, done, () => {
          this.#rename(from, to)
          // The power may fail between the rename and the sync.
          this.#afterSyncLatency(owner, () => {
            this.#syncDirectory(parentOf(to))
            done(undefined)
          })
        }),
      removeSoon: (path, done) =>
        this.#tryAfterSyncLatency(owner, done, () => {
          this.#inode(path, 'remove')
          this.#remove(path)
          done(undefined)
        }),
      lock: (directory) => this.#lock(owner, directory),
    }
  }

  #inode(path: string, attempted: string): Inode {
    const inode = this.#names.get(path)
    if (inode === undefined) throw new FilesError({ code: 'ENOENT', path, attempted })
    return inode
  }

  #newInode(path: string): Inode {
    if (this.faults.lacksInodes) throw new FilesError({ code: 'ENOSPC', path, attempted: 'create' })
    const modifiedMs = Math.floor(this.#loop.nowUs / 1000)
    return Object.assign(new Inode(), { number: ++this.#inodeCount, modifiedMs })
  }

  #requireWritable(path: string): void {
    if (this.faults.isReadOnly) throw new FilesError({ code: 'EROFS', path, attempted: 'write' })
  }

  #change(directory: string, change: (names: Names) => void): void {
    this.#requireWritable(directory)
    change(this.#names)
    this.#journal.push({ directory, change })
    if (this.#journal.length > journalEntriesMax) this.#journal.shift()?.change(this.#durableNames)
  }

  #charge(path: string, sizeBytes: number): void {
    const { freeBytes } = this.faults
    if (freeBytes === undefined) return
    if (sizeBytes > freeBytes) throw new FilesError({ code: 'ENOSPC', path, attempted: 'write' })
    this.faults.freeBytes = freeBytes - sizeBytes
  }

  #open(owner: EventOwner, path: string, options: { create?: boolean }): DiskFile {
    if (options.create) {
      if (this.#names.has(path)) throw new FilesError({ code: 'EEXIST', path, attempted: 'create' })
      this.link(path, this.#newInode(path))
    }
    const inode = this.#inode(path, 'open')
    return {
      path,
      write: (bytes, position) => {
        if (!owner.isAlive) return
        this.#requireWritable(path)
        if (position + bytes.length > inode.sizeBytes)
          this.#charge(path, position + bytes.length - inode.sizeBytes)
        inode.write(bytes, position)
      },
      sync: (done) => this.#sync(owner, { path, inode }, done),
      read: (position, length) => inode.read(position, length),
      truncate: (sizeBytes) => inode.truncate(sizeBytes),
      sizeBytes: () => inode.sizeBytes,
      close: () => {},
    }
  }

  #sync(
    owner: EventOwner,
    { path, inode }: { readonly path: string; readonly inode: Inode },
    done: (error: FilesError | undefined) => void,
  ): void {
    const written = inode.pending.slice()
    this.#afterSyncLatency(owner, () => {
      // Writes made after the call stay pending; an earlier sync may have settled some already.
      const count = inode.pending.filter((write) => written.includes(write)).length
      if (this.faults.failsSyncs) {
        inode.pending.splice(0, count)
        done(new FilesError({ code: 'EIO', path, attempted: 'sync' }))
      } else {
        inode.settle(count)
        this.#durableVersion += 1
        done(undefined)
      }
    })
  }

  /** Runs after the latency of a sync. */
  #afterSyncLatency(owner: EventOwner, run: () => void): void {
    this.#requestCount += 1
    const [leastUs, mostUs] = this.faults.syncUs
    const delayUs = leastUs + this.#random.int(Math.max(1, mostUs - leastUs))
    const start = (): void => {
      this.#loop.schedule({ delayUs, label: 'disk sync', owner, run })
    }
    if (this.#hangs > 0) this.#held.push(start)
    else start()
  }

  /** Like `#afterSyncLatency`, but passes a FilesError of `run` to `done`. */
  #tryAfterSyncLatency(
    owner: EventOwner,
    done: (error: FilesError | undefined) => void,
    run: () => void,
  ): void {
    this.#afterSyncLatency(owner, () => {
      try {
        run()
      } catch (error) {
        if (!(error instanceof FilesError)) throw error
        done(error)
      }
    })
  }

  #list(directory: string): readonly string[] {
    const prefix = `${directory}/`
    const names = new Set<string>()
    for (const path of this.#names.keys()) {
      if (path.startsWith(prefix)) names.add(path.slice(prefix.length).split('/')[0] ?? '')
    }
    return [...names].sort()
  }

  #rename(from: string, to: string): void {
    const moved = this.entriesAt(from).map(([path]) => path)
    if (moved.length === 0) throw new FilesError({ code: 'ENOENT', path: from, attempted: `rename to ${to}` })
    this.#change(parentOf(to), (names) => {
      for (const path of moved) {
        const inode = names.get(path)
        names.delete(path)
        if (inode) names.set(to + path.slice(from.length), inode)
      }
    })
  }

  #remove(path: string): void {
    this.#change(parentOf(path), (names) => {
      for (const name of [...names.keys()])
        if (name === path || name.startsWith(`${path}/`)) names.delete(name)
    })
  }

  #syncDirectory(directory: string): void {
    this.#durableVersion += 1
    // There is one journal, so syncing a change also makes all earlier ones durable.
    const last = this.#journal.findLastIndex((entry) => entry.directory === directory)
    for (const { change } of this.#journal.splice(0, last + 1)) change(this.#durableNames)
  }

  #lock(owner: EventOwner, directory: string): { release(): void } {
    const holder = this.#locks.get(directory)
    if (holder?.isAlive && holder !== owner) {
      throw new FilesError({
        code: 'ELOCKED',
        path: directory,
        attempted: `lock, which ${holder.name} holds;`,
      })
    }
    this.#locks.set(directory, owner)
    return {
      release: () => {
        if (this.#locks.get(directory) === owner) this.#locks.delete(directory)
      },
    }
  }
}
