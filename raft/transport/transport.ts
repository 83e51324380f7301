/**
 * Everything between this member and its peers: one listener, one outgoing link per peer (as many as the
 * membership of the moment has), and incoming connections by channel. Between two members each direction has
 * a connection of its own for messages, and snapshots have theirs, so that a heartbeat never waits behind a
 * snapshot's bytes.
 */
import type { Timer } from '../../platform/clock.ts'
import type { FrameConnection, Listener } from '../../platform/network.ts'
import { TaskGroup } from '../../platform/tasks.ts'
import type { WireMessage } from '../message.ts'
import type { RaftMember } from '../raft-node.ts'
import type { MemberId } from '../types.ts'
import { areSameFrame } from './append-frame.ts'
import { decodeMessages, encodeMessages, FrameError } from './codec.ts'
import { frameBytesMax } from './frames.ts'
import type { Hello } from './handshake.ts'
import { decodeHello, encodeHello, encodeRefusal, HandshakeRefused, whyRefuse } from './handshake.ts'
import { answerIntroduction, isIntroduction } from './introduction.ts'
import type { LinkOptions, LinkPeer } from './peer-link.ts'
import { dialPeer, PeerLink } from './peer-link.ts'

/** An incoming connection that has not said hello by then is closed. */
const helloTimeoutMs = 2000
/** Diallers that this member has not heard of by the log yet, and answers nevertheless, at most. */
const strangersMax = 8

export interface TransportOptions extends Omit<LinkOptions, 'peer' | 'onLost'> {
  readonly listenPeer: RaftMember['peerAddress']
  /** A connection on which no question was answered for so long is dialled anew. */
  readonly silenceMs: number
  /** How long links to members that are none any more stay: they are to hear the last of it. */
  readonly lingerMs: number
  /** What is told to somebody who would join and asks who the members are. */
  readonly introduction: () => Uint8Array
  /** Called with all messages of one frame. */
  readonly onMessages: (messages: readonly WireMessage[]) => void
  /** A peer has opened a snapshot connection; set its handlers now. */
  readonly onSnapshotConnection: (from: MemberId, connection: FrameConnection) => void
  /** Messages to the peer may have been lost. */
  readonly onLost: (id: MemberId) => void
}

export class Transport {
  readonly #options: TransportOptions
  readonly #links = new Map<MemberId, { readonly link: PeerLink; readonly end: AbortController }>()
  /** Peers that dialled before the log has told of them. */
  readonly #strangers = new Set<MemberId>()
  #leaving = new Map<MemberId, Timer>()
  readonly #incoming = new Map<MemberId, FrameConnection>()
  readonly #connections = new Set<FrameConnection>()
  /** Why a peer was last refused. */
  readonly #refusals = new Map<MemberId, string>()
  readonly #tasks: TaskGroup
  #listener: Listener | undefined
  /** The appends sent last, and their frame. */
  #lastAppends: { readonly messages: readonly WireMessage[]; readonly frame: Uint8Array } | undefined
  #isStarted = false

  constructor(options: TransportOptions) {
    this.#options = options
    this.#tasks = new TaskGroup((error, name) =>
      options.log.error('raft transport task failed', { name, error }),
    )
  }

  /** @throws NetworkError when the address cannot be listened on */
  async start(): Promise<void> {
    const { network, tls, listenPeer } = this.#options
    // Alone there is nobody to talk to, but the address still belongs to this member.
    this.#listener = await network.listenFrames({
      address: listenPeer,
      tls,
      frameBytesMax,
      onConnection: (connection) => this.#accept(connection),
    })
    this.#isStarted = true
    for (const id of this.#links.keys()) this.#startLink(id)
  }

  /** The peers are these from now on, this member aside. */
  update(peers: readonly RaftMember[]): void {
    const { rules, clock, lingerMs } = this.#options
    const wanted = new Set(peers.map(({ id }) => id))
    for (const { id, name, peerAddress: address, otherAddresses: others = [] } of peers) {
      if (id === rules.id) continue
      this.#strangers.delete(id)
      this.#leaving.get(id)?.cancel()
      this.#leaving.delete(id)
      this.#link({ id, name, address, others })
    }
    for (const id of this.#links.keys()) {
      if (rules.isRemoved(id)) this.#strangers.delete(id)
      if (wanted.has(id) || this.#strangers.has(id) || this.#leaving.has(id)) continue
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
    const link = new PeerLink({ ...this.#options, peer })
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
    this.#strangers.delete(id)
    this.#links.get(id)?.end.abort(new Error('no member any more'))
    this.#links.delete(id)
    const incoming = this.#incoming.get(id)
    this.#incoming.delete(id)
    if (incoming) this.#drop(incoming)
  }

  /** Sends messages that are all for `to`, as one frame; false when it was dropped. */
  send(to: MemberId, messages: readonly WireMessage[]): boolean {
    const isSent = this.#links.get(to)?.link.send(this.#encode(messages)) ?? false
    if (!isSent) this.#options.onLost(to)
    return isSent
  }

  /** Peers that are equally far are sent the same bytes. */
  #encode(messages: readonly WireMessage[]): Uint8Array {
    const last = this.#lastAppends
    if (last && areSameFrame(last.messages, messages)) return last.frame
    const frame = encodeMessages(messages)
    if (messages[0]?.type === 'append') this.#lastAppends = { messages, frame }
    return frame
  }

  isConnected(id: MemberId): boolean {
    return this.#links.get(id)?.link.isConnected ?? false
  }

  /** For how long each peer that is connected has been. */
  connectedMs(): ReadonlyMap<MemberId, number> {
    const since = new Map<MemberId, number>()
    for (const [id, { link }] of this.#links) {
      const ms = link.connectedMs
      if (ms !== undefined) since.set(id, ms)
    }
    return since
  }

  /** To be called now and then. */
  tick(): void {
    for (const { link } of this.#links.values()) link.dropIfSilent(this.#options.silenceMs)
  }

  /** Opens a connection for a snapshot. @throws like `dialPeer` */
  dialSnapshot(to: MemberId, signal: AbortSignal): Promise<FrameConnection> {
    const peer = this.#links.get(to)?.link.peer
    if (!peer) return Promise.reject(new HandshakeRefused(`member ${to} has no known address`))
    return dialPeer({ ...this.#options, peer }, { channel: 'snapshot', signal })
  }

  /** Idempotent. */
  async close(): Promise<void> {
    const tasks = this.#tasks.close()
    for (const timer of this.#leaving.values()) timer.cancel()
    this.#leaving.clear()
    for (const connection of this.#connections) connection.close()
    this.#connections.clear()
    await this.#listener?.close()
    await tasks
  }

  #accept(connection: FrameConnection): void {
    this.#connections.add(connection)
    const timer = this.#options.clock.setTimer(helloTimeoutMs, () => this.#drop(connection))
    connection.onClose = () => {
      timer.cancel()
      this.#connections.delete(connection)
    }
    connection.onFrame = (frame) => {
      timer.cancel()
      this.#welcome(connection, frame)
    }
  }

  #welcome(connection: FrameConnection, frame: Uint8Array): void {
    const { rules, introduction } = this.#options
    if (isIntroduction(frame)) {
      connection.send(answerIntroduction(introduction()))
      connection.onFrame = () => {}
      return
    }
    const hello = this.#readHello(connection, frame)
    if (!hello) return
    const refusal = whyRefuse(rules, hello)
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
    this.#meet(hello)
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
   * A member that was added a moment ago may speak before this one has applied that: to answer it, its vote
   * requests above all, it must be dialled back (dissertation 4.1: servers bear with those they do not know).
   */
  #meet({ from: id, address }: Hello): void {
    if (this.#links.has(id) || !address || this.#strangers.size >= strangersMax) return
    this.#strangers.add(id)
    this.#link({ id, name: id, address })
  }

  /** A refused peer dials ten times a second; one line says it. */
  #noteRefusal(peer: MemberId, reason: string): void {
    if (this.#refusals.get(peer) === reason) return
    this.#refusals.set(peer, reason)
    this.#options.log.error('raft peer refused', { peer, reason })
  }

  #readHello(connection: FrameConnection, frame: Uint8Array): Hello | undefined {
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
    this.#links.get(from)?.link.heard()
    let messages: readonly WireMessage[]
    try {
      messages = decodeMessages(frame, { from, to: rules.id })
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
