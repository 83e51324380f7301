/**
 * Replays a trace, and produces the files that a power cut could leave at any point of it:
 *
 *     synced data and directory entries     survive
 *     overwritten sectors                   any subset survives
 *     appended bytes                        any prefix survives
 *     creates, renames and removals         any prefix survives, separately in each directory
 *
 * Syncing a file does not sync its name. This is harsher than ext4 and XFS, whose journals also order the
 * changes of different directories.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { assert, defined, unreachable } from '../../lib/platform/assert.ts'
import type { Random } from '../../lib/platform/random.ts'
import type { FileEvent } from './trace.ts'

const sectorBytes = 512

type FileChange = { readonly position: number; readonly bytes: Buffer } | { readonly sizeBytes: number }
/** Names with their new targets. A rename changes two at once. */
type DirectoryChange = readonly (readonly [string, Inode | undefined])[]

/** The changes of an inode, of which the first `syncedCount` are durable. */
interface History<Change> {
  readonly changes: Change[]
  syncedCount: number
}

interface File extends History<FileChange> {
  readonly kind: 'file'
  sizeBytes: number
}

interface Directory extends History<DirectoryChange> {
  readonly kind: 'directory'
  readonly entries: Map<string, Inode>
  /** Describes its last change. */
  lastChange: string
}

type Inode = File | Directory

export class PageCache {
  /** The kinds of sync that the trace has made so far, such as `m/N.wal` or `m after rename to identity`. */
  readonly syncKinds = new Set<string>()
  readonly #root = newDirectory()
  readonly #ignoredKind: string | undefined
  /** The syncs in progress, by thread. */
  readonly #syncs = new Map<
    string,
    { readonly inode: Inode; readonly count: number; readonly kind: string }
  >()
  /** Inodes with changes that only the ignored syncs would have made durable. */
  readonly #exposed = new Set<Inode>()

  /** Syncs of `ignoredKind` have no effect, as if they had been removed from the program. */
  constructor(ignoredKind?: string) {
    this.#ignoredKind = ignoredKind
  }

  /** Whether a power cut now could show that syncs are ignored. */
  get isExposed(): boolean {
    return this.#exposed.size > 0
  }

  apply(event: FileEvent): void {
    switch (event.type) {
      case 'create':
        if (!this.#find(event.path))
          this.#link(event, { kind: 'file', changes: [], syncedCount: 0, sizeBytes: 0 })
        return
      case 'make-directory':
        return this.#link(event, newDirectory())
      case 'remove':
        return this.#link(event, undefined)
      case 'rename':
        assert(dirname(event.path) === dirname(event.to), 'a rename between directories is not modelled')
        return this.#link({ type: 'rename to', path: event.to }, this.#find(event.path), basename(event.path))
      case 'write':
      case 'truncate':
        return this.#change(event)
      case 'sync-begins': {
        const inode = defined(this.#find(event.path), event.path)
        const name = inode.kind === 'file' ? event.path : `${event.path}/ after ${inode.lastChange}`
        const kind = name.replace(/^m\d/, 'member').replaceAll(/\b\d[\da-f]*\b/g, 'N')
        this.#syncs.set(event.thread, { inode, count: inode.changes.length, kind })
        return
      }
      case 'sync-ends':
        return this.#endSync(event.thread)
      case 'output':
        return
      default:
        unreachable(event)
    }
  }

  /** Creates `directory` with what survives a power cut. Without `random`, nothing is lost. */
  writeTo(directory: string, random?: Random): void {
    writeInode(directory, this.#root, random)
  }

  #find(path: string): Inode | undefined {
    let inode: Inode | undefined = this.#root
    for (const name of path.split('/'))
      if (name !== '' && name !== '.')
        inode = inode?.kind === 'directory' ? inode.entries.get(name) : undefined
    return inode
  }

  #link(
    { type, path }: { type: string; path: string },
    target: Inode | undefined,
    formerName?: string,
  ): void {
    const parent = this.#find(dirname(path))
    assert(parent?.kind === 'directory', () => `${path} has no directory`)
    const change: DirectoryChange = [
      [basename(path), target],
      ...(formerName ? [[formerName, undefined] as const] : []),
    ]
    parent.changes.push(change)
    parent.lastChange = `${type} ${basename(path)}`
    applyTo(parent.entries, change)
  }

  #change(event: Extract<FileEvent, { type: 'write' | 'truncate' }>): void {
    const file = this.#find(event.path)
    assert(file?.kind === 'file', () => `${event.path} is not a file`)
    if (event.type === 'truncate') {
      file.changes.push({ sizeBytes: event.sizeBytes })
      file.sizeBytes = event.sizeBytes
      return
    }
    const { bytes, position = file.sizeBytes } = event
    file.changes.push({ position, bytes })
    file.sizeBytes = Math.max(file.sizeBytes, position + bytes.length)
  }

  #endSync(thread: string): void {
    const { inode, count, kind } = defined(this.#syncs.get(thread), 'a sync in progress')
    if (count <= inode.syncedCount) return
    this.syncKinds.add(kind)
    if (kind === this.#ignoredKind) {
      this.#exposed.add(inode)
      return
    }
    this.#exposed.delete(inode)
    inode.syncedCount = count
  }
}

function newDirectory(): Directory {
  return { kind: 'directory', changes: [], syncedCount: 0, entries: new Map(), lastChange: 'nothing' }
}

function applyTo(entries: Map<string, Inode>, change: DirectoryChange): void {
  for (const [name, target] of change) {
    if (target) entries.set(name, target)
    else entries.delete(name)
  }
}

/** A number from `least` to `most`. The two ends are as likely as everything between them. */
function survivors(least: number, most: number, random: Random | undefined): number {
  if (!random || most <= least) return most
  return [least, most, least + random.int(most - least + 1)][random.int(3)] ?? most
}

function writeInode(path: string, inode: Inode, random: Random | undefined): void {
  if (inode.kind === 'file') return writeFileSync(path, survivingBytes(inode, random))
  const entries = new Map<string, Inode>()
  const count = survivors(inode.syncedCount, inode.changes.length, random)
  for (const change of inode.changes.slice(0, count)) applyTo(entries, change)
  mkdirSync(path)
  for (const [name, child] of entries) writeInode(`${path}/${name}`, child, random)
}

function survivingBytes({ changes, syncedCount }: File, random: Random | undefined): Buffer {
  const latest = contentsAfter(changes)
  if (syncedCount === changes.length) return latest
  const synced = contentsAfter(changes.slice(0, syncedCount))
  if (latest.length < synced.length) return survivors(0, 1, random) === 1 ? latest : synced
  const percent = survivors(0, 100, random)
  for (let at = 0; random && at < synced.length; at += sectorBytes)
    if (random.int(100) >= percent) synced.copy(latest, at, at, Math.min(at + sectorBytes, synced.length))
  return latest.subarray(0, survivors(synced.length, latest.length, random))
}

function contentsAfter(changes: readonly FileChange[]): Buffer {
  const endOf = (change: FileChange) =>
    'bytes' in change ? change.position + change.bytes.length : change.sizeBytes
  const contents = Buffer.alloc(changes.reduce((most, change) => Math.max(most, endOf(change)), 0))
  let sizeBytes = 0
  for (const change of changes) {
    if ('bytes' in change) change.bytes.copy(contents, change.position)
    else contents.fill(0, change.sizeBytes)
    sizeBytes = 'bytes' in change ? Math.max(sizeBytes, endOf(change)) : change.sizeBytes
  }
  return contents.subarray(0, sizeBytes)
}
