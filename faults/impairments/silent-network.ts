/**
 * The network behind `skedia cut`. During a partition, sockets stay open, traffic is dropped in both
 * directions, and dials time out, as with a firewall's DROP rule. It covers a member's peer and client
 * connections, needs no root, and ends with the process.
 */
import type { Clock } from '../../platform/clock.ts'
import { type FrameConnection, formatAddress, type Network, NetworkError } from '../../platform/network.ts'
import { Silence, silentGrpc, silentHttp } from './silent-calls.ts'

/** A network with a switch that partitions it. */
export interface SilentNetwork {
  readonly network: Network
  cut(): void
  heal(): void
  isCut(): boolean
}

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
        if (silence.isCut) return dialUntilTimeout(clock, options)
        return new SilentConnection(await network.dialFrames(options), silence)
      },
    },
  }
}

/** Fails after the dial timeout. */
function dialUntilTimeout(
  clock: Clock,
  options: Parameters<Network['dialFrames']>[0],
): Promise<FrameConnection> {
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
      fail('ETIMEDOUT', `timed out after ${options.timeoutMs} ms`),
    )
    options.signal?.addEventListener('abort', onAbort, { once: true })
  })
}

/**
 * A connection whose frames are dropped during a partition. An ordered stream must not continue after a gap,
 * so it is closed when the partition heals. A remote close is also hidden until then.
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
      if (!silence.drops(this)) this.onFrame(frame)
    }
    inner.onClose = (reason) => {
      if (silence.drops(this)) return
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
    if (!this.#silence.drops(this)) this.#inner.send(frame)
  }

  bufferedBytes(): number {
    return this.#inner.bufferedBytes()
  }

  close(): void {
    this.isOver = true
    this.#silence.forget(this)
    this.#inner.close()
  }

  closeAfterLoss(): void {
    this.isOver = true
    this.#inner.close()
    this.onClose('frames were lost while the links were cut')
  }
}
