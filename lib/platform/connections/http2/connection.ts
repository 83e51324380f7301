/**
 * The client or server side of an HTTP/2 connection (RFC 9113), without I/O or timers: bytes come in through
 * `receive` and go out through the transport. Receive windows are large and replenished when half used, so
 * small calls need no WINDOW_UPDATE frames.
 *
 * Server push, priorities and the upgrade from HTTP/1.1 are unsupported.
 */
import { RecentMap } from '../../collections/recent-map.ts'
import { HpackDecoder, type HeaderField, headerListBytesMax } from './hpack.ts'
import {
  defaultFrameBytesMax,
  defaultWindowBytes,
  http2ErrorCodes,
  flags,
  http2FrameHeaderBytes,
  frameTypes,
  Http2Error,
  preface,
  settings,
  windowBytesMax,
} from './protocol.ts'
import { isRequestHead } from './request-head.ts'
import { type ByteTransport, Http2Sender } from './sender.ts'
import { Http2Stream, type StreamHandler, type StreamOwner, type StreamReset } from './stream.ts'

/** Receive windows. */
const streamWindowBytes = 1024 * 1024
const connectionWindowBytes = 8 * 1024 * 1024
const defaultLimits: Http2Limits = { streamsMax: 16_384, headerBytesMax: headerListBytesMax }
/** The total header size of a connection's open streams. Further streams are refused. */
const headBytesMax = 32 * 1024 * 1024
/** The largest frame sent, whatever the peer allows, so that streams interleave. */
const frameBytesMaxSent = 65_536
/** A peer that sends but does not read is disconnected when this much output is buffered. */
const unreadBytesMax = 32 * 1024 * 1024

/** Defends against rapid reset (CVE-2023-44487): the limit on reset streams minus completed ones. */
const rapidResetsMax = 10_000

export type Http2Role =
  | { readonly kind: 'client' }
  | {
      readonly kind: 'server'
      /** Called with a new stream's request headers. Returns the stream's handler. */
      readonly accept: (stream: Http2Stream, fields: readonly string[], isEnd: boolean) => StreamHandler
    }

export interface Http2Limits {
  /** Concurrent streams per connection. Further ones are refused. */
  readonly streamsMax: number
  /** A larger header list ends the connection. */
  readonly headerBytesMax: number
}

export interface Http2ConnectionOptions {
  readonly limits?: Http2Limits | undefined
  readonly role: Http2Role
  readonly transport: ByteTransport
  /** Called once, when the connection has closed. */
  readonly onClose: (reason: string) => void
  /** Client only: `hasRoom` or `isUsable` may have changed. */
  readonly onRoom?: () => void
}

export class Http2Connection implements StreamOwner {
  readonly sender: Http2Sender
  readonly #role: Http2Role
  readonly #transport: ByteTransport
  readonly #onClose: (reason: string) => void
  readonly #onRoom: () => void
  readonly #limits: Http2Limits
  readonly #decoder: HpackDecoder
  #streams = new RecentMap<Http2Stream>()
  #state: 'open' | 'leaving' | 'closed' = 'open'
  #isPeerLeaving = false
  #lastPeerId = 0
  #nextId = 1
  #peerStreamsMax = Number.POSITIVE_INFINITY
  #peerWindowBytes = defaultWindowBytes
  #unacknowledgedBytes = 0
  #headBytes = 0
  /** The value of `sender.takenBytes` at the last queue overflow. */
  #takenBytes = 0
  /** Streams that the peer reset, minus those that ended normally. */
  #rapidResets = 0
  /** A header block that awaits a CONTINUATION frame. */
  #block:
    | { readonly id: number; readonly isEnd: boolean; readonly pieces: Buffer[]; bytes: number }
    | undefined
  #awaitsPreface: boolean
  #pieces: Buffer[] = []
  #pieceBytes = 0
  #neededBytes = 0

  constructor(options: Http2ConnectionOptions) {
    this.#limits = options.limits ?? defaultLimits
    this.#decoder = new HpackDecoder(this.#limits.headerBytesMax)
    this.#role = options.role
    this.#transport = options.transport
    this.#onClose = options.onClose
    this.#onRoom = options.onRoom ?? (() => {})
    this.#awaitsPreface = options.role.kind === 'server'
    const onUnread = (stream: Http2Stream) => queueMicrotask(() => this.#endUnread(stream))
    this.sender = new Http2Sender(options.transport, options.role.kind === 'server', onUnread)
    const isClient = options.role.kind === 'client'
    if (isClient) this.sender.raw(Buffer.from(preface, 'latin1'))
    this.sender.settings([
      isClient ? [settings.enablePush, 0] : [settings.maxConcurrentStreams, this.#limits.streamsMax],
      [settings.initialWindowSize, streamWindowBytes],
      [settings.maxHeaderListSize, this.#limits.headerBytesMax],
    ])
    this.sender.windowUpdate(0, connectionWindowBytes - defaultWindowBytes)
  }

  get streamCount(): number {
    return this.#streams.size
  }

  /** Whether a client may open another stream now. */
  get hasRoom(): boolean {
    return this.isUsable && this.#streams.size < this.#peerStreamsMax
  }

  /** Whether a client may ever open another stream. */
  get isUsable(): boolean {
    return this.#state === 'open' && !this.#isPeerLeaving && this.#nextId < windowBytesMax
  }

  /** Opens a client stream. Requires `hasRoom`. */
  openStream(fields: readonly HeaderField[], isEnd: boolean, handler: StreamHandler): Http2Stream {
    const stream = this.#newStream(this.#nextId)
    this.#nextId += 2
    stream.handler = handler
    stream.sendFields(fields, isEnd)
    return stream
  }

  /** Processes received bytes. A protocol error closes the connection instead of throwing. */
  receive(chunk: Uint8Array): void {
    if (this.#state === 'closed') return
    try {
      this.#gather(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength))
      if (this.#transport.bufferedBytes() > unreadBytesMax)
        throw new Http2Error(http2ErrorCodes.enhanceYourCalm, 'the peer is not reading')
    } catch (error) {
      if (!(error instanceof Http2Error)) throw error
      this.#fail(error)
    }
  }

  transportDrained(): void {
    this.sender.pump()
  }

  transportClosed(reason: string): void {
    this.#close({ code: http2ErrorCodes.noError, message: reason, isUnprocessed: false })
  }

  /** Sends a PING. Callers treat any received frame as the response. */
  ping(): void {
    this.sender.ping(Buffer.alloc(8), false)
  }

  /** Shuts down gracefully: sends GOAWAY, and closes when the open streams have ended. */
  shutDown(): void {
    if (this.#state !== 'open') return
    this.#state = 'leaving'
    this.sender.goAway(this.#lastPeerId, http2ErrorCodes.noError, '')
    this.#endIfIdle()
  }

  /** Ends the connection and every stream now. */
  destroy(reason: string): void {
    if (this.#state === 'closed') return
    this.sender.flush()
    this.#transport.destroy()
    this.transportClosed(reason)
  }

  forget(stream: Http2Stream): void {
    if (stream.isForgotten) return
    stream.isForgotten = true
    this.#streams.delete(stream.id)
    this.#headBytes -= stream.headBytes
    this.#rapidResets = Math.max(0, this.#rapidResets - 1)
    if (stream.queuedBytes > 0) this.sender.drop(stream)
    if (this.#state === 'leaving' || this.#isPeerLeaving) this.#endIfIdle()
    else this.#onRoom()
  }

  acknowledge(stream: Http2Stream, bytes: number): void {
    stream.takenBytes += bytes
    if (stream.takenBytes * 2 < streamWindowBytes || stream.isRemoteEnded) return
    this.sender.windowUpdate(stream.id, stream.takenBytes)
    stream.receiveWindow += stream.takenBytes
    stream.takenBytes = 0
  }

  /** Buffers partial frames and processes complete ones. */
  #gather(arrived: Buffer): void {
    let chunk = arrived
    if (this.#pieceBytes > 0) {
      this.#pieces.push(arrived)
      this.#pieceBytes += arrived.length
      if (this.#pieceBytes < this.#neededBytes) return
      chunk = Buffer.concat(this.#pieces, this.#pieceBytes)
      this.#pieces = []
      this.#pieceBytes = 0
    }
    const at = this.#readFrames(chunk, this.#readPreface(chunk))
    if (at === chunk.length || this.#state === 'closed') return
    this.#pieces = [chunk.subarray(at)]
    this.#pieceBytes = chunk.length - at
  }

  #readPreface(chunk: Buffer): number {
    if (!this.#awaitsPreface) return 0
    const length = Math.min(chunk.length, preface.length)
    if (chunk.toString('latin1', 0, length) !== preface.slice(0, length))
      throw new Http2Error(http2ErrorCodes.protocolError, 'invalid HTTP/2 preface')
    this.#neededBytes = preface.length
    if (length < preface.length) return 0
    this.#awaitsPreface = false
    return length
  }

  /** Processes complete frames from `start`. Returns the offset of the first incomplete one. */
  #readFrames(chunk: Buffer, start: number): number {
    let at = start
    while (!this.#awaitsPreface && this.#state !== 'closed') {
      this.#neededBytes = http2FrameHeaderBytes
      if (chunk.length - at < http2FrameHeaderBytes) return at
      const length = chunk.readUIntBE(at, 3)
      if (length > defaultFrameBytesMax)
        throw new Http2Error(http2ErrorCodes.frameSizeError, `frame too large: ${length} bytes`)
      this.#neededBytes = http2FrameHeaderBytes + length
      if (chunk.length - at < this.#neededBytes) return at
      const payload = chunk.subarray(at + http2FrameHeaderBytes, at + http2FrameHeaderBytes + length)
      this.#frame({
        type: chunk[at + 3] ?? 0,
        flags: chunk[at + 4] ?? 0,
        id: chunk.readUInt32BE(at + 5) & windowBytesMax,
        payload,
      })
      at += http2FrameHeaderBytes + length
    }
    return at
  }

  #frame(frame: Frame): void {
    if (this.#block !== undefined && frame.type !== frameTypes.continuation)
      throw new Http2Error(http2ErrorCodes.protocolError, 'a header block was interrupted')
    switch (frame.type) {
      case frameTypes.data:
        return this.#data(frame)
      case frameTypes.headers:
        return this.#headers(frame)
      case frameTypes.continuation:
        return this.#continuation(frame)
      case frameTypes.reset:
        return this.#reset(frame)
      case frameTypes.settings:
        return this.#settings(frame)
      case frameTypes.ping:
        sizeIs(frame, 8)
        if ((frame.flags & flags.ack) === 0) this.sender.ping(frame.payload, true)
        return
      case frameTypes.goAway:
        return this.#goAway(frame)
      case frameTypes.windowUpdate:
        return this.#windowUpdate(frame)
      case frameTypes.pushPromise:
        throw new Http2Error(http2ErrorCodes.protocolError, 'unexpected PUSH_PROMISE')
      default: // PRIORITY and extensions: nothing to do
    }
  }

  #data(frame: Frame): void {
    const { length } = frame.payload
    this.#unacknowledgedBytes += length
    if (this.#unacknowledgedBytes * 2 >= connectionWindowBytes) {
      this.sender.windowUpdate(0, this.#unacknowledgedBytes)
      this.#unacknowledgedBytes = 0
    }
    const stream = this.#streamOf(frame.id)
    if (stream === undefined) return
    if (stream.isRemoteEnded) {
      this.#breakStream(stream, http2ErrorCodes.streamClosed, 'DATA after END_STREAM')
      return
    }
    stream.receiveWindow -= length
    if (stream.receiveWindow < 0)
      throw new Http2Error(http2ErrorCodes.flowControlError, 'more data than the window allows')
    const isEnd = (frame.flags & flags.endStream) !== 0
    stream.isRemoteEnded = isEnd
    const bytes = (frame.flags & flags.padded) === 0 ? frame.payload : unpadded(frame.payload)
    if (stream.isAutoConsumed) this.acknowledge(stream, length)
    else if (bytes.length < length) this.acknowledge(stream, length - bytes.length)
    stream.handler.onData(bytes, isEnd)
    this.#forgetIfOver(stream)
  }

  #headers(frame: Frame): void {
    let { payload } = frame
    if ((frame.flags & flags.padded) !== 0) payload = unpadded(payload)
    if ((frame.flags & flags.priority) !== 0) payload = payload.subarray(5)
    const isEnd = (frame.flags & flags.endStream) !== 0
    if ((frame.flags & flags.endHeaders) !== 0) this.#fields(frame.id, payload, isEnd)
    else this.#block = { id: frame.id, isEnd, pieces: [payload], bytes: payload.length }
  }

  #continuation(frame: Frame): void {
    const block = this.#block
    if (block === undefined || block.id !== frame.id)
      throw new Http2Error(http2ErrorCodes.protocolError, 'unexpected CONTINUATION')
    block.pieces.push(frame.payload)
    block.bytes += frame.payload.length
    if (block.bytes > this.#limits.headerBytesMax || block.pieces.length > 64)
      throw new Http2Error(
        http2ErrorCodes.enhanceYourCalm,
        `a header block of more than ${this.#limits.headerBytesMax} bytes`,
      )
    if ((frame.flags & flags.endHeaders) === 0) return
    this.#block = undefined
    this.#fields(block.id, Buffer.concat(block.pieces), block.isEnd)
  }

  #fields(id: number, block: Buffer, isEnd: boolean): void {
    const fields = this.#decoder.decode(block)
    const known = this.#streams.get(id)
    if (known === undefined && this.#role.kind === 'server' && id > this.#lastPeerId) {
      this.#accept(this.#role.accept, { id, fields, isEnd })
      return
    }
    const stream = this.#streamOf(id)
    if (stream === undefined) return
    if (stream.isRemoteEnded) {
      this.#breakStream(stream, http2ErrorCodes.streamClosed, 'HEADERS after END_STREAM')
      return
    }
    stream.isRemoteEnded = isEnd
    stream.handler.onFields(fields, isEnd)
    this.#forgetIfOver(stream)
  }

  #accept(
    accept: Extract<Http2Role, { kind: 'server' }>['accept'],
    head: { readonly id: number; readonly fields: readonly string[]; readonly isEnd: boolean },
  ): void {
    const { id, fields, isEnd } = head
    if (id % 2 === 0) throw new Http2Error(http2ErrorCodes.protocolError, `invalid client stream id ${id}`)
    if (
      this.#state !== 'open' ||
      this.#streams.size >= this.#limits.streamsMax ||
      this.#headBytes >= headBytesMax
    ) {
      this.#lastPeerId = this.#state === 'open' ? id : this.#lastPeerId
      this.sender.reset(id, http2ErrorCodes.refusedStream)
      return
    }
    this.#lastPeerId = id
    const stream = this.#newStream(id)
    stream.headBytes = this.#decoder.listBytes
    this.#headBytes += stream.headBytes
    if (!isRequestHead(fields)) {
      this.#breakStream(stream, http2ErrorCodes.protocolError, 'a malformed request')
      return
    }
    stream.isRemoteEnded = isEnd
    stream.handler = accept(stream, fields, isEnd)
    this.#forgetIfOver(stream)
  }

  #newStream(id: number): Http2Stream {
    const stream = new Http2Stream(this, id, { send: this.#peerWindowBytes, receive: streamWindowBytes })
    this.#streams.add(id, stream)
    return stream
  }

  /** Undefined for a closed stream. @throws Http2Error if the stream was never opened */
  #streamOf(id: number): Http2Stream | undefined {
    const stream = this.#streams.get(id)
    if (stream !== undefined) return stream
    const isPast = this.#role.kind === 'server' ? id <= this.#lastPeerId : id < this.#nextId
    const mayHaveExisted = isPast || this.#state !== 'open'
    if (id === 0 || !mayHaveExisted)
      throw new Http2Error(http2ErrorCodes.protocolError, `a frame of stream ${id}, which was never opened`)
    return undefined
  }

  #reset(frame: Frame): void {
    sizeIs(frame, 4)
    const stream = this.#streamOf(frame.id)
    if (stream === undefined) return
    const code = frame.payload.readUInt32BE(0)
    this.#rapidResets += 2 // `forget` subtracts one
    this.forget(stream)
    stream.handler.onReset({
      code,
      message: `the stream was reset (HTTP/2 error ${code})`,
      isUnprocessed: code === http2ErrorCodes.refusedStream,
    })
    if (this.#rapidResets > rapidResetsMax)
      throw new Http2Error(http2ErrorCodes.enhanceYourCalm, `more than ${rapidResetsMax} streams were reset`)
  }

  #breakStream(stream: Http2Stream, code: number, message: string): void {
    stream.reset(code)
    stream.handler.onReset({ code, message, isUnprocessed: false })
  }

  #settings(frame: Frame): void {
    if ((frame.flags & flags.ack) !== 0) return
    const { payload } = frame
    if (payload.length % 6 !== 0)
      throw new Http2Error(http2ErrorCodes.frameSizeError, 'truncated SETTINGS frame')
    const windowBytes = this.#peerWindowBytes
    for (let at = 0; at < payload.length; at += 6)
      this.#setting(payload.readUInt16BE(at), payload.readUInt32BE(at + 2))
    if (this.#peerWindowBytes !== windowBytes) this.#changeWindows(this.#peerWindowBytes - windowBytes)
    this.sender.settingsAck()
    this.#onRoom()
  }

  #setting(id: number, value: number): void {
    if (id === settings.headerTableSize) {
      this.sender.setTableBytes(value)
    } else if (id === settings.maxConcurrentStreams) {
      this.#peerStreamsMax = value
    } else if (id === settings.maxFrameSize) {
      if (value < defaultFrameBytesMax || value >= 2 ** 24)
        throw new Http2Error(http2ErrorCodes.protocolError, `invalid maximum frame size ${value}`)
      this.sender.setFrameBytesMax(Math.min(value, frameBytesMaxSent))
    } else if (id === settings.initialWindowSize) {
      if (value > windowBytesMax)
        throw new Http2Error(http2ErrorCodes.flowControlError, `invalid window size ${value}`)
      this.#peerWindowBytes = value
    }
  }

  #changeWindows(bytes: number): void {
    for (const stream of this.#streams.values()) this.sender.addWindow(stream, bytes)
    this.sender.pump()
  }

  #windowUpdate(frame: Frame): void {
    sizeIs(frame, 4)
    const bytes = frame.payload.readUInt32BE(0) & windowBytesMax
    if (frame.id === 0) {
      if (bytes === 0) throw new Http2Error(http2ErrorCodes.protocolError, 'a window update of 0')
      this.sender.addWindow(undefined, bytes)
    } else {
      const stream = this.#streamOf(frame.id)
      if (stream === undefined) return
      this.sender.addWindow(stream, bytes)
    }
    this.sender.pump()
  }

  #goAway(frame: Frame): void {
    if (frame.payload.length < 8) throw new Http2Error(http2ErrorCodes.frameSizeError, 'a truncated GOAWAY')
    this.#isPeerLeaving = true
    const lastId = frame.payload.readUInt32BE(0) & windowBytesMax
    const text = frame.payload.toString('utf8', 8)
    if (this.#role.kind === 'client') {
      for (const stream of this.#streams.values()) {
        if (stream.id <= lastId) continue
        this.forget(stream)
        const message = `the server sent GOAWAY${text === '' ? '' : `: ${text}`}`
        stream.handler.onReset({ code: http2ErrorCodes.refusedStream, message, isUnprocessed: true })
      }
      this.#onRoom()
    }
    this.#endIfIdle()
  }

  #forgetIfOver(stream: Http2Stream): void {
    if (stream.isRemoteEnded && stream.isLocalEnded) this.forget(stream)
  }

  #endIfIdle(): void {
    if (this.#streams.size > 0 || this.#state === 'closed') return
    this.sender.flush()
    this.#transport.end()
  }

  /** Resets the stream, or closes the connection if the peer has read nothing since the last overflow. */
  #endUnread(stream: Http2Stream): void {
    if (stream.isForgotten || this.#state === 'closed') return
    const { takenBytes } = this.sender
    if (takenBytes === this.#takenBytes) {
      this.#fail(new Http2Error(http2ErrorCodes.enhanceYourCalm, 'the peer is not reading'))
      return
    }
    this.#takenBytes = takenBytes
    this.#breakStream(stream, http2ErrorCodes.enhanceYourCalm, 'the send queue is full')
  }

  #fail(error: Http2Error): void {
    this.sender.goAway(this.#lastPeerId, error.code, error.message)
    this.sender.flush()
    this.#transport.end()
    this.#close({ code: error.code, message: error.message, isUnprocessed: false })
  }

  #close(reset: StreamReset): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    this.sender.close()
    const streams = this.#streams.values()
    this.#streams = new RecentMap()
    for (const stream of streams) {
      stream.isForgotten = true
      stream.handler.onReset(reset)
    }
    this.#onClose(reset.message)
  }
}

interface Frame {
  readonly type: number
  readonly flags: number
  readonly id: number
  readonly payload: Buffer
}

function sizeIs(frame: Frame, bytes: number): void {
  if (frame.payload.length !== bytes)
    throw new Http2Error(
      http2ErrorCodes.frameSizeError,
      `a frame of type ${frame.type} with ${frame.payload.length} bytes`,
    )
}

function unpadded(payload: Buffer): Buffer {
  const padding = payload[0] ?? 0
  if (payload.length === 0 || padding >= payload.length)
    throw new Http2Error(http2ErrorCodes.protocolError, 'padding exceeds the frame length')
  return payload.subarray(1, payload.length - padding)
}
