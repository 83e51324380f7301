/**
 * Tracks requests between members that do not go through the log, such as a follower forwarding a leader-only
 * operation or a leader collecting hashes. Payloads are opaque to Raft. On timeout the response is
 * `undefined`, and the request may or may not have arrived.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import type { PeerResponse, PeerRequest } from '../message.ts'
import type { MemberId, Term } from '../types.ts'

/** Maximum number of pending requests. Further requests fail immediately with `undefined`. */
const requestsMax = 1000

type Done = (response: Uint8Array | undefined) => void

export interface PendingRequestsOptions {
  readonly self: MemberId
  readonly clock: Clock
  readonly firstRequestId: number
}

export class PendingRequests {
  readonly #options: PendingRequestsOptions
  readonly #open = new Map<
    number,
    { readonly to: MemberId; readonly deadlineMs: number; readonly done: Done }
  >()
  #lastRequestId: number

  constructor(options: PendingRequestsOptions) {
    this.#options = options
    this.#lastRequestId = options.firstRequestId
  }

  /** Returns the message to send. If too many requests are pending, calls `done` and returns undefined. */
  requestPeer(
    request: {
      readonly to: MemberId
      readonly term: Term
      readonly data: Uint8Array
      readonly timeoutMs: number
    },
    done: Done,
  ): PeerRequest | undefined {
    const { to, term, data, timeoutMs } = request
    if (this.#open.size >= requestsMax) {
      done(undefined)
      return undefined
    }
    this.#lastRequestId += 1
    const requestId = this.#lastRequestId
    this.#open.set(requestId, { to, deadlineMs: this.#options.clock.monotonicMs() + timeoutMs, done })
    return { type: 'peer-request', from: this.#options.self, to, term, requestId, data }
  }

  /** Handles a response. Ignores it if the request is no longer pending. */
  handleResponse({ from, requestId, data }: PeerResponse): void {
    const request = this.#open.get(requestId)
    if (request?.to === from) this.#finish(requestId, data)
  }

  /** Fails a request whose frame was never sent. */
  notSent(requestId: number): void {
    this.#finish(requestId, undefined)
  }

  expire(): void {
    const nowMs = this.#options.clock.monotonicMs()
    for (const [requestId, { deadlineMs }] of [...this.#open])
      if (deadlineMs <= nowMs) this.#finish(requestId, undefined)
  }

  close(): void {
    for (const requestId of [...this.#open.keys()]) this.#finish(requestId, undefined)
  }

  #finish(requestId: number, response: Uint8Array | undefined): void {
    const request = this.#open.get(requestId)
    this.#open.delete(requestId)
    request?.done(response)
  }
}
