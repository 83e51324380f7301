/**
 * The network of a process whose links can be cut in either direction, or delayed. As behind a firewall's
 * DROP rule, a cut neither refuses nor closes connections, and new dials time out. Requests wait until the
 * link heals. Only TLS handshakes, the abort of an HTTP request, and connections that were upgraded earlier
 * still get through. A response or byte stream fails after 45 s, as it would without the kernel's answers to
 * its keepalives.
 */
import { messageOf } from '../../platform/assert.ts'
import { type Clock, DeadlineExceeded, withDeadline } from '../../platform/clock.ts'
import {
  type GrpcChannel,
  type GrpcClientStream,
  GrpcError,
  type GrpcServerCall,
  grpcCodes,
} from '../../platform/grpc.ts'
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
import { DelayLine } from './delay-line.ts'
import type { LinkDirection, LinkGate, Remote } from './link-gate.ts'

/** `delayMsOf` is called for each frame that is sent on a dialled connection, and for each blocked dial. */
export function impairedNetwork(
  { network, clock }: { readonly network: Network; readonly clock: Clock },
  gate: LinkGate,
  delayMsOf: (remote: string) => number,
): Network {
  const framesOf = (remote: Remote, inner: FrameConnection): FrameConnection => {
    const line = new DelayLine(clock)
    return impairedFrames(gate, remote, inner, (send) => line.run(remote ? delayMsOf(remote) : 0, send))
  }
  const connect = async ({ address, timeoutMs, signal: parent }: Parameters<Network['dialBytes']>[0]) => {
    const remote = formatAddress(address)
    if (gate.isCut(remote, 'out')) delayMsOf(remote)
    await withDeadline({ clock, timeoutMs, parent, attempted: `connect to ${remote}` }, async (signal) => {
      await gate.wait(remote, 'out', signal)
      await gate.wait(remote, 'in', signal)
    }).catch((error: unknown) => {
      const code = error instanceof DeadlineExceeded ? 'ETIMEDOUT' : 'EABORTED'
      throw new NetworkError({ code, message: messageOf(error), maybeDelivered: false })
    })
    return remote
  }
  const isLocal = (address: Address) => socketPathOf(address) !== undefined
  return {
    ...network,
    httpClient: (options) => impairedClient(network.httpClient(options), gate),
    listenHttp: (options) =>
      network.listenHttp({ ...options, handler: impairedHandler(options.handler, gate) }),
    listenFrames: (options) =>
      network.listenFrames({
        ...options,
        onConnection: (inner) => options.onConnection(framesOf(undefined, inner)),
      }),
    listenClients: (options) =>
      network.listenClients({
        ...options,
        onFrames: (inner) => options.onFrames(framesOf(undefined, inner)),
        grpc: (call) => options.grpc(impairedCall(call, gate)),
        http: impairedHandler(options.http, gate),
      }),
    dialFrames: async (options) => framesOf(await connect(options), await network.dialFrames(options)),
    dialBytes: async (options) =>
      isLocal(options.address)
        ? network.dialBytes(options)
        : impairedBytes(gate, await connect(options), await network.dialBytes(options)),
    grpcChannel: (options) =>
      isLocal(options.address)
        ? network.grpcChannel(options)
        : impairedChannel(gate, formatAddress(options.address), network.grpcChannel(options), clock),
  }
}

/** A cancellation ends a read at once, and reaches the other side only over a working link. */
function impairedSource(gate: LinkGate, remote: Remote, inner: ByteSource, signal?: AbortSignal): ByteSource {
  const [forward, back] = remote === undefined ? (['out', 'in'] as const) : (['in', 'out'] as const)
  let interrupt = (): void => {}
  let stopTimeout = (): void => {}
  return {
    read: () =>
      new Promise<Uint8Array | undefined>((resolve, reject) => {
        interrupt = () => resolve(undefined)
        stopTimeout = gate.onSilence(remote, () => {
          const message = 'the peer has stopped responding'
          reject(new NetworkError({ code: 'ETIMEDOUT', message, maybeDelivered: true }))
          gate.run(remote, back, () => inner.cancel())
        })
        const after = (settle: () => void) =>
          gate.wait(remote, forward, signal)?.then(settle, reject) ?? settle()
        void inner.read().then(
          (chunk) => after(() => resolve(chunk)),
          (error: unknown) => after(() => reject(error)),
        )
      }).finally(stopTimeout),
    cancel: () => {
      gate.run(remote, back, () => inner.cancel())
      if (gate.isCut(remote, forward) || gate.isCut(remote, back)) interrupt()
    },
  }
}

function impairedClient(inner: HttpClient, gate: LinkGate): HttpClient {
  return {
    request: async (request) => {
      const { url, signal } = request
      const remote = url.split('/', 3)[2] ?? ''
      await gate.wait(remote, 'out', signal)
      const { status, headers, body } = await inner
        .request(request)
        .finally(() => gate.wait(remote, 'in', signal))
      return { status, headers, body: impairedSource(gate, remote, body, signal) }
    },
    upgrade: async (request) => {
      await gate.wait(request.url.split('/', 3)[2] ?? '', 'out', request.signal)
      return inner.upgrade(request)
    },
    close: () => inner.close(),
  }
}

function impairedHandler(inner: HttpHandler, gate: LinkGate): HttpHandler {
  const abandoned = (): HttpResponse => ({ status: 503, headers: {} })
  const respond = (response: HttpResponse): HttpResponse | Promise<HttpResponse> => {
    const { body } = response
    const sent =
      typeof body === 'object' && 'read' in body
        ? { ...response, body: impairedSource(gate, undefined, body) }
        : response
    return gate.wait(undefined, 'out')?.then(() => sent) ?? sent
  }
  const upgrade = inner.upgrade?.bind(inner)
  return {
    request: (request) =>
      (
        gate.wait(undefined, 'in', request.signal)?.then(() => inner.request(request), abandoned) ??
        inner.request(request)
      ).then(respond),
    ...(upgrade && {
      upgrade: (request) =>
        gate.wait(undefined, 'in', request.signal)?.then(() => upgrade(request), abandoned) ??
        upgrade(request),
    }),
  }
}

function impairedBytes(gate: LinkGate, remote: string, inner: ByteConnection): ByteConnection {
  const cancelled = new AbortController()
  const source = impairedSource(gate, remote, inner)
  return {
    remote: inner.remote,
    read: () => source.read(),
    write: (bytes) =>
      gate.wait(remote, 'out', cancelled.signal)?.then(() => inner.write(bytes)) ?? inner.write(bytes),
    end: () => gate.run(remote, 'out', () => inner.end()),
    cancel: () => {
      cancelled.abort()
      source.cancel()
    },
  }
}

/** Frames that are delayed or held count as buffered, so the sender's backpressure bounds them. */
function impairedFrames(
  gate: LinkGate,
  remote: Remote,
  inner: FrameConnection,
  afterDelay: (send: () => void) => void,
): FrameConnection {
  let waitingBytes = 0
  let isClosed = false
  const pass = gate.stream(remote, () => {
    if (isClosed) return
    outer.close()
    outer.onClose('frames were lost while the links were cut')
  })
  const outer: FrameConnection = {
    peer: inner.peer,
    remote: inner.remote,
    onFrame: () => {},
    onClose: () => {},
    send: (frame) => {
      const send = (): void => {
        waitingBytes -= frame.length
        inner.send(frame)
      }
      waitingBytes += frame.length
      afterDelay(() => {
        if (!pass('out', send)) waitingBytes -= frame.length
      })
    },
    bufferedBytes: () => waitingBytes + inner.bufferedBytes(),
    close: () => {
      isClosed = true
      // A close must not overtake the frames that are held.
      if (gate.isLossy) inner.close()
      else gate.run(remote, 'out', () => inner.close())
    },
  }
  inner.onFrame = (frame) => isClosed || pass('in', () => isClosed || outer.onFrame(frame))
  inner.onClose = (reason) =>
    pass('in', () => {
      if (isClosed) return
      isClosed = true
      outer.onClose(reason)
    })
  return outer
}

function impairedChannel(gate: LinkGate, remote: string, inner: GrpcChannel, clock: Clock): GrpcChannel {
  return {
    unary: async (path, message, options = {}) => {
      const { timeoutMs = Number.POSITIVE_INFINITY, signal: parent } = options
      const pass = (direction: LinkDirection) =>
        gate.isCut(remote, direction) &&
        withDeadline({ clock, timeoutMs, parent, attempted: path }, async (signal) =>
          gate.wait(remote, direction, signal),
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
        send: (message) => gate.run(remote, 'out', () => call.send(message)),
        end: () => gate.run(remote, 'out', () => call.end()),
        cancel: () => {
          isCancelled = true
          call.cancel()
        },
        bufferedBytes: () => call.bufferedBytes(),
      }
      call.onMessage = (message) => gate.run(remote, 'in', () => isCancelled || outer.onMessage(message))
      call.onEnd = (status) => gate.run(remote, 'in', () => isCancelled || outer.onEnd(status))
      return outer
    },
    close: () => inner.close(),
  }
}

/** A gRPC server's call that has lost a message fails when the link heals. */
function impairedCall(inner: GrpcServerCall, gate: LinkGate): GrpcServerCall {
  let isOver = false
  const pass = gate.stream(undefined, () => {
    if (isOver) return
    inner.finish({ code: grpcCodes.unavailable, message: 'the links were cut while the call was open' })
    outer.onCancel()
  })
  const end = (send: () => void): void => {
    isOver ||= pass('out', send)
  }
  const outer: GrpcServerCall = {
    path: inner.path,
    metadata: inner.metadata,
    peer: inner.peer,
    remote: inner.remote,
    timeoutMs: inner.timeoutMs,
    onMessage: () => {},
    onEnd: () => {},
    onCancel: () => {},
    onDrain: () => {},
    send: (message) => pass('out', () => inner.send(message)),
    bufferedBytes: () => inner.bufferedBytes(),
    reply: (message) => end(() => inner.reply(message)),
    finish: (status, trailers) => end(() => inner.finish(status, trailers)),
  }
  inner.onMessage = (message) => pass('in', () => outer.onMessage(message))
  inner.onEnd = () => pass('in', () => outer.onEnd())
  inner.onDrain = () => pass('in', () => outer.onDrain())
  inner.onCancel = () => {
    isOver = true
    outer.onCancel()
  }
  return outer
}
