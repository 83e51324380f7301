/**
 * A network whose links can be cut so that bytes vanish silently: `skedia cut`. Sockets stay open, what is
 * sent is swallowed, what arrives is not read out, new connections open and then say nothing, and dials
 * wait until their time is over. That is what a firewall that drops looks like to raft and to clients; it
 * needs no root, touches no kernel table, and ends with the process.
 *
 * Of all that a store member serves and dials, peers and clients alike.
 */
import type { Clock } from '../../platform/clock.ts'
import { type FrameConnection, formatAddress, type Network, NetworkError } from '../../platform/network.ts'
import { Silence, silentGrpc, silentHttp } from './silent-calls.ts'

/** A network together with the switch that cuts it. */
export interface SilentNetwork {
  readonly network: Network
  cut(): void
  heal(): void
  isCut(): boolean
}

/** Wraps `network`. */
export function createSilentNetwork(network: Network, clock: Clock): SilentNetwork {
  const silence = new Silence()
  return {
    cut: () => {
      silence.isCut = true
    },
    heal: () => silence.heal(),
    isCut: () => silence.isCut,
    network: {
      ...network,
      listenClients: (options) =>
        network.listenClients({
          ...options,
          onFrames: (connection) => options.onFrames(new SilentConnection(connection, silence)),
          grpc: silentGrpc(options.grpc, silence),
          http: silentHttp(options.http, silence),
        }),
      listenFrames: (options) =>
        network.listenFrames({
          ...options,
          onConnection: (connection) => options.onConnection(new SilentConnection(connection, silence)),
        }),
      dialFrames: async (options) => {
        if (silence.isCut) return dialNobody(clock, options)
        return new SilentConnection(await network.dialFrames(options), silence)
      },
    },
  }
}

/** A dial that meets nobody: it fails when its time is over. */
function dialNobody(clock: Clock, options: Parameters<Network['dialFrames']>[0]): Promise<FrameConnection> {
  return new Promise((_, reject) => {
    const fail = (code: string, message: string) => {
      timer.cancel()
      options.signal?.removeEventListener('abort', onAbort)
      reject(
        new NetworkError({
          code,
          message: `cannot connect to ${formatAddress(options.address)}: ${message}`,
          maybeDelivered: false,
        }),
      )
    }
    const onAbort = () => fail('EABORTED', 'aborted')
    const timer = clock.setTimer(options.timeoutMs, () =>
      fail('ETIMEDOUT', `no answer within ${options.timeoutMs} ms`),
    )
    options.signal?.addEventListener('abort', onAbort, { once: true })
  })
}

/**
 * A connection that may fall silent. A frame lost in silence is lost for good, and an ordered stream must
 * not go on behind a gap: a connection that swallowed one is closed when the links are healed, as TCP
 * would have reset it. A close of the other side is not seen either until then.
 */
class SilentConnection implements FrameConnection {
  onFrame: (frame: Uint8Array) => void = () => {}
  onClose: (reason: string) => void = () => {}
  readonly #inner: FrameConnection
  readonly #silence: Silence
  isOver = false

  constructor(inner: FrameConnection, silence: Silence) {
    this.#inner = inner
    this.#silence = silence
    inner.onFrame = (frame) => {
      if (!silence.swallows(this)) this.onFrame(frame)
    }
    inner.onClose = (reason) => {
      if (silence.swallows(this)) return
      this.isOver = true
      this.onClose(reason)
    }
  }

  get peer() {
    return this.#inner.peer
  }

  get remote() {
    return this.#inner.remote
  }

  send(frame: Uint8Array): void {
    if (!this.#silence.swallows(this)) this.#inner.send(frame)
  }

  bufferedBytes(): number {
    return this.#inner.bufferedBytes()
  }

  close(): void {
    this.isOver = true
    this.#silence.forget(this)
    this.#inner.close()
  }

  endTorn(): void {
    this.isOver = true
    this.#inner.close()
    this.onClose('frames were lost while the links were cut')
  }
}
