/**
 * A client's connection to one member. It reconnects automatically and pings a silent member, because a
 * network partition produces no error. Messages from one event-loop iteration share a frame; sending the
 * first one immediately would cost the member two syncs instead of one.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, DeadlineExceeded, type Timer } from '../../lib/platform/clock.ts'
import { DialTimeouts } from '../../lib/platform/timeouts/dial-timeouts.ts'
import {
  Backoff,
  backoffs,
  deadlinesMs,
  FailureDetector,
  silencesMs,
} from '../../lib/platform/timeouts/liveness.ts'
import {
  type Address,
  type FrameConnection,
  formatAddress,
  type Network,
  type TlsIdentity,
} from '../../lib/platform/network.ts'
import { RoundTrip } from '../../lib/platform/timeouts/round-trip.ts'
import { toSlowdown } from '../../lib/platform/timeouts/slowdown.ts'
import {
  responseFrameBytesMax,
  decodeNativeMessages,
  encodeNativeMessages,
  type LeaderHint,
  type ReceivedHello,
  type MemberEndpoint,
  type NativeMessage,
  parseHello,
  parseLeader,
  parseMemberEndpoints,
  nativeProtocolVersion,
} from '../native-protocol.ts'

export interface EndpointEvents {
  /** Called when the connection is ready. */
  readonly onUp: (endpoint: MemberConnection) => void
  /** Called when the connection is lost. Requests in flight will get no response. */
  readonly onDown: (endpoint: MemberConnection, reason: string) => void
  readonly onLeader: (
    endpoint: MemberConnection,
    hint: LeaderHint,
    memberEndpoints: readonly MemberEndpoint[],
  ) => void
  /** Called when the member has answered a ping, which updates its `revision`. */
  readonly onRevision: (endpoint: MemberConnection) => void
  /** Says what currently depends on the connection, which determines how soon a failure must be detected. */
  readonly use: (endpoint: MemberConnection) => keyof typeof silencesMs
  readonly onMessage: (endpoint: MemberConnection, message: NativeMessage) => void
}

export interface EndpointOptions {
  readonly address: Address
  readonly tls: Partial<TlsIdentity> | undefined
}

/** Requests never have this id. */
const pingId = 0
/** The messages that a member sends without a request. */
const pushed = new Set<unknown>(['events', 'leader', 'silent'])

type EndpointPlatform = { readonly clock: Clock; readonly network: Network }

export class MemberConnection {
  readonly name: string
  /** The revision that the member last reported. Releases before 0.5.0 report none. */
  revision: number | undefined
  readonly #platform: EndpointPlatform
  readonly #options: EndpointOptions
  readonly #events: EndpointEvents
  readonly #abort = new AbortController()
  #connection: FrameConnection | undefined
  #hello: ReceivedHello | undefined
  #lastError = 'not connected yet'
  readonly #redial = new Backoff(backoffs.reconnect)
  readonly #detector: FailureDetector
  readonly #dialTimeouts: DialTimeouts
  readonly #roundTrip = new RoundTrip()
  /** The slowdown that the member reported in its last response to a ping. */
  #memberSlowdown = 1
  #lastPingMs = 0
  /** Whether anything was sent after the last response arrived. */
  #isAwaited = false
  /** Limits the handshake, or delays the next dial. */
  #timer: Timer | undefined
  #isTurnOpen = false
  #waiting: NativeMessage[] = []

  constructor(platform: EndpointPlatform, options: EndpointOptions, events: EndpointEvents) {
    this.name = formatAddress(options.address)
    this.#platform = platform
    this.#options = options
    this.#events = events
    this.#dialTimeouts = new DialTimeouts(platform.clock)
    this.#detector = new FailureDetector(platform.clock, {
      silenceMs: () => this.#hello && silencesMs[this.#isAwaited ? 'requests' : events.use(this)],
      slowdown: () => this.slowdown,
      ping: () => this.#ping(),
      onSuspect: (silentMs) => this.#down(`no response for ${Math.round(silentMs)} ms`),
    })
  }

  /** The member's id, known after the handshake. */
  get memberId(): string | undefined {
    return this.#hello?.memberId
  }

  get clusterId(): string | undefined {
    return this.#hello?.clusterId
  }

  get isUp(): boolean {
    return this.#hello !== undefined
  }

  /** Whether the member is connected and can forward writes to the leader. */
  get canForward(): boolean {
    return this.#hello?.canForward === true
  }

  /** The reason the connection is down. */
  get lastError(): string {
    return this.#lastError
  }

  /** How much longer than usual this member may take to respond; see `lib/platform/timeouts/slowdown.ts`. */
  get slowdown(): number {
    const network = this.#roundTrip.slowdownFor(deadlinesMs.ping)
    return Math.max(this.#platform.clock.slowdown(), this.#memberSlowdown, network)
  }

  start(): void {
    this.#dial()
  }

  /** Call when `use` may have changed, so that the failure detector adopts a shorter deadline. */
  expect(): void {
    this.#detector.expect()
  }

  close(): void {
    this.#abort.abort(new Error('the client is closed'))
    this.#detector.stop()
    this.#timer?.cancel()
    this.#hello = undefined
    this.#connection?.close()
    this.#connection = undefined
  }

  /** Queues a message; it may be lost with the connection. */
  send(message: NativeMessage): void {
    this.#waiting.push(message)
    if (this.#isTurnOpen) return
    this.#isTurnOpen = true
    this.#platform.clock.setTimer(0, () => this.#endTurn())
  }

  #endTurn(): void {
    this.#isTurnOpen = false
    if (this.#waiting.length === 0) return
    const messages = this.#waiting
    this.#waiting = []
    this.#isAwaited = true
    this.#detector.expect()
    this.#connection?.send(encodeNativeMessages(messages))
  }

  #dial(): void {
    const { network } = this.#platform
    const limits = this.#dialTimeouts.next()
    network
      .dialFrames({
        ...this.#options,
        frameBytesMax: responseFrameBytesMax,
        ...limits,
        signal: this.#abort.signal,
      })
      .then(
        (connection) => this.#dialled(connection, limits.handshakeTimeoutMs),
        (error: unknown) => this.#dialFailed(error),
      )
  }

  #dialFailed(error: unknown): void {
    this.#dialTimeouts.ended(error)
    this.#down(messageOf(error))
  }

  #dialled(connection: FrameConnection, timeoutMs: number): void {
    if (this.#abort.signal.aborted) {
      connection.close()
      return
    }
    this.#connection = connection
    connection.onFrame = (frame) => this.#frame(connection, frame)
    connection.onClose = (reason) => {
      if (this.#connection === connection) this.#down(`connection closed: ${reason}`)
    }
    connection.send(encodeNativeMessages([['hello', nativeProtocolVersion]]))
    this.#timer = this.#platform.clock.setTimer(timeoutMs, () =>
      this.#dialFailed(new DeadlineExceeded(`handshake with ${this.name}`, timeoutMs)),
    )
  }

  #ping(): void {
    this.#lastPingMs = this.#platform.clock.monotonicMs()
    this.send(['ping', pingId])
  }

  /** Releases before 0.4.0 report no slowdown. */
  #pingAnswered([, , slowdown, revision]: NativeMessage): void {
    this.#roundTrip.record(this.#platform.clock.monotonicMs() - this.#lastPingMs)
    this.#memberSlowdown = typeof slowdown === 'number' && slowdown > 1 ? toSlowdown(slowdown) : 1
    this.revision = typeof revision === 'number' ? revision : undefined
    this.#events.onRevision(this)
  }

  #frame(connection: FrameConnection, frame: Uint8Array): void {
    if (this.#connection !== connection) return
    try {
      const messages = decodeNativeMessages(frame)
      // Pushed messages keep arriving if only the direction to the member is cut. So while a response is
      // awaited, they do not prove that the connection works.
      if (messages.some(([type]) => !pushed.has(type))) this.#isAwaited = false
      if (!this.#isAwaited) this.#detector.heard()
      for (const message of messages) this.#message(message)
      // A busy connection needs pings too, to keep the member's slowdown and revision current.
      if (this.#platform.clock.monotonicMs() - this.#lastPingMs >= silencesMs.nothing) this.#ping()
    } catch (error) {
      this.#down(`malformed response: ${messageOf(error)}`)
    }
  }

  #message(message: NativeMessage): void {
    switch (message[0]) {
      case 'hello':
        this.#hello = parseHello(message)
        this.#timer?.cancel()
        this.#dialTimeouts.ended(undefined)
        this.#redial.reset()
        this.#ping()
        this.#events.onUp(this)
        return
      case 'leader':
        this.#events.onLeader(this, parseLeader(message), parseMemberEndpoints(message))
        return
      default:
        if (message[0] === 'done' && message[1] === pingId) this.#pingAnswered(message)
        else this.#events.onMessage(this, message)
    }
  }

  #down(reason: string): void {
    const wasUp = this.#hello !== undefined
    this.#connection?.close()
    this.#connection = undefined
    this.#hello = undefined
    this.#waiting = []
    this.#memberSlowdown = 1
    this.revision = undefined
    this.#lastError = reason
    this.#detector.stop()
    this.#timer?.cancel()
    if (this.#abort.signal.aborted) return
    this.#timer = this.#platform.clock.setTimer(this.#redial.nextMs(), () => this.#dial())
    if (wasUp) this.#events.onDown(this, reason)
  }
}
