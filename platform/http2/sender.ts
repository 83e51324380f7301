/**
 * The sending half of an HTTP/2 connection: writes frames, minds the peer's windows and frame size, and
 * keeps what must wait. Streams that wait take turns, a frame each.
 */
import { type HeaderField, HpackEncoder } from './hpack.ts'
import { FrameOutput } from './output.ts'
import {
  defaultFrameBytesMax,
  defaultWindowBytes,
  errorCodes,
  flags,
  frameHeaderBytes,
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
  /** No more bytes from here; what was written still leaves. */
  end(): void
  destroy(): void
}

/** While the transport holds more than this, data waits in its stream, where its writer sees it. */
const transportBytesMax = 1024 * 1024
/**
 * What may wait in the streams of a connection beside the one that is being written: beyond, that one is
 * given up.
 */
const queuedBytesMax = 256 * 1024 * 1024
/** What may wait in a stream whatever the others hold: small answers are not to pay for large ones. */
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
  return at + frameHeaderBytes
}

export class Http2Sender {
  readonly #transport: ByteTransport
  readonly #isServer: boolean
  readonly #output: FrameOutput
  readonly #encoder = new HpackEncoder()
  /** Streams that have something to send and whose own window is open, by their turns. */
  readonly #ready = new Set<Http2Stream>()
  readonly #onUnread: (stream: Http2Stream) => void
  #window = defaultWindowBytes
  #frameBytesMax = defaultFrameBytesMax
  #takenBytes = 0
  /** Of all streams that wait. */
  #queuedBytes = 0

  /**
   * `isServer`: a client that still sends when its answer is whole is told to stop (RFC 9113, 8.1).
   * `onUnread`: with this stream more waits than may; within a call, so nothing may be ended at once.
   */
  constructor(transport: ByteTransport, isServer: boolean, onUnread: (stream: Http2Stream) => void) {
    this.#transport = transport
    this.#isServer = isServer
    this.#onUnread = onUnread
    this.#output = new FrameOutput((bytes) => transport.write(bytes))
  }

  /** Bytes as they are: the client's preface. */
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

  /** What the peer has ever taken of the data that waited. */
  get takenBytes(): number {
    return this.#takenBytes
  }

  /** `onDrain` of no stream is called within: whoever sends on and on would call itself. */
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
    if (prefix !== undefined) stream.queue.push(Buffer.from(prefix)) // its writer uses it again
    stream.queue.push(bytes)
    stream.queuedBytes += length
    this.#queuedBytes += length
    // Behind others, or behind its own, it waits for its turn.
    if (stream.queuedBytes === length && this.#ready.size === 0) while (this.#sendQueued(stream));
    this.#lineUp(stream)
    // One answer may be as large as it is; many that nobody reads may not.
    if (stream.queuedBytes > queuedShareBytes && this.#queuedBytes - stream.queuedBytes > queuedBytesMax)
      this.#onUnread(stream)
  }

  /** Ends this side of the stream, with or without trailers, behind what is queued. */
  end(stream: Http2Stream, trailers: readonly HeaderField[] | undefined): void {
    stream.ending = { trailers }
    if (stream.queuedBytes === 0) this.#finish(stream)
  }

  /** This side of the stream has ended on the wire. */
  ended(stream: Http2Stream): void {
    stream.isLocalEnded = true
    if (!stream.isRemoteEnded && !this.#isServer) return
    if (!stream.isRemoteEnded) this.reset(stream.id, errorCodes.noError)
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

  /**
   * The peer takes more, or less, of one stream, or of all together (`stream` undefined). `pump` then uses
   * it.
   */
  addWindow(stream: Http2Stream | undefined, bytes: number): void {
    if (stream === undefined) this.#window += bytes
    else stream.sendWindow += bytes
    if ((stream === undefined ? this.#window : stream.sendWindow) > windowBytesMax)
      throw new Http2Error(errorCodes.flowControlError, 'a window above 2^31-1')
    if (stream === undefined) return
    if (stream.sendWindow > 0) this.#lineUp(stream)
    else this.#ready.delete(stream)
  }

  /**
   * Sends what waits, a frame a turn, as long as the connection takes it: the peer or the transport can take
   * more.
   */
  pump(): void {
    for (const stream of this.#ready) {
      if (!this.#sendQueued(stream)) return
      this.#ready.delete(stream)
      this.#lineUp(stream)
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

  /** What is queued for a stream that is no more is dropped. */
  drop(stream: Http2Stream): void {
    this.#ready.delete(stream)
    this.#queuedBytes -= stream.queuedBytes
    stream.queue = []
    stream.queuedBytes = 0
  }

  flush(): void {
    this.#output.flush()
  }

  /** Nothing leaves from here on. */
  close(): void {
    this.#output.close()
    this.#ready.clear()
  }

  #frame(frame: { length: number; type: number; flags: number; id: number }): number {
    const at = this.#output.take(frameHeaderBytes + frame.length)
    return writeFrameHeader(this.#output.buffer, at, frame)
  }

  #roomFor(stream: Http2Stream): number {
    if (this.#transport.bufferedBytes() > transportBytesMax) return 0
    return Math.min(this.#frameBytesMax, this.#window, stream.sendWindow)
  }

  /** To the end of the line, if there is something to send and the stream's own window is open. */
  #lineUp(stream: Http2Stream): void {
    if (stream.queuedBytes > 0 && stream.sendWindow > 0) this.#ready.add(stream)
  }

  /** One frame of what is queued. False when there is nothing, or no room for it. */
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
