/**
 * The outgoing connection to one peer, redialed whenever it closes. Sending never blocks: a frame is dropped
 * if there is no connection or the send buffer is full. Raft tolerates loss but must not stall.
 *
 *   dial ─▶ handshake ─▶ connected ─▶ closed ─▶ back off 10 … 100 ms ─▶ dial
 */
import { codeOf, messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { sleep, withDeadline } from '../../lib/platform/clock.ts'
import { DialTimeouts } from '../../lib/platform/timeouts/dial-timeouts.ts'
import { absenceLevel, backoffMs } from '../../lib/platform/timeouts/liveness.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { Address, FrameConnection, Network, TlsIdentity } from '../../lib/platform/network.ts'
import { formatAddress, NetworkError } from '../../lib/platform/network.ts'
import type { Random } from '../../lib/platform/random.ts'
import { jitter } from '../../lib/platform/random.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { MemberId } from '../types.ts'
import { frameBytesMax, nextFrame } from './frames.ts'
import type { Channel, HandshakeRules } from './handshake.ts'
import { decodeHelloResponse, encodeHello, HandshakeRefused, checkHello } from './handshake.ts'

/** Frames are dropped while the send buffer exceeds this size. */
const bufferedBytesMax = tunable('peer buffer bytes', 16 * 1024 * 1024, [1000])
/** The backoff is short, so that a restarted member hears its leader before its first election timeout. */
const redial = { baseMs: 10, maxMs: 100 }

/** Minimum interval between round-trip samples. */
const roundTripEveryMs = 1_000

/**
 * What the sender of a frame can expect from the peer. A `request` gets a prompt response. A `response` is
 * followed by some later message, such as the next heartbeat. A `final` frame may be followed by nothing.
 */
export type FrameKind = 'request' | 'response' | 'final'

export interface LinkPeer {
  readonly id: MemberId
  readonly name: string
  readonly address: Address
  /** Fallback addresses, tried in order. */
  readonly others?: readonly Address[]
}

export interface LinkOptions {
  readonly clock: Clock
  readonly random: Random
  readonly network: Network
  readonly log: Log
  /** `undefined` disables TLS. */
  readonly tls: TlsIdentity | undefined
  readonly rules: HandshakeRules
  readonly peer: LinkPeer
  /** Called for each dial that the peer's machine refuses. */
  readonly onRefused: (id: MemberId) => void
  /** Called when frames to the peer may have been lost. */
  readonly onLost: (id: MemberId) => void
  /** Called when the peer reports that this member was removed. */
  readonly onRemoved: (reason: string) => void
  /** Reports, about once a second, the time from the oldest unanswered request to the peer's next frame. */
  readonly onRoundTrip: (id: MemberId, durationMs: number) => void
}

export class PeerLink {
  readonly #options: LinkOptions
  readonly #level: () => 'info' | 'warn'
  #peer: LinkPeer
  /** The address in the peer's latest hello. */
  #announced: Address | undefined
  #connectedSinceMs = 0
  #connection: FrameConnection | undefined
  /** When the oldest unanswered frame was sent; undefined if there is none. */
  #unansweredSinceMs: number | undefined
  /**
   * When the oldest unanswered `request` was sent. Only requests get a prompt response, so only they can
   * measure the round trip.
   */
  #requestedMs: number | undefined
  #roundTripReportedMs = 0
  /** Selects the address to dial. Advances after each failure. */
  #turn = 0
  /** The last dial error for each address. Empty while connected. */
  readonly #problems = new Map<string, string>()
  /** Resolves `#serve` for the current connection. */
  #closed: (() => void) | undefined

  constructor(options: LinkOptions) {
    this.#options = options
    this.#level = absenceLevel(options.clock)
    this.#peer = options.peer
  }

  get isConnected(): boolean {
    return this.#connection !== undefined
  }

  /** The peer, with the address currently being dialed. */
  get peer(): LinkPeer {
    const { address, others = [] } = this.#peer
    const addresses = [address, ...others]
    const announced = this.#announced
    if (announced && !addresses.map(formatAddress).includes(formatAddress(announced)))
      addresses.push(announced)
    return { ...this.#peer, address: addresses[this.#turn % addresses.length] ?? address }
  }

  /** The age of the connection; undefined while disconnected. */
  get connectedMs(): number | undefined {
    return this.#connection && this.#options.clock.monotonicMs() - this.#connectedSinceMs
  }

  /** Switches to the peer's new addresses. */
  moveTo(peer: LinkPeer): void {
    const before = formatAddress(this.#peer.address)
    this.#peer = peer
    if (formatAddress(peer.address) === before) return
    this.#turn = 0
    this.#disconnect()
  }

  /**
   * Adds the address from the peer's hello as the last fallback. A member that has missed the leader's change
   * of address must be able to respond to that leader before it can receive the entry with the change.
   */
  recordAnnouncement(address: Address): void {
    this.#announced = address
  }

  #disconnect(): void {
    this.#connection?.close()
    this.#closed?.()
  }

  /** False when the frame was dropped. */
  send(frame: Uint8Array, kind: FrameKind): boolean {
    const connection = this.#connection
    if (!connection || connection.bufferedBytes() > bufferedBytesMax()) return false
    if (kind !== 'final') this.#unansweredSinceMs ??= this.#options.clock.monotonicMs()
    if (kind === 'request') this.#requestedMs ??= this.#options.clock.monotonicMs()
    connection.send(frame)
    return true
  }

  /** Records that a frame arrived from the peer. */
  recordContact(): void {
    const since = this.#requestedMs
    this.#unansweredSinceMs = undefined
    this.#requestedMs = undefined
    if (since === undefined) return
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - this.#roundTripReportedMs < roundTripEveryMs) return
    this.#roundTripReportedMs = nowMs
    this.#options.onRoundTrip(this.#peer.id, nowMs - since)
  }

  /**
   * Drops a connection that has had no response for `silenceMs`. After a partition heals, a new connection
   * works immediately, while the old one must wait for TCP's next retransmission.
   */
  dropIfSilent(silenceMs: number): void {
    const since = this.#unansweredSinceMs
    if (!this.#connection || since === undefined) return
    if (this.#options.clock.monotonicMs() - since < silenceMs) return
    this.#disconnect()
  }

  /** Keeps the link up until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, random, onLost, onRefused, onRemoved } = this.#options
    const { id } = this.#peer
    const timeouts = new DialTimeouts(clock)
    let retries = 0
    while (!signal.aborted) {
      try {
        const call = { channel: 'raft', timeouts, signal } as const
        const connection = await dialPeer({ ...this.#options, peer: this.peer }, call)
        timeouts.ended(undefined)
        this.#noteConnected()
        retries = 0
        await this.#serve(connection, signal)
        onLost(id)
      } catch (error) {
        if (signal.aborted) return
        timeouts.ended(error)
        if (error instanceof HandshakeRefused) {
          retries = Number.POSITIVE_INFINITY
          if (error.isRemoved) onRemoved(error.message)
        }
        if (error instanceof NetworkError && error.code === 'ECONNREFUSED') onRefused(id)
        this.#noteProblem(messageOf(error), codeOf(error))
        this.#turn += 1
      }
      const pauseMs = stretchMs(backoffMs(redial, retries), clock.slowdown())
      await sleep(clock, jitter(random, pauseMs, 0.5), signal).catch(() => {}) // aborted: the loop ends
      retries += 1
    }
  }

  /** Resolves when the connection is closed by either side. */
  async #serve(connection: FrameConnection, signal: AbortSignal): Promise<void> {
    this.#connection = connection
    this.#connectedSinceMs = this.#options.clock.monotonicMs()
    this.#unansweredSinceMs = undefined
    this.#requestedMs = undefined
    await new Promise<void>((resolve) => {
      const end = () => {
        signal.removeEventListener('abort', end)
        resolve()
      }
      this.#closed = end
      connection.onClose = end
      // The connection is one-way, so only its closing matters.
      connection.onFrame = () => {}
      signal.addEventListener('abort', end, { once: true })
    })
    this.#connection = undefined
    this.#closed = undefined
    connection.close()
  }

  #noteConnected(): void {
    this.#problems.clear()
    const { name, address } = this.peer
    this.#options.log.info('raft peer connected', { peer: name, address: formatAddress(address) })
  }

  /** Logs an error only when it changes, because dials repeat ten times a second. */
  #noteProblem(problem: string, causeCode?: string): void {
    const { name, address } = this.peer
    const at = formatAddress(address)
    const level = this.#level()
    if (this.#problems.get(at) === `${level} ${problem}`) return
    this.#problems.set(at, `${level} ${problem}`)
    this.#options.log[level]('raft peer not reachable', { peer: name, address: at, problem, causeCode })
  }
}

/**
 * Dials a peer and performs the handshake.
 * @throws NetworkError, HandshakeRefused, FrameError, or the signal's reason
 */
export async function dialPeer(
  options: Pick<LinkOptions, 'clock' | 'network' | 'tls' | 'rules' | 'peer'>,
  call: { readonly channel: Channel; readonly timeouts: DialTimeouts; readonly signal: AbortSignal },
): Promise<FrameConnection> {
  const { clock, network, tls, rules, peer } = options
  const { channel, timeouts, signal } = call
  const { clusterId, id: from, storeUuid, level, address: own } = rules
  const address = peer.address
  const limits = timeouts.next()
  const connection = await network.dialFrames({ address, tls, frameBytesMax, ...limits, signal })
  try {
    const attempted = `raft handshake with ${peer.name} at ${formatAddress(address)}`
    const response = await withDeadline(
      { clock, timeoutMs: limits.handshakeTimeoutMs, attempted, parent: signal },
      (deadline) => {
        const frame = nextFrame(connection, deadline)
        connection.send(
          encodeHello({ clusterId, from, to: peer.id, storeUuid, channel, level, address: own }),
        )
        return frame
      },
    )
    const hello = decodeHelloResponse(response)
    if (hello.from !== peer.id)
      throw new HandshakeRefused(`${peer.name} identifies as ${hello.from}, expected ${peer.id}`)
    const refusal = checkHello(rules, hello)
    if (refusal) throw new HandshakeRefused(refusal.reason)
    return connection
  } catch (error) {
    connection.close()
    throw error
  }
}
