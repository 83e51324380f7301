/** One stream of an HTTP/2 connection: what is known of it, and what its user may do with it. */
import type { HeaderField } from './hpack.ts'

/** Why a stream ended before its time. */
export interface StreamReset {
  /** RFC 9113, section 7. */
  readonly code: number
  readonly message: string
  /** Certain that the other side did nothing with it. */
  readonly isUnprocessed: boolean
}

/** What the user of a stream hears, in the order of the wire. */
export interface StreamHandler {
  /** Name, value, name, value …: a client's answer, and trailers. */
  onFields(fields: readonly string[], isEnd: boolean): void
  /** `bytes` may be kept. */
  onData(bytes: Buffer, isEnd: boolean): void
  /** Once, and nothing after it. Not after both sides have ended, nor after an own reset. */
  onReset(reset: StreamReset): void
  /** All that was queued has left, after something had to wait. */
  onDrain(): void
}

const deaf: StreamHandler = {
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
  /** The user has taken bytes of a stream that is not read by itself. */
  acknowledge(stream: Http2Stream, bytes: number): void
}

export class Http2Stream {
  readonly id: number
  handler: StreamHandler = deaf
  /** False: the user takes the bytes by `consume`, and the other side waits for it. */
  isReadByItself = true

  // The rest is the connection's and the sender's own.
  readonly owner: StreamOwner
  sendWindow: number
  /** What the other side may still send. */
  receiveWindow: number
  /** Bytes taken, for which the window was not yet widened again. */
  takenBytes = 0
  isRemoteEnded = false
  isLocalEnded = false
  isForgotten = false
  /** What its first fields count: they are kept as long as it is open. */
  headBytes = 0
  /** Data that waits for a window. */
  queue: Uint8Array[] = []
  queuedBytes = 0
  /** What follows the queue: fields, or nothing but the end. */
  ending: { readonly trailers: readonly HeaderField[] | undefined } | undefined

  constructor(owner: StreamOwner, id: number, windows: { readonly send: number; readonly receive: number }) {
    this.owner = owner
    this.id = id
    this.sendWindow = windows.send
    this.receiveWindow = windows.receive
  }

  /** True when nothing can be sent any more. */
  get isClosedHere(): boolean {
    return this.isLocalEnded || this.isForgotten || this.ending !== undefined
  }

  sendFields(fields: readonly HeaderField[], isEnd: boolean): void {
    if (this.isClosedHere) return
    this.owner.sender.fields(this.id, fields, isEnd)
    if (isEnd) this.owner.sender.ended(this)
  }

  /** `prefix` and `bytes` in one. */
  sendData(prefix: Uint8Array | undefined, bytes: Uint8Array): void {
    if (!this.isClosedHere) this.owner.sender.data(this, prefix, bytes)
  }

  end(trailers: readonly HeaderField[] | undefined): void {
    if (!this.isClosedHere) this.owner.sender.end(this, trailers)
  }

  /** Ends both directions at once. */
  reset(code: number): void {
    if (this.isForgotten) return
    this.owner.sender.reset(this.id, code)
    this.owner.forget(this)
  }

  /** Lets the other side send so many more bytes. */
  consume(bytes: number): void {
    if (!this.isForgotten) this.owner.acknowledge(this, bytes)
  }
}
