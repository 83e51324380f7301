/**
 * The write-ahead log, which persists Raft's hard state and entries.
 *
 * Group commit needs no timer: appends that arrive during an fdatasync are batched into the next frame, which
 * is written as soon as that sync returns. Only one frame is in flight at a time, so a crash can tear only
 * the last frame.
 *
 *   append #1 ─ write ─ sync ··········· durable 1
 *      append #2 #3 #4  batch ·········· write ─ sync ······ durable 4
 *
 * A failed write or sync is fatal (`onError`) and never retried, because the kernel may have dropped the
 * dirty pages and report success the next time.
 */
import { assert, defined, messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import type { Disk } from '../../lib/platform/disk.ts'
import type { Random } from '../../lib/platform/random.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { DiskWrite } from '../raw-node.ts'
import type { Entry, HardState, LogIndex, LogPosition } from '../types.ts'
import { toLogIndex, toTerm } from '../types.ts'
import { aligned, readFrameAt, walFrameHeaderBytes, sealFrame, segmentHeaderBytes } from './frame.ts'
import { type FrameLocation, FrameIndex } from './frame-index.ts'
import { SyncLatencies } from './latencies.ts'
import { frameEntriesOf, RecordWriter } from './records.ts'
import type { RecoveredWal } from './recovery.ts'
import { recoverWal, remedy, WalError } from './recovery.ts'
import type { WalSegment } from './segments.ts'
import { SegmentAllocator } from './segments.ts'

/** Frames up to this size indicate light load and may be synced inline; see `#shouldSyncInline`. */
const inlineFrameBytesMax = 8 * 1024
/** Inline syncs require this many consecutive syncs faster than `inlineSyncMs`. */
const inlineSyncCount = 16
const inlineSyncMs = 1

/** A batch that exceeds this size is closed, and later appends start a new frame. */
const frameBytesSoft = tunable('WAL frame bytes', 4 * 1024 * 1024, [1, 300])

export interface WalOptions {
  readonly disk: Disk
  readonly clock: Clock
  readonly random: Random
  readonly directory: string
  readonly clusterId: string
  readonly memberId: string
  readonly segmentBytes: number
  /** Called asynchronously when all writes up to `sequence` are durable. */
  readonly onDurable: (sequence: number) => void
  /** Called when a write fails. The WAL is unusable afterwards. */
  readonly onError: (error: Error) => void
}

/** State repeated at the start of each segment, so that older segments can be released. */
interface Preamble {
  readonly hardState: HardState
  readonly logEnd: LogPosition
  /** The snapshot being installed, after which the log may restart. */
  readonly marker: LogPosition | undefined
}

/** Space reserved for the preamble in a new segment's first frame. */
const preambleBytesMax = 512

/** Appends that share one frame and one sync. */
interface Batch {
  readonly writer: RecordWriter
  /** The state just before this batch. */
  before: Preamble
  sequence: number
  /** The batch's lowest entry index; undefined if it has no entries. */
  firstIndex: LogIndex | undefined
  lastIndex: number
  readonly callbacks: (() => void)[]
}

interface ReleasableSegment {
  readonly path: string
  readonly salt: number
  readonly sizeBytes: number
  lastIndex: number
  /** True once the segment's preamble is durable, so that earlier segments can be released. */
  hasDurablePreamble: boolean
}

export class Wal {
  readonly latencies = new SyncLatencies()
  readonly #options: WalOptions
  readonly #allocator: SegmentAllocator
  readonly #segments: ReleasableSegment[] = []
  readonly #frames = new FrameIndex()
  #recovered: RecoveredWal | undefined
  #current: WalSegment | undefined
  #currentRef: ReleasableSegment | undefined
  #segmentSequence = 0
  #position = segmentHeaderBytes
  #ordinal = 0
  #crc = 0
  /** The state after the last append. */
  #latest: Preamble
  #gathering: Batch
  readonly #full: Batch[] = []
  #spare: RecordWriter | undefined
  #inFlight: Batch | undefined
  #state: 'open' | 'failed' | 'closed' = 'open'

  /** Opens or creates the WAL in `directory`. @throws WalError, FilesError */
  constructor(options: WalOptions) {
    this.#options = options
    const { disk, directory } = options
    const owner = crc32c(new TextEncoder().encode(`${options.clusterId}/${options.memberId}`))
    disk.makeDirectory(directory)
    this.#recovered = recoverWal(disk, directory, owner)
    this.#allocator = new SegmentAllocator({
      disk,
      random: options.random,
      directory,
      owner,
      sizeBytes: options.segmentBytes,
      onError: (error) => this.#fail(error),
    })
    this.#latest = preambleOf(this.#recovered)
    this.#gathering = newBatch(new RecordWriter(), this.#latest, 0)
    if (this.#recovered) this.#continue(this.#recovered)
  }

  /** The recovered contents. Undefined for a new WAL and after `dropRecovered`. */
  get recovered(): RecoveredWal | undefined {
    return this.#recovered
  }

  /**
   * Makes the recovered contents durable, then calls `done`. A killed process may have left them unsynced,
   * and peers are about to rely on them. Call this before any write.
   *
   * The last frame is rewritten first. After a failed sync, Linux keeps the pages readable but marks them
   * clean, so another sync alone would not write them (see fsync(2)). The header of a torn frame after it is
   * erased, or a second torn write with the same bytes in the missing sectors would bring that frame back.
   */
  confirm(done: () => void): void {
    const { file, sizeBytes } = defined(this.#current, 'a recovered WAL')
    const { position, lastFrameAt } = defined(this.#recovered, 'the recovered WAL').tail
    const bytes = new Uint8Array(Math.min(position + walFrameHeaderBytes, sizeBytes) - lastFrameAt)
    bytes.set(file.read(lastFrameAt, position - lastFrameAt))
    file.write(bytes, lastFrameAt)
    file.sync((error) => {
      if (error) {
        this.#fail(error)
      } else {
        if (this.#currentRef) this.#currentRef.hasDurablePreamble = true
        done()
      }
    })
  }

  /** Frees the recovered contents, possibly tens of megabytes, once the core has loaded them. */
  dropRecovered(): void {
    this.#recovered = undefined
  }

  /** Adds a write to the current batch. Nothing is written until `flush`. */
  append(write: DiskWrite): void {
    const { sequence } = write
    this.#gather(write)
    assert(sequence > this.#gathering.sequence, () => `write ${sequence} after ${this.#gathering.sequence}`)
    this.#gathering.sequence = sequence
    if (this.#gathering.writer.sizeBytes >= frameBytesSoft()) this.#closeBatch()
  }

  /** Writes entries before the core exists, and calls `done` when they are durable. */
  amend(write: Omit<DiskWrite, 'sequence'>, done: () => void): void {
    this.#gather(write)
    this.#gathering.callbacks.push(done)
    this.flush()
  }

  #gather({ hardState, prevTerm, entries }: Omit<DiskWrite, 'sequence'>): void {
    const { writer } = this.#gathering
    if (hardState) {
      writer.hardState(hardState)
      this.#latest = { hardState, logEnd: this.#latest.logEnd, marker: this.#latest.marker }
    }
    writer.entries(prevTerm, entries)
    const first = entries[0]
    const last = entries.at(-1)
    if (first && last) {
      const gathering = this.#gathering
      gathering.firstIndex = toLogIndex(Math.min(gathering.firstIndex ?? first.index, first.index))
      gathering.lastIndex = Math.max(gathering.lastIndex, last.index)
      const logEnd = { index: last.index, term: last.term }
      this.#latest = { hardState: this.#latest.hardState, logEnd, marker: this.#latest.marker }
    }
  }

  /**
   * Writes a durable snapshot marker, then calls `done`. Call this before the state machine switches to the
   * snapshot, so that the log and the state are consistent after a crash at any point.
   */
  mark(position: LogPosition, done: () => void): void {
    this.#gathering.writer.marker(position)
    this.#latest = { ...this.#latest, marker: position }
    this.#gathering.callbacks.push(done)
    this.flush()
  }

  /** Sets the end of the log and clears the marker. Called at startup and after a snapshot install. */
  resetTo(position: LogPosition): void {
    this.#latest = { ...this.#latest, logEnd: position, marker: undefined }
    this.#gathering.before = { ...this.#gathering.before, logEnd: position, marker: undefined }
  }

  /** Writes and syncs the current batch. If a sync is in flight, the batch follows it automatically. */
  flush(): void {
    if (this.#inFlight || this.#state !== 'open') return
    if (this.#full.length === 0) {
      if (this.#gathering.writer.isEmpty) return
      this.#closeBatch()
    }
    const batch = this.#full.shift()
    if (!batch) return
    this.#inFlight = batch
    this.#guard(() => this.#writeBatch(batch))
  }

  /**
   * Releases segments with no entries after `index`, oldest first, provided that the next segment's preamble
   * is durable. Files are retired asynchronously. Power loss may bring back the newest of them, which is safe
   * because they are contiguous with the rest.
   */
  release(index: LogIndex): void {
    if (this.#state !== 'open') return
    for (;;) {
      const [oldest, next] = this.#segments
      if (!oldest || !next?.hasDurablePreamble || oldest.lastIndex > index) return
      sometimes('wal: a segment is released')
      this.#segments.shift()
      this.#frames.forget(oldest)
      this.#allocator.retire(oldest)
    }
  }

  /** The approximate total number of bytes written. Never decreases. */
  get writtenBytes(): number {
    return this.#frames.addedBytes
  }

  /** Returns the lowest index followed by about `bytesMax` of data. */
  indexBefore(bytesMax: number): LogIndex {
    return this.#frames.indexBefore(bytesMax) ?? this.#latest.logEnd.index
  }

  /**
   * Reads entries in [from, to] from disk: about `bytesMax` in total, but at least one. They must be durable
   * and not released.
   * @throws WalError if they are missing or corrupt; FilesError
   */
  read(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[] {
    const entries: Entry[] = []
    let bytes = 0
    for (let index: number = from; index <= to;) {
      const found = this.#frames.find(toLogIndex(index))
      const end = Math.min(to + 1, found?.nextIndex ?? Number.POSITIVE_INFINITY)
      const held = found ? this.#entriesAt(found.location).filter((entry) => entry.index >= index) : []
      if (held[0]?.index !== index) throw this.#missing(index, found?.location)
      for (const entry of held) {
        if (entry.index >= end) break
        bytes += entry.data.length
        if (bytes > bytesMax && entries.length > 0) return entries
        entries.push(entry)
        index = entry.index + 1
      }
    }
    return entries
  }

  #entriesAt({ segment, position, sizeBytes }: FrameLocation): readonly Entry[] {
    const file = this.#options.disk.open(segment.path)
    try {
      const frame = readFrameAt(file.read(position, sizeBytes), 0, segment.salt)
      return frame ? frameEntriesOf(frame.payload) : []
    } finally {
      file.close()
    }
  }

  #missing(index: number, location: FrameLocation | undefined): WalError {
    const where = location ? `${location.segment.path} at byte ${location.position}` : this.#options.directory
    return new WalError(
      'E_WAL_CORRUPT',
      `cannot read entry ${index} back from ${where}: the data is missing or corrupt. ${remedy}`,
    )
  }

  /** The segment files in use, oldest first. */
  segmentPaths(): readonly string[] {
    return this.#segments.map(({ path }) => path)
  }

  /**
   * Closes the WAL and discards unwritten batches, which were never acknowledged. Resolves when pending
   * directory changes have finished. Idempotent.
   */
  async close(): Promise<void> {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    // If a sync is in flight, its callback closes the file.
    if (!this.#inFlight) this.#current?.file.close()
    await this.#allocator.close()
  }

  #continue(recovered: RecoveredWal): void {
    const { tail, segments, frames } = recovered
    const last = segments.at(-1)
    assert(last !== undefined, 'a recovered WAL has a segment')
    for (const segment of segments) {
      const { path, header, lastIndex, sizeBytes } = segment
      // The last segment may be unsynced; see `confirm`.
      this.#segments.push({
        path,
        salt: header.salt,
        lastIndex,
        sizeBytes,
        hasDurablePreamble: segment !== last,
      })
    }
    for (const frame of frames) this.#frames.add(frame)
    const file = this.#options.disk.open(last.path)
    this.#current = { path: last.path, header: last.header, file, sizeBytes: file.sizeBytes() }
    this.#currentRef = this.#segments.at(-1)
    this.#segmentSequence = last.header.sequence
    this.#position = tail.position
    this.#ordinal = tail.ordinal
    this.#crc = tail.crc
  }

  #closeBatch(): void {
    const batch = this.#gathering
    this.#full.push(batch)
    const writer = this.#spare ?? new RecordWriter()
    this.#spare = undefined
    this.#gathering = newBatch(writer, this.#latest, batch.sequence)
  }

  /** Writes the frame to the current segment if it fits, or else to the next. */
  #writeBatch(batch: Batch): void {
    const size = batch.writer.sizeBytes
    if (this.#current && this.#position + size <= this.#current.sizeBytes) {
      this.#write(batch, this.#current, batch.writer)
      return
    }
    const sequence = this.#segmentSequence + 1
    const sizeBytesMin = segmentHeaderBytes + size + preambleBytesMax
    this.#allocator.take(sequence, sizeBytesMin, (segment) => this.#guard(() => this.#begin(segment, batch)))
  }

  /** Switches to a new segment, whose first frame starts with the preamble. */
  #begin(segment: WalSegment, batch: Batch): void {
    this.#current?.file.close()
    this.#current = segment
    this.#segmentSequence = segment.header.sequence
    this.#position = segmentHeaderBytes
    this.#ordinal = 0
    const { path, header, sizeBytes } = segment
    this.#currentRef = { path, salt: header.salt, sizeBytes, lastIndex: 0, hasDurablePreamble: false }
    this.#segments.push(this.#currentRef)
    const writer = new RecordWriter()
    writer.position(batch.before.logEnd)
    writer.hardState(batch.before.hardState)
    if (batch.before.marker) writer.marker(batch.before.marker)
    writer.append(batch.writer)
    this.#write(batch, segment, writer)
  }

  #write(batch: Batch, segment: WalSegment, writer: RecordWriter): void {
    const { clock } = this.#options
    const frame = writer.frame()
    this.#crc = sealFrame(frame, {
      previousCrc: this.#crc,
      ordinal: this.#ordinal,
      salt: segment.header.salt,
    })
    const startMs = clock.monotonicMs()
    const position = this.#position
    segment.file.write(frame, position)
    if (batch.firstIndex !== undefined && this.#currentRef) {
      const { firstIndex } = batch
      this.#frames.add({ firstIndex, segment: this.#currentRef, position, sizeBytes: frame.length })
    }
    this.#position = aligned(position + frame.length)
    this.#ordinal += 1
    segment.file.sync(
      (error) => {
        this.#inFlight = undefined
        if (this.#state !== 'open') segment.file.close()
        else if (error) this.#fail(error)
        else this.#guard(() => this.#synced(batch, clock.monotonicMs() - startMs))
      },
      { isBrief: this.#shouldSyncInline(frame.length) },
    )
    if (this.#position > segment.sizeBytes / 2) this.#allocator.prepare(this.#segmentSequence + 1)
  }

  /**
   * Whether to sync on this thread. For a small frame on a fast disk, there are few other writers to block,
   * and a trip to the thread pool would cost as much as the sync.
   */
  #shouldSyncInline(frameBytes: number): boolean {
    return frameBytes <= inlineFrameBytesMax && this.latencies.areBelow(inlineSyncMs, inlineSyncCount)
  }

  #synced(batch: Batch, tookMs: number): void {
    this.latencies.add(tookMs)
    if (this.#currentRef) {
      this.#currentRef.lastIndex = Math.max(this.#currentRef.lastIndex, batch.lastIndex)
      this.#currentRef.hasDurablePreamble = true
    }
    batch.writer.clear()
    this.#spare = batch.writer
    if (batch.sequence > 0) this.#options.onDurable(batch.sequence)
    for (const done of batch.callbacks) done()
    this.flush()
  }

  #guard(work: () => void): void {
    if (this.#state !== 'open') return
    try {
      work()
    } catch (error) {
      this.#fail(error)
    }
  }

  #fail(error: unknown): void {
    if (this.#state !== 'open') return
    sometimes('wal: a write fails')
    this.#state = 'failed'
    const message = `cannot write the WAL in ${this.#options.directory}: ${messageOf(error)}. The member is stopping because it cannot persist its log; free space or replace the disk, then start it again.`
    this.#options.onError(new WalError('E_WAL_FAILED', message, { cause: error }))
  }
}

function newBatch(writer: RecordWriter, before: Preamble, sequence: number): Batch {
  return { writer, before, sequence, firstIndex: undefined, lastIndex: 0, callbacks: [] }
}

function preambleOf(recovered: RecoveredWal | undefined): Preamble {
  const start = { index: toLogIndex(0), term: toTerm(0) }
  const fresh = { term: toTerm(0), vote: undefined, commitIndex: toLogIndex(0) }
  const { hardState, entries, offset } = recovered ?? { hardState: fresh, entries: [], offset: start }
  const last = entries.at(-1)
  return { hardState, logEnd: last ? { index: last.index, term: last.term } : offset, marker: undefined }
}
