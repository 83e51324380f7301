/**
 * The clock interface. All code outside `platform/` reads time and starts timers through it, so a simulation
 * can run in virtual time and be replayed from a seed.
 *
 * Use `monotonicMs` for durations and timeouts. Use `wallMs` only for timestamps, because it can jump.
 */

/** A pending timer. `cancel` is idempotent and may be called after the timer has fired. */
export interface Timer {
  cancel(): void
}

export interface Clock {
  /** Milliseconds since the Unix epoch. May jump in either direction. */
  wallMs(): number
  /** Milliseconds since an arbitrary start. Never decreases; may stand still while the process is paused. */
  monotonicMs(): number
  /** Calls `callback` once, `delayMs` from now at the earliest (0: after the current event). */
  setTimer(delayMs: number, callback: () => void): Timer
  /** How much longer than usual to wait, because this process is short of CPU; see `slowdown.ts`. */
  slowdown(): number
}

/** The monotonic time of a past event that has a timestamp. One from the future counts as now. */
export function monotonicTimeOf(clock: Clock, wallMs: number): number {
  return clock.monotonicMs() - Math.max(0, clock.wallMs() - wallMs)
}

/** RFC 3339 with second precision (`metav1.Time`). */
export function formatTime(wallMs: number): string {
  return `${new Date(wallMs).toISOString().slice(0, 19)}Z`
}

/** RFC 3339 with microsecond precision (`metav1.MicroTime`). */
export function formatMicroTime(wallMs: number): string {
  return `${new Date(wallMs).toISOString().slice(0, 23)}000Z`
}

/** Parses an RFC 3339 timestamp to epoch milliseconds. Returns undefined if it is invalid. */
export function parseTime(text: string): number | undefined {
  const ms = Date.parse(text)
  return Number.isNaN(ms) ? undefined : ms
}

/**
 * Resolves after `delayMs`.
 * @throws the signal's reason if `signal` aborts first, which also cancels the timer
 */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) {
      reject(signal.reason as Error)
      return
    }
    const onAbort = () => {
      timer.cancel()
      reject(signal?.reason as Error)
    }
    const timer = clock.setTimer(delayMs, () => {
      signal?.removeEventListener('abort', onAbort)
      resolve()
    })
    signal?.addEventListener('abort', onAbort, { once: true })
  })
}

/** A deadline passed. `attempted` says what was waited for. */
export class DeadlineExceeded extends Error {
  readonly code = 'E_DEADLINE_EXCEEDED'
  constructor(attempted: string, timeoutMs: number) {
    super(`${attempted}: timed out after ${timeoutMs} ms`)
    this.name = 'DeadlineExceeded'
  }
}

/**
 * Runs `work` with a signal that aborts with `DeadlineExceeded` after `timeoutMs`, or with the
 * parent's reason when `parent` aborts. The timer is cancelled when `work` settles. `work` also gets a
 * function that aborts the signal sooner.
 */
export async function withDeadline<T>(
  options: { clock: Clock; timeoutMs: number; attempted: string; parent?: AbortSignal | undefined },
  work: (signal: AbortSignal, abort: (reason: Error) => void) => Promise<T>,
): Promise<T> {
  const controller = new AbortController()
  const onParentAbort = () => controller.abort(options.parent?.reason)
  if (options.parent?.aborted) onParentAbort()
  options.parent?.addEventListener('abort', onParentAbort, { once: true })
  const timer = options.clock.setTimer(options.timeoutMs, () =>
    controller.abort(new DeadlineExceeded(options.attempted, options.timeoutMs)),
  )
  try {
    return await work(controller.signal, (reason) => controller.abort(reason))
  } finally {
    timer.cancel()
    options.parent?.removeEventListener('abort', onParentAbort)
  }
}
