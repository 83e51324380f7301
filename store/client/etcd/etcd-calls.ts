/**
 * Calls of one client: given to one member as long as it answers, then to the next. What may be sent again is
 * (`etcd-errors`), with growing pauses, until the caller's deadline.
 */
import type { Clock } from '../../../platform/clock.ts'
import { GrpcError, grpcCodes } from '../../../platform/grpc.ts'
import type { Random } from '../../../platform/random.ts'
import { defined } from '../../../platform/assert.ts'
import { type CallOptions, StoreError } from '../store-client.ts'
import { type EtcdEndpoint, requireLeader } from './etcd-endpoint.ts'
import { judge } from './etcd-errors.ts'

export interface EtcdCall {
  readonly path: string
  readonly message: Uint8Array
  readonly kind: 'read' | 'write'
  /** Needs no leader: a serializable read. */
  readonly isLocal?: boolean
  /** What is asked, in words. */
  readonly attempted: string
}

interface SentWrite {
  /** The term when it was sent; 0: none was known yet. */
  term: number
  readonly giveUp: () => void
}

const defaultTimeoutMs = 5_000
/** A read that one member has not answered in this time is asked of another. */
const readAttemptMs = 2_000
const pauseMsMin = 5
const pauseMsMax = 250
/** What a write is given, once there is a new leader, to be answered: the old one may have taken it along. */
const graceMs = 100
/** Calls under way at most. */
const callsMax = 100_000

export class EtcdCalls {
  readonly #clock: Clock
  readonly #random: Random
  readonly #endpoints: readonly EtcdEndpoint[]
  #current: number
  #inFlight = 0
  /** The highest that any member has told. */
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

  /** The member that is asked now. */
  get endpoint(): EtcdEndpoint {
    return defined(this.#endpoints[this.#current], 'endpoint')
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** `endpoint` did not do well: the next one is asked from now on. */
  moveFrom(endpoint: EtcdEndpoint): void {
    if (endpoint === this.endpoint) this.#current = (this.#current + 1) % this.#endpoints.length
  }

  /**
   * A member tells its raft term. A new one means a new leader: writes that went to a member before it are
   * given up soon, since etcd lets what was passed to a dead leader hang for seconds.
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

  /** A pause before try number `tries`, with jitter. */
  pauseMs(tries: number): number {
    return Math.min(pauseMsMax, pauseMsMin * 2 ** tries) * (0.5 + this.#random.float() / 2)
  }

  /** @returns the answer's message. @throws StoreError; the signal's reason */
  async call(call: EtcdCall, options: CallOptions = {}): Promise<Uint8Array> {
    if (this.#isClosed) throw closed()
    options.signal?.throwIfAborted()
    if (this.#inFlight >= callsMax)
      throw new StoreError('too-many-requests', `${callsMax} requests are under way in this client`)
    this.#inFlight += 1
    try {
      return await this.#callUntilDone(call, options)
    } finally {
      this.#inFlight -= 1
    }
  }

  async #callUntilDone(
    call: EtcdCall,
    { signal, timeoutMs = defaultTimeoutMs }: CallOptions,
  ): Promise<Uint8Array> {
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs
    let last: StoreError | undefined
    for (let tries = 0; ; tries += 1) {
      if (this.#isClosed) throw closed()
      const leftMs = deadlineMs - this.#clock.monotonicMs()
      if (leftMs <= 0)
        throw last ?? new StoreError('timeout', `${call.attempted}: no answer within ${timeoutMs} ms`)
      const endpoint = this.endpoint
      try {
        return await (call.kind === 'read'
          ? this.#send(endpoint, call, Math.min(leftMs, readAttemptMs), signal)
          : this.#sendWrite(endpoint, call, leftMs, signal))
      } catch (error) {
        if (!(error instanceof GrpcError)) throw error
        const verdict = judge(error, call.kind, `${call.attempted} at ${endpoint.name}`)
        if (verdict.isEndpointsFault) this.moveFrom(endpoint)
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

  /** The write itself goes on after it was given up: its answer, if one comes, is nobody's any more. */
  #sendWrite(
    endpoint: EtcdEndpoint,
    call: EtcdCall,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const message = 'another member leads now'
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
