/**
 * `kubectl port-forward` over SPDY, directly or tunneled through a WebSocket. Each forwarded connection has
 * two streams: `data`, which is connected to the pod's port, and `error`, on which the kubelet reports
 * failures. kubectl ends the whole session at the first such report, so there is none for a connection that
 * the server resets, or that it refuses while it restarts.
 * Source: KEP-4006; kubelet `portforward/httpstream.go`.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { PodConnection } from '../network/pod-network.ts'
import type { SpdyEvent, SpdySession } from './spdy-session.ts'

/** The SPDY session's protocol. */
export const portForwardProtocol = 'portforward.k8s.io'
/** The subprotocol under which kubectl tunnels such a session through a WebSocket. */
export const tunnelProtocol = `SPDY/3.1+${portForwardProtocol}`

const dialTimeoutMs = 10_000
const streamsMax = 1000
/** SPDY has no flow control here. If one connection's backlog exceeds this, all connections wait. */
const backlogBytesMax = 4 * 1024 * 1024
/** A connection whose backlog exceeds `backlogBytesMax` is dropped if the pod reads nothing for this long. */
const stallMs = 15_000

export interface PortForwardOptions {
  readonly clock: Clock
  /** Connects to a port of the pod. @throws PodGone, Error */
  readonly dial: (port: number, timeoutMs: number) => Promise<PodConnection>
  readonly tasks: TaskGroup
}

export class PodGone extends Error {}

/** The message for the error stream. */
export function forwardingProblem(port: number, error: unknown): string {
  return `error forwarding port ${port} to the pod: ${messageOf(error)}`
}

/** Serves a client until it disconnects. */
export async function servePortForward(session: SpdySession, options: PortForwardOptions): Promise<void> {
  await new Tunnel(session, options).run()
}

interface Forwarded {
  /** Set once the connection to the pod is established. */
  pod: PodConnection | undefined
  /** Settles when the dial and all queued writes have completed. */
  writing: Promise<void>
  backlogBytes: number
  /** Called when the backlog shrinks, or the connection ends. */
  onProgress: () => void
  isClosed: boolean
}

class Tunnel {
  readonly #session: SpdySession
  readonly #options: PortForwardOptions
  /** Error streams by request, waiting for their data stream. */
  readonly #errorStreams = new Map<string, number>()
  readonly #forwarded = new Map<number, Forwarded>()
  /** The ports that have accepted a connection. */
  readonly #servedPorts = new Set<number>()

  constructor(session: SpdySession, options: PortForwardOptions) {
    this.#session = session
    this.#options = options
  }

  async run(): Promise<void> {
    try {
      for (let event = await this.#session.read(); event !== undefined; event = await this.#session.read())
        await this.#handle(event)
    } finally {
      for (const streamId of this.#forwarded.keys()) this.#end(streamId)
      await this.#session.close()
    }
  }

  async #handle(event: SpdyEvent): Promise<void> {
    if (event.kind === 'opened') this.#open(event.streamId, event.headers)
    else if (event.kind === 'data') await this.#forward(event.streamId, event.bytes)
    else if (event.isReset) this.#end(event.streamId)
    else await this.#forward(event.streamId, undefined)
  }

  #open(streamId: number, headers: ReadonlyMap<string, string>): void {
    const request = headers.get('requestid') ?? headers.get('port') ?? ''
    if (headers.get('streamtype') === 'error') {
      this.#errorStreams.set(request, streamId)
      return
    }
    const errorStream = this.#errorStreams.get(request)
    this.#errorStreams.delete(request)
    if (errorStream === undefined || this.#forwarded.size >= streamsMax) return
    const forwarded: Forwarded = {
      pod: undefined,
      writing: Promise.resolve(),
      backlogBytes: 0,
      onProgress: () => {},
      isClosed: false,
    }
    this.#forwarded.set(streamId, forwarded)
    const port = Number(headers.get('port'))
    const opening = this.#options.dial(port, dialTimeoutMs)
    forwarded.writing = opening.then(
      (pod) => {
        forwarded.pod = pod
        this.#servedPorts.add(port)
        if (forwarded.isClosed) pod.cancel()
      },
      () => {}, // reported on the error stream by #pump
    )
    this.#options.tasks.run('port-forward', () => this.#pump({ streamId, errorStream, port, opening }))
  }

  /** Copies from the pod to the client until the pod closes the connection. */
  async #pump(stream: {
    streamId: number
    errorStream: number
    port: number
    opening: Promise<PodConnection>
  }): Promise<void> {
    const { streamId, errorStream, port, opening } = stream
    let problem = ''
    try {
      const pod = await opening
      for (let bytes = await pod.read(); bytes !== undefined; bytes = await pod.read())
        await this.#session.write(streamId, bytes)
    } catch (error) {
      if (error instanceof PodGone || !this.#servedPorts.has(port)) problem = forwardingProblem(port, error)
    }
    this.#end(streamId)
    await this.#session.end(streamId).catch(() => undefined)
    await this.#session.end(errorStream, new TextEncoder().encode(problem)).catch(() => undefined)
  }

  /** Queues client data, or its end, and waits while the backlog is too long. */
  async #forward(streamId: number, bytes: Uint8Array | undefined): Promise<void> {
    const forwarded = this.#forwarded.get(streamId)
    if (forwarded === undefined) return
    const copy = bytes?.slice()
    forwarded.backlogBytes += copy?.length ?? 0
    forwarded.writing = forwarded.writing.then(async () => {
      // After a failed write, the server's response can still be read.
      if (copy) await forwarded.pod?.write(copy).catch(() => undefined)
      else forwarded.pod?.end()
      forwarded.backlogBytes -= copy?.length ?? 0
      forwarded.onProgress()
    })
    while (forwarded.backlogBytes > backlogBytesMax && !forwarded.isClosed) {
      const timer = this.#options.clock.setTimer(stallMs, () => this.#end(streamId))
      await new Promise<void>((resolve) => {
        forwarded.onProgress = resolve
      })
      timer.cancel()
    }
  }

  #end(streamId: number): void {
    const forwarded = this.#forwarded.get(streamId)
    if (forwarded === undefined || forwarded.isClosed) return
    forwarded.isClosed = true
    forwarded.onProgress()
    forwarded.pod?.cancel()
    this.#forwarded.delete(streamId)
  }
}
