/**
 * Routes, tracks and retries a native client's requests. A read can be retried on any member. A write that
 * has been sent is retried only if a member confirms that nothing was written. Otherwise its outcome is
 * unknown and the caller must read to find out.
 */
import { asError, assert } from '../../lib/platform/assert.ts'
import type { Clock, Timer } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { RecentMap } from '../../lib/platform/collections/recent-map.ts'
import { stretched, stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { type NativeMessage, parseError, wrapForwarded } from '../native-protocol.ts'
import type { MemberConnection } from './endpoint.ts'
import { StoreError } from './store-client.ts'

export interface CallRequest {
  /** Reads prefer the leader but may go to any member. Writes go to the leader, directly or forwarded. */
  readonly kind: 'read' | 'write'
  /** Describes the request. Called only to build an error message. */
  readonly attempted: () => string
  readonly message: (id: number) => NativeMessage
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
  /** Pins the request to this member. */
  readonly only?: MemberConnection
}

/** A pending request. A class with fixed fields, because one is allocated per request on the hot path. */
class Call {
  readonly request: CallRequest
  readonly id: number
  readonly deadlineMs: number
  readonly resolve: (message: NativeMessage) => void
  readonly reject: (error: Error) => void
  onAbort: (() => void) | undefined = undefined
  /** The endpoint it was sent to; undefined while it waits to be sent. */
  at: MemberConnection | undefined = undefined
  /** The latest known term when it was sent. */
  term = 0
  /** The error from the last attempt. */
  lastError: StoreError | undefined = undefined
  /** The endpoint of the last attempt. A retry prefers a different one. */
  avoid: MemberConnection | undefined = undefined

  constructor(
    request: CallRequest,
    options: { readonly id: number; readonly deadlineMs: number },
    settle: { readonly resolve: (message: NativeMessage) => void; readonly reject: (error: Error) => void },
  ) {
    this.request = request
    this.id = options.id
    this.deadlineMs = options.deadlineMs
    this.resolve = settle.resolve
    this.reject = settle.reject
  }
}

export interface CallRoutes {
  /** The leader's endpoint, if it is known and connected. */
  readonly leader: () => MemberConnection | undefined
  /** An endpoint that can forward writes when this client cannot reach the leader. */
  readonly forwarder: () => MemberConnection | undefined
  /** Any connected endpoint. Returns `avoid` only if there is no other. */
  readonly any: (avoid: MemberConnection | undefined) => MemberConnection | undefined
  readonly term: () => number
}

/** Maximum number of pending requests. */
const callsMax = 100_000
const sweepMs = 50
/** Retry delay after a transient error. */
const retryMs = 10
/** How long to wait for the old leader's response after a leader change. */
const graceMs = 50

export class CallRouter {
  readonly #clock: Clock
  readonly #routes: CallRoutes
  readonly #calls = new RecentMap<Call>()
  readonly #waiting = new Set<Call>()
  #nextId = 1
  #sweep: Timer | undefined
  #sweepDueMs = Number.POSITIVE_INFINITY
  #retry: Timer | undefined
  #isClosed = false

  constructor(clock: Clock, routes: CallRoutes) {
    this.#clock = clock
    this.#routes = routes
  }

  get size(): number {
    return this.#calls.size
  }

  /** Sends a request and resolves with the response. @throws StoreError, or the signal's reason */
  call(request: CallRequest): Promise<NativeMessage> {
    return new Promise((resolve, reject) => {
      if (this.#isClosed) return reject(new StoreError('closed', 'the store client is closed'))
      if (request.signal?.aborted) return reject(request.signal.reason)
      if (this.#calls.size >= callsMax) {
        return reject(
          new StoreError('too-many-requests', `this client already has ${callsMax} requests in flight`),
        )
      }
      const deadlineMs = this.#clock.monotonicMs() + request.timeoutMs
      const call = new Call(request, { id: this.newId(), deadlineMs }, { resolve, reject })
      this.#calls.add(call.id, call)
      if (request.signal) {
        call.onAbort = () => this.#fail(call, request.signal?.reason)
        request.signal.addEventListener('abort', call.onAbort, { once: true })
      }
      this.#sweepAt(deadlineMs)
      this.#dispatch(call)
      return undefined
    })
  }

  #dispatch(call: Call): void {
    const leader = this.#routes.leader()
    const { only, kind, message } = call.request
    const to = only ?? (kind === 'write' ? leader : this.#routeRead(call, leader))
    if (!to?.isUp) {
      const forwarder = kind === 'write' && !only ? this.#routes.forwarder() : undefined
      if (forwarder) this.#send(call, forwarder, wrapForwarded(message(call.id)))
      else this.#wait(call)
      return
    }
    this.#send(call, to, message(call.id))
  }

  #send(call: Call, to: MemberConnection, message: NativeMessage): void {
    if (this.#waiting.size > 0) this.#waiting.delete(call)
    call.at = to
    call.term = this.#routes.term()
    to.send(message)
  }

  #routeRead(call: Call, leader: MemberConnection | undefined): MemberConnection | undefined {
    return leader && leader !== call.avoid ? leader : this.#routes.any(call.avoid)
  }

  /** Retries waiting requests. Call when a leader or a connection becomes available. */
  dispatchWaiting(): void {
    for (const call of [...this.#waiting]) this.#dispatch(call)
  }

  /** Handles a response. Ignores unknown ids, such as those of watches and pings. */
  handleResponse(from: MemberConnection, message: NativeMessage): void {
    const id = message[1]
    const call = typeof id === 'number' ? this.#calls.get(id) : undefined
    if (!call || call.at !== from) return
    if (message[0] === 'error') this.#refused(call, message)
    else if (this.#remove(call)) call.resolve(message)
  }

  #refused(call: Call, message: NativeMessage): void {
    const { code, text, revision } = parseError(message)
    const mayRetry =
      code === 'not-leader' ||
      code === 'no-leader' ||
      (call.request.kind === 'read' &&
        (code === 'timeout' || code === 'closed' || code === 'unknown-outcome'))
    if (!mayRetry) {
      const options = revision === undefined ? {} : { revision }
      this.#fail(call, new StoreError(code, text, options))
      return
    }
    call.lastError = new StoreError('no-leader', `${call.request.attempted()}: ${text}`)
    this.#retryLater(call)
  }

  /** Schedules a retry after a short delay, or when a leader is known. */
  #retryLater(call: Call): void {
    call.avoid = call.at
    call.at = undefined
    this.#wait(call)
    this.#retry ??= this.#clock.setTimer(stretchMs(retryMs, this.#clock.slowdown()), () => {
      this.#retry = undefined
      this.dispatchWaiting()
    })
  }

  /** Retries or fails the requests that were in flight on a lost connection. */
  endpointDown(endpoint: MemberConnection, reason: string): void {
    this.#abandon((call) => call.at === endpoint, reason)
  }

  /** Abandons requests to earlier leaders that get no response within `graceMs`. */
  leaderChanged(term: number): void {
    this.dispatchWaiting()
    stretched(this.#clock).setTimer(graceMs, () => {
      const leader = this.#routes.leader()
      const isStale = (call: Call) =>
        call.at !== undefined && call.at !== leader && call.term < term && !call.request.only
      this.#abandon(isStale, 'the leader changed')
    })
  }

  #abandon(shouldEnd: (call: Call) => boolean, reason: string): void {
    for (const call of this.#calls.values().filter(shouldEnd)) {
      const { kind, only, attempted } = call.request
      if (kind === 'write') {
        this.#fail(call, unknownOutcome(call, reason))
      } else if (only) {
        this.#fail(call, new StoreError('timeout', `${attempted()}: ${reason}`))
      } else {
        call.lastError = new StoreError('no-leader', `${attempted()}: ${reason}`)
        this.#retryLater(call)
      }
    }
  }

  #wait(call: Call): void {
    this.#waiting.add(call)
    this.#sweepAt(0)
  }

  /** Schedules the next check for overdue calls at `wantedMs`, but at least `sweepMs` from now. */
  #sweepAt(wantedMs: number): void {
    if (wantedMs >= this.#sweepDueMs) return
    const nowMs = this.#clock.monotonicMs()
    const dueMs = Math.max(wantedMs, nowMs + stretchMs(sweepMs, this.#clock.slowdown()))
    if (dueMs >= this.#sweepDueMs) return
    this.#sweepDueMs = dueMs
    this.#sweep?.cancel()
    this.#sweep = this.#clock.setTimer(dueMs - nowMs, () => this.#sweepNow())
  }

  #sweepNow(): void {
    this.#sweepDueMs = Number.POSITIVE_INFINITY
    const nowMs = this.#clock.monotonicMs()
    let nextMs = Number.POSITIVE_INFINITY
    for (const call of this.#calls.values()) {
      if (call.deadlineMs <= nowMs) this.#expire(call)
      else nextMs = Math.min(nextMs, call.deadlineMs)
    }
    if (this.#waiting.size > 0 && this.#routes.forwarder()) this.dispatchWaiting()
    this.#sweepAt(this.#waiting.size > 0 ? 0 : nextMs)
  }

  #expire(call: Call): void {
    const { kind, attempted, timeoutMs } = call.request
    const late = `no response within ${timeoutMs} ms`
    sometimes('store client: a sent write times out', kind === 'write' && call.at !== undefined)
    if (kind === 'write' && call.at) {
      this.#fail(call, unknownOutcome(call, late))
    } else if (call.at) {
      this.#fail(call, new StoreError('timeout', `${attempted()}: ${late} from ${call.at.name}`))
    } else {
      this.#fail(
        call,
        call.lastError ??
          new StoreError(
            'no-leader',
            `${attempted()}: no member with a leader was reached within ${timeoutMs} ms`,
          ),
      )
    }
  }

  #remove(call: Call): boolean {
    if (call.onAbort) call.request.signal?.removeEventListener('abort', call.onAbort)
    if (this.#waiting.size > 0) this.#waiting.delete(call)
    return this.#calls.delete(call.id)
  }

  #fail(call: Call, error: unknown): void {
    if (!this.#remove(call)) return
    call.reject(asError(error))
  }

  close(): void {
    this.#isClosed = true
    this.#sweep?.cancel()
    this.#retry?.cancel()
    for (const call of this.#calls.values()) {
      const isSentWrite = call.request.kind === 'write' && call.at !== undefined
      this.#fail(
        call,
        isSentWrite
          ? unknownOutcome(call, 'the client was closed')
          : new StoreError('closed', 'the store client is closed'),
      )
    }
    assert(this.#calls.size === 0 && this.#waiting.size === 0, 'calls are left after close')
  }

  /** Returns an id for a watch that does not collide with request ids. */
  newId(): number {
    this.#nextId += 1
    return this.#nextId - 1
  }
}

function unknownOutcome({ request }: Call, reason: string): StoreError {
  return new StoreError(
    'unknown-outcome',
    `${request.attempted()}: ${reason}; it may or may not have been written: read before writing again`,
  )
}
