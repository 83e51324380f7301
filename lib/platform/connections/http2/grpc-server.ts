/**
 * Serves gRPC and HTTP over one HTTP/2 connection. A stream with content type `application/grpc` is a gRPC
 * call, and any other is an HTTP request.
 */
import {
  grpcCodes,
  GrpcError,
  type GrpcHandler,
  type GrpcObserver,
  type GrpcServerCall,
  type GrpcStatus,
} from '../../grpc.ts'
import type { Address, HttpHandler, PeerIdentity } from '../../network.ts'
import { Http2Connection, type Http2Limits } from './connection.ts'
import {
  contentType,
  createPrefixer,
  encodeText,
  headerFieldOf,
  MessageReader,
  metadataFields,
  metadataOf,
  parseTimeout,
  soleMessage,
} from './grpc-message.ts'
import { type HeaderField, indexedField, literalField } from './hpack.ts'
import { HttpExchange } from './http-exchange.ts'
import type { ByteTransport } from './sender.ts'
import type { Http2Stream, StreamHandler, StreamReset } from './stream.ts'

/** What all calls of a connection share. */
interface CallContext {
  readonly peer: PeerIdentity | undefined
  readonly peerError: string | undefined
  readonly remote: Address
  readonly grpc: GrpcHandler
  readonly http: HttpHandler
  readonly messageBytesMax: number
  readonly observer?: GrpcObserver | undefined
  readonly prefixOf: (length: number) => Uint8Array
  readonly onError: (error: unknown) => void
}

const statusOk = indexedField(':status', '200')
const responseHead: readonly HeaderField[] = [statusOk, contentType]
const okTrailers: readonly HeaderField[] = [indexedField('grpc-status', '0')]

const ignore = (): void => {}

class ServerCall implements GrpcServerCall, StreamHandler {
  readonly path: string
  onMessage: (message: Uint8Array) => void = ignore
  onEnd: () => void = ignore
  onCancel: () => void = ignore
  onDrain: () => void = ignore
  readonly #stream: Http2Stream
  readonly #fields: readonly string[]
  readonly #context: CallContext
  /** Created only if a DATA frame is not exactly one message. */
  #reader: MessageReader | undefined
  #hasHead = false
  #isOver = false
  #startedMs: number | undefined

  constructor(stream: Http2Stream, path: string, fields: readonly string[], context: CallContext) {
    this.#stream = stream
    this.path = path
    this.#fields = fields
    this.#context = context
  }

  get metadata(): Readonly<Record<string, string>> {
    return metadataOf(this.#fields)
  }

  get peer(): PeerIdentity | undefined {
    return this.#context.peer
  }

  get remote(): Address {
    return this.#context.remote
  }

  get timeoutMs(): number | undefined {
    const text = headerFieldOf(this.#fields, 'grpc-timeout')
    return text === undefined ? undefined : parseTimeout(text)
  }

  /** Passes the call to its handler. With `isEnd`, the request has no messages. */
  start(isEnd: boolean): void {
    this.#startedMs = this.#context.observer?.onStart(this.path) ?? undefined
    try {
      this.#context.grpc(this)
      if (isEnd && !this.#isOver) this.onEnd()
    } catch (error) {
      this.#handlerFailed(error)
    }
  }

  send(message: Uint8Array): void {
    if (this.#isOver) return
    this.#put(message)
  }

  bufferedBytes(): number {
    return this.#stream.queuedBytes
  }

  reply(message: Uint8Array): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#put(message)
    this.#context.observer?.onEnd(this.path, grpcCodes.ok, this.#startedMs)
    this.#stream.end(okTrailers)
  }

  finish(status: GrpcStatus, trailers?: Readonly<Record<string, string>>): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#context.observer?.onEnd(this.path, status.code, this.#startedMs)
    if (status.code === grpcCodes.ok && trailers === undefined && this.#hasHead) {
      this.#stream.end(okTrailers)
      return
    }
    const end = [
      literalField('grpc-status', String(status.code)),
      literalField('grpc-message', encodeText(status.message)),
      ...metadataFields(trailers),
    ]
    if (this.#hasHead) this.#stream.end(end)
    else this.#stream.sendFields([...responseHead, ...end], true)
  }

  onFields(_fields: readonly string[], isEnd: boolean): void {
    if (isEnd) this.onData(Buffer.alloc(0), true)
  }

  onData(bytes: Buffer, isEnd: boolean): void {
    if (this.#isOver) return
    try {
      this.#read(bytes)
      if (!isEnd || this.#isOver) return
      if (this.#reader?.hasPartialMessage === true)
        this.finish({ code: grpcCodes.internal, message: 'unexpected EOF' })
      else this.onEnd()
    } catch (error) {
      this.#handlerFailed(error)
    }
  }

  onReset(_reset: StreamReset): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#context.observer?.onEnd(this.path, grpcCodes.cancelled, this.#startedMs)
    try {
      this.onCancel()
    } catch (error) {
      this.#context.onError(error)
    }
  }

  #read(bytes: Buffer): void {
    if (bytes.length === 0) return
    const { messageBytesMax } = this.#context
    const sole = this.#reader === undefined ? soleMessage(bytes, messageBytesMax) : undefined
    if (sole !== undefined) {
      this.#take(sole)
      return
    }
    this.#reader ??= new MessageReader({
      messageBytesMax,
      encoding: headerFieldOf(this.#fields, 'grpc-encoding'),
    })
    this.#reader.read(bytes, (message) => {
      if (!this.#isOver) this.#take(message)
    })
  }

  #take(message: Uint8Array): void {
    this.#context.observer?.onReceive(this.path, message.length)
    this.onMessage(message)
  }

  #put(message: Uint8Array): void {
    this.#context.observer?.onSend(this.path, message.length)
    this.#sendHead()
    this.#stream.sendData(this.#context.prefixOf(message.length), message)
  }

  #sendHead(): void {
    if (this.#hasHead) return
    this.#hasHead = true
    this.#stream.sendFields(responseHead, false)
  }

  /** A handler that throws is a bug. The error is logged and the call ends with INTERNAL. */
  #handlerFailed(error: unknown): void {
    if (error instanceof GrpcError) {
      this.finish({ code: error.code, message: error.message })
      return
    }
    this.#context.onError(error)
    this.finish({ code: grpcCodes.internal, message: 'internal error' })
  }
}

/** Refuses a call before any handler has seen it. */
function refuse(stream: Http2Stream, status: number, text: string): StreamHandler {
  stream.sendFields(
    [literalField(':status', String(status)), literalField('content-type', 'text/plain')],
    false,
  )
  stream.sendData(undefined, Buffer.from(text))
  stream.end(undefined)
  return stream.handler
}

/** Serves one connection. Pass incoming bytes to the result's `receive`. */
export function serveHttp2(options: {
  readonly transport: ByteTransport
  readonly limits?: Http2Limits | undefined
  readonly peer: PeerIdentity | undefined
  readonly peerError: string | undefined
  readonly remote: Address
  readonly grpc: GrpcHandler
  readonly http: HttpHandler
  readonly messageBytesMax: number
  readonly observer?: GrpcObserver | undefined
  readonly onError: (error: unknown) => void
  readonly onClose: () => void
}): Http2Connection {
  const context: CallContext = { ...options, prefixOf: createPrefixer() }
  const shutDown = (): void => connection.shutDown()
  const connection: Http2Connection = new Http2Connection({
    limits: options.limits,
    transport: options.transport,
    onClose: options.onClose,
    role: {
      kind: 'server',
      accept: (stream, fields, isEnd) => {
        const path = headerFieldOf(fields, ':path')
        const method = headerFieldOf(fields, ':method')
        if (path === undefined || method === undefined) return refuse(stream, 400, 'bad request\n')
        if (headerFieldOf(fields, 'content-type')?.startsWith('application/grpc') !== true) {
          const exchange = new HttpExchange(stream, fields, context, shutDown)
          exchange.start(isEnd)
          return exchange
        }
        if (method !== 'POST') return refuse(stream, 405, 'a gRPC call is a POST\n')
        const call = new ServerCall(stream, path, fields, context)
        stream.handler = call
        call.start(isEnd)
        return call
      },
    },
  })
  return connection
}
