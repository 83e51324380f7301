/** A client that starts a write every 20 ms without waiting for earlier ones, and records their outcomes. */
import { messageOf } from '../../platform/assert.ts'
import { type Clock, sleep } from '../../platform/clock.ts'
import { stretchMs } from '../../platform/timeouts/slowdown.ts'
import { TaskGroup } from '../../platform/async/tasks.ts'
import { hasResumed, type WriteRecord } from './write-record.ts'

export const writeEveryMs = 20
/** How long one write may take before it counts as failed. */
export const writeTimeoutMs = 15_000
const backoffMsMax = 500
/** Writes are steady after this many acknowledgements in a row. */
const requiredWrites = 15
/** If only some writes are acknowledged, the wait for steady writes ends after this many timeouts. */
const timeoutsMax = 5
const pollMs = 10
/** The probe keeps the records of this many writes, and discards older ones. */
const recordsMax = 10_000

/** Keeps the probe from overloading the server whose recovery it measures. */
export interface ProbeLimits {
  readonly inFlightMax: number
  /**
   * After this many writes without any acknowledgement, the interval between writes doubles with each further
   * write.
   */
  readonly backoffAfter: number
}

export class WriteProbe {
  readonly #clock: Clock
  readonly #write: (sequence: number, signal: AbortSignal) => Promise<unknown>
  readonly #tasks = new TaskGroup(() => {})
  /** The records by their sequence number, oldest first. */
  readonly #records = new Map<number, WriteRecord>()
  readonly #limits: ProbeLimits
  #last = { sequence: 0, sentMs: 0 }
  #inFlight = 0
  #sentSinceAck = 0
  #isWriting = false

  /** `write` resolves when the write is acknowledged. */
  constructor(
    clock: Clock,
    limits: ProbeLimits,
    write: (sequence: number, signal: AbortSignal) => Promise<unknown>,
  ) {
    this.#clock = clock
    this.#limits = limits
    this.#write = write
  }

  records(): readonly WriteRecord[] {
    return [...this.#records.values()]
  }

  start(): void {
    this.#isWriting = true
    this.#tasks.run('writer', async (signal) => {
      let nextMs = this.#clock.monotonicMs()
      while (this.#isWriting && !signal.aborted) {
        this.#tasks.run('write', async (inner) => {
          await this.writeOnce(inner)
        })
        nextMs = Math.max(nextMs + writeEveryMs, this.#clock.monotonicMs())
        await sleep(this.#clock, Math.max(0, nextMs - this.#clock.monotonicMs()), signal)
      }
    })
  }

  /** Stops writing and waits up to `timeoutMs`. Writes still in flight then count as unacknowledged. */
  async finish(timeoutMs: number): Promise<void> {
    this.#isWriting = false
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs
    while (this.#inFlight > 0 && this.#clock.monotonicMs() < deadlineMs) await sleep(this.#clock, 5)
    await this.#tasks.close()
  }

  #mayWrite(): boolean {
    if (this.#inFlight >= this.#limits.inFlightMax) return false
    const excess = Math.min(this.#sentSinceAck, this.#inFlight) - this.#limits.backoffAfter
    const sinceLastMs = this.#clock.monotonicMs() - this.#last.sentMs
    return excess <= 0 || sinceLastMs >= Math.min(backoffMsMax, writeEveryMs * 2 ** excess)
  }

  /** Makes one write, unless `ProbeLimits` forbid it. */
  async writeOnce(signal: AbortSignal): Promise<WriteRecord | undefined> {
    if (!this.#mayWrite()) return undefined
    this.#last = { sequence: this.#last.sequence + 1, sentMs: this.#clock.monotonicMs() }
    const sent = { ...this.#last, ackedMs: undefined, error: undefined }
    this.#records.set(sent.sequence, sent).delete(sent.sequence - recordsMax)
    this.#inFlight += 1
    this.#sentSinceAck += 1
    const record = await this.#write(sent.sequence, signal).then(
      () => ({ ...sent, ackedMs: this.#clock.monotonicMs() }),
      (error: unknown) => ({ ...sent, error: messageOf(error) }),
    )
    this.#records.set(sent.sequence, record)
    this.#inFlight -= 1
    if (record.error === undefined) this.#sentSinceAck = 0
    return record
  }
}

/**
 * Waits until the writes that each probe has sent since `sinceMs` are steady. A slow cluster is not a failed
 * one, so the timeout restarts with each acknowledgement.
 * @returns false if the writes did not become steady
 */
export async function waitForWrites(
  clock: Clock,
  probes: readonly WriteProbe[],
  sinceMs: number,
  timeoutMs: number,
): Promise<boolean> {
  const startMs = clock.monotonicMs()
  const lastAckMs = (probe: WriteProbe): number =>
    probe.records().reduce((latest, { ackedMs = 0 }) => Math.max(latest, ackedMs), startMs)
  for (;;) {
    const waiting = probes.filter(
      (probe) => !hasResumed(probe.records(), { faultMs: sinceMs, count: requiredWrites }),
    )
    if (waiting.length === 0) return true
    const nowMs = clock.monotonicMs()
    const limitMs = stretchMs(timeoutMs, clock.slowdown())
    if (waiting.some((probe) => nowMs - lastAckMs(probe) > limitMs)) return false
    if (nowMs - startMs > timeoutsMax * limitMs) return false
    await sleep(clock, pollMs)
  }
}
