/**
 * The segment files of a WAL before and after their use. The next one is made ready while the current one is
 * in use: of its full size, so that a sync never has to move the file's end, and under its name only once
 * header, size and name are durable. Recovery may then take a segment without frames for unused, and damage
 * in front of a used one for damage.
 *
 *   new ─ zeros, sync ─▶ spare ─ header, sync ─▶ renamed: ready ─▶ in use ─▶ retired ─ renamed ─▶ spare
 *
 * Released segments are used again, with what they hold, which their new salt makes void: their blocks on the
 * disk are there, and making and removing files would hold up every sync of the journal. Nothing here waits
 * for the disk on the caller's thread, but the zeros' way into the page cache.
 */
import type { Disk, DiskError, DiskFile } from '../../platform/disk.ts'
import type { Random } from '../../platform/random.ts'
import type { SegmentHeader } from './frame.ts'
import { encodeSegmentHeader, segmentHeaderBytes } from './frame.ts'
import { segmentPath } from './recovery.ts'

/** Written in one event, and synced by itself. */
const zeros = new Uint8Array(1024 * 1024)
/** More are removed: about as many as one checkpoint releases. */
const sparesMax = 4
const spareName = /\.spare$/

export interface Segment {
  readonly path: string
  readonly header: SegmentHeader
  readonly file: DiskFile
  readonly sizeBytes: number
}

interface Preparation {
  /** Under the name that it has until it is ready. */
  readonly spare: DiskFile
  readonly header: SegmentHeader
  filledBytes: number
  /** Once it is ready. */
  segment: Segment | undefined
}

export interface SegmentMakerOptions {
  readonly disk: Disk
  readonly random: Random
  readonly directory: string
  readonly owner: number
  readonly sizeBytes: number
  readonly onError: (error: unknown) => void
}

export class SegmentMaker {
  readonly #options: SegmentMakerOptions
  #next: Preparation | undefined
  #waiting:
    | {
        readonly sequence: number
        readonly sizeBytesMin: number
        readonly use: (segment: Segment) => void
      }
    | undefined
  /** Files of the usual size that are free to be used again. */
  readonly #spares: string[] = []
  #sparesMade = 0
  /** Segments that nobody needs any more, oldest first; one at a time loses its name. */
  readonly #retired: { readonly path: string; readonly sizeBytes: number }[] = []
  #isRetiring = false
  /** Effects that the disk has not answered yet. */
  #inFlight = 0
  #onIdle: (() => void) | undefined
  #isClosed = false

  /** @throws DiskError */
  constructor(options: SegmentMakerOptions) {
    this.#options = options
    const { disk, directory } = options
    // A crash may have left any of them half filled, and of any size.
    for (const name of disk.list(directory)) if (spareName.test(name)) disk.remove(`${directory}/${name}`)
  }

  /**
   * Begins to prepare the segment with this sequence number, in the background. No-op while one is prepared.
   */
  prepare(sequence: number, sizeBytesMin = 0): void {
    if (this.#next || this.#isClosed) return
    this.#guard(() => {
      const { disk, random, owner } = this.#options
      const sizeBytes = Math.max(this.#options.sizeBytes, sizeBytesMin)
      const header = { salt: random.int(0x1_0000_0000), sequence, owner, sizeBytes }
      const used = sizeBytes === this.#options.sizeBytes ? this.#spares.shift() : undefined
      const spare = disk.open(used ?? this.#newSparePath(), { create: used === undefined })
      const filledBytes = used === undefined ? segmentHeaderBytes : sizeBytes
      this.#next = { spare, header, filledBytes, segment: undefined }
      spare.write(encodeSegmentHeader(header), 0)
      this.#fill(this.#next)
    })
  }

  /** Hands over the next segment, which has room for `sizeBytesMin`, once it is durable. */
  take(sequence: number, sizeBytesMin: number, use: (segment: Segment) => void): void {
    this.#waiting = { sequence, sizeBytesMin, use }
    this.prepare(sequence, sizeBytesMin)
    this.#handOver()
  }

  /** Takes back a segment that is not needed any more, and was closed. Give the oldest first. */
  retire(segment: { readonly path: string; readonly sizeBytes: number }): void {
    this.#retired.push(segment)
    this.#retireNext()
  }

  /**
   * Ends. Resolves when no name changes any more; a segment that was not used stays, for recovery to remove.
   */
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
   * One piece at a time, each of which must be on the disk before the next: a whole segment's zeros at once
   * would hold up every other sync for many milliseconds.
   */
  #fill(next: Preparation): void {
    const piece = zeros.subarray(0, Math.min(zeros.length, next.header.sizeBytes - next.filledBytes))
    next.spare.write(piece, next.filledBytes)
    next.filledBytes += piece.length
    this.#afterwards(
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
    this.#afterwards(
      (done) => disk.renameSoon(spare.path, path, done),
      () => {
        // Anew, so that whatever is said of the file names it as it is called now.
        next.segment = { path, header, file: disk.open(path), sizeBytes: header.sizeBytes }
        spare.close()
        this.#handOver()
      },
    )
  }

  #handOver(): void {
    const [segment, waiting] = [this.#next?.segment, this.#waiting]
    if (!segment || !waiting) return
    this.#next = undefined
    if (segment.sizeBytes < waiting.sizeBytesMin) {
      // Made before anybody knew of so large a frame: the one that is made now takes its name.
      segment.file.close()
      this.prepare(waiting.sequence, waiting.sizeBytesMin)
      return
    }
    this.#waiting = undefined
    waiting.use(segment)
  }

  /** In order: were a later segment gone and an earlier one there, the WAL would have a hole. */
  #retireNext(): void {
    const segment = this.#isRetiring || this.#isClosed ? undefined : this.#retired.shift()
    if (!segment) return
    this.#isRetiring = true
    const { disk, sizeBytes } = this.#options
    const isKept = segment.sizeBytes === sizeBytes && this.#spares.length < sparesMax
    const sparePath = this.#newSparePath()
    this.#afterwards(
      (done) => {
        // A spare's new name is durable before anything is written over what the old one stood for.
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

  /** Begins what the disk does by itself; `then` when it is done, unless this has ended meanwhile. */
  #afterwards(effect: (done: (error: DiskError | undefined) => void) => void, then: () => void): void {
    this.#inFlight += 1
    effect((error) => {
      this.#inFlight -= 1
      if (this.#isClosed) {
        if (this.#inFlight === 0) this.#onIdle?.()
      } else if (error) this.#options.onError(error)
      else this.#guard(then)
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
