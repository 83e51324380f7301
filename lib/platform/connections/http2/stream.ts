/** The state and operations of one HTTP/2 stream. */
import type { HeaderField } from './hpack.ts'

/** Why a stream was reset. */
export interface StreamReset {
  /** RFC 9113, section 7. */
  readonly code: number
  readonly message: string
  /** The peer is known not to have processed the stream. */
  readonly isUnprocessed: boolean
}

/** A stream's callbacks, called in wire order. */
export interface StreamHandler {
  /** Response headers or trailers, as a flat name/value list. */
  onFields(fields: readonly string[], isEnd: boolean): void
  /** `bytes` may be kept. */
  onData(bytes: Buffer, isEnd: boolean): void
  /** The last callback. Not called after a normal end or a local reset. */
  onReset(reset: StreamReset): void
  /** The send queue has drained. */
  onDrain(): void
}

const noopHandler: StreamHandler = {
  onFields: () => {},
  onData: () => {},
  onReset: () => {},
  onDrain: () => {},
}

/** What a stream needs of its connection. */
export interface StreamOwner {
  readonly sender: {
    fields(id: number, fields: readonly HeaderField[], isEnd: boolean): void
    data(stream: Http2Stream, prefix: Uint8Array | undefined, bytes: Uint8Array): void
    end(stream: Http2Stream, trailers: readonly HeaderField[] | undefined): void
    ended(stream: Http2Stream): void
    reset(id: number, code: number): void
  }
  /** Both sides have ended, or one was reset. */
  forget(stream: Http2Stream): void
  /** Returns consumed bytes to the stream's receive window. */
  acknowledge(stream: Http2Stream, bytes: number): void
}

export class Http2Stream {
  readonly id: number
  handler: StreamHandler = noopHandler
  /** If false, the receive window is replenished only by `consume`, which gives backpressure. */
  isAutoConsumed = true

  // The remaining fields are internal to the connection and the sender.
  readonly owner: StreamOwner
  sendWindow: number
  receiveWindow: number
  /** Consumed bytes for which no WINDOW_UPDATE has been sent yet. */
  takenBytes = 0
  isRemoteEnded = false
  isLocalEnded = false
  isForgotten = false
  /** The size of the request headers, which are retained while the stream is open. */
  headBytes = 0
  /** Data that waits for a window. */
  queue: Uint8Array[] = []
  queuedBytes = 0
  /** Set once the stream is to be ended after its queued data. */
  ending: { readonly trailers: readonly HeaderField[] | undefined } | undefined

  constructor(owner: StreamOwner, id: number, windows: { readonly send: number; readonly receive: number }) {
    this.owner = owner
    this.id = id
    this.sendWindow = windows.send
    this.receiveWindow = windows.receive
  }

  /** True when nothing can be sent any more. */
  get isLocallyClosed(): boolean {
    return this.isLocalEnded || this.isForgotten || this.ending !== undefined
  }

  sendFields(fields: readonly HeaderField[], isEnd: boolean): void {
    if (this.isLocallyClosed) return
    this.owner.sender.fields(this.id, fields, isEnd)
    if (isEnd) this.owner.sender.ended(this)
  }

  /** Sends `prefix` followed by `bytes`. */
  sendData(prefix: Uint8Array | undefined, bytes: Uint8Array): void {
    if (!this.isLocallyClosed) this.owner.sender.data(this, prefix, bytes)
  }

  end(trailers: readonly HeaderField[] | undefined): void {
    if (!this.isLocallyClosed) this.owner.sender.end(this, trailers)
  }

  /** Ends both directions at once. */
  reset(code: number): void {
    if (this.isForgotten) return
    this.owner.sender.reset(this.id, code)
    this.owner.forget(this)
  }

  /** Replenishes the receive window by `bytes`. */
  consume(bytes: number): void {
    if (!this.isForgotten) this.owner.acknowledge(this, bytes)
  }
}
