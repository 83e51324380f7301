/**
 * A client's connection to one member. It reconnects automatically and pings a silent member, because a
 * network partition produces no error. Messages from one event-loop iteration share a frame; sending the
 * first one immediately would cost the member two syncs instead of one.
 */
import { messageOf } from '../../platform/assert.ts'
import { type Clock, DeadlineExceeded, type Timer } from '../../platform/clock.ts'
import { DialTimeouts } from '../../platform/dial-timeouts.ts'
import {
  type Address,
  type FrameConnection,
  formatAddress,
  type Network,
  type TlsIdentity,
} from '../../platform/network.ts'
import { RoundTrip } from '../../platform/round-trip.ts'
import { stretchMs, toSlowdown } from '../../platform/slowdown.ts'
import {
  responseFrameBytesMax,
  decodeMessages,
  encodeMessages,
  type LeaderHint,
  type ReceivedHello,
  type MemberEndpoint,
  type Message,
  parseHello,
  parseLeader,
  parseMemberEndpoints,
  protocolVersion,
} from '../native-protocol.ts'

export interface EndpointEvents {
  /** Called when the connection is ready. */
  readonly onUp: (endpoint: Endpoint) => void
  /** Called when the connection is lost. Requests in flight will get no response. */
  readonly onDown: (endpoint: Endpoint, reason: string) => void
  readonly onLeader: (
    endpoint: Endpoint,
    hint: LeaderHint,
    memberEndpoints: readonly MemberEndpoint[],
  ) => void
  readonly onMessage: (endpoint: Endpoint, message: Message) => void
}

export interface EndpointOptions {
  readonly address: Address
  readonly tls: Partial<TlsIdentity> | undefined
}

const redialMinMs = 50
const redialMaxMs = 1_000
/** The interval at which `check` must be called, and the silence before a ping while requests are sent. */
export const checkEveryMs = 500
/** The silence before a ping if only watches depend on the connection. */
const watchedSilenceMs = 1_500
/** Pings are sent at least this often. Their responses keep the slowdown current. */
const pingEveryMs = 5_000
/** The connection is considered dead if no message follows a ping within this time. */
const pingTimeoutMs = 1_000
/** Requests never have this id. */
const pingId = 0

/** What depends on a connection, and so how soon its failure must be noticed. */
export type EndpointUse = 'requests' | 'watches' | 'nothing'

type EndpointPlatform = { readonly clock: Clock; readonly network: Network }

export class Endpoint {
  readonly name: string
  readonly #platform: EndpointPlatform
  readonly #options: EndpointOptions
  readonly #events: EndpointEvents
  readonly #abort = new AbortController()
  #connection: FrameConnection | undefined
  #hello: ReceivedHello | undefined
  #lastError = 'not connected yet'
  #redialMs = redialMinMs
  readonly #dialTimeouts: DialTimeouts
  readonly #roundTrip = new RoundTrip()
  /** As the member reported it in its last response to a ping. */
  #memberSlowdown = 1
  #lastContactMs = 0
  #lastSentMs = 0
  #lastCheckMs = 0
  #lastPingMs = 0
  /** When the last ping was sent, unless a message has arrived since. */
  #waitingSinceMs: number | undefined
  /** Limits the handshake, or delays the next dial. */
  #timer: Timer | undefined
  #isTurnOpen = false
  #waiting: Message[] = []

  constructor(platform: EndpointPlatform, options: EndpointOptions, events: EndpointEvents) {
    this.name = formatAddress(options.address)
    this.#platform = platform
    this.#options = options
    this.#events = events
    this.#dialTimeouts = new DialTimeouts(platform.clock)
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

  /** How much longer than usual this member may take to respond; see `platform/slowdown.ts`. */
  get slowdown(): number {
    const network = this.#roundTrip.slowdownFor(pingTimeoutMs)
    return Math.max(this.#platform.clock.slowdown(), this.#memberSlowdown, network)
  }

  start(): void {
    this.#dial()
  }

  close(): void {
    this.#abort.abort(new Error('the client is closed'))
    this.#timer?.cancel()
    this.#hello = undefined
    this.#connection?.close()
    this.#connection = undefined
  }

  /** Queues a message; it may be lost with the connection. */
  send(message: Message): void {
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
    this.#lastSentMs = this.#platform.clock.monotonicMs()
    this.#connection?.send(encodeMessages(messages))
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
    connection.send(encodeMessages([['hello', protocolVersion]]))
    this.#timer = this.#platform.clock.setTimer(timeoutMs, () =>
      this.#dialFailed(new DeadlineExceeded(`handshake with ${this.name}`, timeoutMs)),
    )
  }

  /** Pings the member if it has been silent for too long, and closes the connection if that did not help. */
  check(use: EndpointUse): void {
    const nowMs = this.#platform.clock.monotonicMs()
    const { slowdown } = this
    const wasPaused = nowMs - this.#lastCheckMs > stretchMs(1.5 * checkEveryMs, slowdown)
    this.#lastCheckMs = nowMs
    if (!this.#hello) return
    const silentMs = nowMs - this.#lastContactMs
    if (this.#waitingSinceMs === undefined) {
      const isExpected = use === 'requests' || this.#lastSentMs > this.#lastContactMs
      const silentMsMax = isExpected ? checkEveryMs : use === 'watches' ? watchedSilenceMs : pingEveryMs
      const isDue = silentMs >= stretchMs(silentMsMax, slowdown) || nowMs - this.#lastPingMs >= pingEveryMs
      if (isDue) this.#ping()
    } else if (wasPaused) {
      // The response may be waiting unread.
      this.#waitingSinceMs = nowMs
    } else if (nowMs - this.#waitingSinceMs >= stretchMs(pingTimeoutMs, slowdown)) {
      this.#down(`no response for ${Math.round(silentMs)} ms`)
    }
  }

  #ping(): void {
    this.#lastPingMs = this.#platform.clock.monotonicMs()
    this.#waitingSinceMs = this.#lastPingMs
    this.send(['ping', pingId])
  }

  /** Releases before 0.4.0 report no slowdown. */
  #pingAnswered(slowdown: unknown): void {
    this.#roundTrip.record(this.#lastContactMs - this.#lastPingMs)
    this.#memberSlowdown = typeof slowdown === 'number' && slowdown > 1 ? toSlowdown(slowdown) : 1
  }

  #frame(connection: FrameConnection, frame: Uint8Array): void {
    if (this.#connection !== connection) return
    this.#lastContactMs = this.#platform.clock.monotonicMs()
    this.#waitingSinceMs = undefined
    try {
      for (const message of decodeMessages(frame)) this.#message(message)
    } catch (error) {
      this.#down(`malformed response: ${messageOf(error)}`)
    }
  }

  #message(message: Message): void {
    switch (message[0]) {
      case 'hello':
        this.#hello = parseHello(message)
        this.#timer?.cancel()
        this.#dialTimeouts.ended(undefined)
        this.#redialMs = redialMinMs
        this.#ping()
        this.#events.onUp(this)
        return
      case 'leader':
        this.#events.onLeader(this, parseLeader(message), parseMemberEndpoints(message))
        return
      default:
        if (message[0] === 'done' && message[1] === pingId) this.#pingAnswered(message[2])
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
    this.#lastError = reason
    this.#timer?.cancel()
    if (this.#abort.signal.aborted) return
    this.#timer = this.#platform.clock.setTimer(this.#redialMs, () => this.#dial())
    this.#redialMs = Math.min(this.#redialMs * 2, redialMaxMs)
    if (wasUp) this.#events.onDown(this, reason)
  }
}
