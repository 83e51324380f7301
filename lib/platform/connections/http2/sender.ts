/**
 * The sending half of an HTTP/2 connection. It respects the peer's flow control windows and frame size,
 * queues the rest, and serves queued streams round-robin, one frame each.
 */
import { type HeaderField, HpackEncoder } from './hpack.ts'
import { FrameOutput } from './output.ts'
import {
  defaultFrameBytesMax,
  defaultWindowBytes,
  http2ErrorCodes,
  flags,
  http2FrameHeaderBytes,
  frameTypes,
  Http2Error,
  windowBytesMax,
} from './protocol.ts'
import type { Http2Stream } from './stream.ts'

/** The byte stream beneath a connection. */
export interface ByteTransport {
  write(bytes: Uint8Array): void
  /** Bytes not yet handed to the OS. */
  bufferedBytes(): number
  /** Half-closes after flushing. */
  end(): void
  destroy(): void
}

/** Above this, data stays queued in its stream, so that the writer sees backpressure. */
const transportBytesMax = 1024 * 1024
/** A stream is reset on write if the connection's other streams have more than this queued. */
const queuedBytesMax = 256 * 1024 * 1024
/** A stream may always queue this much, so small responses are not reset because of large ones. */
const queuedShareBytes = 16 * 1024

function writeFrameHeader(
  buffer: Buffer,
  at: number,
  frame: { length: number; type: number; flags: number; id: number },
): number {
  buffer[at] = frame.length >> 16
  buffer[at + 1] = frame.length >> 8
  buffer[at + 2] = frame.length
  buffer[at + 3] = frame.type
  buffer[at + 4] = frame.flags
  buffer.writeUInt32BE(frame.id, at + 5)
  return at + http2FrameHeaderBytes
}

export class Http2Sender {
  readonly #transport: ByteTransport
  readonly #isServer: boolean
  readonly #output: FrameOutput
  readonly #encoder = new HpackEncoder()
  /** Streams with queued data and an open window, in round-robin order. */
  readonly #ready = new Set<Http2Stream>()
  readonly #onUnread: (stream: Http2Stream) => void
  #window = defaultWindowBytes
  #frameBytesMax = defaultFrameBytesMax
  #takenBytes = 0
  /** The total over all streams. */
  #queuedBytes = 0

  /**
   * With `isServer`, a stream is reset if its response ends before its request (RFC 9113, 8.1). `onUnread`
   * reports a queue overflow. It is called synchronously, so it must defer closing anything.
   */
  constructor(transport: ByteTransport, isServer: boolean, onUnread: (stream: Http2Stream) => void) {
    this.#transport = transport
    this.#isServer = isServer
    this.#onUnread = onUnread
    this.#output = new FrameOutput((bytes) => transport.write(bytes))
  }

  /** Writes unframed bytes: the client preface. */
  raw(bytes: Uint8Array): void {
    const at = this.#output.take(bytes.length)
    this.#output.buffer.set(bytes, at)
  }

  fields(id: number, fields: readonly HeaderField[], isEnd: boolean): void {
    const block = this.#encoder.encode(fields)
    const endFlag = isEnd ? flags.endStream : 0
    let sent = 0
    do {
      const length = Math.min(block.length - sent, this.#frameBytesMax)
      const isLast = sent + length === block.length
      const type = sent === 0 ? frameTypes.headers : frameTypes.continuation
      const at = this.#frame({
        length,
        type,
        flags: (isLast ? flags.endHeaders : 0) | (sent === 0 ? endFlag : 0),
        id,
      })
      this.#output.buffer.set(block.subarray(sent, sent + length), at)
      sent += length
    } while (sent < block.length)
  }

  /**
   * The total number of queued bytes that have been sent, which shows whether the peer is reading. Bytes sent
   * by a write that overflowed the queue are not counted.
   */
  get takenBytes(): number {
    return this.#takenBytes
  }

  /** Never calls `onDrain` synchronously, which would make a continuous sender recurse. */
  data(stream: Http2Stream, prefix: Uint8Array | undefined, bytes: Uint8Array): void {
    const prefixBytes = prefix === undefined ? 0 : prefix.length
    const length = prefixBytes + bytes.length
    if (stream.queuedBytes === 0 && length <= this.#roomFor(stream)) {
      const at = this.#frame({ length, type: frameTypes.data, flags: 0, id: stream.id })
      if (prefix !== undefined) this.#output.buffer.set(prefix, at)
      this.#output.buffer.set(bytes, at + prefixBytes)
      this.#window -= length
      stream.sendWindow -= length
      return
    }
    if (prefix !== undefined) stream.queue.push(Buffer.from(prefix)) // the caller reuses it
    stream.queue.push(bytes)
    stream.queuedBytes += length
    this.#queuedBytes += length
    const takenBytes = this.#takenBytes
    // Send immediately only if nothing else is queued.
    if (stream.queuedBytes === length && this.#ready.size === 0) while (this.#sendQueued(stream));
    this.#schedule(stream)
    // A single response may have any size, but unread responses must not pile up.
    if (stream.queuedBytes > queuedShareBytes && this.#queuedBytes - stream.queuedBytes > queuedBytesMax) {
      // A peer accepts each stream's initial window without reading, so the bytes of this write do not prove
      // that the peer is reading.
      this.#takenBytes = takenBytes
      this.#onUnread(stream)
    }
  }

  /** Half-closes the stream after its queued data, with optional trailers. */
  end(stream: Http2Stream, trailers: readonly HeaderField[] | undefined): void {
    stream.ending = { trailers }
    if (stream.queuedBytes === 0) this.#finish(stream)
  }

  /** This side of the stream has ended on the wire. */
  ended(stream: Http2Stream): void {
    stream.isLocalEnded = true
    if (!stream.isRemoteEnded && !this.#isServer) return
    if (!stream.isRemoteEnded) this.reset(stream.id, http2ErrorCodes.noError)
    stream.owner.forget(stream)
  }

  reset(id: number, code: number): void {
    const at = this.#frame({ length: 4, type: frameTypes.reset, flags: 0, id })
    this.#output.buffer.writeUInt32BE(code, at)
  }

  settings(entries: readonly (readonly [id: number, value: number])[]): void {
    let at = this.#frame({ length: entries.length * 6, type: frameTypes.settings, flags: 0, id: 0 })
    for (const [id, value] of entries) {
      this.#output.buffer.writeUInt16BE(id, at)
      this.#output.buffer.writeUInt32BE(value, at + 2)
      at += 6
    }
  }

  settingsAck(): void {
    this.#frame({ length: 0, type: frameTypes.settings, flags: flags.ack, id: 0 })
  }

  ping(payload: Uint8Array, isAck: boolean): void {
    const at = this.#frame({ length: 8, type: frameTypes.ping, flags: isAck ? flags.ack : 0, id: 0 })
    this.#output.buffer.set(payload.subarray(0, 8), at)
  }

  goAway(lastId: number, code: number, message: string): void {
    const text = Buffer.from(message, 'utf8')
    const at = this.#frame({ length: 8 + text.length, type: frameTypes.goAway, flags: 0, id: 0 })
    this.#output.buffer.writeUInt32BE(lastId, at)
    this.#output.buffer.writeUInt32BE(code, at + 4)
    this.#output.buffer.set(text, at + 8)
  }

  windowUpdate(id: number, bytes: number): void {
    const at = this.#frame({ length: 4, type: frameTypes.windowUpdate, flags: 0, id })
    this.#output.buffer.writeUInt32BE(bytes, at)
  }

  /** Adjusts a stream's send window, or the connection's if `stream` is undefined. Call `pump` afterwards. */
  addWindow(stream: Http2Stream | undefined, bytes: number): void {
    if (stream === undefined) this.#window += bytes
    else stream.sendWindow += bytes
    if ((stream === undefined ? this.#window : stream.sendWindow) > windowBytesMax)
      throw new Http2Error(http2ErrorCodes.flowControlError, 'a window above 2^31-1')
    if (stream === undefined) return
    if (stream.sendWindow > 0) this.#schedule(stream)
    else this.#ready.delete(stream)
  }

  /** Sends queued data round-robin until the window or the transport is full. */
  pump(): void {
    for (const stream of this.#ready) {
      if (!this.#sendQueued(stream)) return
      this.#ready.delete(stream)
      this.#schedule(stream)
      if (stream.queuedBytes > 0) continue
      if (stream.ending === undefined) stream.handler.onDrain()
      else this.#finish(stream)
    }
  }

  setFrameBytesMax(bytes: number): void {
    this.#frameBytesMax = bytes
  }

  setTableBytes(bytes: number): void {
    this.#encoder.setTableBytes(bytes)
  }

  /** Discards the queued data of a closed stream. */
  drop(stream: Http2Stream): void {
    this.#ready.delete(stream)
    this.#queuedBytes -= stream.queuedBytes
    stream.queue = []
    stream.queuedBytes = 0
  }

  flush(): void {
    this.#output.flush()
  }

  /** Discards all further output. */
  close(): void {
    this.#output.close()
    this.#ready.clear()
  }

  #frame(frame: { length: number; type: number; flags: number; id: number }): number {
    const at = this.#output.take(http2FrameHeaderBytes + frame.length)
    return writeFrameHeader(this.#output.buffer, at, frame)
  }

  #roomFor(stream: Http2Stream): number {
    if (this.#transport.bufferedBytes() > transportBytesMax) return 0
    return Math.min(this.#frameBytesMax, this.#window, stream.sendWindow)
  }

  /** Schedules the stream if it has queued data and an open window. */
  #schedule(stream: Http2Stream): void {
    if (stream.queuedBytes > 0 && stream.sendWindow > 0) this.#ready.add(stream)
  }

  /** Sends one queued frame. Returns false if there is no data or no window. */
  #sendQueued(stream: Http2Stream): boolean {
    const length = Math.min(this.#roomFor(stream), stream.queuedBytes)
    if (length <= 0) return false
    let at = this.#frame({ length, type: frameTypes.data, flags: 0, id: stream.id })
    let left = length
    let taken = 0
    while (left > 0) {
      const piece = stream.queue[taken] ?? new Uint8Array(0)
      const bytes = piece.length <= left ? piece : piece.subarray(0, left)
      this.#output.buffer.set(bytes, at)
      at += bytes.length
      left -= bytes.length
      if (bytes === piece) taken += 1
      else stream.queue[taken] = piece.subarray(bytes.length)
    }
    stream.queue.splice(0, taken)
    stream.queuedBytes -= length
    this.#queuedBytes -= length
    this.#takenBytes += length
    stream.sendWindow -= length
    this.#window -= length
    return true
  }

  #finish(stream: Http2Stream): void {
    const trailers = stream.ending?.trailers
    if (trailers === undefined)
      this.#frame({ length: 0, type: frameTypes.data, flags: flags.endStream, id: stream.id })
    else this.fields(stream.id, trailers, true)
    this.ended(stream)
  }
}
