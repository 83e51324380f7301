/**
 * The multi-protocol client port and the gRPC client on simulated streams. They run the real HTTP/2 code. The
 * connection's first packet selects the protocol, in place of ALPN.
 */
import type { Timer } from '../../clock.ts'
import type { GrpcChannel } from '../../grpc.ts'
import type { Http2Connection } from '../../connections/http2/connection.ts'
import { createGrpcChannel, type TransportEvents } from '../../connections/http2/grpc-channel.ts'
import { serveHttp2 } from '../../connections/http2/grpc-server.ts'
import type { ByteTransport } from '../../connections/http2/sender.ts'
import {
  type Address,
  type ClientListenOptions,
  formatAddress,
  NetworkError,
  type TlsIdentity,
} from '../../network.ts'
import type { SimEnd } from './connection.ts'
import { SimFrames } from './frames.ts'
import { serveHttp } from './http.ts'
import { checkIdentity, type SimPeer } from './identity.ts'

/** The grace period for open calls when the port closes. */
const shutdownGraceMs = 500

type SetTimer = (delayMs: number, callback: () => void) => Timer

export type SimProtocol = 'frames' | 'http' | 'http2' | 'bytes'

/** Simulated links buffer nothing in the process, so HTTP/2 flow control is the only backpressure. */
function transportOver(end: SimEnd): ByteTransport {
  const close = () => end.close('the peer closed the connection')
  return {
    write: (bytes) => end.send('http2', bytes),
    bufferedBytes: () => 0,
    end: close,
    destroy: close,
  }
}

function forwardEvents(end: SimEnd, user: TransportEvents): void {
  end.handlers = {
    onMessage: (tag, bytes) => {
      if (tag === 'http2') user.receive(bytes)
    },
    onClose: (reason) => user.transportClosed(reason),
  }
}

/** One port for all of a server's clients. */
export class SimClientPort {
  readonly #options: ClientListenOptions
  readonly #setTimer: SetTimer
  readonly #onError: (error: unknown) => void
  readonly #others = new Set<SimEnd>()
  readonly #connections = new Set<Http2Connection>()

  constructor(options: {
    readonly options: ClientListenOptions
    readonly setTimer: SetTimer
    readonly onError: (error: unknown) => void
  }) {
    this.#options = options.options
    this.#setTimer = options.setTimer
    this.#onError = options.onError
  }

  /** Serves a connection that has reached the port. */
  serve(client: {
    readonly end: SimEnd
    readonly peer: SimPeer
    readonly remote: Address
    readonly protocol: SimProtocol
  }): void {
    const { end, peer, remote } = client
    const options = this.#options
    const who = { peer: peer.identity, peerError: peer.error, remote, onError: this.#onError }
    if (client.protocol === 'http2') {
      const connection = serveHttp2({
        transport: transportOver(end),
        ...options,
        ...who,
        onClose: () => this.#connections.delete(connection),
      })
      this.#connections.add(connection)
      forwardEvents(end, connection)
      return
    }
    for (const known of this.#others) if (!known.isOpen) this.#others.delete(known)
    this.#others.add(end)
    if (client.protocol === 'frames') options.onFrames(new SimFrames(end, peer.identity, remote))
    else if (client.protocol === 'http') serveHttp({ end, handler: options.http, ...who })
    else end.close('this port does not accept raw byte connections')
  }

  /** Like the real server: open calls get a grace period, and other connections close immediately. */
  close(): Promise<void> {
    for (const end of this.#others) end.close('the server is closed')
    for (const connection of [...this.#connections]) connection.shutDown()
    if (this.#connections.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      this.#setTimer(shutdownGraceMs, () => {
        for (const connection of [...this.#connections]) connection.destroy('the server is closed')
        resolve()
      })
    })
  }
}

export function simGrpcChannel(
  options: {
    readonly address: Address
    readonly tls?: Partial<TlsIdentity> | undefined
    readonly connectTimeoutMs: number
    readonly messageBytesMax: number
    readonly keepAliveMs?: number
  },
  host: {
    readonly open: () => SimEnd
    readonly setTimer: SetTimer
  },
): GrpcChannel {
  const { address, tls } = options
  return createGrpcChannel({
    isSecure: tls !== undefined,
    authority: formatAddress(address),
    messageBytesMax: options.messageBytesMax,
    keepAliveMs: options.keepAliveMs ?? 10_000,
    setTimer: host.setTimer,
    dial: ({ onOpen, onFailed }) => {
      const end = host.open()
      const fail = (code: string, message: string) => {
        timer.cancel()
        end.close('the dialler gave up')
        const text = `cannot connect to ${formatAddress(address)}: ${message}`
        onFailed(new NetworkError({ code, message: text, maybeDelivered: false }))
      }
      const timer = host.setTimer(options.connectTimeoutMs, () =>
        fail('ETIMEDOUT', `timed out after ${options.connectTimeoutMs} ms`),
      )
      end.handlers = {
        onMessage: (tag, bytes) => {
          if (tag !== 'accepted') return
          timer.cancel()
          const error = serverError(tls, new TextDecoder().decode(bytes))
          if (error === undefined) forwardEvents(end, onOpen(transportOver(end)))
          else fail('ECONNRESET', error)
        },
        onClose: (reason) => fail(reason === 'refused' ? 'ECONNREFUSED' : 'ECONNRESET', reason),
      }
      return {
        abort: () => {
          timer.cancel()
          end.close('the dialler gave up')
        },
      }
    },
  })
}

/** Why the server's certificate is not accepted. */
function serverError(tls: Partial<TlsIdentity> | undefined, certificate: string): string | undefined {
  if (tls === undefined) return undefined
  return checkIdentity(tls.certificateAuthority ?? '', certificate).error
}
