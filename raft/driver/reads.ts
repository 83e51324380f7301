/**
 * Batches read index requests. All requests that arrive between two driver turns share one context and one
 * heartbeat round. Each callback is called exactly once, asynchronously.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { ReadIndexResult } from '../raft-node.ts'
import type { LogIndex } from '../types.ts'

type Done = (result: ReadIndexResult) => void

interface Batch {
  readonly callers: readonly Done[]
  readonly sinceMs: number
}

export class ReadIndexRequests {
  readonly #clock: Clock
  readonly #timeoutMs: () => number
  #gathering: Done[] = []
  /** Keyed by context, oldest first. */
  readonly #waiting = new Map<number, Batch>()
  #lastContext = 0

  constructor(clock: Clock, timeoutMs: () => number) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
  }

  add(done: Done): void {
    this.#gathering.push(done)
  }

  /** Closes the current batch and returns its context, or undefined if it is empty. */
  take(): number | undefined {
    if (this.#gathering.length === 0) return undefined
    this.#lastContext += 1
    this.#waiting.set(this.#lastContext, { callers: this.#gathering, sinceMs: this.#clock.monotonicMs() })
    this.#gathering = []
    return this.#lastContext
  }

  /** Ignores contexts that have already timed out. */
  confirm(contexts: readonly number[], index: LogIndex): void {
    for (const context of contexts) this.#finish(context, { ok: true, index })
  }

  /** Fails batches that have timed out and returns their contexts. */
  expire(hasLeader: boolean): readonly number[] {
    const nowMs = this.#clock.monotonicMs()
    const expired: number[] = []
    for (const [context, batch] of this.#waiting) {
      if (batch.sinceMs + this.#timeoutMs() > nowMs) break
      this.#finish(context, { ok: false, reason: hasLeader ? 'timeout' : 'no-leader' })
      sometimes('raft: a read index request times out')
      expired.push(context)
    }
    return expired
  }

  close(): void {
    this.take()
    for (const context of [...this.#waiting.keys()]) this.#finish(context, { ok: false, reason: 'closing' })
  }

  #finish(context: number, result: ReadIndexResult): void {
    const batch = this.#waiting.get(context)
    if (!batch) return
    this.#waiting.delete(context)
    this.#clock.setTimer(0, () => {
      for (const done of batch.callers) done(result)
    })
  }
}
