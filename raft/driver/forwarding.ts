/**
 * Forwards commands proposed on a follower to the leader.
 *
 *   follower   queue ─ forward ──────────▶ leader: append
 *              index known ◀── forwarded ── (index, term), or the reason for rejection
 *
 * A command is retried only if it was certainly not appended: the leader rejected it, or the frame was never
 * sent. If no response arrives, the outcome is unknown and the caller gets `timeout`. Commands wait in a
 * bounded queue while there is no leader or leadership is being transferred.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { Forward, Forwarded } from '../message.ts'
import type { ForwardResult, ProposeResult } from '../raft-node.ts'
import type { MemberId, Term } from '../types.ts'

/** Maximum number of pending commands. Further commands are rejected as `busy`. */
const commandsMax = tunable('forwarded commands', 10_000, [2])
const commandBytesMax = 64 * 1024 * 1024
/** Retry delay after a rejection during a leadership transfer. A leader change ends the delay early. */
const refusedMs = 10

/** Where to send commands. `wait` means that no member can accept them yet. */
export type ForwardRoute =
  | { readonly to: 'self' }
  | { readonly to: 'leader'; readonly id: MemberId; readonly term: Term }
  | { readonly to: 'wait' }

export interface ForwardingOptions {
  readonly self: MemberId
  readonly clock: Clock
  /** The current timeout. It applies to pending commands too, so a past slowdown does not prolong them. */
  readonly timeoutMs: () => number
  /** Must be far from the ids used before a restart, so that a stale response matches no request. */
  readonly firstRequestId: number
  readonly route: () => ForwardRoute
  /** Appends locally when this member is the leader. */
  readonly propose: (data: Uint8Array) => ProposeResult
}

interface Waiting {
  readonly data: Uint8Array
  readonly sinceMs: number
  readonly done: (result: ForwardResult) => void
}

interface Sent extends Waiting {
  readonly to: MemberId
}

export class Forwarding {
  readonly #options: ForwardingOptions
  #queue: Waiting[] = []
  readonly #sent = new Map<number, Sent>()
  #lastRequestId: number
  #bytes = 0
  #refusedUntilMs = 0

  constructor(options: ForwardingOptions) {
    this.#options = options
    this.#lastRequestId = options.firstRequestId
  }

  get hasQueued(): boolean {
    return this.#queue.length > 0
  }

  /** Queues a command. `done` is called once, possibly synchronously. */
  add(data: Uint8Array, done: (result: ForwardResult) => void): void {
    const isFull =
      this.#queue.length + this.#sent.size >= commandsMax() || this.#bytes + data.length > commandBytesMax
    if (isFull) {
      sometimes('raft: the forwarding queue is full')
      done({ accepted: false, reason: 'busy', leaderId: undefined })
      return
    }
    this.#bytes += data.length
    this.#queue.push({ data, sinceMs: this.#options.clock.monotonicMs(), done })
  }

  /** Returns the messages to send. On the leader, proposes the queued commands locally instead. */
  flush(): readonly Forward[] {
    if (this.#queue.length === 0 || this.#options.clock.monotonicMs() < this.#refusedUntilMs) return []
    const route = this.#options.route()
    if (route.to === 'wait') return []
    const queue = this.#queue
    this.#queue = []
    if (route.to === 'leader') return queue.map((waiting) => this.#forward(waiting, route))
    for (const waiting of queue) this.#proposeHere(waiting)
    return []
  }

  #forward(waiting: Waiting, { id, term }: { readonly id: MemberId; readonly term: Term }): Forward {
    this.#lastRequestId += 1
    const requestId = this.#lastRequestId
    this.#sent.set(requestId, { ...waiting, to: id })
    return { type: 'forward', from: this.#options.self, to: id, term, requestId, data: waiting.data }
  }

  #proposeHere(waiting: Waiting): void {
    const result = this.#options.propose(waiting.data)
    if (!result.accepted && isRetryable(result.reason)) this.#queue.push(waiting)
    else this.#finish(waiting, result)
  }

  /** Requeues a command whose frame was never sent. */
  notSent(requestId: number): void {
    const sent = this.#sent.get(requestId)
    if (!sent || !this.#sent.delete(requestId)) return
    this.#queue.push(sent)
  }

  /** Handles the leader's response. Ignores it if the request is no longer pending. */
  handleResponse({ requestId, result }: Forwarded): void {
    const sent = this.#sent.get(requestId)
    if (!sent || !this.#sent.delete(requestId)) return
    if (!result.accepted && isRetryable(result.reason)) {
      this.#queue.push(sent)
      sometimes('raft: a forwarded command is rejected and retried')
      this.#refusedUntilMs = this.#options.clock.monotonicMs() + refusedMs
    } else {
      this.#finish(sent, result)
    }
  }

  /** Handles a leader change. The old leader may have appended commands without responding. */
  leaderChanged(leaderId: MemberId | undefined): void {
    this.#refusedUntilMs = 0
    if (leaderId === undefined) return
    this.#failSent((sent) => sent.to !== leaderId)
  }

  /** Fails commands that have timed out. */
  expire(): void {
    const cutoffMs = this.#options.clock.monotonicMs() - this.#options.timeoutMs()
    const isLate = ({ sinceMs }: Waiting): boolean => sinceMs <= cutoffMs
    this.#failSent(isLate)
    if (!this.#queue.some(isLate)) return
    const late = this.#queue.filter(isLate)
    this.#queue = this.#queue.filter((waiting) => !isLate(waiting))
    for (const waiting of late)
      this.#finish(waiting, { accepted: false, reason: 'not-leader', leaderId: undefined })
  }

  close(): void {
    const queue = this.#queue
    this.#queue = []
    for (const waiting of queue)
      this.#finish(waiting, { accepted: false, reason: 'closing', leaderId: undefined })
    this.#failSent(() => true)
  }

  #failSent(shouldFail: (sent: Sent) => boolean): void {
    for (const [requestId, sent] of [...this.#sent]) {
      if (!shouldFail(sent)) continue
      this.#sent.delete(requestId)
      sometimes('raft: a forwarded command has an unknown outcome')
      this.#finish(sent, { accepted: false, reason: 'timeout', leaderId: undefined })
    }
  }

  #finish(waiting: Waiting, result: ForwardResult): void {
    this.#bytes -= waiting.data.length
    waiting.done(result)
  }
}

/** Whether the rejection is temporary. Nothing was appended, so a retry is safe. */
function isRetryable(reason: string): boolean {
  return reason === 'not-leader' || reason === 'transferring' || reason === 'closing'
}
