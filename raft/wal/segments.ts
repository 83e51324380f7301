/**
 * Preallocates and recycles WAL segment files. The next segment is prepared while the current one is in use.
 * It is allocated at full size, so a sync never has to extend the file, and it is used only once its header,
 * size and name are durable. Recovery can therefore treat a segment without frames as unused, and a bad
 * header in a used segment as corruption.
 *
 *   new ─ zeros, sync ─▶ spare ─ header, sync ─▶ renamed: ready ─▶ in use ─▶ retired ─ renamed ─▶ spare
 *
 * Released segments are recycled, because creating and deleting files delays other syncs through the file
 * system's journal. A new salt invalidates their old frames. Only the writes to the page cache block the
 * calling thread.
 */
import type { Disk, DiskFile } from '../../lib/platform/disk.ts'
import type { FilesError } from '../../lib/platform/files.ts'
import type { Random } from '../../lib/platform/random.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { SegmentHeader } from './frame.ts'
import { encodeSegmentHeader, segmentHeaderBytes, sizeUnitBytes } from './frame.ts'
import { segmentPath } from './recovery.ts'

/** The unit of preallocation. Each piece is written and synced separately. */
const zeros = new Uint8Array(1024 * 1024)
/** About as many segments as one checkpoint releases. Extra spares are deleted. */
const sparesMax = tunable('WAL spare segments', 4, [0, 1])
const spareName = /\.spare$/

export interface WalSegment {
  readonly path: string
  readonly header: SegmentHeader
  readonly file: DiskFile
  readonly sizeBytes: number
}

interface Preparation {
  /** The file, under its temporary name. */
  readonly spare: DiskFile
  readonly header: SegmentHeader
  filledBytes: number
  /** Set once the segment is ready. */
  segment: WalSegment | undefined
}

export interface SegmentAllocatorOptions {
  readonly disk: Disk
  readonly random: Random
  readonly directory: string
  readonly owner: number
  readonly sizeBytes: number
  readonly onError: (error: unknown) => void
}

export class SegmentAllocator {
  readonly #options: SegmentAllocatorOptions
  #next: Preparation | undefined
  #waiting:
    | {
        readonly sequence: number
        readonly sizeBytesMin: number
        readonly use: (segment: WalSegment) => void
      }
    | undefined
  /** Files of the standard size that can be recycled. */
  readonly #spares: string[] = []
  #sparesMade = 0
  /** Released segments, oldest first. They are renamed or deleted one at a time. */
  readonly #retired: { readonly path: string; readonly sizeBytes: number }[] = []
  #isRetiring = false
  /** Number of pending disk operations. */
  #inFlight = 0
  #onIdle: (() => void) | undefined
  #isClosed = false

  /** @throws FilesError */
  constructor(options: SegmentAllocatorOptions) {
    this.#options = options
    const { disk, directory } = options
    // Delete old spares, because a crash may have left them partly written.
    for (const name of disk.list(directory)) if (spareName.test(name)) disk.remove(`${directory}/${name}`)
  }

  /** Starts preparing the given segment in the background. No-op if one is already being prepared. */
  prepare(sequence: number, sizeBytesMin = 0): void {
    if (this.#next || this.#isClosed) return
    this.#guard(() => {
      const { disk, random, owner } = this.#options
      // Round the size up to whole units. The header stores the size in units, and recovery detects a
      // truncation only below the stored size.
      const units = sizeBytesMin / sizeUnitBytes
      const neededBytes = units > 1 ? Math.ceil(units) * sizeUnitBytes : sizeBytesMin
      const sizeBytes = Math.max(this.#options.sizeBytes, neededBytes)
      const header = { salt: random.int(0x1_0000_0000), sequence, owner, sizeBytes }
      const used = sizeBytes === this.#options.sizeBytes ? this.#spares.shift() : undefined
      const spare = disk.open(used ?? this.#newSparePath(), { create: used === undefined })
      const filledBytes = used === undefined ? segmentHeaderBytes : sizeBytes
      this.#next = { spare, header, filledBytes, segment: undefined }
      spare.write(encodeSegmentHeader(header), 0)
      this.#fill(this.#next)
    })
  }

  /** Calls `use` with the next segment, of at least `sizeBytesMin`, once it is durable. */
  take(sequence: number, sizeBytesMin: number, use: (segment: WalSegment) => void): void {
    this.#waiting = { sequence, sizeBytesMin, use }
    this.prepare(sequence, sizeBytesMin)
    this.#nextWrite()
  }

  /** Recycles or deletes a closed segment. Segments must be retired oldest first. */
  retire(segment: { readonly path: string; readonly sizeBytes: number }): void {
    this.#retired.push(segment)
    this.#retireNext()
  }

  /** Resolves when pending renames have finished. An unused segment is left for recovery to remove. */
  close(): Promise<void> {
    this.#isClosed = true
    return new Promise((resolve) => {
      this.#onIdle = () => {
        const { segment, spare } = this.#next ?? {}
        ;(segment?.file ?? spare)?.close()
        this.#next = undefined
        resolve()
      }
      if (this.#inFlight === 0) this.#onIdle()
    })
  }

  #newSparePath(): string {
    this.#sparesMade += 1
    return `${this.#options.directory}/${this.#sparesMade}.spare`
  }

  /**
   * Writes and syncs zeros one piece at a time. Syncing a whole segment at once would delay other syncs by
   * many milliseconds.
   */
  #fill(next: Preparation): void {
    const piece = zeros.subarray(0, Math.min(zeros.length, next.header.sizeBytes - next.filledBytes))
    next.spare.write(piece, next.filledBytes)
    next.filledBytes += piece.length
    this.#runAsync(
      (done) => next.spare.sync(done),
      () => {
        if (next.filledBytes < next.header.sizeBytes) this.#fill(next)
        else this.#publish(next)
      },
    )
  }

  #publish(next: Preparation): void {
    const { spare, header } = next
    const { disk, directory } = this.#options
    const path = segmentPath(directory, header.sequence)
    this.#runAsync(
      (done) => disk.renameSoon(spare.path, path, done),
      () => {
        // Reopen the file so that errors report its new name.
        next.segment = { path, header, file: disk.open(path), sizeBytes: header.sizeBytes }
        spare.close()
        this.#nextWrite()
      },
    )
  }

  #nextWrite(): void {
    const segment = this.#next?.segment
    const waiting = this.#waiting
    if (!segment || !waiting) return
    this.#next = undefined
    if (segment.sizeBytes < waiting.sizeBytesMin) {
      // The prepared segment is too small for this frame, so replace it with a larger one.
      segment.file.close()
      this.prepare(waiting.sequence, waiting.sizeBytesMin)
      return
    }
    this.#waiting = undefined
    waiting.use(segment)
  }

  /** Retires segments in order, so that a crash cannot leave a gap in the WAL. */
  #retireNext(): void {
    const segment = this.#isRetiring || this.#isClosed ? undefined : this.#retired.shift()
    if (!segment) return
    this.#isRetiring = true
    const { disk, sizeBytes } = this.#options
    const isKept = segment.sizeBytes === sizeBytes && this.#spares.length < sparesMax()
    const sparePath = this.#newSparePath()
    this.#runAsync(
      (done) => {
        // The rename must be durable before the segment's contents are overwritten.
        if (isKept) disk.renameSoon(segment.path, sparePath, done)
        else disk.removeSoon(segment.path, done)
      },
      () => {
        this.#isRetiring = false
        if (isKept) this.#spares.push(sparePath)
        this.#retireNext()
      },
    )
  }

  /** Starts an asynchronous disk operation and calls `then` on completion, unless closed in the meantime. */
  #runAsync(effect: (done: (error: FilesError | undefined) => void) => void, then: () => void): void {
    this.#inFlight += 1
    effect((error) => {
      this.#inFlight -= 1
      if (this.#isClosed) {
        if (this.#inFlight === 0) this.#onIdle?.()
      } else if (error) {
        this.#options.onError(error)
      } else {
        this.#guard(then)
      }
    })
  }

  #guard(work: () => void): void {
    if (this.#isClosed) return
    try {
      work()
    } catch (error) {
      this.#options.onError(error)
    }
  }
}
