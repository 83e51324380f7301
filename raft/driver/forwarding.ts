/**
 * Commands proposed on a member that does not lead, on their way to the one that does.
 *
 *   follower   queue ─ forward ──────────▶ leader: append
 *              index known ◀── forwarded ── (index, term), or why nothing was appended
 *
 * A command leaves once. Only when the leader says that it has appended nothing, or when the frame could not
 * even be sent, does it go again; an answer that never comes leaves it unknown whether it was appended, and
 * the caller hears `timeout`. While no leader is known, or one hands over, commands wait here, within bounds.
 */
import type { Clock } from '../../platform/clock.ts'
import type { Forward, Forwarded } from '../message.ts'
import type { ForwardResult, ProposeResult } from '../raft-node.ts'
import type { MemberId, Term } from '../types.ts'

/** Commands under way at most; further ones are refused as `busy`. */
const commandsMax = 10_000
const commandBytesMax = 64 * 1024 * 1024
/**
 * A leader that hands over takes no command; it is asked again after so long, unless another one leads
 * before.
 */
const refusedMs = 10

/** Where commands go now. `wait`: nobody can take them yet. */
export type ForwardRoute =
  | { readonly to: 'self' }
  | { readonly to: 'leader'; readonly id: MemberId; readonly term: Term }
  | { readonly to: 'wait' }

export interface ForwardingOptions {
  readonly self: MemberId
  readonly clock: Clock
  readonly timeoutMs: number
  /** Begins far from other lives' ids, so that an answer to a former life fits none. */
  readonly firstRequestId: number
  readonly route: () => ForwardRoute
  /** Appends here, when this member leads. */
  readonly propose: (data: Uint8Array) => ProposeResult
}

interface Waiting {
  readonly data: Uint8Array
  readonly deadlineMs: number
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

  /** Takes a command; `done` is called once, perhaps within this call. */
  add(data: Uint8Array, done: (result: ForwardResult) => void): void {
    const isFull =
      this.#queue.length + this.#sent.size >= commandsMax || this.#bytes + data.length > commandBytesMax
    if (isFull) {
      done({ accepted: false, reason: 'busy', leaderId: undefined })
      return
    }
    this.#bytes += data.length
    const deadlineMs = this.#options.clock.monotonicMs() + this.#options.timeoutMs
    this.#queue.push({ data, deadlineMs, done })
  }

  /** The messages that may leave now; commands that need none are proposed here. */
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
    if (!result.accepted && isPassing(result.reason)) this.#queue.push(waiting)
    else this.#finish(waiting, result)
  }

  /** The frame with this command was never sent: it may go again. */
  notSent(requestId: number): void {
    const sent = this.#sent.get(requestId)
    if (!sent || !this.#sent.delete(requestId)) return
    this.#queue.push(sent)
  }

  /** The leader's answer; one to a question no longer open is ignored. */
  answered({ requestId, result }: Forwarded): void {
    const sent = this.#sent.get(requestId)
    if (!sent || !this.#sent.delete(requestId)) return
    if (!result.accepted && isPassing(result.reason)) {
      this.#queue.push(sent)
      this.#refusedUntilMs = this.#options.clock.monotonicMs() + refusedMs
    } else this.#finish(sent, result)
  }

  /** Another leader, or none: who was asked before may have appended what it has not answered for. */
  leaderChanged(leaderId: MemberId | undefined): void {
    this.#refusedUntilMs = 0
    if (leaderId === undefined) return
    this.#end((sent) => sent.to !== leaderId)
  }

  /** Ends what has waited too long. */
  expire(): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.#end((sent) => sent.deadlineMs <= nowMs)
    if (!this.#queue.some(({ deadlineMs }) => deadlineMs <= nowMs)) return
    const late = this.#queue.filter(({ deadlineMs }) => deadlineMs <= nowMs)
    this.#queue = this.#queue.filter(({ deadlineMs }) => deadlineMs > nowMs)
    for (const waiting of late)
      this.#finish(waiting, { accepted: false, reason: 'not-leader', leaderId: undefined })
  }

  close(): void {
    const queue = this.#queue
    this.#queue = []
    for (const waiting of queue)
      this.#finish(waiting, { accepted: false, reason: 'closing', leaderId: undefined })
    this.#end(() => true)
  }

  #end(isOver: (sent: Sent) => boolean): void {
    for (const [requestId, sent] of [...this.#sent]) {
      if (!isOver(sent)) continue
      this.#sent.delete(requestId)
      this.#finish(sent, { accepted: false, reason: 'timeout', leaderId: undefined })
    }
  }

  #finish(waiting: Waiting, result: ForwardResult): void {
    this.#bytes -= waiting.data.length
    waiting.done(result)
  }
}

/** Nothing was appended, and soon another member, or this one again, takes the command. */
function isPassing(reason: string): boolean {
  return reason === 'not-leader' || reason === 'transferring' || reason === 'closing'
}
