/**
 * Sends an etcd client's calls to one member until it fails, then to the next. Calls that are safe to retry
 * (see `etcd-errors.ts`) are retried with backoff until the caller's deadline.
 */
import type { Clock } from '../../../lib/platform/clock.ts'
import { GrpcError, grpcCodes } from '../../../lib/platform/grpc.ts'
import { backoffMs, backoffs, deadlinesMs } from '../../../lib/platform/timeouts/liveness.ts'
import type { Random } from '../../../lib/platform/random.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { stretchMs } from '../../../lib/platform/timeouts/slowdown.ts'
import { type StoreCallOptions, StoreError } from '../store-client.ts'
import { type EtcdEndpoint, requireLeader } from './etcd-endpoint.ts'
import { classifyError } from './etcd-errors.ts'

export interface EtcdCall {
  readonly path: string
  readonly message: Uint8Array
  readonly kind: 'read' | 'write'
  /** True for a serializable read, which needs no leader. */
  readonly isLocal?: boolean
  /** Describes the request for error messages. */
  readonly attempted: string
}

interface SentWrite {
  /** The latest known term when the write was sent, or 0. */
  term: number
  readonly giveUp: () => void
}

/** A read with no response after this long is retried on another member. */
const readAttemptMs = 2_000
/** How long to wait for a write after a leader change. It may have been lost with the old leader. */
const graceMs = 100
/** Maximum number of pending calls. */
const callsMax = 100_000

export class EtcdCalls {
  /** Called after the endpoint in use has failed. */
  onMove: () => void = () => {}
  readonly #clock: Clock
  readonly #random: Random
  readonly #endpoints: readonly EtcdEndpoint[]
  #current: number
  #inFlight = 0
  /** The highest term reported by any member. */
  #term = 0
  readonly #writes = new Set<SentWrite>()
  readonly #pauses = new Set<() => void>()
  #isClosed = false

  constructor(platform: { clock: Clock; random: Random }, endpoints: readonly EtcdEndpoint[]) {
    this.#clock = platform.clock
    this.#random = platform.random
    this.#endpoints = endpoints
    this.#current = platform.random.int(endpoints.length)
  }

  /** The endpoint currently in use. */
  get endpoint(): EtcdEndpoint {
    return defined(this.#endpoints[this.#current], 'endpoint')
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Switches to the next endpoint after `endpoint` has failed. */
  moveFrom(endpoint: EtcdEndpoint): void {
    if (endpoint !== this.endpoint) return
    this.#current = (this.#current + 1) % this.#endpoints.length
    this.onMove()
  }

  /**
   * Records a member's Raft term. After a term change, earlier writes are abandoned within `graceMs`, because
   * etcd lets a write that was forwarded to a dead leader hang for seconds.
   */
  sawTerm(term: number): void {
    if (term <= this.#term) return
    const isFirst = this.#term === 0
    this.#term = term
    if (isFirst) for (const write of this.#writes) write.term = term
    if (isFirst || this.#writes.size === 0) return
    this.#clock.setTimer(graceMs, () => {
      for (const write of this.#writes) if (write.term < term) write.giveUp()
    })
  }

  /** Returns the jittered backoff before attempt number `tries`. */
  pauseMs(tries: number): number {
    return backoffMs(backoffs.urgent, tries) * (0.5 + this.#random.float() / 2)
  }

  /** @returns the encoded response. @throws StoreError, or the signal's reason */
  async call(call: EtcdCall, options: StoreCallOptions = {}): Promise<Uint8Array> {
    if (this.#isClosed) throw closed()
    options.signal?.throwIfAborted()
    if (this.#inFlight >= callsMax)
      throw new StoreError('too-many-requests', `this client already has ${callsMax} requests in flight`)
    this.#inFlight += 1
    try {
      return await this.#callUntilDone(call, options)
    } finally {
      this.#inFlight -= 1
    }
  }

  async #callUntilDone(
    call: EtcdCall,
    { signal, timeoutMs = stretchMs(deadlinesMs.call, this.#clock.slowdown()) }: StoreCallOptions,
  ): Promise<Uint8Array> {
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs
    let last: StoreError | undefined
    for (let tries = 0; ; tries += 1) {
      if (this.#isClosed) throw closed()
      const leftMs = deadlineMs - this.#clock.monotonicMs()
      if (leftMs <= 0)
        throw last ?? new StoreError('timeout', `${call.attempted}: no response within ${timeoutMs} ms`)
      const endpoint = this.endpoint
      try {
        return await (call.kind === 'read'
          ? this.#send(
              endpoint,
              call,
              Math.min(leftMs, stretchMs(readAttemptMs, this.#clock.slowdown())),
              signal,
            )
          : this.#sendWrite(endpoint, call, leftMs, signal))
      } catch (error) {
        if (!(error instanceof GrpcError)) throw error
        const verdict = classifyError(error, call.kind, `${call.attempted} at ${endpoint.name}`)
        if (verdict.isEndpointFailure) this.moveFrom(endpoint)
        if (this.#isClosed) throw verdict.error.code === 'unknown-outcome' ? verdict.error : closed()
        if (!verdict.mayRetry) throw verdict.error
        last = verdict.error
      }
      const pauseMs = Math.min(this.pauseMs(tries), Math.max(0, deadlineMs - this.#clock.monotonicMs()))
      await this.#pause(pauseMs, signal)
    }
  }

  #send(
    endpoint: EtcdEndpoint,
    call: EtcdCall,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<Uint8Array> {
    const metadata = call.isLocal ? {} : { metadata: requireLeader }
    return endpoint.unary(call.path, call.message, { timeoutMs, signal, ...metadata })
  }

  /** Abandoning a write does not cancel it. A late response is discarded. */
  #sendWrite(
    endpoint: EtcdEndpoint,
    call: EtcdCall,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const message = 'the leader changed'
      const write: SentWrite = {
        term: this.#term,
        giveUp: () => reject(new GrpcError({ code: grpcCodes.cancelled, message, maybeDelivered: true })),
      }
      this.#writes.add(write)
      this.#send(endpoint, call, timeoutMs, signal)
        .finally(() => this.#writes.delete(write))
        .then(resolve, reject)
    })
  }

  /** Ends early when the client is closed. @throws the signal's reason */
  #pause(pauseMs: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const finish = () => {
        timer.cancel()
        this.#pauses.delete(finish)
        signal?.removeEventListener('abort', finish)
        if (signal?.aborted) reject(signal.reason)
        else resolve()
      }
      const timer = this.#clock.setTimer(pauseMs, finish)
      this.#pauses.add(finish)
      signal?.addEventListener('abort', finish, { once: true })
      if (signal?.aborted) finish()
    })
  }

  close(): void {
    this.#isClosed = true
    for (const finish of [...this.#pauses]) finish()
  }
}

function closed(): StoreError {
  return new StoreError('closed', 'the store client is closed')
}
