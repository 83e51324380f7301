/**
 * The peer transport: one listener, and one outgoing link per peer in the current configuration. Each
 * direction between two members has its own connection. Snapshots use additional connections so that they
 * never delay heartbeats.
 */
import type { Timer } from '../../lib/platform/clock.ts'
import { DialTimeouts, handshakeMsMax } from '../../lib/platform/timeouts/dial-timeouts.ts'
import type { FrameConnection, Listener } from '../../lib/platform/network.ts'
import { stretched, stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { WireMessage } from '../message.ts'
import type { RaftMember } from '../raft-node.ts'
import type { MemberId } from '../types.ts'
import { areSameFrame } from './append-frame.ts'
import { decodeRaftMessages, encodeRaftMessages, FrameError } from './codec.ts'
import { frameBytesMax } from './frames.ts'
import type { PeerHello } from './handshake.ts'
import { decodeHello, encodeHello, encodeRefusal, HandshakeRefused, checkHello } from './handshake.ts'
import { sendDiscoveryResponse, isDiscoveryRequest } from './discovery.ts'
import type { FrameKind, LinkOptions, LinkPeer } from './peer-link.ts'
import { dialPeer, PeerLink } from './peer-link.ts'
import type { TrafficMetrics } from './traffic-metrics.ts'

/** Maximum number of links to peers that are not yet in the applied configuration. */
const unknownPeersMax = 8
const requestTypes = new Set<WireMessage['type']>(['append', 'heartbeat', 'vote', 'read-index', 'forward'])

export interface TransportOptions extends Omit<LinkOptions, 'peer' | 'onLost' | 'onRefused'> {
  readonly traffic?: TrafficMetrics
  readonly listenPeer: RaftMember['peerAddress']
  /** A connection with no response for this long is redialed. */
  readonly silenceMs: number
  /** How long to keep the link to a removed member, so that it receives its final messages. */
  readonly lingerMs: number
  /** Builds the response to a joining member's discovery request. */
  readonly discovery: () => Uint8Array
  /** Called with all messages of one frame. */
  readonly onMessages: (messages: readonly WireMessage[]) => void
  /** Called when a peer opens a snapshot connection. Must set the connection's handlers synchronously. */
  readonly onSnapshotConnection: (from: MemberId, connection: FrameConnection) => void
  /** Called when messages to the peer may have been lost. */
  readonly onLost: (id: MemberId) => void
  /** Called repeatedly once a peer's process has exited, and only after its last message. */
  readonly onGone: (id: MemberId) => void
}

export class PeerTransport {
  readonly #options: TransportOptions
  readonly #links = new Map<MemberId, { readonly link: PeerLink; readonly end: AbortController }>()
  /** Peers that connected before appearing in the applied configuration. */
  readonly #unknownPeers = new Set<MemberId>()
  #leaving = new Map<MemberId, Timer>()
  readonly #incoming = new Map<MemberId, FrameConnection>()
  readonly #connections = new Set<FrameConnection>()
  /** The last refusal reason for each peer. */
  readonly #refusals = new Map<MemberId, string>()
  readonly #tasks: TaskGroup
  #listener: Listener | undefined
  /** Caches the most recently encoded appends. */
  #lastAppends: { readonly messages: readonly WireMessage[]; readonly frame: Uint8Array } | undefined
  #isStarted = false
  #isClosed = false

  constructor(options: TransportOptions) {
    this.#options = options
    this.#tasks = new TaskGroup((error, name) =>
      options.log.error('raft transport task failed', { name, error }),
    )
  }

  /** @throws NetworkError when the address cannot be listened on */
  async start(): Promise<void> {
    const { network, tls, listenPeer } = this.#options
    // Listen even without peers, to reserve the address.
    this.#listener = await network.listenFrames({
      address: listenPeer,
      tls,
      frameBytesMax,
      onConnection: (connection) => this.#accept(connection),
    })
    this.#isStarted = true
    for (const id of this.#links.keys()) this.#startLink(id)
  }

  /** Replaces the set of peers, ignoring this member's own entry. */
  update(peers: readonly RaftMember[]): void {
    if (this.#isClosed) return
    const { rules, clock, lingerMs } = this.#options
    const wanted = new Set(peers.map(({ id }) => id))
    for (const { id, name, peerAddress: address, otherAddresses: others = [] } of peers) {
      if (id === rules.id) continue
      this.#unknownPeers.delete(id)
      this.#leaving.get(id)?.cancel()
      this.#leaving.delete(id)
      this.#link({ id, name, address, others })
    }
    for (const id of this.#links.keys()) {
      if (rules.isRemoved(id)) this.#unknownPeers.delete(id)
      if (wanted.has(id) || this.#unknownPeers.has(id) || this.#leaving.has(id)) continue
      this.#leaving.set(
        id,
        clock.setTimer(lingerMs, () => this.#forget(id)),
      )
    }
  }

  #link(peer: LinkPeer): void {
    const known = this.#links.get(peer.id)
    if (known) {
      known.link.moveTo(peer)
      return
    }
    // Report a peer as gone only once its incoming connection has closed too. Otherwise an unread frame on
    // that connection would make this member follow the dead peer again.
    const onRefused = (id: MemberId): void => {
      const incoming = this.#incoming.get(id)
      if (!incoming || !this.#connections.has(incoming)) this.#options.onGone(id)
    }
    const link = new PeerLink({ ...this.#options, peer, onRefused })
    this.#links.set(peer.id, { link, end: new AbortController() })
    if (this.#isStarted) this.#startLink(peer.id)
  }

  #startLink(id: MemberId): void {
    const entry = this.#links.get(id)
    if (!entry) return
    this.#tasks.run(`link ${id}`, (signal) => {
      const end = () => entry.end.abort(signal.reason)
      signal.addEventListener('abort', end, { once: true })
      return entry.link.run(entry.end.signal).finally(() => signal.removeEventListener('abort', end))
    })
  }

  #forget(id: MemberId): void {
    this.#leaving.delete(id)
    this.#unknownPeers.delete(id)
    this.#links.get(id)?.end.abort(new Error('no longer a member'))
    this.#links.delete(id)
    const incoming = this.#incoming.get(id)
    this.#incoming.delete(id)
    if (incoming) this.#drop(incoming)
  }

  /** Sends messages to `to` as one frame. Returns false if it was dropped. */
  send(to: MemberId, messages: readonly WireMessage[]): boolean {
    const frame = this.#encode(messages)
    const isSent = this.#links.get(to)?.link.send(frame, kindOf(messages)) ?? false
    if (isSent) this.#options.traffic?.sent(to, frame.length)
    else this.#options.traffic?.failed(to, 1)
    if (!isSent) this.#options.onLost(to)
    return isSent
  }

  /** Peers at the same log position share one encoded frame. */
  #encode(messages: readonly WireMessage[]): Uint8Array {
    const last = this.#lastAppends
    if (last && areSameFrame(last.messages, messages)) return last.frame
    const frame = encodeRaftMessages(messages)
    if (messages[0]?.type === 'append') this.#lastAppends = { messages, frame }
    return frame
  }

  isConnected(id: MemberId): boolean {
    return this.#links.get(id)?.link.isConnected ?? false
  }

  /** Returns the connection age of each connected peer. */
  connectedMs(): ReadonlyMap<MemberId, number> {
    const since = new Map<MemberId, number>()
    for (const [id, { link }] of this.#links) {
      const ms = link.connectedMs
      if (ms !== undefined) since.set(id, ms)
    }
    return since
  }

  /** Drops unresponsive connections. Call periodically. */
  tick(slowdown: number): void {
    for (const { link } of this.#links.values())
      link.dropIfSilent(stretchMs(this.#options.silenceMs, slowdown))
  }

  /** Opens a connection for a snapshot. @throws like `dialPeer` */
  dialSnapshot(to: MemberId, signal: AbortSignal): Promise<FrameConnection> {
    const peer = this.#links.get(to)?.link.peer
    if (!peer) return Promise.reject(new HandshakeRefused(`member ${to} has no known address`))
    const timeouts = new DialTimeouts(this.#options.clock)
    return dialPeer({ ...this.#options, peer }, { channel: 'snapshot', timeouts, signal })
  }

  /** Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true
    const tasks = this.#tasks.close()
    for (const timer of this.#leaving.values()) timer.cancel()
    this.#leaving.clear()
    for (const connection of this.#connections) connection.close()
    this.#connections.clear()
    await this.#listener?.close()
    await tasks
  }

  #accept(connection: FrameConnection): void {
    if (this.#isClosed) return connection.close()
    this.#connections.add(connection)
    const timer = stretched(this.#options.clock).setTimer(handshakeMsMax, () => this.#drop(connection))
    connection.onClose = () => {
      timer.cancel()
      this.#connections.delete(connection)
    }
    connection.onFrame = (frame) => {
      timer.cancel()
      if (!this.#isClosed) this.#handleHello(connection, frame)
    }
  }

  #handleHello(connection: FrameConnection, frame: Uint8Array): void {
    const { rules, discovery } = this.#options
    if (isDiscoveryRequest(frame)) {
      connection.send(sendDiscoveryResponse(discovery()))
      connection.onFrame = () => {}
      return
    }
    const hello = this.#readHello(connection, frame)
    if (!hello) return
    const refusal = checkHello(rules, hello)
    if (refusal) {
      this.#noteRefusal(hello.from, refusal.reason)
      connection.send(encodeRefusal(refusal))
      connection.onFrame = () => {}
      return
    }
    const { clusterId, id, storeUuid, level, address } = rules
    const { from: to, channel } = hello
    connection.send(encodeHello({ clusterId, from: id, to, storeUuid, channel, level, address }))
    this.#refusals.delete(hello.from)
    this.#dialBack(hello)
    if (hello.channel === 'snapshot') {
      this.#options.onSnapshotConnection(hello.from, connection)
      return
    }
    const previous = this.#incoming.get(hello.from)
    if (previous) this.#drop(previous)
    this.#incoming.set(hello.from, connection)
    connection.onFrame = (next) => this.#receive(connection, hello.from, next)
  }

  /**
   * Dials back an unknown peer. A new member may send requests, notably for votes, before this member has
   * applied its addition, and it must get responses (dissertation 4.1).
   */
  #dialBack({ from: id, address }: PeerHello): void {
    if (!address) return
    this.#links.get(id)?.link.recordAnnouncement(address)
    if (this.#links.has(id) || this.#unknownPeers.size >= unknownPeersMax) return
    this.#unknownPeers.add(id)
    this.#link({ id, name: id, address })
  }

  /** Logs a refusal once, because a refused peer redials ten times a second. */
  #noteRefusal(peer: MemberId, reason: string): void {
    if (this.#refusals.get(peer) === reason) return
    this.#refusals.set(peer, reason)
    this.#options.log.error('raft peer refused', { peer, reason })
  }

  #readHello(connection: FrameConnection, frame: Uint8Array): PeerHello | undefined {
    try {
      return decodeHello(frame)
    } catch (error) {
      const isKnown = error instanceof HandshakeRefused || error instanceof FrameError
      if (!isKnown) throw error
      connection.send(encodeRefusal({ reason: error.message, isRemoved: false }))
      connection.onFrame = () => {}
      return undefined
    }
  }

  #receive(connection: FrameConnection, from: MemberId, frame: Uint8Array): void {
    const { rules, log, onMessages } = this.#options
    this.#links.get(from)?.link.recordContact()
    this.#options.traffic?.received(from, frame.length)
    let messages: readonly WireMessage[]
    try {
      messages = decodeRaftMessages(frame, { from, to: rules.id })
    } catch (error) {
      if (!(error instanceof FrameError)) throw error
      log.error('raft connection closed: unreadable frame', { peer: from, error: error.message })
      this.#drop(connection)
      return
    }
    onMessages(messages)
  }

  #drop(connection: FrameConnection): void {
    this.#connections.delete(connection)
    connection.onFrame = () => {}
    connection.close()
  }
}

function kindOf(messages: readonly WireMessage[]): FrameKind {
  if (messages.some(({ type }) => requestTypes.has(type))) return 'request'
  return messages.every(({ type }) => type === 'peer-response') ? 'final' : 'response'
}
