/**
 * The network interface: framed messages for Raft and the store's native protocol, HTTP for the Kubernetes
 * API, byte streams for the load balancer and upgraded connections, and datagrams for DNS. It is implemented
 * with ws, https, net and dgram, and by simulated links.
 */
import type { GrpcChannel, GrpcHandler, GrpcObserver } from './grpc.ts'
import type { Address, PeerIdentity } from './connections/peer.ts'
import type { Revocations } from './cryptography/revocation-list.ts'

export type { Address, PeerIdentity }

export type TlsVersion = 'TLSv1.2' | 'TLSv1.3'

/** Additional TLS requirements, for clients and servers. Ignored in simulations. */
export interface TlsRules {
  readonly minVersion?: TlsVersion
  readonly maxVersion?: TlsVersion
  /** Colon-separated OpenSSL cipher names, including TLS 1.3. A version with no listed cipher is disabled. */
  readonly ciphers?: string
  /** Revoked certificates. May be a getter, like the fields of `TlsIdentity`. */
  readonly revocations?: Revocations
  /** The other side's certificate must have one of these common names. */
  readonly commonNames?: readonly string[]
  /** The other side's certificate must be valid for one of these DNS names or IP addresses. */
  readonly hostnames?: readonly string[]
  /** Called when a server rejects a client during or right after the handshake. */
  readonly onRejected?: (reason: string, remoteHost: string | undefined) => void
}

/**
 * PEM strings. The fields may be getters that reload files: each new connection uses the current values, or
 * the last valid ones. In a simulation `certificate` names the identity, and only its issuer is checked.
 */
export interface TlsIdentity {
  readonly certificateAuthority: string
  readonly certificate: string
  readonly privateKey: string
  /** Encrypt without verifying the peer's certificate (frame connections and HTTP clients). */
  readonly isUnverified?: boolean
  readonly rules?: TlsRules
}

/** A server's identity and client certificate policy. */
export interface ServerTls extends TlsIdentity {
  /** A client without a valid certificate is rejected if `required`, and anonymous if `optional`. */
  readonly clientCertificates: 'ignored' | 'optional' | 'required'
}

/** Preserves getters, so the result reloads whenever `identity` does. */
export function asServerTls(
  identity: TlsIdentity,
  clientCertificates: ServerTls['clientCertificates'],
): ServerTls {
  return {
    get certificateAuthority() {
      return identity.certificateAuthority
    },
    get certificate() {
      return identity.certificate
    },
    get privateKey() {
      return identity.privateKey
    },
    ...(identity.rules === undefined ? {} : { rules: identity.rules }),
    clientCertificates,
  }
}

/** The path of a Unix socket, or undefined for an IP address. */
export function socketPathOf({ host }: Address): string | undefined {
  return host.startsWith('/') ? host : undefined
}

export function formatAddress(address: Address): string {
  if (socketPathOf(address) !== undefined) return address.host
  return address.host.includes(':') ? `[${address.host}]:${address.port}` : `${address.host}:${address.port}`
}

/** A connection failed, was reset or was refused. `code` is the OS error code, such as ECONNREFUSED. */
export class NetworkError extends Error {
  readonly code: string
  /** False if the peer certainly received no part of the request. */
  readonly maybeDelivered: boolean
  constructor(options: { code: string; message: string; maybeDelivered: boolean; cause?: unknown }) {
    super(options.message, { cause: options.cause })
    this.name = 'NetworkError'
    this.code = options.code
    this.maybeDelivered = options.maybeDelivered
  }
}

/**
 * Delivers complete frames in order, at most once. Set both handlers synchronously. A partition does not call
 * `onClose`; only a closed socket does.
 */
export interface FrameConnection {
  readonly peer: PeerIdentity | undefined
  readonly remote: Address
  onFrame: (frame: Uint8Array) => void
  /** Called once, after the last frame, unless `close` was called locally. */
  onClose: (reason: string) => void
  /** Queues a frame, and takes ownership of the bytes. No-op after close. */
  send(frame: Uint8Array): void
  /** Bytes not yet handed to the OS. Use it for backpressure. */
  bufferedBytes(): number
  close(): void
}

export interface Listener {
  readonly address: Address
  /** The socket's file descriptor, for `SpawnOptions.descriptors`. Absent if it cannot be shared. */
  readonly descriptor?: number | undefined
  close(): Promise<void>
}

/** A stream that the reader pulls. One `read` at a time. */
export interface ByteSource {
  /** Returns the next chunk, or undefined at the end. @throws NetworkError if the stream was truncated */
  read(): Promise<Uint8Array | undefined>
  /** Ends the stream early and releases its resources. Idempotent. */
  cancel(): void
}

/** Both directions of a raw connection (an upgraded HTTP connection, or a TCP pipe). */
export interface ByteConnection extends ByteSource {
  readonly remote: Address
  /** Resolves when the bytes are accepted, which applies backpressure. @throws NetworkError */
  write(bytes: Uint8Array): Promise<void>
  /** Half-closes the connection. */
  end(): void
}

/** A UDP socket. Datagrams may be delayed, duplicated, reordered or lost without notice. */
export interface DatagramPort {
  readonly address: Address
  send(bytes: Uint8Array, to: Address): void
  close(): Promise<void>
}

export interface HttpRequest {
  readonly method: string
  /** Path and query, as sent. */
  readonly url: string
  /** Names in lower case. Repeated headers are joined by ", ". */
  readonly headers: Readonly<Record<string, string>>
  /** The separate values of repeated headers. Absent if there are none. */
  readonly repeated?: Readonly<Record<string, readonly string[]>> | undefined
  readonly body: ByteSource
  readonly peer: PeerIdentity | undefined
  /**
   * Why a presented client certificate was not accepted (expired, unknown issuer); `peer` is then undefined.
   */
  readonly peerError?: string | undefined
  readonly remote: Address
  /**
   * Aborts when the client disconnects or cancels the request. If an HTTP/2 client cancels only this request,
   * the reason is a NetworkError with the code ECANCELED. HTTP/1.1 cannot tell the two apart.
   */
  readonly signal: AbortSignal
}

export interface HttpResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string | readonly string[]>>
  /** Bytes or text are sent with a content-length, a ByteSource chunk by chunk as it is read. */
  readonly body?: Uint8Array | string | ByteSource | undefined
}

export interface HttpHandler {
  /** A thrown error is a bug: it is logged and becomes a 500 response. */
  request(request: HttpRequest): Promise<HttpResponse>
  /**
   * Handles an `Upgrade` request. Return a response to refuse it, or a function that receives the raw
   * connection after the 101 has been sent.
   */
  upgrade?(request: HttpRequest): Promise<HttpResponse | HttpUpgrade>
}

export interface HttpUpgrade {
  readonly status: 101
  readonly headers: Readonly<Record<string, string>>
  readonly serve: (connection: ByteConnection) => Promise<void>
}

export interface HttpClientResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: ByteSource
}

export interface HttpClient {
  /**
   * Resolves when the response headers have arrived. The caller reads or cancels `body`.
   * @throws NetworkError; the signal's reason when aborted
   */
  request(request: {
    readonly method: string
    readonly url: string
    /** Names in lower case; a list is sent as repeated headers. */
    readonly headers?: Readonly<Record<string, string | readonly string[]>>
    readonly body?: Uint8Array | string
    readonly signal?: AbortSignal | undefined
  }): Promise<HttpClientResponse>
  /** Sends an `Upgrade` request. @throws NetworkError; resolves with a plain response when refused. */
  upgrade(request: {
    readonly method: string
    readonly url: string
    readonly headers: Readonly<Record<string, string | readonly string[]>>
    readonly signal?: AbortSignal | undefined
  }): Promise<
    | HttpClientResponse
    | {
        readonly status: 101
        readonly headers: Readonly<Record<string, string>>
        readonly connection: ByteConnection
      }
  >
  /** Closes idle connections and aborts running requests. */
  close(): void
}

export interface ClientListenOptions {
  readonly address: Address
  readonly tls: ServerTls | undefined
  /** Also serves clients that do not start a TLS handshake. The simulation does not support this. */
  readonly isTlsOptional?: boolean | undefined
  /** Frames larger than this close the connection. */
  readonly frameBytesMax: number
  readonly onFrames: (connection: FrameConnection) => void
  readonly http: HttpHandler
  readonly grpc: GrpcHandler
  /** Larger messages end their call with RESOURCE_EXHAUSTED. */
  readonly messageBytesMax: number
  readonly observer?: GrpcObserver | undefined
}

export interface PortRange {
  readonly first: number
  readonly last: number
}

export interface Network {
  /** @throws NetworkError EADDRINUSE, EACCES, … with the address in the message */
  listenFrames(options: {
    readonly address: Address
    /** Mutual TLS. If undefined, plain WebSocket. */
    readonly tls: TlsIdentity | undefined
    /** Frames larger than this close the connection. */
    readonly frameBytesMax: number
    readonly onConnection: (connection: FrameConnection) => void
  }): Promise<Listener>
  /** @throws NetworkError when the connection is not open within `timeoutMs` */
  dialFrames(options: {
    readonly address: Address
    /** The client certificate may be omitted if the server requires none. If undefined, plain WebSocket. */
    readonly tls: Partial<TlsIdentity> | undefined
    readonly frameBytesMax: number
    readonly timeoutMs: number
    /** If set, `timeoutMs` covers only the TCP connect, and this covers the TLS and WebSocket handshakes. */
    readonly handshakeTimeoutMs?: number
    readonly signal?: AbortSignal | undefined
  }): Promise<FrameConnection>
  /**
   * Serves framed connections (WebSocket), HTTP/1.1, HTTP/2 and gRPC on one port. The protocol is chosen by
   * ALPN, or else detected from the first bytes. `close` gives open calls a short grace period.
   */
  listenClients(options: ClientListenOptions): Promise<Listener>
  /** Never throws. A connection error fails the waiting calls. */
  grpcChannel(options: {
    readonly address: Address
    /** The server's name must be in its certificate. `undefined`: plain HTTP/2. */
    readonly tls?: Partial<TlsIdentity> | undefined
    readonly connectTimeoutMs: number
    /** Larger messages fail their call with RESOURCE_EXHAUSTED. */
    readonly messageBytesMax: number
    /** With open calls, ping after this much idle time and close after twice as much. Default: 10,000. */
    readonly keepAliveMs?: number
  }): GrpcChannel
  /**
   * Serves HTTP/1.1, and with `tls` also HTTP/2. Client certificates are optional, and verified if present.
   * Responses above `gzipAboveBytes` are compressed if the client accepts gzip, except in simulations.
   */
  listenHttp(options: {
    readonly address: Address
    readonly tls: TlsIdentity | undefined
    readonly handler: HttpHandler
    readonly gzipAboveBytes?: number | undefined
    /** Called for each accepted connection, before its TLS handshake. Never called in a simulation. */
    readonly onConnection?: () => void
  }): Promise<Listener>
  /** A client with its own connection pool. Without `tls` it has no client certificate and no custom CA. */
  httpClient(options: {
    readonly tls?: Partial<TlsIdentity> | undefined
    readonly connectTimeoutMs: number
    /** Requests share one connection where the server speaks HTTP/2. Upgrades never do. */
    readonly prefersHttp2?: boolean
    /** Accepts what Go's client does from hand-written servers: bare line feeds, and very large headers. */
    readonly isLenient?: boolean
    /** Chooses the HTTP proxy for a request, if any. Disables HTTP/2. Ignored in simulations. */
    readonly proxyFor?: (url: URL) => URL | undefined
    /** The ports from which HTTP/1.1 dials IP addresses other than the loopback. Ignored in simulations. */
    readonly sourcePorts?: PortRange
  }): HttpClient
  /** Plain TCP. `descriptor` is an inherited socket that already listens at `address`. */
  listenBytes(options: {
    readonly address: Address
    readonly descriptor?: number | undefined
    readonly onConnection: (connection: ByteConnection) => void
  }): Promise<Listener>
  dialBytes(options: {
    readonly address: Address
    readonly timeoutMs: number
    readonly signal?: AbortSignal | undefined
  }): Promise<ByteConnection>
  /** UDP. @throws NetworkError EADDRINUSE, EACCES, … with the address in the message */
  openDatagrams(options: {
    readonly address: Address
    /**
     * Lets other shared sockets bind the same address. The newest one receives all datagrams until it closes.
     */
    readonly isShared?: boolean
    readonly onDatagram: (bytes: Uint8Array, from: Address) => void
  }): Promise<DatagramPort>
}
