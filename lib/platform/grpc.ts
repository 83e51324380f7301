/**
 * The gRPC part of the network interface. Messages are bytes; the caller handles protobuf. The real and the
 * simulated network share the protocol code in `http2/`.
 *
 * Source: gRPC over HTTP/2 (grpc/doc/PROTOCOL-HTTP2.md), RFC 9113.
 */
import type { Address, PeerIdentity } from './connections/peer.ts'

/** `google.rpc.Code`. */
export const grpcCodes = {
  ok: 0,
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  alreadyExists: 6,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const

export interface GrpcStatus {
  /** One of `grpcCodes`. */
  readonly code: number
  /** Percent-encoded on the wire. */
  readonly message: string
}

/**
 * A unary or streaming call. The handler must set its callbacks before it returns. They run in wire order.
 */
export interface GrpcServerCall {
  /** `/etcdserverpb.KV/Range`. */
  readonly path: string
  /** The call's headers without `:`-fields. Names in lower case; repeated ones are joined by ", ". */
  readonly metadata: Readonly<Record<string, string>>
  readonly peer: PeerIdentity | undefined
  readonly remote: Address
  /** From `grpc-timeout`. The server does not enforce it; the client cancels. */
  readonly timeoutMs: number | undefined
  /** The bytes may be kept: they are not overwritten. */
  onMessage: (message: Uint8Array) => void
  /** The client has half-closed: no more messages. */
  onEnd: () => void
  /** The client disconnected or cancelled. Called at most once, never after `finish` or `reply`. */
  onCancel: () => void
  /** The send buffer has drained. */
  onDrain: () => void
  /** Sends a response message, and takes ownership of the bytes. No-op after the call has ended. */
  send(message: Uint8Array): void
  /** Bytes not yet handed to the OS. Use it for backpressure. */
  bufferedBytes(): number
  /** Ends the call. Later calls are ignored. */
  finish(status: GrpcStatus, trailers?: Readonly<Record<string, string>>): void
  /** One message and OK in one write: the unary fast path. */
  reply(message: Uint8Array): void
}

export type GrpcHandler = (call: GrpcServerCall) => void

/** Observes a server's calls, for metrics. Sizes are message sizes. */
export interface GrpcObserver {
  /** May return the current time, which is passed to `onEnd`. */
  onStart(path: string): number | void
  onReceive(path: string, sizeBytes: number): void
  onSend(path: string, sizeBytes: number): void
  /** `code` is the status sent, or `cancelled` if the client disconnected first. */
  onEnd(path: string, code: number, startedMs?: number): void
}

/** A call failed or could not be sent. */
export class GrpcError extends Error {
  /** One of `grpcCodes`. */
  readonly code: number
  /** The call's trailers. */
  readonly metadata: Readonly<Record<string, string>>
  /** False when it is certain that the server's handler never saw the call. */
  readonly maybeDelivered: boolean
  constructor(options: {
    code: number
    message: string
    metadata?: Readonly<Record<string, string>>
    maybeDelivered: boolean
  }) {
    super(options.message)
    this.name = 'GrpcError'
    this.code = options.code
    this.metadata = options.metadata ?? {}
    this.maybeDelivered = options.maybeDelivered
  }
}

/** A call with any number of messages both ways. Set the handlers before the current event ends. */
export interface GrpcClientStream {
  onMessage: (message: Uint8Array) => void
  /** Called once, after the last message, unless `cancel` was called. A lost connection is UNAVAILABLE. */
  onEnd: (status: GrpcStatus) => void
  /** Buffered until the connection is established. No-op after the call has ended. */
  send(message: Uint8Array): void
  /** Half-closes the stream. */
  end(): void
  cancel(): void
  bufferedBytes(): number
}

/**
 * One HTTP/2 connection to one address, opened on demand. The caller is responsible for retries and backoff.
 */
export interface GrpcChannel {
  /** @throws GrpcError; the signal's reason when aborted */
  unary(
    path: string,
    message: Uint8Array,
    options?: {
      readonly metadata?: Readonly<Record<string, string>> | undefined
      /** Sent to the server, and enforced locally with DEADLINE_EXCEEDED. */
      readonly timeoutMs?: number | undefined
      readonly signal?: AbortSignal | undefined
    },
  ): Promise<Uint8Array>
  stream(
    path: string,
    options?: { readonly metadata?: Readonly<Record<string, string>> | undefined },
  ): GrpcClientStream
  /** Fails calls in flight with UNAVAILABLE and closes the connection. Idempotent. */
  close(): void
}
