/**
 * gRPC, as a part of the network power: calls over HTTP/2 whose messages are bytes (protobuf is the
 * caller's). Both bodies run the same protocol code (`http2/`) over their own byte streams.
 *
 * Source: gRPC over HTTP/2 (grpc/doc/PROTOCOL-HTTP2.md), RFC 9113.
 */
import type { Address, PeerIdentity } from './peer.ts'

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
  /** Any text; it travels percent-encoded. */
  readonly message: string
}

/**
 * One call, of any of the four kinds. The handler sets the handlers that it needs before it returns;
 * messages arrive afterwards. All of it happens by callbacks, in the order of the wire.
 */
export interface GrpcServerCall {
  /** `/etcdserverpb.KV/Range`. */
  readonly path: string
  /** The call's headers without `:`-fields. Names in lower case; repeated ones are joined by ", ". */
  readonly metadata: Readonly<Record<string, string>>
  readonly peer: PeerIdentity | undefined
  readonly remote: Address
  /** What the client gave it (`grpc-timeout`). Nobody here acts on it: a client cancels by itself. */
  readonly timeoutMs: number | undefined
  /** The bytes may be kept: they are not overwritten. */
  onMessage: (message: Uint8Array) => void
  /** The client has half-closed: no more messages. */
  onEnd: () => void
  /** The client went away or cancelled; at most once, never after `finish` or `reply`. */
  onCancel: () => void
  /** `bufferedBytes` fell low again after it was high. */
  onDrain: () => void
  /** One message of the answer. No-op after the end. The bytes belong to the connection from here on. */
  send(message: Uint8Array): void
  /** Bytes sent and not yet handed to the OS: the brake for streams. */
  bufferedBytes(): number
  /** Ends the call. Idempotent: the first end counts. */
  finish(status: GrpcStatus, trailers?: Readonly<Record<string, string>>): void
  /** One message and OK in one write: the unary fast path. */
  reply(message: Uint8Array): void
}

export type GrpcHandler = (call: GrpcServerCall) => void

/** Hears of every call of a server, for metrics. Sizes are those of messages. */
export interface GrpcObserver {
  onStart(path: string): void
  onReceive(path: string, sizeBytes: number): void
  onSend(path: string, sizeBytes: number): void
  /** `code` as told to the client; `cancelled` when it went away before. */
  onEnd(path: string, code: number): void
}

/** A call that did not end in OK, or did not get that far. */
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
  /** Once, after the last message; not after an own `cancel`. A lost connection is UNAVAILABLE. */
  onEnd: (status: GrpcStatus) => void
  /** Queued until the connection stands. No-op after the end. */
  send(message: Uint8Array): void
  /** Half-closes: no more messages from here. */
  end(): void
  cancel(): void
  bufferedBytes(): number
}

/**
 * One HTTP/2 connection to one address. It is dialled by the first call, and again by the first call after
 * it was lost: retries and their pace are the caller's.
 */
export interface GrpcChannel {
  /** @throws GrpcError; the signal's reason when aborted */
  unary(
    path: string,
    message: Uint8Array,
    options?: {
      readonly metadata?: Readonly<Record<string, string>> | undefined
      /** Told to the server, and kept here: DEADLINE_EXCEEDED. */
      readonly timeoutMs?: number | undefined
      readonly signal?: AbortSignal | undefined
    },
  ): Promise<Uint8Array>
  stream(
    path: string,
    options?: { readonly metadata?: Readonly<Record<string, string>> | undefined },
  ): GrpcClientStream
  /** Cancels what is under way (UNAVAILABLE) and closes the connection. Idempotent. */
  close(): void
}
