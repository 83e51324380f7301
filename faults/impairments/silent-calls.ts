/** Applies the partitions of `silent-network.ts` to a server's gRPC calls and HTTP requests. */
import { type GrpcHandler, type GrpcServerCall, type GrpcStatus, grpcCodes } from '../../platform/grpc.ts'
import type { HttpHandler, HttpResponse } from '../../platform/network.ts'

/** A connection, call or request that can lose data. */
interface LossyStream {
  /** True once it has closed. */
  readonly isOver: boolean
  /** Closes it because data was dropped. */
  closeAfterLoss(): void
}

/** The partition switch. It tracks the streams that lost data and closes them when the partition heals. */
export class Silence {
  isCut = false
  readonly #lossy = new Set<LossyStream>()

  /** Whether to drop this stream's data: during a partition, and after any earlier loss. */
  drops(stream: LossyStream): boolean {
    if (this.isCut && !stream.isOver) this.#lossy.add(stream)
    return this.isCut || this.#lossy.has(stream)
  }

  /** Stops tracking a closed stream. */
  forget(stream: LossyStream): void {
    this.#lossy.delete(stream)
  }

  heal(): void {
    this.isCut = false
    // Closing one stream may close others, which must then not be notified.
    for (const stream of this.#lossy) {
      this.#lossy.delete(stream)
      stream.closeAfterLoss()
    }
  }
}

const lost: GrpcStatus = {
  code: grpcCodes.unavailable,
  message: 'the links were cut while the call was open',
}

/**
 * A call whose messages are dropped during a partition. It then fails when the partition heals, because an
 * ordered stream must not continue after a gap.
 */
class SilentCall implements GrpcServerCall, LossyStream {
  onMessage: (message: Uint8Array) => void = () => {}
  onEnd: () => void = () => {}
  onCancel: () => void = () => {}
  onDrain: () => void = () => {}
  readonly #inner: GrpcServerCall
  readonly #silence: Silence
  isOver = false

  constructor(inner: GrpcServerCall, silence: Silence) {
    this.#inner = inner
    this.#silence = silence
    inner.onMessage = (message) => {
      if (!silence.drops(this)) this.onMessage(message)
    }
    inner.onEnd = () => {
      if (!silence.drops(this)) this.onEnd()
    }
    inner.onDrain = () => {
      if (!silence.drops(this)) this.onDrain()
    }
    inner.onCancel = () => {
      this.isOver = true
      silence.forget(this)
      this.onCancel()
    }
  }

  get path() {
    return this.#inner.path
  }

  get metadata() {
    return this.#inner.metadata
  }

  get peer() {
    return this.#inner.peer
  }

  get remote() {
    return this.#inner.remote
  }

  get timeoutMs() {
    return this.#inner.timeoutMs
  }

  send(message: Uint8Array): void {
    if (!this.#silence.drops(this)) this.#inner.send(message)
  }

  bufferedBytes(): number {
    return this.#inner.bufferedBytes()
  }

  reply(message: Uint8Array): void {
    if (this.#silence.drops(this)) return
    this.isOver = true
    this.#inner.reply(message)
  }

  finish(status: GrpcStatus, trailers?: Readonly<Record<string, string>>): void {
    if (this.#silence.drops(this)) return
    this.isOver = true
    this.#inner.finish(status, trailers)
  }

  closeAfterLoss(): void {
    this.isOver = true
    this.#inner.finish(lost)
    this.onCancel()
  }
}

export function silentGrpc(handler: GrpcHandler, silence: Silence): GrpcHandler {
  return (call) => {
    const silent = new SilentCall(call, silence)
    handler(silent)
  }
}

/** A request or response that meets a partition hangs, and gets a 503 when the partition heals. */
export function silentHttp(handler: HttpHandler, silence: Silence): HttpHandler {
  const lostResponse: HttpResponse = { status: 503, headers: {}, body: 'the links were cut\n' }
  return {
    request: async (request) => {
      const response = silence.isCut ? lostResponse : await handler.request(request)
      if (!silence.isCut) return response
      await healed(silence)
      return lostResponse
    },
  }
}

function healed(silence: Silence): Promise<void> {
  return new Promise((resolve) => {
    silence.drops({ isOver: false, closeAfterLoss: resolve })
  })
}
