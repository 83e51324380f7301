/**
 * Calls `sync` after a change, at most once per `minIntervalMs`. Once per `maxIntervalMs`, however many
 * changes there are, the call also verifies the kernel's state. Failures are retried with backoff.
 */
import { type Clock, sleep, pollingClock } from '../../lib/platform/clock.ts'
import { backoffMs } from '../../lib/platform/timeouts/liveness.ts'
import { messageOf } from '../../lib/platform/assert.ts'

export interface SyncLoopOptions {
  readonly clock: Clock
  readonly minIntervalMs: number
  readonly maxIntervalMs: number
  /** `isPeriodic` is true if the kernel's state must be verified: once per period, and after a failure. */
  readonly sync: (isPeriodic: boolean) => Promise<void>
  readonly onFailure: (error: unknown, failures: number, retryMs: number) => void
}

const retryBaseMs = 500
const retryMaxMs = 30_000
/** How long syncs must fail before `failure` reports it. This is long enough for four retries. */
const failingMaxMs = 10_000

/** The wait before the first `restore`. A process that can reach the API has usually synced by then. */
const firstRestoreMs = 5_000

export class SyncLoop {
  readonly #options: SyncLoopOptions
  #dirtySinceMs: number | undefined
  /** The time of the oldest change in the sync that is running. */
  #syncingSinceMs: number | undefined
  #lastError: string | undefined
  #lastSyncedMs: number | undefined
  #verifyAtMs = 0
  #wake: (() => void) | undefined

  constructor(options: SyncLoopOptions) {
    this.#options = options
  }

  /** Whether a change has waited for two periods, because syncs fail or one hangs. */
  get isLate(): boolean {
    return this.#waitedMs() >= 2 * this.#options.maxIntervalMs
  }

  /** Whether a change waits for the next sync. */
  get isDirty(): boolean {
    return this.#dirtySinceMs !== undefined
  }

  /** Why changes do not take effect. Undefined if they do. */
  get failure(): string | undefined {
    if (this.#lastError !== undefined && this.#waitedMs() >= failingMaxMs) return this.#lastError
    return this.isLate ? `a change has waited for ${Math.round(this.#waitedMs() / 1000)} s` : undefined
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

  /** Makes the next verification happen now, if the loop is running. */
  verifyNow(): void {
    this.#verifyAtMs = this.#options.clock.monotonicMs()
    this.#wake?.()
  }

  /**
   * Calls `restore` once per period until `synced` resolves, so that the rules of an earlier process are
   * verified too. A restore does not count as a sync.
   */
  async restoreUntil(synced: Promise<unknown>, restore: () => Promise<void>): Promise<void> {
    const { clock, maxIntervalMs, onFailure } = this.#options
    for (let waitMs = firstRestoreMs; ; waitMs = maxIntervalMs) {
      const due = Promise.withResolvers<'due'>()
      const timer = pollingClock(clock).setTimer(waitMs, () => due.resolve('due'))
      if ((await Promise.race([synced, due.promise]).finally(() => timer.cancel())) !== 'due') return
      await restore().catch((error: unknown) => onFailure(error, 1, maxIntervalMs))
    }
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, sync, onFailure, minIntervalMs, maxIntervalMs } = this.#options
    let failures = 0
    this.#verifyAtMs = clock.monotonicMs() + maxIntervalMs
    while (!signal.aborted) {
      if (this.#dirtySinceMs === undefined)
        await this.#untilRequested(Math.max(0, this.#verifyAtMs - clock.monotonicMs()), signal)
      const since = this.#dirtySinceMs
      const startedMs = clock.monotonicMs()
      this.#dirtySinceMs = undefined
      this.#syncingSinceMs = since ?? startedMs
      const isPeriodic = since === undefined || failures > 0 || startedMs >= this.#verifyAtMs
      if (isPeriodic) this.#verifyAtMs = startedMs + maxIntervalMs
      try {
        await sync(isPeriodic)
        this.#lastSyncedMs = clock.monotonicMs()
        this.#syncingSinceMs = undefined
        this.#lastError = undefined
        failures = 0
      } catch (error) {
        signal.throwIfAborted()
        failures += 1
        this.#lastError = messageOf(error)
        this.#dirtySinceMs = since ?? startedMs
        const retryMs = backoffMs({ baseMs: retryBaseMs, maxMs: retryMaxMs }, failures - 1)
        onFailure(error, failures, retryMs)
        await sleep(clock, retryMs, signal)
      }
      await sleep(clock, Math.max(0, minIntervalMs - (clock.monotonicMs() - startedMs)), signal)
    }
  }

  #waitedMs(): number {
    const nowMs = this.#options.clock.monotonicMs()
    return nowMs - (this.#syncingSinceMs ?? this.#dirtySinceMs ?? nowMs)
  }

  async #untilRequested(timeoutMs: number, signal: AbortSignal): Promise<void> {
    await new Promise<void>((resolve) => {
      const end = () => {
        timer.cancel()
        signal.removeEventListener('abort', end)
        this.#wake = undefined
        resolve()
      }
      const timer = pollingClock(this.#options.clock).setTimer(timeoutMs, end)
      signal.addEventListener('abort', end, { once: true })
      this.#wake = end
      if (signal.aborted) end()
    })
    signal.throwIfAborted()
  }
}
