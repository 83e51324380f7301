/**
 * The gRPC client: one connection to one address, opened on demand. Calls wait for the connection and for the
 * server's stream limit. When the connection is lost, each call fails and reports whether it may have been
 * delivered.
 */
import type { Timer } from '../../clock.ts'
import { type GrpcChannel, type GrpcClientStream, grpcCodes, GrpcError, type GrpcStatus } from '../../grpc.ts'
import type { NetworkError } from '../../network.ts'
import { Http2Connection } from './connection.ts'
import {
  contentType,
  createPrefixer,
  decodeStatusText,
  headerFieldOf,
  formatTimeout,
  MessageReader,
  metadataFields,
  metadataOf,
} from './grpc-message.ts'
import { type HeaderField, indexedField, literalField } from './hpack.ts'
import { http2ErrorCodes } from './protocol.ts'
import type { ByteTransport } from './sender.ts'
import type { Http2Stream, StreamHandler, StreamReset } from './stream.ts'

/** The limit on calls that wait for a connection or a free stream. */
const waitingMax = 65_536
/** The limit on cached `:path` header fields. */
const pathsMax = 256

/** The events that a transport reports to the HTTP/2 connection above it. */
export interface TransportEvents {
  receive(bytes: Uint8Array): void
  transportDrained(): void
  transportClosed(reason: string): void
}

export interface ChannelOptions {
  /** Connects, and asynchronously calls exactly one of the callbacks. */
  readonly dial: (options: {
    readonly onOpen: (transport: ByteTransport) => TransportEvents
    readonly onFailed: (error: NetworkError) => void
  }) => { abort(): void }
  readonly setTimer: (delayMs: number, callback: () => void) => Timer
  readonly isSecure: boolean
  /** The `:authority` header: `host:port`. */
  readonly authority: string
  readonly messageBytesMax: number
  /** With open calls, an idle connection is pinged after this long and closed after twice as long. */
  readonly keepAliveMs: number
}

interface CallEnd {
  readonly status: GrpcStatus
  readonly metadata: Readonly<Record<string, string>>
  readonly maybeDelivered: boolean
}

const httpCodes: Readonly<Record<string, number>> = {
  400: grpcCodes.internal,
  401: grpcCodes.unauthenticated,
  403: grpcCodes.permissionDenied,
  404: grpcCodes.unimplemented,
  429: grpcCodes.unavailable,
  502: grpcCodes.unavailable,
  503: grpcCodes.unavailable,
  504: grpcCodes.unavailable,
}

/** Maps RST_STREAM codes to gRPC codes (gRPC over HTTP/2, "Errors"). All others are UNAVAILABLE. */
const resetCodes: Readonly<Record<number, number>> = {
  [http2ErrorCodes.cancel]: grpcCodes.cancelled,
  [http2ErrorCodes.enhanceYourCalm]: grpcCodes.resourceExhausted,
}

class ClientCall implements GrpcClientStream, StreamHandler {
  onMessage: (message: Uint8Array) => void = () => {}
  onEnd: (status: GrpcStatus) => void = () => {}
  onOutcome: (outcome: CallEnd) => void = ({ status }) => this.onEnd(status)
  readonly #channel: Channel
  readonly #fields: readonly HeaderField[]
  #stream: Http2Stream | undefined
  /** Messages sent before the stream was opened. */
  #early: Uint8Array[] = []
  #isEndedHere = false
  #isOver = false
  #httpStatus: string | undefined
  #reader: MessageReader | undefined

  constructor(channel: Channel, fields: readonly HeaderField[]) {
    this.#channel = channel
    this.#fields = fields
  }

  /** Whether the call has ended or was cancelled. */
  get isOver(): boolean {
    return this.#isOver
  }

  begin(connection: Http2Connection): void {
    const stream = connection.openStream(this.#fields, false, this)
    this.#stream = stream
    const early = this.#early
    this.#early = []
    for (const message of early) this.#put(stream, message)
    if (this.#isEndedHere) stream.end(undefined)
  }

  send(message: Uint8Array): void {
    if (this.#isOver || this.#isEndedHere) return
    if (this.#stream === undefined) this.#early.push(message)
    else this.#put(this.#stream, message)
  }

  end(): void {
    if (this.#isOver || this.#isEndedHere) return
    this.#isEndedHere = true
    this.#stream?.end(undefined)
  }

  cancel(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#stream?.reset(http2ErrorCodes.cancel)
    this.#channel.forget(this)
  }

  bufferedBytes(): number {
    const early = this.#early.reduce((bytes, message) => bytes + message.length, 0)
    return early + (this.#stream?.queuedBytes ?? 0)
  }

  /** Fails the call with a local error. */
  fail(code: number, message: string, maybeDelivered: boolean): void {
    this.#finish({ status: { code, message }, metadata: {}, maybeDelivered })
  }

  onFields(fields: readonly string[], isEnd: boolean): void {
    this.#httpStatus ??= headerFieldOf(fields, ':status')
    if (!isEnd) return
    const code = headerFieldOf(fields, 'grpc-status')
    if (code === undefined) this.#endWithoutStatus()
    else
      this.#finish({
        status: {
          code: Number(code),
          message: decodeStatusText(headerFieldOf(fields, 'grpc-message') ?? ''),
        },
        metadata: metadataOf(fields),
        maybeDelivered: true,
      })
  }

  onData(bytes: Buffer, isEnd: boolean): void {
    if (this.#isOver) return
    if (this.#httpStatus === '200') this.#read(bytes)
    if (isEnd && !this.#isOver) this.#endWithoutStatus()
  }

  onReset(reset: StreamReset): void {
    this.fail(resetCodes[reset.code] ?? grpcCodes.unavailable, reset.message, !reset.isUnprocessed)
  }

  onDrain(): void {}

  #read(bytes: Buffer): void {
    this.#reader ??= new MessageReader({
      messageBytesMax: this.#channel.messageBytesMax,
      encoding: undefined,
    })
    try {
      this.#reader.read(bytes, (message) => {
        if (!this.#isOver) this.onMessage(message)
      })
    } catch (error) {
      if (!(error instanceof GrpcError)) throw error
      this.#stream?.reset(http2ErrorCodes.cancel)
      this.fail(error.code, error.message, true)
    }
  }

  #endWithoutStatus(): void {
    const status = this.#httpStatus ?? 'no'
    const code = httpCodes[status] ?? grpcCodes.unknown
    this.fail(code, `unexpected HTTP status code received from server: ${status}`, true)
  }

  #put(stream: Http2Stream, message: Uint8Array): void {
    stream.sendData(this.#channel.prefixOf(message.length), message)
  }

  #finish(outcome: CallEnd): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#channel.forget(this)
    this.onOutcome(outcome)
  }
}

class Channel implements GrpcChannel {
  readonly messageBytesMax: number
  readonly prefixOf = createPrefixer()
  readonly #options: ChannelOptions
  /** Pseudo-headers must come first (RFC 9113, 8.3), so `:path` goes between these two lists. */
  readonly #head: readonly HeaderField[]
  readonly #tail: readonly HeaderField[]
  readonly #paths = new Map<string, HeaderField>()
  readonly #waiting = new Set<ClientCall>()
  #connection: Http2Connection | undefined
  #dialling: { abort(): void } | undefined
  #isClosed = false
  #hasReceived = false
  #keepAlive: Timer | undefined

  constructor(options: ChannelOptions) {
    this.#options = options
    this.messageBytesMax = options.messageBytesMax
    this.#head = [
      indexedField(':method', 'POST'),
      indexedField(':scheme', options.isSecure ? 'https' : 'http'),
      indexedField(':authority', options.authority),
    ]
    this.#tail = [contentType, indexedField('te', 'trailers'), indexedField('user-agent', 'grpc-skedia/1')]
  }

  unary(
    path: string,
    message: Uint8Array,
    options: Parameters<GrpcChannel['unary']>[2] = {},
  ): Promise<Uint8Array> {
    const { timeoutMs, signal } = options
    return new Promise((resolve, reject) => {
      if (signal?.aborted) {
        reject(signal.reason as Error)
        return
      }
      const call = this.#newCall(path, options)
      const onAbort = () => {
        timer?.cancel()
        call.cancel()
        reject(signal?.reason as Error)
      }
      const timer =
        timeoutMs === undefined
          ? undefined
          : this.#options.setTimer(timeoutMs, () => {
              signal?.removeEventListener('abort', onAbort)
              const maybeDelivered = !this.#waiting.has(call)
              call.cancel()
              const text = `${path}: timed out after ${Math.round(timeoutMs)} ms`
              reject(new GrpcError({ code: grpcCodes.deadlineExceeded, message: text, maybeDelivered }))
            })
      signal?.addEventListener('abort', onAbort, { once: true })
      let reply: Uint8Array | undefined
      call.onMessage = (bytes) => {
        reply ??= bytes
      }
      call.onOutcome = ({ status, metadata, maybeDelivered }) => {
        timer?.cancel()
        signal?.removeEventListener('abort', onAbort)
        if (status.code === grpcCodes.ok && reply !== undefined) resolve(reply)
        else reject(errorOf(path, status, { metadata, maybeDelivered }))
      }
      call.send(message)
      call.end()
      this.#start(call)
    })
  }

  stream(path: string, options: Parameters<GrpcChannel['stream']>[1] = {}): GrpcClientStream {
    const call = this.#newCall(path, options)
    // Deferred, so that the caller can set its handlers.
    queueMicrotask(() => this.#start(call))
    return call
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#keepAlive?.cancel()
    this.#dialling?.abort()
    this.#dialling = undefined
    this.#failWaiting('the channel was closed')
    this.#connection?.destroy('the channel was closed')
  }

  forget(call: ClientCall): void {
    this.#waiting.delete(call)
  }

  #newCall(
    path: string,
    options: {
      readonly metadata?: Readonly<Record<string, string>> | undefined
      readonly timeoutMs?: number | undefined
    },
  ): ClientCall {
    const fields = [...this.#head, this.#pathField(path), ...this.#tail]
    if (options.timeoutMs !== undefined)
      fields.push(literalField('grpc-timeout', formatTimeout(options.timeoutMs)))
    if (options.metadata !== undefined) fields.push(...metadataFields(options.metadata))
    return new ClientCall(this, fields)
  }

  #pathField(path: string): HeaderField {
    const known = this.#paths.get(path)
    if (known !== undefined) return known
    if (this.#paths.size >= pathsMax) return literalField(':path', path)
    const field = indexedField(':path', path)
    this.#paths.set(path, field)
    return field
  }

  #start(call: ClientCall): void {
    if (call.isOver) return
    if (this.#isClosed) {
      call.fail(grpcCodes.unavailable, 'the channel was closed', false)
    } else if (this.#connection?.hasRoom && this.#waiting.size === 0) {
      call.begin(this.#connection)
    } else if (this.#waiting.size >= waitingMax) {
      call.fail(grpcCodes.resourceExhausted, `more than ${waitingMax} calls wait for a connection`, false)
    } else {
      this.#waiting.add(call)
      if (this.#connection?.isUsable !== true) this.#dial()
    }
  }

  #dial(): void {
    this.#dialling ??= this.#options.dial({
      onOpen: (transport) => {
        this.#dialling = undefined
        return this.#opened(transport)
      },
      onFailed: (error) => {
        this.#dialling = undefined
        this.#failWaiting(error.message)
      },
    })
  }

  #opened(transport: ByteTransport): TransportEvents {
    const connection = new Http2Connection({
      role: { kind: 'client' },
      transport,
      onRoom: () => this.#startWaiting(),
      onClose: (reason) => {
        if (this.#connection !== connection) return
        this.#connection = undefined
        this.#failWaiting(reason) // the caller decides when to reconnect
      },
    })
    this.#connection = connection
    this.#startWaiting()
    this.#watch(connection)
    return {
      receive: (bytes) => {
        this.#hasReceived = true
        connection.receive(bytes)
      },
      transportDrained: () => connection.transportDrained(),
      transportClosed: (reason) => connection.transportClosed(reason),
    }
  }

  #startWaiting(): void {
    const connection = this.#connection
    if (connection === undefined) return
    if (!connection.isUsable && this.#waiting.size > 0) {
      this.#connection = undefined // open calls continue; new ones use a new connection
      this.#dial()
      return
    }
    for (const call of this.#waiting) {
      if (!connection.hasRoom) return
      this.#waiting.delete(call)
      call.begin(connection)
    }
  }

  #failWaiting(message: string): void {
    for (const call of [...this.#waiting]) call.fail(grpcCodes.unavailable, message, false)
  }

  #watch(connection: Http2Connection): void {
    this.#keepAlive?.cancel()
    let isPingPending = false
    const look = () => {
      if (this.#connection !== connection) return
      if (this.#hasReceived || connection.streamCount === 0) {
        isPingPending = false
      } else if (isPingPending) {
        connection.destroy(`keepalive timed out after ${2 * this.#options.keepAliveMs} ms`)
        return
      } else {
        isPingPending = true
        connection.ping()
      }
      this.#hasReceived = false
      this.#keepAlive = this.#options.setTimer(this.#options.keepAliveMs, look)
    }
    this.#keepAlive = this.#options.setTimer(this.#options.keepAliveMs, look)
  }
}

function errorOf(path: string, status: GrpcStatus, rest: Omit<CallEnd, 'status'>): GrpcError {
  const isOk = status.code === grpcCodes.ok
  const code = isOk ? grpcCodes.internal : status.code
  return new GrpcError({ code, message: isOk ? `${path}: OK without a message` : status.message, ...rest })
}

/** @see GrpcChannel */
export function createGrpcChannel(options: ChannelOptions): GrpcChannel {
  return new Channel(options)
}
