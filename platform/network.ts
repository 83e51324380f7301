/**
 * The network, as a power: framed messages between Skedia's own parts (raft peers, the store's native
 * protocol), HTTP for the Kubernetes API, plain byte pipes for the front and for upgraded connections, and
 * datagrams for DNS. On real machines ws, https, net and dgram; in a simulation directed links that carry
 * bytes.
 */
import type { GrpcChannel, GrpcHandler, GrpcObserver } from './grpc.ts'
import type { Address, PeerIdentity } from './peer.ts'
import type { Revocations } from './revocation-list.ts'

export type { Address, PeerIdentity }

export type TlsVersion = 'TLSv1.2' | 'TLSv1.3'

/**
 * What connections must fulfil besides valid certificates, on either side. Nothing of it holds in a
 * simulation.
 */
export interface TlsRules {
  readonly minVersion?: TlsVersion
  readonly maxVersion?: TlsVersion
  /** OpenSSL's names with colons between them, those of TLS 1.3 too: a version without any is not spoken. */
  readonly ciphers?: string
  /** Certificates that no longer count. May be a getter, as the texts of an identity may. */
  readonly revocations?: Revocations
  /** The other side's certificate must have one of these common names. */
  readonly commonNames?: readonly string[]
  /** The other side's certificate must be valid for one of these DNS names or IP addresses. */
  readonly hostnames?: readonly string[]
}

/**
 * PEM texts. The fields may be getters that follow files: each new connection takes what they say then, and
 * where that is unusable, what was taken last. In a simulation `certificate` names the identity and nothing
 * is verified but its issuer.
 */
export interface TlsIdentity {
  readonly certificateAuthority: string
  readonly certificate: string
  readonly privateKey: string
  /** Encryption alone: frame connections and HTTP clients ask the other side for no proof of who it is. */
  readonly isUnverified?: boolean
  readonly rules?: TlsRules
}

/** A server's identity, and what it wants of its clients' certificates. */
export interface ServerTls extends TlsIdentity {
  /** `required`: who presents none of the authority's is cut off. `optional`: it is then nobody. */
  readonly clientCertificates: 'ignored' | 'optional' | 'required'
}

/** Whether the fields of `identity` are texts or follow files, those of the result do the same. */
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

/** The path of a Unix socket, or undefined where the address is one of IP. */
export function socketPathOf({ host }: Address): string | undefined {
  return host.startsWith('/') ? host : undefined
}

export function formatAddress(address: Address): string {
  if (socketPathOf(address) !== undefined) return address.host
  return address.host.includes(':') ? `[${address.host}]:${address.port}` : `${address.host}:${address.port}`
}

/**
 * A connection could not be made, was cut, or was refused. `code` is the OS's (ECONNREFUSED, EADDRINUSE…).
 */
export class NetworkError extends Error {
  readonly code: string
  /** False when it is certain that the other side saw no byte of the request. */
  readonly maybeDelivered: boolean
  constructor(options: { code: string; message: string; maybeDelivered: boolean; cause?: unknown }) {
    super(options.message, { cause: options.cause })
    this.name = 'NetworkError'
    this.code = options.code
    this.maybeDelivered = options.maybeDelivered
  }
}

/**
 * A connection of whole frames, ordered, at most once. Set the two handlers before the current event
 * ends. A cut is seen as silence, not as `onClose`: only a closed socket calls it.
 */
export interface FrameConnection {
  readonly peer: PeerIdentity | undefined
  readonly remote: Address
  onFrame: (frame: Uint8Array) => void
  /** Called once, after the last frame; not after an own `close`. */
  onClose: (reason: string) => void
  /** Queues a frame. The bytes belong to the connection from here on. No-op after close. */
  send(frame: Uint8Array): void
  /** Bytes queued and not yet handed to the OS: the sender's brake. */
  bufferedBytes(): number
  close(): void
}

export interface Listener {
  readonly address: Address
  /** Its socket, for `SpawnOptions.descriptors`. Absent where no other process can take connections of it. */
  readonly descriptor?: number | undefined
  close(): Promise<void>
}

/** A stream that the reader pulls. One `read` at a time. */
export interface ByteSource {
  /** The next chunk; undefined at the end. @throws NetworkError when it was cut off */
  read(): Promise<Uint8Array | undefined>
  /** Ends the stream early and frees what feeds it. Idempotent. */
  cancel(): void
}

/** Both directions of a raw connection (an upgraded HTTP connection, or a TCP pipe). */
export interface ByteConnection extends ByteSource {
  readonly remote: Address
  /** Resolves when the bytes are taken; waits while the other side does not read. @throws NetworkError */
  write(bytes: Uint8Array): Promise<void>
  /** No more bytes from here; reading goes on. */
  end(): void
}

/** An open UDP port. What is sent may arrive late, twice, out of order or not at all, and nobody is told. */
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
  /** The values of those that came more than once, each by itself; absent where none did. */
  readonly repeated?: Readonly<Record<string, readonly string[]>> | undefined
  readonly body: ByteSource
  readonly peer: PeerIdentity | undefined
  /**
   * Why a presented client certificate was not accepted (expired, unknown issuer); `peer` is then undefined.
   */
  readonly peerError?: string | undefined
  readonly remote: Address
  /** Aborts when the client goes away. */
  readonly signal: AbortSignal
}

export interface HttpResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string | readonly string[]>>
  /** Bytes or text are sent with a content-length, a ByteSource chunk by chunk as it is read. */
  readonly body?: Uint8Array | string | ByteSource | undefined
}

export interface HttpHandler {
  /** A thrown error is a bug: it becomes a bare 500 and goes to the log. */
  request(request: HttpRequest): Promise<HttpResponse>
  /**
   * An `Upgrade` request. Answer with a response to refuse it, or with a function that takes the raw
   * connection after the `101` with `headers` has been sent.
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
   * Resolves when the response's head has arrived. The caller reads or cancels `body`.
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
  /** Frames larger than this close the connection. */
  readonly frameBytesMax: number
  readonly onFrames: (connection: FrameConnection) => void
  readonly http: HttpHandler
  readonly grpc: GrpcHandler
  /** Larger messages end their call with RESOURCE_EXHAUSTED. */
  readonly messageBytesMax: number
  readonly observer?: GrpcObserver | undefined
}

export interface Network {
  /** @throws NetworkError EADDRINUSE, EACCES, … with the address in the message */
  listenFrames(options: {
    readonly address: Address
    /** Both sides prove who they are. `undefined`: plain WebSocket. */
    readonly tls: TlsIdentity | undefined
    /** Frames larger than this close the connection. */
    readonly frameBytesMax: number
    readonly onConnection: (connection: FrameConnection) => void
  }): Promise<Listener>
  /** @throws NetworkError when the connection is not open within `timeoutMs` */
  dialFrames(options: {
    readonly address: Address
    /** Without a certificate of its own: only where the server demands none. `undefined`: plain WebSocket. */
    readonly tls: Partial<TlsIdentity> | undefined
    readonly frameBytesMax: number
    readonly timeoutMs: number
    readonly signal?: AbortSignal | undefined
  }): Promise<FrameConnection>
  /**
   * One port for all of a server's clients: framed connections (WebSocket upgrades), HTTP/1.1, HTTP/2, and
   * gRPC (`platform/grpc.ts`). With TLS the client names its protocol by ALPN, without it by its first bytes.
   * `close` lets calls that are open end for a moment.
   */
  listenClients(options: ClientListenOptions): Promise<Listener>
  /** Never throws: a dial that fails fails the calls that wait for it. */
  grpcChannel(options: {
    readonly address: Address
    /** The server's name must be in its certificate. `undefined`: plain HTTP/2. */
    readonly tls?: Partial<TlsIdentity> | undefined
    readonly connectTimeoutMs: number
    /** Larger messages fail their call with RESOURCE_EXHAUSTED. */
    readonly messageBytesMax: number
    /**
     * Silence, with calls open, after which the server is asked; after as long again it is given up. Default
     * 10,000.
     */
    readonly keepAliveMs?: number
  }): GrpcChannel
  /**
   * `tls` undefined: plain HTTP/1.1; else HTTP/2 as well. A client certificate is asked for, verified when
   * given, not demanded. Answers above `gzipAboveBytes` are compressed for who takes that; in a simulation
   * none are.
   */
  listenHttp(options: {
    readonly address: Address
    readonly tls: TlsIdentity | undefined
    readonly handler: HttpHandler
    readonly gzipAboveBytes?: number | undefined
    /** Called for each accepted connection, before its TLS handshake. Never called in a simulation. */
    readonly onConnection?: () => void
  }): Promise<Listener>
  /**
   * A client with its own connection pool. `tls` undefined: the client presents nothing and trusts `http:`
   * only.
   */
  httpClient(options: {
    readonly tls?: Partial<TlsIdentity> | undefined
    readonly connectTimeoutMs: number
    /** Requests share one connection where the server speaks HTTP/2. Upgrades never do. */
    readonly prefersHttp2?: boolean
    /** Chooses the HTTP proxy for a request, if any. Disables HTTP/2. Ignored in simulations. */
    readonly proxyFor?: (url: URL) => URL | undefined
  }): HttpClient
  /** Plain TCP. `descriptor`: a socket that this process was given and that listens at `address` already. */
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
     * Others that say so too may hold the address as well: whoever came last gets all that arrives, until it
     * goes.
     */
    readonly isShared?: boolean
    readonly onDatagram: (bytes: Uint8Array, from: Address) => void
  }): Promise<DatagramPort>
}
