/**
 * The clock interface. All code outside `lib/platform/` reads time and starts timers through it, so a
 * simulation can run in virtual time and be replayed from a seed.
 *
 * Use `monotonicMs` for durations and timeouts. Use `wallMs` only for timestamps, because it can jump.
 *
 * A timer has one of three purposes. A real machine treats them alike, but a platform on which all processes
 * can be idle together need only wake for the first (docs/decisions/skipping-time.md).
 *
 *   clock                 Something is due at that time. This is always correct.
 *   pollingClock(clock)   The work has nothing to do unless something has changed recently.
 *   livenessClock(clock)  A heartbeat, or the timeout that waits for one.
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
  /** How long a garbage collection may stop this process, if that is long enough to matter. Otherwise 0. */
  readonly gcPauseMs?: (() => number) | undefined
  /** This clock for each purpose, if the platform tells them apart. */
  readonly purposes?: Readonly<Record<TimerPurpose, Clock>> | undefined
}

export type TimerPurpose = 'exact' | 'polling' | 'liveness'

/**
 * Returns the clock for heartbeats and for the timeouts that wait for them. Its monotonic time may stand
 * still for all processes at once, so it must not be compared with the time of another clock.
 */
export function livenessClock(clock: Clock): Clock {
  return clock.purposes?.liveness ?? clock
}

/**
 * Returns the clock for a loop that reacts to changes of API objects or to faults, and that finishes its
 * reaction within a minute plus two of its periods. A simulation may skip later rounds until the next change.
 * @param gapMsMax the longest gap between two rounds, for a loop that also waits for something to age
 */
export function pollingClock(clock: Clock, gapMsMax = Number.POSITIVE_INFINITY): Clock {
  if (clock.purposes === undefined) return clock
  const { polling, exact } = clock.purposes
  if (!Number.isFinite(gapMsMax)) return polling
  const setTimer: Clock['setTimer'] = (delayMs, callback) => {
    const cancel = (): void => {
      for (const timer of timers) timer.cancel()
    }
    const fire = (): void => {
      cancel()
      callback()
    }
    const timers = [polling.setTimer(delayMs, fire), exact.setTimer(Math.max(delayMs, gapMsMax), fire)]
    return { cancel }
  }
  return { ...polling, setTimer }
}

/** The clock from which `livenessClock` or `pollingClock` has derived `clock`. */
export function exactClock(clock: Clock): Clock {
  return clock.purposes?.exact ?? clock
}

/**
 * Returns the platform with `livenessClock` as its clock, for code whose timers are all heartbeats or their
 * timeouts.
 */
export function withLivenessClock<P extends { readonly clock: Clock }>(platform: P): P {
  return { ...platform, clock: livenessClock(platform.clock) }
}

/**
 * A clock whose long timers end together, at the next multiple of `slackMs`. Waking a process costs more than
 * the work of a heartbeat. Timers shorter than five times the slack are exact.
 */
export function coalescingClock(clock: Clock, slackMs: number): Clock {
  return {
    wallMs: () => clock.wallMs(),
    monotonicMs: () => clock.monotonicMs(),
    slowdown: () => clock.slowdown(),
    setTimer: (delayMs, callback) => {
      if (delayMs < 5 * slackMs) return clock.setTimer(delayMs, callback)
      const nowMs = clock.monotonicMs()
      return clock.setTimer(Math.ceil((nowMs + delayMs) / slackMs) * slackMs - nowMs, callback)
    },
  }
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
