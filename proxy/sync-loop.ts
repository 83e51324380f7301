/**
 * Calls `sync` after a change, at most once per `minIntervalMs`, and at least once per `maxIntervalMs`.
 * Failures are retried with backoff.
 */
import { type Clock, sleep } from '../platform/clock.ts'
import { backoffMs } from '../platform/liveness.ts'

export interface SyncLoopOptions {
  readonly clock: Clock
  readonly minIntervalMs: number
  readonly maxIntervalMs: number
  /** `isPeriodic` is true if nothing changed and the rules should only be verified. */
  readonly sync: (isPeriodic: boolean) => Promise<void>
  readonly onFailure: (error: unknown, failures: number, retryMs: number) => void
}

const retryBaseMs = 500
const retryMaxMs = 30_000

export class SyncLoop {
  readonly #options: SyncLoopOptions
  #dirtySinceMs: number | undefined
  #lastSyncedMs: number | undefined
  #wake: (() => void) | undefined

  constructor(options: SyncLoopOptions) {
    this.#options = options
  }

  /** The time of the oldest pending change, if any. */
  get dirtySinceMs(): number | undefined {
    return this.#dirtySinceMs
  }

  /** When the last sync succeeded (monotonic). */
  get lastSyncedMs(): number | undefined {
    return this.#lastSyncedMs
  }

  /** Requests a sync. */
  touch(): void {
    this.#dirtySinceMs ??= this.#options.clock.monotonicMs()
    this.#wake?.()
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, sync, onFailure, minIntervalMs, maxIntervalMs } = this.#options
    let failures = 0
    while (!signal.aborted) {
      if (this.#dirtySinceMs === undefined) await this.#untilRequested(maxIntervalMs, signal)
      const since = this.#dirtySinceMs
      const startedMs = clock.monotonicMs()
      this.#dirtySinceMs = undefined
      try {
        await sync(since === undefined)
        this.#lastSyncedMs = clock.monotonicMs()
        failures = 0
      } catch (error) {
        signal.throwIfAborted()
        failures += 1
        this.#dirtySinceMs = since ?? startedMs
        const retryMs = backoffMs({ baseMs: retryBaseMs, maxMs: retryMaxMs }, failures - 1)
        onFailure(error, failures, retryMs)
        await sleep(clock, retryMs, signal)
      }
      await sleep(clock, Math.max(0, minIntervalMs - (clock.monotonicMs() - startedMs)), signal)
    }
  }

  async #untilRequested(timeoutMs: number, signal: AbortSignal): Promise<void> {
    await new Promise<void>((resolve) => {
      const end = () => {
        timer.cancel()
        signal.removeEventListener('abort', end)
        this.#wake = undefined
        resolve()
      }
      const timer = this.#options.clock.setTimer(timeoutMs, end)
      signal.addEventListener('abort', end, { once: true })
      this.#wake = end
      if (signal.aborted) end()
    })
    signal.throwIfAborted()
  }
}
