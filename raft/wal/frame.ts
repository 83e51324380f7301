/**
 * The WAL's on-disk format. A segment is a header followed by 8-byte-aligned frames. The rest of the file is
 * zeros or, in a recycled file, stale data.
 *
 *   segment  0 'SKEDIAWL' · 8 u16 version · 10 u16 size · 12 u32 salt · 16 f64 sequence · 24 u32 owner ·
 *            28 u32 crc
 *   frame    0 u32 payload length · 4 u32 previous frame's crc · 8 u32 ordinal · 12 u32 crc · 16 payload
 *
 * All fields are little-endian. The size is in units of 4 KiB, rounded down.
 *
 * A frame's CRC covers its header and payload. It is seeded with the segment's random salt, so neither a
 * stored value nor a stale frame can be mistaken for a valid frame. Each frame can be verified independently,
 * which lets recovery distinguish a torn tail (no valid frame follows) from corruption. The previous frame's
 * CRC chains all frames, including across segments.
 *
 * Each sync covers exactly one frame, so a crash can tear only the last frame.
 */
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'

/** Version 2 allows stale data after the last frame. In version 1, only zeros follow it. */
const segmentVersion = 2
export const segmentHeaderBytes = 32
/** The unit of the size field in the segment header. */
export const sizeUnitBytes = 4096
export const walFrameHeaderBytes = 16
/** The size of the smallest frame, including padding. */
const frameBytesMin = 24
/** Writers never exceed this, so a larger length on disk indicates corruption. */
const framePayloadBytesMax = 256 * 1024 * 1024

const magic = new TextEncoder().encode('SKEDIAWL')

export interface SegmentHeader {
  readonly salt: number
  /** Consecutive, starting at 1. */
  readonly sequence: number
  /** A checksum of the cluster and member ids, to detect a segment copied from another member. */
  readonly owner: number
  /**
   * The preallocated size, rounded down to whole units. It is durable before the first frame is written, so a
   * used segment that is shorter has been truncated.
   */
  readonly sizeBytes: number
}

/** A decoded header, or the reason it is unusable. */
export type SegmentHeaderResult =
  | { readonly ok: true; readonly header: SegmentHeader }
  | { readonly ok: false; readonly reason: 'damaged' | 'newer-version' }

export function encodeSegmentHeader(header: SegmentHeader): Uint8Array {
  const bytes = new Uint8Array(segmentHeaderBytes)
  const view = segmentViewOf(bytes)
  bytes.set(magic, 0)
  view.setUint16(8, segmentVersion, true)
  view.setUint16(10, Math.min(0xffff, Math.floor(header.sizeBytes / sizeUnitBytes)), true)
  view.setUint32(12, header.salt, true)
  view.setFloat64(16, header.sequence, true)
  view.setUint32(24, header.owner, true)
  view.setUint32(28, crc32c(bytes.subarray(0, 28)), true)
  return bytes
}

export function decodeSegmentHeader(bytes: Uint8Array): SegmentHeaderResult {
  if (bytes.length < segmentHeaderBytes) return { ok: false, reason: 'damaged' }
  const view = segmentViewOf(bytes)
  const isIntact = view.getUint32(28, true) === crc32c(bytes.subarray(0, 28))
  if (!isIntact || magic.some((byte, i) => bytes[i] !== byte)) return { ok: false, reason: 'damaged' }
  if (view.getUint16(8, true) > segmentVersion) return { ok: false, reason: 'newer-version' }
  const header = {
    salt: view.getUint32(12, true),
    sequence: view.getFloat64(16, true),
    owner: view.getUint32(24, true),
    sizeBytes: view.getUint16(10, true) * sizeUnitBytes,
  }
  return { ok: true, header }
}

/** Rounds `bytes` up to the frame alignment. */
export function aligned(bytes: number): number {
  return (bytes + 7) & ~7
}

/** A frame read from disk. `payload` is a view into the read buffer. */
export interface WalFrame {
  readonly payload: Uint8Array
  readonly previousCrc: number
  readonly ordinal: number
  readonly crc: number
  /** Where the next frame starts. */
  readonly end: number
}

/** Fills in the header of a frame whose payload is already at byte 16, and returns its CRC. */
export function sealFrame(
  frame: Uint8Array,
  fields: { readonly previousCrc: number; readonly ordinal: number; readonly salt: number },
): number {
  const view = segmentViewOf(frame)
  view.setUint32(0, frame.length - walFrameHeaderBytes, true)
  view.setUint32(4, fields.previousCrc, true)
  view.setUint32(8, fields.ordinal, true)
  const crc = frameCrc(frame, fields.salt)
  view.setUint32(12, crc, true)
  return crc
}

/** Decodes a frame header without checking the CRC. Returns undefined if its values are impossible. */
export function frameHeaderAt(
  view: DataView,
  at: number,
): { readonly length: number; readonly previousCrc: number; readonly ordinal: number } | undefined {
  if (at + walFrameHeaderBytes > view.byteLength) return undefined
  const length = view.getUint32(at, true)
  if (length === 0 || length > framePayloadBytesMax) return undefined
  return { length, previousCrc: view.getUint32(at + 4, true), ordinal: view.getUint32(at + 8, true) }
}

/** The intact frame at `at`, or undefined when there is none. */
export function readFrameAt(segment: Uint8Array, at: number, salt: number): WalFrame | undefined {
  const view = segmentViewOf(segment)
  const header = frameHeaderAt(view, at)
  if (!header) return undefined
  const { length, previousCrc, ordinal } = header
  const end = at + walFrameHeaderBytes + length
  if (end > segment.length) return undefined
  const frame = segment.subarray(at, end)
  const crc = view.getUint32(at + 12, true)
  if (crc !== frameCrc(frame, salt)) return undefined
  return { payload: frame.subarray(walFrameHeaderBytes), previousCrc, ordinal, crc, end: aligned(end) }
}

function frameCrc(frame: Uint8Array, salt: number): number {
  return crc32c(frame.subarray(walFrameHeaderBytes), crc32c(frame.subarray(0, 12), salt))
}

/**
 * Returns the offset of the first intact frame at or after `from`, if any. `ordinal` is the ordinal expected
 * at `from`. It limits the plausible ordinals of later frames, so few offsets need a CRC check.
 */
export function findFrame(
  segment: Uint8Array,
  { from, ordinal, salt }: { readonly from: number; readonly ordinal: number; readonly salt: number },
): number | undefined {
  const view = segmentViewOf(segment)
  for (let at = from; at + walFrameHeaderBytes < segment.length; at += 8) {
    const ahead = view.getUint32(at + 8, true) - ordinal
    const isPossible = ahead >= 0 && ahead * frameBytesMin <= at - from && view.getUint32(at, true) > 0
    if (isPossible && readFrameAt(segment, at, salt)) return at
  }
  return undefined
}

/** Whether there is nothing but zeros from `from` on. */
export function isZeroFrom(bytes: Uint8Array, from: number): boolean {
  for (let at = from; at < bytes.length; at += 1) if (bytes[at] !== 0) return false
  return true
}

export function segmentViewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
