/**
 * What a member's disk would hold after a worst-case power loss: the synced WAL frames, read as they become
 * durable. It shares only the frame format with the WAL, and keeps records that the member compacts.
 */
import type { SimDisk } from '../../../lib/platform/sim/index.ts'
import {
  decodeSegmentHeader,
  readFrameAt,
  walFrameHeaderBytes,
  segmentHeaderBytes,
} from '../../../raft/wal/frame.ts'
import { decodeRecords, type WalRecord } from '../../../raft/wal/records.ts'
import { segmentPath } from '../../../raft/wal/recovery.ts'

interface Location {
  readonly path: string
  readonly position: number
}

export class DurableLog {
  readonly #disk: SimDisk
  readonly #directory: string
  /** The last index written to each segment that still exists, by path. */
  readonly #lastIndexes = new Map<string, number>()
  #releasedIndex = 0
  #version = 0
  #segment = { sequence: 0, salt: 0, path: '', position: 0 }
  #nextPath: string
  #last: Location | undefined
  #beforeLast: Location | undefined

  constructor(disk: SimDisk, directory: string) {
    this.#disk = disk
    this.#directory = directory
    this.#nextPath = segmentPath(directory, 1)
  }

  /**
   * A byte in a frame that is not the last of its segment, so corruption there cannot look like a torn write.
   */
  get confirmedByte(): Location | undefined {
    return this.#beforeLast?.path === this.#last?.path ? this.#beforeLast : undefined
  }

  /** The highest index in a released segment. */
  get releasedIndex(): number {
    return this.#releasedIndex
  }

  /** The records that have become durable since the last call. */
  read(): readonly WalRecord[] {
    const records: WalRecord[] = []
    if (this.#version === this.#disk.durableVersion) return records
    this.#version = this.#disk.durableVersion
    do this.#readSegment(records)
    while (this.#enterNextSegment())
    for (const [path, lastIndex] of this.#lastIndexes) {
      if (this.#disk.durableBytes(path)) break
      this.#lastIndexes.delete(path)
      this.#releasedIndex = Math.max(this.#releasedIndex, lastIndex)
    }
    return records
  }

  #readSegment(records: WalRecord[]): void {
    const segment = this.#segment
    const bytes = this.#disk.durableBytes(segment.path)
    if (!bytes) return
    for (
      let frame = readFrameAt(bytes, segment.position, segment.salt);
      frame;
      frame = readFrameAt(bytes, frame.end, segment.salt)
    ) {
      for (const record of decodeRecords(frame.payload)) {
        records.push(record)
        if (record.type === 'entries')
          this.#lastIndexes.set(segment.path, record.prev.index + record.entries.length)
      }
      this.#beforeLast = this.#last
      this.#last = { path: segment.path, position: segment.position + walFrameHeaderBytes }
      segment.position = frame.end
    }
  }

  /**
   * Moves on to the next segment once that segment has a frame. Its file exists earlier, because segments are
   * preallocated.
   */
  #enterNextSegment(): boolean {
    const bytes = this.#disk.durableBytes(this.#nextPath)
    const result = bytes && decodeSegmentHeader(bytes)
    if (!bytes || !result?.ok || !readFrameAt(bytes, segmentHeaderBytes, result.header.salt)) return false
    const sequence = this.#segment.sequence + 1
    this.#segment = { sequence, salt: result.header.salt, path: this.#nextPath, position: segmentHeaderBytes }
    this.#nextPath = segmentPath(this.#directory, sequence + 1)
    return true
  }
}
