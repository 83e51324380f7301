/**
 * The stream format of snapshots sent between members. It may be split into chunks at any byte. Format 1:
 *
 *   frame   = length u32, CRC32C u32 (of the payload, seeded with the previous frame's), payload
 *   payload = 0, format u8, metadata                 first frame
 *           | 1, { sub u32, length u32, record }…
 *           | 2, number of records f64               last frame
 *
 * The chained checksum detects lost, repeated and reordered frames as well as changed bytes.
 */
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import { BackendError } from '../errors.ts'
import type { RecordId } from '../mvcc/record.ts'

const format = 1
const frameHeaderBytes = 8
/** A sanity limit. Frames close at about 256 KiB, and a record is no larger than a request. */
const frameBytesMax = 1 << 30

export type SnapshotPart =
  | { readonly kind: 'state'; readonly metadata: Uint8Array }
  | {
      readonly kind: 'records'
      readonly records: readonly { readonly sub: number; readonly record: Uint8Array }[]
    }
  | { readonly kind: 'end'; readonly recordCount: number }

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

export class SnapshotEncoder {
  #crc = 0

  state(metadata: Uint8Array): Uint8Array {
    const frame = new Uint8Array(frameHeaderBytes + 2 + metadata.length)
    frame[frameHeaderBytes + 1] = format
    frame.set(metadata, frameHeaderBytes + 2)
    return this.#seal(frame)
  }

  /** Encodes about `bytesMax` of records, and at least one. `next` returns undefined at the end. */
  records(
    next: () => { readonly recordId: RecordId; readonly record: Uint8Array } | undefined,
    bytesMax: number,
  ): Uint8Array | undefined {
    const taken: { readonly sub: number; readonly record: Uint8Array }[] = []
    let bytes = frameHeaderBytes + 1
    for (let item = next(); item !== undefined; item = next()) {
      taken.push({ sub: item.recordId.sub, record: item.record })
      bytes += 8 + item.record.length
      if (bytes >= bytesMax) break
    }
    if (taken.length === 0) return undefined
    const frame = new Uint8Array(bytes)
    const view = viewOf(frame)
    frame[frameHeaderBytes] = 1
    let at = frameHeaderBytes + 1
    for (const { sub, record } of taken) {
      view.setUint32(at, sub)
      view.setUint32(at + 4, record.length)
      frame.set(record, at + 8)
      at += 8 + record.length
    }
    return this.#seal(frame)
  }

  end(recordCount: number): Uint8Array {
    const frame = new Uint8Array(frameHeaderBytes + 9)
    frame[frameHeaderBytes] = 2
    viewOf(frame).setFloat64(frameHeaderBytes + 1, recordCount)
    return this.#seal(frame)
  }

  #seal(frame: Uint8Array): Uint8Array {
    this.#crc = crc32c(frame.subarray(frameHeaderBytes), this.#crc)
    viewOf(frame).setUint32(0, frame.length - frameHeaderBytes)
    viewOf(frame).setUint32(4, this.#crc)
    return frame
  }
}

/** Accepts chunks of any size and returns the completed parts. */
export class SnapshotDecoder {
  #rest: Uint8Array = new Uint8Array(0)
  #crc = 0
  #isEnded = false

  /** Whether the last part has arrived, with no trailing bytes. */
  get isEnded(): boolean {
    return this.#isEnded && this.#rest.length === 0
  }

  /** @throws BackendError `corrupt` when the stream is damaged */
  take(chunk: Uint8Array): readonly SnapshotPart[] {
    const bytes = this.#rest.length === 0 ? chunk : joined(this.#rest, chunk)
    const parts: SnapshotPart[] = []
    let at = 0
    while (bytes.length - at >= frameHeaderBytes) {
      const view = viewOf(bytes.subarray(at))
      const length = view.getUint32(0)
      if (length === 0 || length > frameBytesMax) throw damaged(`a frame of ${length} bytes`)
      if (bytes.length - at < frameHeaderBytes + length) break
      const payload = bytes.subarray(at + frameHeaderBytes, at + frameHeaderBytes + length)
      this.#crc = crc32c(payload, this.#crc)
      if (this.#crc !== view.getUint32(4)) throw damaged('a frame whose checksum does not match')
      parts.push(this.#parse(payload))
      at += frameHeaderBytes + length
    }
    this.#rest = new Uint8Array(bytes.subarray(at))
    return parts
  }

  #parse(payload: Uint8Array): SnapshotPart {
    if (this.#isEnded) throw damaged('a frame after the end')
    const view = viewOf(payload)
    switch (payload[0]) {
      case 0:
        if (payload[1] !== format) throw damaged(`unknown format ${payload[1]}`)
        return { kind: 'state', metadata: new Uint8Array(payload.subarray(2)) }
      case 1:
        return { kind: 'records', records: parseRecords(payload) }
      case 2:
        this.#isEnded = true
        return { kind: 'end', recordCount: view.getFloat64(1) }
      default:
        throw damaged(`a part of kind ${payload[0]}`)
    }
  }
}

function parseRecords(payload: Uint8Array): readonly { readonly sub: number; readonly record: Uint8Array }[] {
  const view = viewOf(payload)
  const records: { readonly sub: number; readonly record: Uint8Array }[] = []
  for (let at = 1; at < payload.length;) {
    const length = view.getUint32(at + 4)
    // Copy the record, because it outlives the chunk.
    records.push({
      sub: view.getUint32(at),
      record: new Uint8Array(payload.subarray(at + 8, at + 8 + length)),
    })
    at += 8 + length
  }
  return records
}

function joined(a: Uint8Array, b: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(a.length + b.length)
  bytes.set(a)
  bytes.set(b, a.length)
  return bytes
}

function damaged(found: string): BackendError {
  return new BackendError('corrupt', `a snapshot received from the leader is damaged: found ${found}`)
}
