/**
 * A network whose links can stall in either direction. As with TCP behind a firewall's DROP rule, nothing is
 * refused or closed, and what was sent meanwhile arrives late when the link heals. Only TLS handshakes,
 * the abort of an HTTP request, and connections that were upgraded earlier still get through.
 */
import { type Clock, DeadlineExceeded, withDeadline } from '../../platform/clock.ts'
import { type GrpcChannel, type GrpcClientStream, GrpcError, grpcCodes } from '../../platform/grpc.ts'
import {
  type Address,
  type ByteConnection,
  type ByteSource,
  formatAddress,
  type FrameConnection,
  type HttpClient,
  type HttpHandler,
  type HttpResponse,
  type Network,
  NetworkError,
  socketPathOf,
} from '../../platform/network.ts'
import { untilAborted } from '../../platform/signals.ts'

export type Direction = 'in' | 'out'

/** The `host:port` that was dialled, or undefined for a connection that was accepted. */
export type Remote = string | undefined

/** Holds back the events of stalled links, in order. */
export class Stalls {
  readonly #held = new Set<{ remote: Remote; direction: Direction; action: () => void }>()
  #isStalled: (remote: Remote, direction: Direction) => boolean = () => false

  set(isStalled: (remote: Remote, direction: Direction) => boolean): void {
    // What the released events cause must not overtake those that are still held.
    for (const held of this.#held) {
      if (isStalled(held.remote, held.direction)) continue
      this.#held.delete(held)
      held.action()
    }
    this.#isStalled = isStalled
  }

  has(remote: Remote, direction: Direction): boolean {
    return this.#isStalled(remote, direction)
  }

  run(remote: Remote, direction: Direction, action: () => void): void {
    if (this.#isStalled(remote, direction)) this.#held.add({ remote, direction, action })
    else action()
  }

  /** Undefined if there is nothing to wait for. @throws the signal's reason */
  wait(remote: Remote, direction: Direction, signal?: AbortSignal): Promise<void> | undefined {
    if (!this.#isStalled(remote, direction)) return undefined
    const held = { remote, direction, action: (): void => {} }
    this.#held.add(held)
    const released = new Promise<void>((resolve) => {
      held.action = resolve
    })
    return untilAborted(released, signal).finally(() => this.#held.delete(held))
  }
}

export function stalledNetwork(network: Network, clock: Clock, stalls: Stalls): Network {
  const connect = async ({ address, timeoutMs, signal: parent }: Parameters<Network['dialBytes']>[0]) => {
    const remote = formatAddress(address)
    await withDeadline({ clock, timeoutMs, parent, attempted: `connect to ${remote}` }, async (signal) => {
      await stalls.wait(remote, 'out', signal)
      await stalls.wait(remote, 'in', signal)
    }).catch((error: unknown) => {
      if (!(error instanceof DeadlineExceeded)) throw error
      throw new NetworkError({ code: 'ETIMEDOUT', message: error.message, maybeDelivered: false })
    })
    return remote
  }
  const isLocal = (address: Address) => socketPathOf(address) !== undefined
  return {
    ...network,
    httpClient: (options) => stalledClient(network.httpClient(options), stalls),
    listenHttp: (options) =>
      network.listenHttp({ ...options, handler: stalledHandler(options.handler, stalls) }),
    dialFrames: async (options) =>
      stalledFrames(stalls, await connect(options), await network.dialFrames(options)),
    dialBytes: async (options) =>
      isLocal(options.address)
        ? network.dialBytes(options)
        : stalledBytes(stalls, await connect(options), await network.dialBytes(options)),
    grpcChannel: (options) =>
      isLocal(options.address)
        ? network.grpcChannel(options)
        : stalledChannel(stalls, formatAddress(options.address), network.grpcChannel(options), clock),
  }
}

/** A cancellation ends a read at once, and reaches the other side only over a working link. */
function stalledSource(stalls: Stalls, remote: Remote, inner: ByteSource, signal?: AbortSignal): ByteSource {
  const [forward, back] = remote === undefined ? (['out', 'in'] as const) : (['in', 'out'] as const)
  let interrupt = (): void => {}
  return {
    read: () =>
      new Promise((resolve, reject) => {
        interrupt = () => resolve(undefined)
        const after = (settle: () => void) =>
          stalls.wait(remote, forward, signal)?.then(settle, reject) ?? settle()
        void inner.read().then(
          (chunk) => after(() => resolve(chunk)),
          (error: unknown) => after(() => reject(error)),
        )
      }),
    cancel: () => {
      stalls.run(remote, back, () => inner.cancel())
      if (stalls.has(remote, forward) || stalls.has(remote, back)) interrupt()
    },
  }
}

function stalledClient(inner: HttpClient, stalls: Stalls): HttpClient {
  return {
    request: async (request) => {
      const { url, signal } = request
      const remote = url.split('/', 3)[2] ?? ''
      await stalls.wait(remote, 'out', signal)
      const { status, headers, body } = await inner
        .request(request)
        .finally(() => stalls.wait(remote, 'in', signal))
      return { status, headers, body: stalledSource(stalls, remote, body, signal) }
    },
    upgrade: async (request) => {
      await stalls.wait(request.url.split('/', 3)[2] ?? '', 'out', request.signal)
      return inner.upgrade(request)
    },
    close: () => inner.close(),
  }
}

function stalledHandler(inner: HttpHandler, stalls: Stalls): HttpHandler {
  const abandoned = (): HttpResponse => ({ status: 503, headers: {} })
  const respond = (response: HttpResponse): HttpResponse | Promise<HttpResponse> => {
    const { body } = response
    const sent =
      typeof body === 'object' && 'read' in body
        ? { ...response, body: stalledSource(stalls, undefined, body) }
        : response
    return stalls.wait(undefined, 'out')?.then(() => sent) ?? sent
  }
  const upgrade = inner.upgrade?.bind(inner)
  return {
    request: (request) =>
      (
        stalls.wait(undefined, 'in', request.signal)?.then(() => inner.request(request), abandoned) ??
        inner.request(request)
      ).then(respond),
    ...(upgrade && {
      upgrade: (request) =>
        stalls.wait(undefined, 'in', request.signal)?.then(() => upgrade(request), abandoned) ??
        upgrade(request),
    }),
  }
}

function stalledBytes(stalls: Stalls, remote: string, inner: ByteConnection): ByteConnection {
  const cancelled = new AbortController()
  const source = stalledSource(stalls, remote, inner)
  return {
    remote: inner.remote,
    read: () => source.read(),
    write: (bytes) =>
      stalls.wait(remote, 'out', cancelled.signal)?.then(() => inner.write(bytes)) ?? inner.write(bytes),
    end: () => stalls.run(remote, 'out', () => inner.end()),
    cancel: () => {
      cancelled.abort()
      source.cancel()
    },
  }
}

function stalledFrames(stalls: Stalls, remote: string, inner: FrameConnection): FrameConnection {
  let [heldBytes, isClosed] = [0, false]
  const outer: FrameConnection = {
    peer: inner.peer,
    remote: inner.remote,
    onFrame: () => {},
    onClose: () => {},
    send: (frame) => {
      heldBytes += frame.length
      stalls.run(remote, 'out', () => {
        heldBytes -= frame.length
        inner.send(frame)
      })
    },
    bufferedBytes: () => heldBytes + inner.bufferedBytes(),
    close: () => {
      isClosed = true
      stalls.run(remote, 'out', () => inner.close())
    },
  }
  inner.onFrame = (frame) => isClosed || stalls.run(remote, 'in', () => isClosed || outer.onFrame(frame))
  inner.onClose = (reason) => stalls.run(remote, 'in', () => isClosed || outer.onClose(reason))
  return outer
}

function stalledChannel(stalls: Stalls, remote: string, inner: GrpcChannel, clock: Clock): GrpcChannel {
  return {
    unary: async (path, message, options = {}) => {
      const { timeoutMs = Number.POSITIVE_INFINITY, signal: parent } = options
      const pass = (direction: Direction) =>
        stalls.has(remote, direction) &&
        withDeadline({ clock, timeoutMs, parent, attempted: path }, async (signal) =>
          stalls.wait(remote, direction, signal),
        ).catch((error: unknown) => {
          if (!(error instanceof DeadlineExceeded)) throw error
          throw new GrpcError({
            code: grpcCodes.deadlineExceeded,
            message: error.message,
            maybeDelivered: true,
          })
        })
      await pass('out')
      return inner.unary(path, message, options).finally(() => pass('in'))
    },
    stream: (path, options) => {
      const call = inner.stream(path, options)
      let isCancelled = false
      const outer: GrpcClientStream = {
        onMessage: () => {},
        onEnd: () => {},
        send: (message) => stalls.run(remote, 'out', () => call.send(message)),
        end: () => stalls.run(remote, 'out', () => call.end()),
        cancel: () => {
          isCancelled = true
          call.cancel()
        },
        bufferedBytes: () => call.bufferedBytes(),
      }
      call.onMessage = (message) => stalls.run(remote, 'in', () => isCancelled || outer.onMessage(message))
      call.onEnd = (status) => stalls.run(remote, 'in', () => isCancelled || outer.onEnd(status))
      return outer
    },
    close: () => inner.close(),
  }
}
