/** What `silent-network` does to gRPC calls and HTTP requests of a server whose links may be cut. */
import { type GrpcHandler, type GrpcServerCall, type GrpcStatus, grpcCodes } from '../../platform/grpc.ts'
import type { HttpHandler, HttpResponse } from '../../platform/network.ts'

/** A connection, a call or a request that may lose something. */
interface Speaker {
  /** It has ended: nothing more can be lost of it. */
  readonly isOver: boolean
  /** Ends it, since something was lost. */
  endTorn(): void
}

/** The switch, and whoever lost something while it was turned: they end when it is turned back. */
export class Silence {
  isCut = false
  readonly #torn = new Set<Speaker>()

  /** Whether what `speaker` says or hears now is lost: links are cut, or there is a gap before it already. */
  swallows(speaker: Speaker): boolean {
    if (this.isCut && !speaker.isOver) this.#torn.add(speaker)
    return this.isCut || this.#torn.has(speaker)
  }

  /** It has ended by itself. */
  forget(speaker: Speaker): void {
    this.#torn.delete(speaker)
  }

  heal(): void {
    this.isCut = false
    // The end of one may close others of them, which are then not told.
    for (const speaker of this.#torn) {
      this.#torn.delete(speaker)
      speaker.endTorn()
    }
  }
}

const lost: GrpcStatus = {
  code: grpcCodes.unavailable,
  message: 'the links were cut while the call was open',
}

/**
 * A call that may fall silent. What either side says in silence is lost, and the call is then ended when the
 * links are healed: an ordered stream must not go on behind a gap.
 */
class SilentCall implements GrpcServerCall, Speaker {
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
      if (!silence.swallows(this)) this.onMessage(message)
    }
    inner.onEnd = () => {
      if (!silence.swallows(this)) this.onEnd()
    }
    inner.onDrain = () => {
      if (!silence.swallows(this)) this.onDrain()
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
    if (!this.#silence.swallows(this)) this.#inner.send(message)
  }

  bufferedBytes(): number {
    return this.#inner.bufferedBytes()
  }

  reply(message: Uint8Array): void {
    if (this.#silence.swallows(this)) return
    this.isOver = true
    this.#inner.reply(message)
  }

  finish(status: GrpcStatus, trailers?: Readonly<Record<string, string>>): void {
    if (this.#silence.swallows(this)) return
    this.isOver = true
    this.#inner.finish(status, trailers)
  }

  endTorn(): void {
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

/**
 * A request that falls into a cut, or whose answer does, is answered when the links are healed: with a 503.
 */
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
    silence.swallows({ isOver: false, endTorn: resolve })
  })
}
