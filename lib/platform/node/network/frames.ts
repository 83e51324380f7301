/**
 * Framed connections: binary WebSocket messages over mutual TLS. Both ends are Skedia, so compression is off
 * and the client uses a zero mask, which `ws` skips. The server's host name is not verified: a member is
 * identified by its CA and its handshake, because its address may change.
 */
import { type ClientRequest, createServer as createPlainServer, type IncomingMessage } from 'node:http'
import { createServer } from 'node:https'
import type { Socket } from 'node:net'
import { WebSocket, WebSocketServer } from 'ws'
import {
  type Address,
  type FrameConnection,
  formatAddress,
  type Listener,
  NetworkError,
  type PeerIdentity,
  type TlsIdentity,
} from '../../network.ts'
import { closeServer, socketErrorCodeOf, listen, remoteOf, trackSockets } from './bytes.ts'
import { peerOf } from './identity.ts'
import { followIdentity, serverOptions } from './live-identity.ts'
import { promptPeer, watchPeer } from './silent-peers.ts'
import { clientContext, contextRules, isAllowed } from './tls-rules.ts'

/** How long a closing connection may take to flush before it is destroyed. */
const closeGraceMs = 1000

class WebSocketFrames implements FrameConnection {
  readonly peer: PeerIdentity | undefined
  readonly remote: Address
  onFrame: (frame: Uint8Array) => void = () => {}
  onClose: (reason: string) => void = () => {}
  readonly #socket: WebSocket
  #isClosed = false

  constructor(socket: WebSocket, tcp: Socket) {
    this.#socket = socket
    this.peer = peerOf(tcp).identity
    this.remote = remoteOf(tcp)
    let reason = 'the peer closed the connection'
    promptPeer(tcp, () => socket.ping())
    socket.binaryType = 'nodebuffer'
    socket.on('message', (data: Buffer) => {
      if (!this.#isClosed) this.onFrame(data)
    })
    socket.on('error', (error) => {
      reason = error.message
    })
    socket.on('close', () => {
      if (this.#isClosed) return
      this.#isClosed = true
      this.onClose(reason)
    })
  }

  send(frame: Uint8Array): void {
    if (!this.#isClosed && this.#socket.readyState === WebSocket.OPEN) this.#socket.send(frame)
  }

  bufferedBytes(): number {
    return this.#socket.bufferedAmount
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#socket.close()
    setTimeout(() => this.#socket.terminate(), closeGraceMs).unref()
  }
}

/** Handles WebSocket upgrades on a shared HTTP server. */
export function createFrameUpgrader(options: {
  readonly frameBytesMax: number
  readonly onConnection: (connection: FrameConnection) => void
}): (message: IncomingMessage, socket: Socket, head: Buffer) => void {
  const webSockets = new WebSocketServer({
    noServer: true,
    perMessageDeflate: false,
    maxPayload: options.frameBytesMax,
  })
  return (message, socket, head) => {
    webSockets.handleUpgrade(message, socket, head, (webSocket) =>
      options.onConnection(new WebSocketFrames(webSocket, message.socket)),
    )
  }
}

export async function listenFrames(options: {
  readonly address: Address
  readonly tls: TlsIdentity | undefined
  readonly frameBytesMax: number
  readonly onConnection: (connection: FrameConnection) => void
  readonly onError: (error: unknown) => void
}): Promise<Listener> {
  const { tls } = options
  const server = tls === undefined ? createPlainServer({ noDelay: true }) : createServer(serverOptions(tls))
  if (tls !== undefined) followIdentity(server, tls, options.onError)
  const sockets = trackSockets(server)
  const webSockets = new WebSocketServer({
    server,
    perMessageDeflate: false,
    maxPayload: options.frameBytesMax,
  })
  webSockets.on('connection', (socket, request) =>
    options.onConnection(new WebSocketFrames(socket, request.socket)),
  )
  // The underlying server's listen error reaches `listen`; without a listener here ws would throw it again.
  webSockets.on('error', () => {})
  const address = await listen(server, options.address)
  return {
    address,
    close: async () => {
      for (const client of webSockets.clients) client.terminate()
      webSockets.close()
      await closeServer(server, sockets)
    },
  }
}

export function dialFrames(options: {
  readonly address: Address
  readonly tls: Partial<TlsIdentity> | undefined
  readonly frameBytesMax: number
  readonly timeoutMs: number
  readonly handshakeTimeoutMs?: number
  readonly signal?: AbortSignal | undefined
}): Promise<FrameConnection> {
  const { address, tls, signal } = options
  return new Promise((resolve, reject) => {
    const scheme = tls === undefined ? 'ws' : 'wss'
    const refuse = (code: string, message: string) =>
      reject(new NetworkError({ code, message, maybeDelivered: false }))
    const socket = new WebSocket(`${scheme}://${formatAddress(address)}/`, {
      ...clientContext(tls),
      ...contextRules(tls?.rules),
      checkServerIdentity: () => false, // skip host name verification; see the file header
      rejectUnauthorized: tls?.isUnverified !== true,
      perMessageDeflate: false,
      maxPayload: options.frameBytesMax,
      finishRequest: (request) => limitDial(request, options).end(),
      generateMask: () => {},
    })
    let tcp: Socket | undefined
    socket.on('upgrade', (response) => {
      tcp = response.socket
      watchPeer(tcp.setNoDelay(true))
    })
    const onError = (error: Error) => {
      signal?.removeEventListener('abort', onAbort)
      const message = `cannot connect to ${formatAddress(address)}: ${error.message}`
      reject(
        new NetworkError({ code: socketErrorCodeOf(error), message, maybeDelivered: false, cause: error }),
      )
    }
    const onAbort = () => socket.terminate()
    signal?.addEventListener('abort', onAbort, { once: true })
    socket.once('error', onError)
    socket.once('open', () => {
      signal?.removeEventListener('abort', onAbort)
      socket.off('error', onError)
      if (tcp === undefined) {
        refuse('EPROTO', 'the WebSocket opened without a socket')
      } else if (isAllowed(tcp, tls?.rules)) {
        resolve(new WebSocketFrames(socket, tcp))
      } else {
        socket.terminate()
        refuse('EACCES', `the certificate of ${formatAddress(address)} is revoked or has no allowed name`)
      }
    })
  })
}

/** Fails the request with ETIMEDOUT unless it is connected and upgraded in time. */
function limitDial(
  request: ClientRequest,
  { timeoutMs, handshakeTimeoutMs }: { readonly timeoutMs: number; readonly handshakeTimeoutMs?: number },
): ClientRequest {
  const start = (limitMs: number) =>
    setTimeout(() => {
      request.destroy(Object.assign(new Error(`timed out after ${limitMs} ms`), { code: 'ETIMEDOUT' }))
    }, limitMs)
  let timer = start(timeoutMs)
  const onConnect = (): void => {
    if (handshakeTimeoutMs === undefined) return
    clearTimeout(timer)
    timer = start(handshakeTimeoutMs)
  }
  request.once('socket', (socket) => socket.once('connect', onConnect))
  return request.once('close', () => clearTimeout(timer))
}
