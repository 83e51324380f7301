/**
 * WAL recovery. Every synced frame must be intact. The last frame may be torn if it was never synced; the
 * next write overwrites it. Anything else is corruption, and recovery fails with the file, offset and remedy.
 * It never truncates a corrupt log, because voting with a shortened log can lose acknowledged entries.
 *
 *   … frame frame ▒▒▒▒ ·········    torn tail: no valid frame follows
 *   … frame ▒▒▒▒▒ frame ········    corrupt: a later frame exists, so the bad one had been synced
 *   … frame ▒▒▒▒▒ ······ │ frame    corrupt: the next segment's first frame chains to a missing frame
 */
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Disk } from '../../lib/platform/disk.ts'
import type { Entry, HardState, LogPosition } from '../types.ts'
import { toLogIndex, toTerm } from '../types.ts'
import type { SegmentHeader } from './frame.ts'
import {
  decodeSegmentHeader,
  findFrame,
  readFrameAt,
  frameHeaderAt,
  isZeroFrom,
  segmentHeaderBytes,
  segmentViewOf,
} from './frame.ts'
import type { FrameLocation } from './frame-index.ts'
import type { WalRecord } from './records.ts'
import { decodeRecords } from './records.ts'

/** The WAL is unusable. The message gives the problem, its location and the remedy. */
export class WalError extends Error {
  readonly code: 'E_WAL_CORRUPT' | 'E_WAL_FOREIGN' | 'E_WAL_VERSION' | 'E_WAL_BEHIND' | 'E_WAL_FAILED'
  constructor(code: WalError['code'], message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.name = 'WalError'
    this.code = code
  }
}

/** The advice appended to corruption errors. */
export const remedy =
  'Nothing was changed. If other members hold a quorum, remove this member from the cluster and add it again ' +
  'with an empty data directory; otherwise restore the directory from a backup.'

/** A segment that stays in use. */
export interface RecoveredSegment {
  readonly path: string
  readonly header: SegmentHeader
  /** The highest entry index ever written to the segment; 0 if none. */
  readonly lastIndex: number
  readonly sizeBytes: number
}

export interface RecoveredWal {
  readonly hardState: HardState
  /** The entry before `entries`. */
  readonly offset: LogPosition
  readonly entries: readonly Entry[]
  /** Snapshots whose install had started, in order. The log may restart after any of them. */
  readonly markers: readonly LogPosition[]
  readonly segments: readonly RecoveredSegment[]
  /** The frames that contain entries, in order. */
  readonly frames: readonly FrameLocation[]
  /** The append position in the last segment, and the frame to chain to. */
  readonly tail: {
    readonly position: number
    readonly ordinal: number
    readonly crc: number
    /** Where the last frame begins. */
    readonly lastFrameAt: number
  }
  /** The size claimed by a torn last frame's header, if readable. Used only for logging. */
  readonly tornBytes: number
}

const segmentName = /^[0-9]{16}\.wal$/

export function segmentPath(directory: string, sequence: number): string {
  return `${directory}/${String(sequence).padStart(16, '0')}.wal`
}

/**
 * Reads all segments of `directory`, and removes those that were prepared and never used.
 * Undefined when there is no WAL. @throws WalError, FilesError
 */
export function recoverWal(disk: Disk, directory: string, owner: number): RecoveredWal | undefined {
  const paths = disk
    .list(directory)
    .filter((name) => segmentName.test(name))
    .map((name) => `${directory}/${name}`)
  const replay = new Replay()
  const segments: RecoveredSegment[] = []
  const frames: FrameLocation[] = []
  let end: FramesEnd | undefined
  let tornBytes = 0
  const used = dropUnused(disk, paths)
  for (const [i, path] of used.entries()) {
    const file = disk.open(path)
    try {
      const bytes = file.read(0, file.sizeBytes())
      const header = checkHeader({
        bytes,
        path,
        owner,
        expectedSequence: (segments.at(-1)?.header.sequence ?? 0) + 1,
        isFirst: i === 0,
      })
      const read = readFrames({ bytes, path, header, before: end, replay, frames })
      segments.push({ path, header, lastIndex: read.lastIndex, sizeBytes: bytes.length })
      end = read.end
      tornBytes = checkTail(bytes, header, end)
    } finally {
      file.close()
    }
  }
  if (!end) return undefined
  sometimes('wal: recovery finds a torn frame', tornBytes > 0)
  return { ...replay.result(), segments, frames, tail: end, tornBytes }
}

/** Removes trailing segments with no frames: preallocated ones, and those whose first frame was torn. */
function dropUnused(disk: Disk, paths: readonly string[]): readonly string[] {
  const kept = [...paths]
  for (;;) {
    const path = kept.at(-1)
    if (path === undefined) return kept
    const file = disk.open(path)
    try {
      if (isUsed(file.read(0, file.sizeBytes()))) return kept
    } finally {
      file.close()
    }
    sometimes('wal: recovery removes an unused segment')
    disk.remove(path)
    kept.pop()
  }
}

/** Whether a segment holds a frame, or may have held one. */
function isUsed(bytes: Uint8Array): boolean {
  // With only zeros after the header, no frame was ever written, even if the header itself is torn.
  if (isZeroFrom(bytes, segmentHeaderBytes)) return false
  const result = decodeSegmentHeader(bytes)
  if (!result.ok || bytes.length < result.header.sizeBytes) return true
  return findFrame(bytes, { from: segmentHeaderBytes, ordinal: 0, salt: result.header.salt }) !== undefined
}

function checkHeader(segment: {
  readonly bytes: Uint8Array
  readonly path: string
  readonly owner: number
  readonly expectedSequence: number
  readonly isFirst: boolean
}): SegmentHeader {
  const { path } = segment
  const result = decodeSegmentHeader(segment.bytes)
  if (!result.ok) {
    if (result.reason === 'damaged') {
      throw new WalError(
        'E_WAL_CORRUPT',
        `cannot read WAL segment ${path}: its header (byte 0) is damaged. ${remedy}`,
      )
    }
    throw new WalError(
      'E_WAL_VERSION',
      `cannot read WAL segment ${path}: a newer version of Skedia wrote it. Run that version, or a later one.`,
    )
  }
  const { header } = result
  if (header.owner !== segment.owner) {
    throw new WalError(
      'E_WAL_FOREIGN',
      `cannot use WAL segment ${path}: it belongs to another member or cluster. Check the data directory, the member's name and the cluster token.`,
    )
  }
  if (segment.bytes.length < header.sizeBytes) {
    throw new WalError(
      'E_WAL_CORRUPT',
      `cannot read WAL segment ${path}: it is truncated at byte ${segment.bytes.length}, expected at least ${header.sizeBytes} bytes. ${remedy}`,
    )
  }
  if (!segment.isFirst && header.sequence !== segment.expectedSequence) {
    throw new WalError(
      'E_WAL_CORRUPT',
      `cannot read the WAL: segment ${segment.expectedSequence} before ${path} is missing. ${remedy}`,
    )
  }
  return header
}

/** The end of a segment's frames, which the next segment must chain to. */
interface FramesEnd {
  readonly path: string
  readonly position: number
  readonly ordinal: number
  readonly crc: number
  readonly lastFrameAt: number
}

function readFrames(segment: {
  readonly bytes: Uint8Array
  readonly path: string
  readonly header: SegmentHeader
  /** The end of the previous segment. */
  readonly before: FramesEnd | undefined
  readonly replay: Replay
  /** Output: the locations of the frames read. */
  readonly frames: FrameLocation[]
}): { readonly end: FramesEnd; readonly lastIndex: number } {
  const { bytes, path, header, before, replay } = segment
  let crc = before?.crc
  let at = segmentHeaderBytes
  let lastFrameAt = at
  let count = 0
  let lastIndex = 0
  for (;;) {
    const frame = readFrameAt(bytes, at, header.salt)
    if (!frame) return { end: { path, position: at, ordinal: count, crc: crc ?? 0, lastFrameAt }, lastIndex }
    if (frame.ordinal !== count || (crc !== undefined && frame.previousCrc !== crc)) {
      const predecessor =
        count === 0 && before
          ? `${before.path}, where the frame at byte ${before.position} is damaged`
          : `frame ${count - 1}`
      throw new WalError(
        'E_WAL_CORRUPT',
        `cannot read WAL segment ${path}: frame ${frame.ordinal} at byte ${at} does not continue ${predecessor}. ${remedy}`,
      )
    }
    let firstIndex = Number.POSITIVE_INFINITY
    for (const record of decodeRecords(frame.payload)) {
      const problem = replay.take(record)
      if (problem)
        throw new WalError(
          'E_WAL_CORRUPT',
          `cannot read WAL segment ${path}: frame ${count} at byte ${at}: ${problem}. ${remedy}`,
        )
      if (record.type !== 'entries') continue
      firstIndex = Math.min(firstIndex, record.prev.index + 1)
      lastIndex = Math.max(lastIndex, record.entries.at(-1)?.index ?? 0)
    }
    if (Number.isFinite(firstIndex)) {
      const location = { segment: { path, salt: header.salt }, position: at, sizeBytes: frame.end - at }
      segment.frames.push({ ...location, firstIndex: toLogIndex(firstIndex) })
    }
    crc = frame.crc
    count += 1
    lastFrameAt = at
    at = frame.end
  }
}

/**
 * Checks the bytes after the last valid frame, and returns the size of the torn frame there, if any.
 * @throws WalError if the bad frame must have been synced
 */
function checkTail(bytes: Uint8Array, { salt }: SegmentHeader, end: FramesEnd): number {
  const { path, position, ordinal, crc } = end
  const follower = findFrame(bytes, { from: position, ordinal, salt })
  sometimes('wal: recovery finds a corrupt frame', follower !== undefined)
  if (follower !== undefined) {
    throw new WalError(
      'E_WAL_CORRUPT',
      `cannot read WAL segment ${path}: frame ${ordinal} at byte ${position} is damaged, and a valid frame follows at byte ${follower}, so this is not a torn write. ${remedy}`,
    )
  }
  const torn = frameHeaderAt(segmentViewOf(bytes), position)
  return torn?.ordinal === ordinal && torn.previousCrc === crc ? torn.length : 0
}

export function hasPosition(positions: readonly LogPosition[], { index, term }: LogPosition): boolean {
  return positions.some((position) => position.index === index && position.term === term)
}

/** Rebuilds the log from WAL records. */
class Replay {
  #hardState: HardState = { term: toTerm(0), vote: undefined, commitIndex: toLogIndex(0) }
  #offset: LogPosition | undefined
  #entries: Entry[] = []
  readonly #markers: LogPosition[] = []

  /** Applies one record. Returns an error description if it is inconsistent. */
  take(record: WalRecord): string | undefined {
    switch (record.type) {
      case 'hard-state':
        this.#hardState = record.hardState
        return undefined
      case 'position':
        this.#offset ??= record.position
        return undefined
      case 'marker':
        this.#markers.push(record.position)
        return undefined
      case 'entries':
        return this.#takeEntries(record.prev, record.entries)
    }
  }

  result(): Pick<RecoveredWal, 'hardState' | 'offset' | 'entries' | 'markers'> {
    const offset = this.#offset ?? { index: toLogIndex(0), term: toTerm(0) }
    return { hardState: this.#hardState, offset, entries: this.#entries, markers: this.#markers }
  }

  #takeEntries(prev: LogPosition, entries: readonly Entry[]): string | undefined {
    this.#offset ??= prev
    const offset = this.#offset
    const held = prev.index - offset.index
    const heldTerm = held === 0 ? offset.term : this.#entries[held - 1]?.term
    if (heldTerm === prev.term) {
      this.#entries.length = held
    } else if (held < 0 || hasPosition(this.#markers, prev)) {
      // The log starts here: this is the oldest remaining segment, or a snapshot was installed.
      this.#offset = prev
      this.#entries = []
    } else {
      return `entry ${prev.index + 1} follows (${prev.index}, term ${prev.term}), found ${heldTerm === undefined ? 'nothing' : `term ${heldTerm}`} there`
    }
    for (const entry of entries) this.#entries.push(entry)
    return undefined
  }
}
