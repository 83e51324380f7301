/**
 * The snapshot transfer protocol, which runs on a dedicated connection after the handshake:
 *
 *   sender    begin ─ chunk 0 ─ chunk 1 ─ … ─ end
 *   receiver            ack 0     ack 1         installing … installing ─ installed | refused
 *
 *   after reconnecting:   resume ─ resumed ─ chunk n ─ …   (n is the first missing chunk)
 *
 * The receiver acknowledges each chunk and repeats `installing` during the install, so a healthy connection
 * is never idle for `stallMs`.
 *
 * Each chunk has a number and a CRC-32C. TLS protects the wire; the checksum detects corruption between disk
 * and wire on either side. At most `windowChunks` chunks are unacknowledged.
 */
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import { describeDecoded } from '../../lib/platform/encoding/msgpack.ts'
import type { SnapshotMeta } from '../state-machine.ts'
import {
  expectBytes,
  decodeConfState,
  encodeConfState,
  FrameError,
  expectList,
  expectNumber,
  packValue,
  expectText,
  unpackValue,
} from '../transport/codec.ts'
import type { Term } from '../types.ts'
import { toLogIndex, toTerm } from '../types.ts'

export const windowChunks = 8
/** A connection that is idle for this long is considered broken. */
export const stallMs = 3000
/** Maximum number of consecutive resumes without an acknowledged chunk. */
export const resumesMax = 5
/** How long the receiver keeps a partial snapshot after its connection breaks. */
export const resumableMs = 10_000
/** Interval between `installing` frames. */
export const installingMs = 500

export type SnapshotFrame =
  | {
      readonly type: 'begin'
      readonly senderTerm: Term
      readonly meta: SnapshotMeta
      /** Identifies the stream for resuming. Empty if the sender's release cannot resume. */
      readonly id: string
    }
  | { readonly type: 'resume'; readonly id: string; readonly senderTerm: Term }
  /** `expectNumber` is the first missing chunk. */
  | { readonly type: 'resumed'; readonly number: number }
  | { readonly type: 'chunk'; readonly number: number; readonly data: Uint8Array }
  | { readonly type: 'end'; readonly chunks: number }
  | { readonly type: 'ack'; readonly number: number }
  | { readonly type: 'installing' }
  | { readonly type: 'installed' }
  | { readonly type: 'refused'; readonly reason: string }

export function encodeSnapshotFrame(frame: SnapshotFrame): Uint8Array {
  switch (frame.type) {
    case 'begin': {
      const { index, term, confState } = frame.meta
      return packValue(['begin', frame.senderTerm, index, term, encodeConfState(confState), frame.id])
    }
    case 'resume':
      return packValue(['resume', frame.id, frame.senderTerm])
    case 'resumed':
      return packValue(['resumed', frame.number])
    case 'chunk':
      return packValue(['chunk', frame.number, crc32c(frame.data), frame.data])
    case 'end':
      return packValue(['end', frame.chunks])
    case 'ack':
      return packValue(['ack', frame.number])
    case 'installing':
    case 'installed':
      return packValue([frame.type])
    case 'refused':
      return packValue(['refused', frame.reason])
  }
}

/** @throws FrameError on a malformed frame or a checksum mismatch */
export function decodeSnapshotFrame(frame: Uint8Array): SnapshotFrame {
  const f = expectList(unpackValue(frame))
  switch (f[0]) {
    case 'begin': {
      const meta = {
        index: toLogIndex(expectNumber(f[2])),
        term: toTerm(expectNumber(f[3])),
        confState: decodeConfState(f[4]),
      }
      const id = f[5] === undefined ? '' : expectText(f[5])
      return { type: 'begin', senderTerm: toTerm(expectNumber(f[1])), meta, id }
    }
    case 'resume':
      return { type: 'resume', id: expectText(f[1]), senderTerm: toTerm(expectNumber(f[2])) }
    case 'resumed':
      return { type: 'resumed', number: expectNumber(f[1]) }
    case 'chunk': {
      const data = expectBytes(f[3])
      if (crc32c(data) !== expectNumber(f[2]))
        throw new FrameError(`snapshot chunk ${expectNumber(f[1])} fails its checksum`)
      return { type: 'chunk', number: expectNumber(f[1]), data }
    }
    case 'end':
      return { type: 'end', chunks: expectNumber(f[1]) }
    case 'ack':
      return { type: 'ack', number: expectNumber(f[1]) }
    case 'installing':
      return { type: 'installing' }
    case 'installed':
      return { type: 'installed' }
    case 'refused':
      return { type: 'refused', reason: expectText(f[1]) }
    default:
      throw new FrameError(`unknown snapshot frame ${describeDecoded(f[0])}`)
  }
}
