/**
 * A client's connection to one member. It reconnects automatically and pings when idle, because a network
 * partition produces no error. Messages from one event-loop iteration share a frame; sending the first one
 * immediately would cost the member two syncs instead of one.
 */
import { messageOf } from '../../platform/assert.ts'
import type { Clock, Timer } from '../../platform/clock.ts'
import {
  type Address,
  type FrameConnection,
  formatAddress,
  type Network,
  type TlsIdentity,
} from '../../platform/network.ts'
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

const dialTimeoutMs = 1_000
const redialMinMs = 50
const redialMaxMs = 1_000
const pingEveryMs = 500
/** The connection is considered dead after this long without a message, despite pings. */
const silenceMaxMs = 1_500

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
  #lastContactMs = 0
  #timer: Timer | undefined
  #isTurnOpen = false
  #waiting: Message[] = []

  constructor(platform: EndpointPlatform, options: EndpointOptions, events: EndpointEvents) {
    this.name = formatAddress(options.address)
    this.#platform = platform
    this.#options = options
    this.#events = events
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
    this.#connection?.send(encodeMessages(messages))
  }

  #dial(): void {
    const { network } = this.#platform
    network
      .dialFrames({
        ...this.#options,
        frameBytesMax: responseFrameBytesMax,
        timeoutMs: dialTimeoutMs,
        signal: this.#abort.signal,
      })
      .then(
        (connection) => this.#dialled(connection),
        (error: unknown) => this.#down(messageOf(error)),
      )
  }

  #dialled(connection: FrameConnection): void {
    if (this.#abort.signal.aborted) {
      connection.close()
      return
    }
    this.#connection = connection
    this.#lastContactMs = this.#platform.clock.monotonicMs()
    connection.onFrame = (frame) => this.#frame(connection, frame)
    connection.onClose = (reason) => {
      if (this.#connection === connection) this.#down(`connection closed: ${reason}`)
    }
    connection.send(encodeMessages([['hello', protocolVersion]]))
    this.#watchSilence(connection)
  }

  #watchSilence(connection: FrameConnection): void {
    const { clock } = this.#platform
    const setMs = clock.monotonicMs()
    this.#timer = clock.setTimer(pingEveryMs, () => {
      if (this.#connection !== connection) return
      const nowMs = clock.monotonicMs()
      // This process was paused, so messages may be waiting unread. Ping again before giving up.
      if (nowMs - setMs > 1.5 * pingEveryMs) this.#lastContactMs = nowMs - pingEveryMs
      const silentMs = nowMs - this.#lastContactMs
      if (silentMs >= silenceMaxMs) {
        this.#down(`no response for ${Math.round(silentMs)} ms`)
        return
      }
      if (silentMs >= pingEveryMs && this.#hello) this.send(['ping', 0])
      this.#watchSilence(connection)
    })
  }

  #frame(connection: FrameConnection, frame: Uint8Array): void {
    if (this.#connection !== connection) return
    this.#lastContactMs = this.#platform.clock.monotonicMs()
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
        this.#redialMs = redialMinMs
        this.#events.onUp(this)
        return
      case 'leader':
        this.#events.onLeader(this, parseLeader(message), parseMemberEndpoints(message))
        return
      default:
        this.#events.onMessage(this, message)
    }
  }

  #down(reason: string): void {
    const wasUp = this.#hello !== undefined
    this.#connection?.close()
    this.#connection = undefined
    this.#hello = undefined
    this.#waiting = []
    this.#lastError = reason
    this.#timer?.cancel()
    if (this.#abort.signal.aborted) return
    this.#timer = this.#platform.clock.setTimer(this.#redialMs, () => this.#dial())
    this.#redialMs = Math.min(this.#redialMs * 2, redialMaxMs)
    if (wasUp) this.#events.onDown(this, reason)
  }
}
