/**
 * exec and attach over SPDY/3.1, as used by kubectl before 1.30 and by client-go's SPDY executor. The client
 * opens one stream each for error, stdin, stdout, stderr and resize, identified by the `streamType` header.
 * Source: kubelet `remotecommand/httpstream.go`.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { withDeadline } from '../../lib/platform/clock.ts'
import {
  type StreamedExit,
  type CommandInput,
  type CommandStreams,
  resultAsStatus,
  resultAsText,
  type OutputName,
  parseTerminalSize,
  type WantedStreams,
} from './command-streams.ts'
import type { SpdyEvent, SpdySession } from './spdy-session.ts'

const plainProtocol = 'channel.k8s.io'
/** In order of preference. The unversioned protocol is v1, the default if the client offers none. */
export const spdyCommandProtocols = [
  'v4.channel.k8s.io',
  'v3.channel.k8s.io',
  'v2.channel.k8s.io',
  plainProtocol,
] as const

/** Upstream's stream creation timeout. */
const openingTimeoutMs = 30_000

export class SpdyStreams implements CommandStreams {
  readonly #session: SpdySession
  readonly #hasStatus: boolean
  readonly #ids = new Map<string, number>()
  /** Events that arrived before all streams were open. */
  readonly #early: SpdyEvent[] = []

  private constructor(session: SpdySession, protocol: string) {
    this.#session = session
    this.#hasStatus = protocol === 'v4.channel.k8s.io'
  }

  /**
   * Waits until the client has opened the streams that its request announced.
   * @throws DeadlineExceeded, Error
   */
  static async open(
    session: SpdySession,
    options: { protocol: string; wanted: WantedStreams; clock: Clock; signal: AbortSignal },
  ): Promise<SpdyStreams> {
    const { protocol, wanted, clock, signal } = options
    const streams = new SpdyStreams(session, protocol)
    const hasResize = protocol === 'v4.channel.k8s.io' || protocol === 'v3.channel.k8s.io'
    const names = ['error', ...(['stdin', 'stdout', 'stderr'] as const).filter((name) => wanted[name])]
    if (wanted.tty && hasResize) names.push('resize')
    const deadline = { clock, timeoutMs: openingTimeoutMs, attempted: 'opening streams', parent: signal }
    await withDeadline(deadline, (given) => streams.#awaitAll(names, given))
    return streams
  }

  async send(name: OutputName, bytes: Uint8Array): Promise<void> {
    const id = this.#ids.get(name)
    if (id !== undefined) await this.#session.write(id, bytes)
  }

  async finish(ending: StreamedExit): Promise<void> {
    for (const name of ['stdout', 'stderr']) {
      const id = this.#ids.get(name)
      if (id !== undefined) await this.#session.end(id)
    }
    const id = this.#ids.get('error')
    if (id !== undefined)
      await this.#session.end(id, this.#hasStatus ? resultAsStatus(ending) : resultAsText(ending))
  }

  async read(): Promise<CommandInput | undefined> {
    for (;;) {
      const event = this.#early.shift() ?? (await this.#session.read())
      if (event === undefined) return undefined
      const isInput = event.streamId === this.#ids.get('stdin')
      if (isInput && event.kind === 'data') return { kind: 'stdin', bytes: event.bytes }
      if (isInput && event.kind === 'ended') return { kind: 'stdin-end' }
      if (event.kind === 'data' && event.streamId === this.#ids.get('resize'))
        return parseTerminalSize(event.bytes)
    }
  }

  async close(): Promise<void> {
    await this.#session.close()
  }

  async #awaitAll(names: readonly string[], signal: AbortSignal): Promise<void> {
    const closeAtOnce = () => {
      void this.#session.close().catch(() => undefined)
    }
    signal.addEventListener('abort', closeAtOnce, { once: true })
    try {
      while (!names.every((name) => this.#ids.has(name))) {
        const event = await this.#session.read()
        signal.throwIfAborted()
        if (event === undefined) throw new Error('the client disconnected before all streams were open')
        if (event.kind === 'opened') this.#ids.set(event.headers.get('streamtype') ?? '', event.streamId)
        else this.#early.push(event)
      }
    } finally {
      signal.removeEventListener('abort', closeAtOnce)
    }
  }
}
