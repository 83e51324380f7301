/**
 * A client's connection to one member: dialled again whenever it is gone, pinged while it is silent, since
 * a cut link is silence and not an error. Messages of one turn of the event loop share a frame: to send the
 * first one at once would give the member two turns' work, and two syncs, for what needs one.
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
  answerFrameBytesMax,
  decodeMessages,
  encodeMessages,
  type LeaderHint,
  type HeardHello,
  type MemberEndpoint,
  type Message,
  parseHello,
  parseLeader,
  parseMemberEndpoints,
  protocolVersion,
} from '../native-protocol.ts'

export interface EndpointEvents {
  /** It can be used. */
  readonly onUp: (endpoint: Endpoint) => void
  /** It cannot be used any more: what was under way has no answer. */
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
/** Silence for so long, pings unanswered, means that the link is dead. */
const silenceMaxMs = 1_500

type EndpointPlatform = { readonly clock: Clock; readonly network: Network }

export class Endpoint {
  readonly name: string
  readonly #platform: EndpointPlatform
  readonly #options: EndpointOptions
  readonly #events: EndpointEvents
  readonly #abort = new AbortController()
  #connection: FrameConnection | undefined
  #hello: HeardHello | undefined
  #lastError = 'not connected yet'
  #redialMs = redialMinMs
  #heardMs = 0
  #timer: Timer | undefined
  #isTurnOpen = false
  #waiting: Message[] = []

  constructor(platform: EndpointPlatform, options: EndpointOptions, events: EndpointEvents) {
    this.name = formatAddress(options.address)
    this.#platform = platform
    this.#options = options
    this.#events = events
  }

  /** The member behind it, once it has said hello. */
  get memberId(): string | undefined {
    return this.#hello?.memberId
  }

  get clusterId(): string | undefined {
    return this.#hello?.clusterId
  }

  get isUp(): boolean {
    return this.#hello !== undefined
  }

  /** Whether it is up and takes writes for the leader. */
  get passesOn(): boolean {
    return this.#hello?.passesOn === true
  }

  /** Why it is down, in words. */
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
        frameBytesMax: answerFrameBytesMax,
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
    this.#heardMs = this.#platform.clock.monotonicMs()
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
      // This process stood still itself, and what the member said meanwhile is not read yet: ask, and listen.
      if (nowMs - setMs > 1.5 * pingEveryMs) this.#heardMs = nowMs - pingEveryMs
      const silentMs = nowMs - this.#heardMs
      if (silentMs >= silenceMaxMs) {
        this.#down(`no answer for ${Math.round(silentMs)} ms`)
        return
      }
      if (silentMs >= pingEveryMs && this.#hello) this.send(['ping', 0])
      this.#watchSilence(connection)
    })
  }

  #frame(connection: FrameConnection, frame: Uint8Array): void {
    if (this.#connection !== connection) return
    this.#heardMs = this.#platform.clock.monotonicMs()
    try {
      for (const message of decodeMessages(frame)) this.#message(message)
    } catch (error) {
      this.#down(`it answered what cannot be understood: ${messageOf(error)}`)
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
