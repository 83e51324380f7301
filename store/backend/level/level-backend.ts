/**
 * The LevelDB backend. LevelDB's threads write one group of batches at a time while the next group
 * accumulates. Until a batch is written, reads are served from an in-memory overlay, so callers never wait.
 *
 *   write ─▶ queue (+ overlay) ─▶ group in flight ─▶ LevelDB's log (unsynced) ─▶ removed from the overlay
 *
 * A checkpoint flushes the memtable with `compactRange` on an empty range, which syncs the new table and the
 * MANIFEST. That call does not report errors, so the checkpoint verifies that the old log files are gone. A
 * `sync: true` batch would not be enough: LevelDB 1.20 closes its log without syncing when it switches
 * memtables.
 *
 * After a failed flush, LevelDB permanently rejects writes. Free space is therefore checked before writing,
 * and below the reserve, groups wait in memory while reads continue.
 */
import { fsync, readdirSync, readFileSync, rmSync, statfsSync } from 'node:fs'
import { mkdir, open, readdir } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { promisify } from 'node:util'
import type { Level } from 'level'
import { codeOf, messageOf } from '../../../lib/platform/assert.ts'
import type { Clock, Timer } from '../../../lib/platform/clock.ts'
import { treePath } from '../../../lib/platform/host/tree-path.ts'
import { BackendError } from '../../errors.ts'
import { toKeyText } from '../../mvcc/key.ts'
import { corruptRemedy } from '../../records/record-source.ts'
import {
  type Backend,
  type BackendEntry,
  type BackendEvents,
  type BackendHost,
  type BackendRange,
  type BackendSnapshot,
  type BackendStatus,
  type BackendWrite,
  writeCostBytes,
} from '../backend.ts'
import { liveTables, undoUnfinishedEdit } from './manifest.ts'
import { findTableCorruption } from './table-check.ts'

/** Approximate size limit of a group. Submitting one to LevelDB blocks the event loop. */
const groupBytesMax = 1024 * 1024
/** How long batches accumulate. No caller waits for them, and a group costs about as much as one batch. */
const gatherMs = 2000
const gatherBytesMax = 512 * 1024
/** The member halts if more than this is buffered while the disk is full. */
const pendingBytesMax = 256 * 1024 * 1024
/** Writes pause while free disk space is below this. */
const reserveBytes = 64 * 1024 * 1024
const fullRetryMs = 500
/** How long a free-space reading is cached. The reserve absorbs other writers in the meantime. */
const freeSpaceAgeMs = 200
const sizeAgeMs = 5_000
/** The size of a database directory with no tables. */
const emptyBytes = 4096
/** This many consecutive failures on a disk with free space are treated as permanent. */
const failuresMax = 3
const scanEntries = 1000

export interface LevelHostOptions {
  /** The member's data directory; each database is a directory in it. */
  readonly directory: string
  readonly clock: Clock
  /** Overrides the free-space check, for tests. */
  readonly freeBytes?: () => number
  /** Receives the duration of each group write. */
  readonly onWritten?: (durationMs: number) => void
}

/** The LevelDB methods used here. The `level` package's types omit about half of them. */
interface Handle {
  open(): Promise<void>
  close(): Promise<void>
  getSync(key: Uint8Array, options?: { readonly snapshot: HandleSnapshot }): Uint8Array | undefined
  batch(): HandleBatch
  snapshot(): HandleSnapshot
  compactRange(start: Uint8Array, end: Uint8Array): Promise<void>
  approximateSize(start: Uint8Array, end: Uint8Array): Promise<number>
  iterator(options: { gte: Uint8Array; lt: Uint8Array; highWaterMarkBytes: number }): HandleIterator
}

interface HandleBatch {
  put(key: Uint8Array, value: Uint8Array): HandleBatch
  del(key: Uint8Array): HandleBatch
  write(): Promise<void>
}

interface HandleSnapshot {
  close(): Promise<void>
}

interface HandleIterator {
  nextv(size: number): Promise<[Uint8Array, Uint8Array][]>
  close(): Promise<void>
}

/**
 * A table's blocks are large because each costs three system calls to write. They are not compressed and each
 * entry is a restart point, so a read finds its entry in the mapped file without decoding the rest.
 */
const levelOptions = {
  writeBufferSize: 4 * 1024 * 1024,
  cacheSize: 4 * 1024 * 1024,
  maxOpenFiles: 500,
  blockSize: 64 * 1024,
  blockRestartInterval: 1,
  compression: false,
}

function newHandle(path: string): Handle {
  // The addon is loaded only now, so that a store in memory works on a host that has no binary of it.
  const Database: typeof Level = createRequire(import.meta.url)('level').Level
  const level: unknown = new Database<Uint8Array, Uint8Array>(path, {
    keyEncoding: 'view',
    valueEncoding: 'view',
    ...levelOptions,
  })
  return level as Handle // unsafe: in Node, Level is ClassicLevel 3.0.0, which has these methods
}

/** A host that keeps each database as a LevelDB directory. */
export function createLevelHost(options: LevelHostOptions): BackendHost {
  const pathOf = (database: string) => `${options.directory}/${database}`
  return {
    open: async (database, events) => {
      const path = pathOf(database)
      if ((await mkdir(path, { recursive: true })) !== undefined) await syncDirectory(options.directory)
      abandonUnfinishedCreation(path)
      undoUnfinishedEdit(path)
      await checkTables(path)
      const handle = newHandle(path)
      try {
        await handle.open()
      } catch (error) {
        throw openError(path, error)
      }
      const backend = new LevelBackend(handle, path, options, events)
      await backend.measure()
      return backend
    },
    list: async () => {
      const names = await readdir(options.directory).catch((cause: unknown): string[] => {
        if (codeOf(cause) === 'ENOENT') return []
        throw new BackendError('io', `cannot list ${options.directory}: ${messageOf(cause)}`, { cause })
      })
      return names.filter((name) => /^db-\d+$/.test(name)).sort()
    },
    remove: (database) => {
      rmSync(treePath(options.directory, database), { recursive: true, force: true })
      return Promise.resolve()
    },
  }
}

/**
 * Makes LevelDB create a database again if a power cut may have interrupted its creation. LevelDB 1.20 does
 * not sync the first MANIFEST, and refuses to open if that file is empty. The first checkpoint makes a second
 * MANIFEST durable, so a database that still uses the first has nothing to keep.
 */
function abandonUnfinishedCreation(path: string): void {
  const names = readdirSync(path)
  if (!names.includes('CURRENT') || names.some((name) => /\.(ldb|sst)$/.test(name))) return
  if (readFileSync(`${path}/CURRENT`, 'utf8') === 'MANIFEST-000001\n') rmSync(`${path}/CURRENT`)
}

async function syncDirectory(path: string): Promise<void> {
  const file = await open(path)
  // Sync by descriptor, because Yarn's Plug'n'Play replaces file handles with ones that lack `sync`.
  await promisify(fsync)(file.fd).finally(() => file.close())
}

/** @throws BackendError for a corrupt table, on which LevelDB itself would abort or return wrong data */
async function checkTables(path: string): Promise<void> {
  // Reuse one buffer for all tables. Allocating fresh memory costs several times more than the check.
  let buffer = Buffer.alloc(0)
  for (const name of liveTables(path)) {
    const file = await open(`${path}/${name}`)
    const { size } = await file.stat()
    if (buffer.length < size) buffer = Buffer.allocUnsafeSlow(2 * size)
    const { bytesRead } = await file.read(buffer, 0, size, 0)
    await file.close()
    const corruption = findTableCorruption(buffer.subarray(0, bytesRead))
    if (!corruption) continue
    throw new BackendError(
      'corrupt',
      `cannot open ${path}: ${name} is damaged at byte ${corruption.offset}: ${corruption.what}. ${corruptRemedy}`,
    )
  }
}

function openError(path: string, error: unknown): BackendError {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error
  const code = codeOf(cause)
  const found = messageOf(cause)
  if (code === 'LEVEL_LOCKED') {
    return new BackendError(
      'locked',
      `cannot open ${path}: another process has it open. Stop that process first.`,
      { cause },
    )
  }
  if (code === 'LEVEL_CORRUPTION') {
    return new BackendError(
      'corrupt',
      `cannot open ${path}: LevelDB found it damaged (${found}). ${corruptRemedy}`,
      { cause },
    )
  }
  return new BackendError(
    'io',
    `cannot open ${path}: ${found}. Check that the disk has free space and the directory is writable.`,
    {
      cause,
    },
  )
}

function readError(path: string, error: unknown): BackendError {
  const found = messageOf(error)
  if (codeOf(error) === 'LEVEL_CORRUPTION') {
    return new BackendError(
      'corrupt',
      `reading ${path}: LevelDB found it damaged (${found}). ${corruptRemedy}`,
      { cause: error },
    )
  }
  return new BackendError(
    'io',
    `cannot read ${path}: ${found}. Check the disk and the directory's permissions.`,
    { cause: error },
  )
}

interface Overlaid {
  readonly value: Uint8Array | undefined
  readonly batch: number
}

interface Queued {
  readonly batch: number
  readonly writes: readonly BackendWrite[]
  readonly sizeBytes: number
  /** Whether the batch's keys are in the overlay. */
  isOverlaid: boolean
}

class LevelBackend implements Backend {
  readonly #handle: Handle
  readonly #path: string
  readonly #options: LevelHostOptions
  readonly #events: BackendEvents
  readonly #overlay = new Map<string, Overlaid>()
  /** Batches are added to the overlay lazily, on the next read. Reads are rare under heavy write load. */
  #notOverlaid: Queued[] = []
  #queue: Queued[] = []
  #inFlight: readonly Queued[] = []
  #batches = 0
  #pendingBytes = 0
  #isFull = false
  #freeSpace = { bytes: 0, readAtMs: Number.NEGATIVE_INFINITY }
  #retry: Timer | undefined
  #gathering: Timer | undefined
  #failures = 0
  #hasFailed = false
  #isClosed = false
  /** The number of the last batch written to LevelDB. */
  #writtenBatch = 0
  /** Callers waiting for a batch to be written. A full disk also releases them. */
  #drains: { readonly batch: number; readonly resolve: () => void }[] = []
  #sizeBytes = emptyBytes
  #measuredAtMs = Number.NEGATIVE_INFINITY

  constructor(handle: Handle, path: string, options: LevelHostOptions, events: BackendEvents) {
    this.#handle = handle
    this.#path = path
    this.#options = options
    this.#events = events
  }

  /** Updates and returns the overlay of unwritten keys. */
  #overlaid(): Map<string, Overlaid> {
    for (const queued of this.#notOverlaid) {
      queued.isOverlaid = true
      const { writes, batch } = queued
      for (const { key, value } of writes) this.#overlay.set(toKeyText(key), { value, batch })
    }
    this.#notOverlaid = []
    return this.#overlay
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const young = this.#overlaid().get(toKeyText(key))
    if (young) return young.value
    try {
      return this.#handle.getSync(key)
    } catch (error) {
      throw readError(this.#path, error)
    }
  }

  write(writes: readonly BackendWrite[]): void {
    if (writes.length === 0 || this.#isClosed || this.#hasFailed) return
    this.#batches += 1
    const batch = this.#batches
    let sizeBytes = 0
    for (const write of writes) sizeBytes += writeCostBytes(write)
    const queued = { batch, writes, sizeBytes, isOverlaid: false }
    this.#queue.push(queued)
    this.#notOverlaid.push(queued)
    this.#pendingBytes += sizeBytes
    if (this.#pendingBytes >= gatherBytesMax) this.#submit()
    else this.#submitSoon()
  }

  #submitSoon(): void {
    this.#gathering ??= this.#options.clock.setTimer(gatherMs, () => this.#submit())
  }

  #submit(): void {
    this.#gathering?.cancel()
    this.#gathering = undefined
    if (this.#inFlight.length > 0 || this.#hasFailed) return
    if (this.#queue.length === 0) return
    if (!this.#hasSpace()) {
      this.#endDrains(Number.POSITIVE_INFINITY)
      return
    }
    const group = this.#takeGroup()
    this.#inFlight = group
    const batch = this.#handle.batch()
    for (const { writes } of group) {
      for (const { key, value } of writes) {
        if (value === undefined) batch.del(key)
        else batch.put(key, value)
      }
    }
    const { clock, onWritten } = this.#options
    const startMs = clock.monotonicMs()
    batch.write().then(
      () => {
        onWritten?.(clock.monotonicMs() - startMs)
        this.#written(group)
      },
      (error: unknown) => this.#refused(group, error),
    )
  }

  #endDrains(upToBatch: number): void {
    const over = this.#drains.filter(({ batch }) => batch <= upToBatch)
    this.#drains = this.#drains.filter(({ batch }) => batch > upToBatch)
    for (const { resolve } of over) resolve()
  }

  #takeGroup(): readonly Queued[] {
    let bytes = 0
    let count = 0
    for (const { sizeBytes } of this.#queue) {
      if (count > 0 && bytes + sizeBytes > groupBytesMax) break
      bytes += sizeBytes
      count += 1
    }
    return this.#queue.splice(0, count)
  }

  /** Checks free space, and schedules a retry if the disk is full. */
  #hasSpace(): boolean {
    const isFull = this.#freeBytes() < reserveBytes
    if (isFull && this.#pendingBytes > pendingBytesMax) {
      this.#fail(
        `no space left, and ${this.#pendingBytes} bytes are buffered in memory. Free disk space and restart the member`,
      )
      return false
    }
    if (isFull && !this.#isFull) this.#retryLater()
    this.#isFull = isFull
    return !isFull
  }

  #retryLater(): void {
    this.#retry?.cancel()
    this.#retry = this.#options.clock.setTimer(fullRetryMs, () => {
      this.#isFull = false
      this.#submit()
    })
  }

  #freeBytes(): number {
    const { clock, freeBytes, directory } = this.#options
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#freeSpace.readAtMs >= freeSpaceAgeMs) {
      const { bavail, bsize } = freeBytes ? { bavail: freeBytes(), bsize: 1 } : statfsSync(directory)
      this.#freeSpace = { bytes: bavail * bsize, readAtMs: nowMs }
    }
    return this.#freeSpace.bytes
  }

  #written(group: readonly Queued[]): void {
    this.#failures = 0
    for (const { batch, writes, sizeBytes, isOverlaid } of group) {
      this.#pendingBytes -= sizeBytes
      if (!isOverlaid) continue
      for (const { key } of writes) {
        const text = toKeyText(key)
        if (this.#overlay.get(text)?.batch === batch) this.#overlay.delete(text)
      }
    }
    this.#inFlight = []
    this.#writtenBatch = group[group.length - 1]?.batch ?? this.#writtenBatch
    this.#notOverlaid = this.#notOverlaid.filter(({ batch }) => batch > this.#writtenBatch)
    this.#endDrains(this.#writtenBatch)
    if (this.#drains.length > 0 || this.#pendingBytes >= gatherBytesMax) this.#submit()
    else if (this.#queue.length > 0) this.#submitSoon()
  }

  #refused(group: readonly Queued[], error: unknown): void {
    this.#inFlight = []
    this.#queue = [...group, ...this.#queue]
    this.#failures += 1
    if (this.#failures >= failuresMax) {
      this.#fail(
        `${messageOf(error)}. Check the disk, free space, and restart the member; no acknowledged write is lost`,
      )
      return
    }
    this.#isFull = true
    this.#retryLater()
  }

  /** Reports an error of background work, unless the database was closed, which makes such work fail. */
  #backgroundFailed(error: unknown): void {
    if (!this.#isClosed) this.#events.onFailure(readError(this.#path, error))
  }

  #fail(found: string): void {
    this.#hasFailed = true
    this.#endDrains(Number.POSITIVE_INFINITY)
    this.#events.onFailure(new BackendError('io', `cannot write to ${this.#path}: ${found}`))
  }

  checkpoint(report: (error: BackendError | undefined) => void): void {
    void this.#checkpoint().then(
      () => report(undefined),
      (error: unknown) => report(this.#flushError(error)),
    )
  }

  compactRange(range: BackendRange, report: (error: BackendError | undefined) => void): void {
    void this.#drain()
      .then(() => this.#handle.compactRange(range.start, range.end))
      .then(() => this.measure())
      .then(
        () => report(undefined),
        (error: unknown) => report(this.#flushError(error)),
      )
  }

  #flushError(error: unknown): BackendError {
    if (error instanceof BackendError) return error
    return new BackendError('io', `cannot flush ${this.#path}: ${messageOf(error)}`, { cause: error })
  }

  async #checkpoint(): Promise<void> {
    const covered = this.#batches
    await this.#drain()
    if (this.#writtenBatch < covered) {
      throw new BackendError(
        'no-space',
        `cannot flush ${this.#path}: no space left on the disk; free some space`,
      )
    }
    const before = this.#logFiles()
    await this.#handle.compactRange(new Uint8Array(1), new Uint8Array(1))
    const left = this.#logFiles().filter((name) => before.includes(name))
    if (left.length > 0) {
      throw new BackendError(
        'io',
        `cannot flush ${this.#path}: ${left.join(', ')} was not replaced by a table; is the disk full?`,
      )
    }
  }

  #logFiles(): readonly string[] {
    return readdirSync(this.#path).filter((name) => name.endsWith('.log'))
  }

  /** Resolves when the currently queued batches are written, or when writing is blocked. */
  #drain(): Promise<void> {
    return new Promise((resolve) => {
      this.#drains.push({ batch: this.#batches, resolve })
      const isOver = this.#hasFailed || this.#queue.length + this.#inFlight.length === 0
      this.#endDrains(isOver ? Number.POSITIVE_INFINITY : this.#writtenBatch)
      this.#submit()
    })
  }

  openSnapshot(): BackendSnapshot {
    const snapshot = this.#handle.snapshot()
    const overlay = new Map(this.#overlaid())
    return {
      get: (key) => {
        const young = overlay.get(toKeyText(key))
        if (young) return young.value
        try {
          return this.#handle.getSync(key, { snapshot })
        } catch (error) {
          throw readError(this.#path, error)
        }
      },
      close: () => {
        overlay.clear()
        snapshot.close().catch((error: unknown) => this.#backgroundFailed(error))
      },
    }
  }

  async *scan(range: BackendRange): AsyncGenerator<readonly BackendEntry[]> {
    await this.#drain()
    const iterator = this.#handle.iterator({
      gte: range.start,
      lt: range.end,
      highWaterMarkBytes: 1024 * 1024,
    })
    const read = () => {
      const reading = iterator.nextv(scanEntries)
      reading.catch(() => {}) // handled where it is awaited
      return reading
    }
    try {
      // Prefetch the next entries on LevelDB's thread while the caller processes these.
      for (let next = read(); ;) {
        const entries = await next
        if (entries.length === 0) return
        next = read()
        yield entries
      }
    } catch (error) {
      throw readError(this.#path, error)
    } finally {
      await iterator.close()
    }
  }

  status(): BackendStatus {
    const isOld = this.#options.clock.monotonicMs() - this.#measuredAtMs >= sizeAgeMs
    if (isOld && !this.#isClosed) this.measure().catch((error: unknown) => this.#backgroundFailed(error))
    return { sizeBytes: this.#sizeBytes, pendingBytes: this.#pendingBytes, isFull: this.#isFull }
  }

  /** Gets the size from LevelDB. Calling stat on a thousand table files would block the event loop. */
  async measure(): Promise<void> {
    this.#measuredAtMs = this.#options.clock.monotonicMs()
    const tablesBytes = await this.#handle.approximateSize(new Uint8Array(1), Uint8Array.of(0xff))
    this.#sizeBytes = emptyBytes + tablesBytes
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    if (!this.#hasFailed) await this.#drain()
    // Drop the batches that a full disk has kept in the queue. Their entries are still in the WAL.
    this.#queue = []
    this.#retry?.cancel()
    this.#gathering?.cancel()
    await this.#handle.close()
  }
}
