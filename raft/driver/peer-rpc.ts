/**
 * Driver-to-driver RPCs that bypass the core: forwarded commands and peer requests. Outgoing messages are
 * queued here and sent in the driver's next turn.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import type { Random } from '../../lib/platform/random.ts'
import type { DriverMessage, Forward, PeerRequest, WireMessage } from '../message.ts'
import type { ForwardResult, ProposeResult } from '../raft-node.ts'
import type { LogIndex, MemberId, Term } from '../types.ts'
import { Forwarding, type ForwardRoute } from './forwarding.ts'
import { PendingRequests } from './pending-requests.ts'

/** Retry interval and attempt limit for a response that could not be sent. */
const responseRetryMs = 100
const responseAttemptsMax = 20

export interface PeerRpcOptions {
  readonly self: MemberId
  readonly clock: Clock
  readonly random: Random
  readonly forwardTimeoutMs: () => number
  readonly term: () => Term
  readonly route: () => ForwardRoute
  readonly propose: (data: Uint8Array) => ProposeResult
  /** Called when a command forwarded by `id` is appended at `index`. */
  readonly onAppendedFor: (id: MemberId, index: LogIndex) => void
  /** Handles a peer request. Must respond exactly once, and may do so asynchronously. */
  readonly onPeerRequest: (from: MemberId, data: Uint8Array, respond: (data: Uint8Array) => void) => void
  /** Called when there are messages to flush. */
  readonly onDirty: () => void
}

export class PeerRpc {
  readonly #options: PeerRpcOptions
  readonly #forwarding: Forwarding
  readonly #requests: PendingRequests
  #outgoing: WireMessage[] = []
  /** Failed send attempts per response. */
  readonly #tries = new WeakMap<WireMessage, number>()
  #isClosed = false

  constructor(options: PeerRpcOptions) {
    const { self, clock, random, forwardTimeoutMs, route, propose } = options
    this.#options = options
    const firstRequestId = random.int(0x1_0000_0000) * 0x10_0000
    this.#forwarding = new Forwarding({
      self,
      clock,
      timeoutMs: forwardTimeoutMs,
      firstRequestId,
      route,
      propose,
    })
    this.#requests = new PendingRequests({ self, clock, firstRequestId })
  }

  /** Whether `flush` has something to do. */
  get isDirty(): boolean {
    return this.#outgoing.length > 0 || this.#forwarding.hasQueued
  }

  forward(data: Uint8Array, done: (result: ForwardResult) => void): void {
    this.#forwarding.add(data, done)
    this.#options.onDirty()
  }

  /** Calls `done` asynchronously with the response, or with `undefined` on timeout. */
  requestPeer(
    request: { readonly to: MemberId; readonly data: Uint8Array; readonly timeoutMs: number },
    done: (response: Uint8Array | undefined) => void,
  ): void {
    const { clock, term } = this.#options
    const later = (response: Uint8Array | undefined) => {
      clock.setTimer(0, () => done(response))
    }
    const message = this.#requests.requestPeer({ ...request, term: term() }, later)
    if (!message) return
    this.#outgoing.push(message)
    this.#options.onDirty()
  }

  receive(message: DriverMessage): void {
    switch (message.type) {
      case 'forward':
        this.#handleForward(message)
        return
      case 'forwarded':
        this.#forwarding.handleResponse(message)
        return
      case 'peer-request':
        this.#handleRequest(message)
        return
      case 'peer-response':
        this.#requests.handleResponse(message)
        return
    }
  }

  /**
   * Appends a forwarded command. The response is sent before the entry, so the follower learns the index
   * before it applies the entry. Only a retried response may arrive after the entry.
   */
  #handleForward({ from: to, requestId, data }: Forward): void {
    const { self, term, propose, onAppendedFor } = this.#options
    const result = propose(data)
    if (result.accepted) onAppendedFor(to, result.index)
    this.#outgoing.push({ type: 'forwarded', from: self, to, term: term(), requestId, result })
  }

  #handleRequest({ from: to, requestId, data }: PeerRequest): void {
    const { self, term, onPeerRequest, onDirty } = this.#options
    onPeerRequest(to, data, (response) => {
      this.#outgoing.push({ type: 'peer-response', from: self, to, term: term(), requestId, data: response })
      onDirty()
    })
  }

  /** Returns the messages to send now. */
  flush(): readonly WireMessage[] {
    const outgoing = this.#outgoing
    this.#outgoing = []
    return [...outgoing, ...this.#forwarding.flush()]
  }

  /** Reports that the transport dropped this message without sending it. */
  notSent(message: WireMessage): void {
    if (message.type === 'forward') this.#forwarding.notSent(message.requestId)
    if (message.type === 'peer-request') this.#requests.notSent(message.requestId)
    if (message.type === 'forwarded' || message.type === 'peer-response') this.#retryResponse(message)
  }

  /**
   * Retries a response. The link may be down only briefly, for example because the request changed the
   * requester's own address.
   */
  #retryResponse(message: WireMessage): void {
    const tries = (this.#tries.get(message) ?? 0) + 1
    if (tries > responseAttemptsMax || this.#isClosed) return
    this.#tries.set(message, tries)
    this.#options.clock.setTimer(responseRetryMs, () => {
      if (this.#isClosed) return
      this.#outgoing.push(message)
      this.#options.onDirty()
    })
  }

  leaderChanged(leaderId: MemberId | undefined): void {
    this.#forwarding.leaderChanged(leaderId)
  }

  /** Fails requests that have timed out. */
  expire(): void {
    this.#forwarding.expire()
    this.#requests.expire()
  }

  close(): void {
    this.#isClosed = true
    this.#forwarding.close()
    this.#requests.close()
  }
}

const driverMessageTypes: ReadonlySet<string> = new Set([
  'forward',
  'forwarded',
  'peer-request',
  'peer-response',
])

export function isDriverMessage(message: WireMessage): message is DriverMessage {
  return driverMessageTypes.has(message.type)
}
