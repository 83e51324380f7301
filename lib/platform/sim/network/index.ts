/**
 * The simulated network of one world: hosts by name, listeners by host and port, streams over links.
 * Bytes are copied when they arrive, so no object is ever shared between two processes.
 */
import {
  type Address,
  type ByteConnection,
  formatAddress,
  type HttpClient,
  type Listener,
  type Network,
  NetworkError,
  type PeerIdentity,
  type TlsIdentity,
} from '../../network.ts'
import type { Timer } from '../../clock.ts'
import type { Random } from '../../random.ts'
import { stretchMs } from '../../timeouts/slowdown.ts'
import type { EventLoop, EventOwner } from '../event-loop.ts'
import { SimEnd } from './connection.ts'
import { callHttp, feedPipe, pipeOver, serveHttp, type SimHttpResponse, type SimHttpCall } from './http.ts'
import { checkIdentity } from './identity.ts'
import { SimDatagrams } from './datagrams.ts'
import { SimLinks } from './links.ts'
import { SimFrames } from './frames.ts'
import { SimClientPort, simGrpcChannel, type SimProtocol } from './grpc.ts'

interface SimListener {
  readonly owner: EventOwner
  readonly tls: TlsIdentity | undefined
  readonly accept: (
    end: SimEnd,
    peer: { identity: PeerIdentity | undefined; error: string | undefined },
    remote: Address,
    protocol: SimProtocol,
  ) => void
  /** Rejects clients without a valid certificate. */
  readonly demandsIdentity: boolean
}

export class SimNetwork {
  readonly links: SimLinks
  readonly #loop: EventLoop
  readonly #listeners = new Map<string, SimListener>()
  readonly #ends = new Set<SimEnd>()
  readonly #datagrams: SimDatagrams
  readonly #hostsDown = new Set<string>()
  /** The far ends of connections that were opened to a host without power. */
  readonly #unanswered = new WeakSet<SimEnd>()
  readonly #onError: (error: unknown, owner: EventOwner) => void
  #nextPort = 30_000

  constructor(options: {
    loop: EventLoop
    random: Random
    onError: (error: unknown, owner: EventOwner) => void
  }) {
    this.#loop = options.loop
    this.links = new SimLinks(options.loop, options.random)
    this.#onError = options.onError
    this.#datagrams = new SimDatagrams({
      links: this.links,
      isHostUp: (host) => !this.#hostsDown.has(host),
      takePort: () => this.#nextPort++,
    })
  }

  /** A process has exited: its listeners close and its peers receive resets. */
  ownerDied(owner: EventOwner): void {
    this.#datagrams.ownerEnded(owner)
    for (const [key, listener] of this.#listeners) if (listener.owner === owner) this.#listeners.delete(key)
    for (const end of this.#ends) {
      if (end.owner !== owner) continue
      end.close('connection reset by peer')
    }
  }

  /** A power loss: peers are not notified. */
  ownerVanished(owner: EventOwner): void {
    this.#datagrams.ownerEnded(owner)
    for (const [key, listener] of this.#listeners) if (listener.owner === owner) this.#listeners.delete(key)
    for (const end of this.#ends) if (end.owner === owner) this.#ends.delete(end)
  }

  /** A host without power sends nothing, not even resets. At its boot, it refuses pending connections. */
  setHostUp(host: string, isUp: boolean): void {
    if (!isUp) this.#hostsDown.add(host)
    else if (this.#hostsDown.delete(host))
      for (const end of this.#ends) if (end.host === host && this.#unanswered.has(end)) end.close('refused')
  }

  /** Resets every connection between two hosts. */
  resetBetween(a: string, b: string): void {
    this.#loop.noteDisturbance()
    for (const end of this.#ends) {
      const other = this.#others.get(end)
      if (other && end.host === a && other.host === b) end.reset()
    }
  }

  /** The network as one process on one host sees it. */
  view(owner: EventOwner, host: string, slowdown: () => number): Network {
    const setTimer = (delayMs: number, callback: () => void) =>
      this.#loop.schedule({ delayUs: delayMs * 1000, label: 'network timer', owner, run: callback })
    return {
      listenClients: async (options) => {
        const port = new SimClientPort({ options, setTimer, onError: (error) => this.#onError(error, owner) })
        const listener = await this.#listen(owner, options.address, {
          tls: options.tls,
          demandsIdentity: options.tls?.clientCertificates === 'required',
          accept: (end, peer, remote, protocol) => port.serve({ end, peer, remote, protocol }),
        })
        return {
          address: listener.address,
          close: async () => {
            await listener.close()
            await port.close()
          },
        }
      },
      grpcChannel: (options) =>
        simGrpcChannel(options, {
          open: () =>
            this.#open({ owner, host, address: options.address, tls: options.tls, protocol: 'http2' }),
          setTimer,
        }),
      listenFrames: (options) =>
        this.#listen(owner, options.address, {
          tls: options.tls,
          demandsIdentity: options.tls?.isUnverified !== true,
          accept: (end, peer, remote) => options.onConnection(new SimFrames(end, peer.identity, remote)),
        }),
      dialFrames: async (options) => {
        const { end, identity } = await this.#dial(owner, host, { ...options, protocol: 'frames' })
        return new SimFrames(end, identity, options.address)
      },
      listenHttp: (options) =>
        this.#listen(owner, options.address, {
          tls: options.tls,
          demandsIdentity: false,
          accept: (end, peer, remote) =>
            serveHttp({
              end,
              handler: options.handler,
              onRequest: (response) => this.#loop.noteRequest(response),
              peer: peer.identity,
              peerError: peer.error,
              remote,
              onError: (error) => this.#onError(error, owner),
            }),
        }),
      httpClient: (options) => this.#httpClient(owner, host, slowdown, options),
      listenBytes: (options) =>
        this.#listen(owner, options.address, {
          tls: undefined,
          demandsIdentity: false,
          accept: (end, _peer, remote) => options.onConnection(this.#pipe(end, remote)),
        }),
      dialBytes: async (options) => {
        const { end } = await this.#dial(owner, host, { ...options, tls: undefined, protocol: 'bytes' })
        return this.#pipe(end, options.address)
      },
      openDatagrams: (options) => this.#datagrams.open(owner, host, options),
    }
  }

  readonly #others = new WeakMap<SimEnd, SimEnd>()
  /** The dialling ends whose listener has accepted them. */
  readonly #accepted = new WeakSet<SimEnd>()

  #pipe(end: SimEnd, remote: Address): ByteConnection {
    const pipe = pipeOver(end, remote)
    feedPipe(end, pipe)
    return pipe.connection
  }

  #listen(
    owner: EventOwner,
    address: Address,
    options: Pick<SimListener, 'tls' | 'demandsIdentity' | 'accept'>,
  ): Promise<Listener> {
    // Calls from a process that died during this event never complete.
    if (!owner.isAlive) return new Promise(() => {})
    const port = address.port === 0 ? this.#nextPort++ : address.port
    const key = formatAddress({ host: address.host, port })
    if (this.#listeners.has(key)) {
      return Promise.reject(
        new NetworkError({
          code: 'EADDRINUSE',
          message: `cannot listen on ${key}: address already in use`,
          maybeDelivered: false,
        }),
      )
    }
    const listener: SimListener = { owner, ...options }
    this.#listeners.set(key, listener)
    return Promise.resolve({
      address: { host: address.host, port },
      close: () => {
        if (this.#listeners.get(key) === listener) this.#listeners.delete(key)
        return Promise.resolve()
      },
    })
  }

  #newEnd(owner: EventOwner, host: string): SimEnd {
    const end = new SimEnd({
      owner,
      host,
      links: this.links,
      trace: (fact) => this.#loop.trace(fact),
      onClosed: (closed) => this.#ends.delete(closed),
      isHostUp: (name) => !this.#hostsDown.has(name),
    })
    this.#ends.add(end)
    return end
  }

  /**
   * Opens a connection. The remote end belongs to the process that listens when the first packet arrives.
   * Data sent before then is queued behind that packet.
   */
  #open(options: {
    owner: EventOwner
    host: string
    address: Address
    tls: Partial<TlsIdentity> | undefined
    protocol: SimProtocol
  }): SimEnd {
    const { owner, host, address, tls, protocol } = options
    // Read now, because the client may have lost its files by the time the packet arrives.
    const presented = tls?.certificate
    const near = this.#newEnd(owner, host)
    // The process at the far end is certain only when the packet arrives. Look up the listener now to choose
    // the event's owner, so that a paused process delays the event. Look it up again on arrival, because the
    // listener may have closed by then.
    const key = formatAddress(address)
    const farOwner = this.#listeners.get(key)?.owner ?? { name: key, isAlive: true, isPaused: false }
    const far = this.#newEnd(farOwner, address.host)
    SimEnd.join(near, far)
    this.#others.set(near, far)
    this.#others.set(far, near)
    far.handlers = {
      onClose: () => {},
      onMessage: (tag) => {
        if (tag !== 'connect') return
        if (this.#hostsDown.has(address.host)) {
          this.#unanswered.add(far)
          return
        }
        const listener = this.#listeners.get(key)
        const peer =
          listener?.tls === undefined
            ? { identity: undefined, error: undefined }
            : checkIdentity(listener.tls.certificateAuthority, presented)
        if (listener === undefined || listener.owner !== farOwner) {
          far.close('refused')
          return
        }
        if (listener.demandsIdentity && peer.identity === undefined && listener.tls !== undefined) {
          far.close(`the certificate was refused: ${peer.error ?? 'none was presented'}`)
          return
        }
        const isTls =
          protocol === 'frames' || protocol === 'http2' ? tls !== undefined : listener.tls !== undefined
        if (isTls !== (listener.tls !== undefined)) {
          far.close(isTls ? 'the server does not use TLS' : 'the server requires TLS')
          return
        }
        this.#accepted.add(near)
        far.send('accepted', new TextEncoder().encode(listener.tls?.certificate ?? ''))
        listener.accept(far, peer, { host, port: 0 }, protocol)
      },
    }
    near.send('connect', new Uint8Array(0))
    return near
  }

  #dial(
    owner: EventOwner,
    host: string,
    options: {
      address: Address
      tls: Partial<TlsIdentity> | undefined
      protocol: SimProtocol
      timeoutMs: number
      handshakeTimeoutMs?: number
      signal?: AbortSignal | undefined
    },
  ): Promise<{ end: SimEnd; identity: PeerIdentity | undefined }> {
    const { address, tls, protocol, signal } = options
    // The kernel answers the TCP connect even if the process is paused or slow.
    const isReachable = !this.#hostsDown.has(address.host) && this.links.canExchange(host, address.host)
    const timeoutMs = (isReachable && options.handshakeTimeoutMs) || options.timeoutMs
    return new Promise((resolve, reject) => {
      const fail = (code: string, message: string) => {
        timer.cancel()
        signal?.removeEventListener('abort', onAbort)
        end.close('the dialler gave up')
        reject(
          new NetworkError({
            code,
            message: `cannot connect to ${formatAddress(address)}: ${message}`,
            maybeDelivered: false,
          }),
        )
      }
      const onAbort = () => fail('EABORTED', 'aborted')
      const timer = this.#loop.schedule({
        delayUs: timeoutMs * 1000,
        label: 'dial timeout',
        owner,
        run: () => fail('ETIMEDOUT', `timed out after ${timeoutMs} ms`),
      })
      signal?.addEventListener('abort', onAbort, { once: true })
      const end = this.#open({ owner, host, address, tls, protocol })
      end.handlers = {
        onMessage: (tag, bytes) => {
          if (tag !== 'accepted') return
          timer.cancel()
          signal?.removeEventListener('abort', onAbort)
          const certificate = new TextDecoder().decode(bytes)
          const { identity } =
            tls?.certificateAuthority !== undefined && certificate !== ''
              ? checkIdentity(tls.certificateAuthority, certificate)
              : { identity: undefined }
          resolve({ end, identity })
        },
        onClose: (reason) => fail(reason === 'refused' ? 'ECONNREFUSED' : 'ECONNRESET', reason),
      }
    })
  }

  #httpClient(
    owner: EventOwner,
    host: string,
    slowdown: () => number,
    { tls, connectTimeoutMs }: Parameters<Network['httpClient']>[0],
  ): HttpClient {
    const open = new Set<SimEnd>()
    const call = async (request: SimHttpCall, isUpgrade: boolean): Promise<SimHttpResponse> => {
      const url = new URL(request.url)
      const address = {
        host: url.hostname.replace(/^\[|\]$/g, ''),
        port: Number(url.port || (url.protocol === 'https:' ? 443 : 80)),
      }
      const end = this.#open({ owner, host, address, tls, protocol: 'http' })
      open.add(end)
      let isConnected = false
      // Like the real client, it allows more time while its process is short of CPU.
      const expireAt = (limitMs: number, elapsedMs: number): Timer =>
        this.#loop.schedule({
          delayUs: (limitMs - elapsedMs) * 1000,
          label: 'connect timeout',
          owner,
          run: () => {
            if (isConnected) return
            const stretchedMs = stretchMs(connectTimeoutMs, slowdown())
            if (stretchedMs > limitMs) timer = expireAt(stretchedMs, limitMs)
            else end.reset()
          },
        })
      let timer = expireAt(connectTimeoutMs, 0)
      try {
        // The request follows the first packet at once, so it can arrive although no reply ever does.
        const isAccepted = (): boolean => this.#accepted.has(end)
        const reply = callHttp({ end, call: request, isUpgrade, address, isAccepted })
        const { onMessage, onClose } = end.handlers
        end.handlers = {
          onMessage: (tag, bytes) => {
            if (tag === 'accepted') isConnected = true
            else onMessage(tag, bytes)
          },
          onClose,
        }
        return await reply
      } finally {
        timer.cancel()
        open.delete(end)
      }
    }
    return {
      request: async (request) => {
        const reply = await call(request, false)
        if ('body' in reply) return reply
        throw new NetworkError({
          code: 'EPROTO',
          message: 'a plain request was upgraded',
          maybeDelivered: true,
        })
      },
      upgrade: (request) => call(request, true),
      close: () => {
        for (const end of open) end.reset()
      },
    }
  }
}
