/**
 * Timeouts for a machine that is short of CPU.
 *
 * A fixed timeout cannot tell a slow peer from a failed one, and what follows a timeout (an election, a TLS
 * handshake, a new list) makes a slow machine slower. So each process measures its mean wait for a CPU, and
 * derives a *slowdown* from that mean: a whole number that is 1 on a healthy machine. The slowdown lengthens
 * the timeouts that only detect failures, but not the timeouts that a user has set.
 *
 * The measure is the kernel's run queue delay, not the lateness of timers. A process that was stopped, or
 * busy with its own work, has late timers too. Counting those would lengthen its timeouts, and delay failover
 * on a healthy machine.
 */
import type { Clock } from '../clock.ts'

export const slowdownMax = 40
/** The mean wait for a CPU that the unstretched timeouts tolerate. */
const toleratedWaitMs = 40
/**
 * Each further `waitPerStepMs` of mean wait adds 1 to the slowdown. The step is small, because one costly
 * event can wait for the CPU many times in a row.
 */
const waitPerStepMs = 6
/**
 * The sampling interval is less than the shortest timeout, so that a CPU wait which made a timeout expire is
 * always measured.
 */
const sampleEveryMs = 200
/** The slowdown rises at once and falls slowly, because the load of a machine comes in bursts. */
const halfLifeMs = 10_000
/**
 * A long timeout already has room for many CPU waits, so no timeout grows by more than this for each step of
 * the slowdown.
 */
const growthMsMax = 2000

/** Totals since the thread started. */
export interface CpuWaits {
  readonly count: number
  readonly totalMs: number
}

/** Computes the slowdown of one process. It has no timer, and takes a sample when it is asked. */
export class SlowdownMeter {
  readonly #read: () => CpuWaits
  #last: CpuWaits | undefined
  #sampledMs = Number.NEGATIVE_INFINITY
  #waitMs = 0

  constructor(read: () => CpuWaits) {
    this.#read = read
  }

  at(nowMs: number): number {
    if (nowMs - this.#sampledMs >= sampleEveryMs) {
      const before = this.#last ?? { count: 0, totalMs: 0 }
      const waits = this.#read()
      // Add 1 to the divisor, so that a single long wait counts only half.
      const meanMs = (waits.totalMs - before.totalMs) / Math.max(1, waits.count - before.count + 1)
      this.#waitMs = Math.max(meanMs, this.#waitMs * 0.5 ** ((nowMs - this.#sampledMs) / halfLifeMs))
      this.#last = waits
      this.#sampledMs = nowMs
    }
    return toSlowdown(1 + (this.#waitMs - toleratedWaitMs) / waitPerStepMs)
  }
}

/** Rounds down, and keeps the value between 1 and `slowdownMax`. */
export function toSlowdown(ratio: number): number {
  return Math.max(1, Math.min(slowdownMax, Math.floor(ratio)))
}

/** Lengthens a timeout according to the slowdown. The order of any two timeouts is preserved. */
export function stretchMs(timeoutMs: number, slowdown: number): number {
  return timeoutMs + (slowdown - 1) * Math.min(timeoutMs, growthMsMax)
}

/**
 * Returns a clock whose timers are stretched, for `withDeadline` and `sleep`. A timer follows changes of the
 * slowdown, so it also allows for a slowdown that begins while the timer is running.
 * @param remoteSlowdown the slowdown of the peer that is being waited for, if it is known
 */
export function stretched(clock: Clock, remoteSlowdown: () => number = () => 1): Clock {
  const slowdown = (): number => Math.max(clock.slowdown(), remoteSlowdown())
  return {
    wallMs: () => clock.wallMs(),
    monotonicMs: () => clock.monotonicMs(),
    slowdown,
    setTimer: (delayMs, callback) => {
      const startMs = clock.monotonicMs()
      // Take a sample now, so that the next sample is not diluted by the time before this timer.
      clock.slowdown()
      const check = (): void => {
        const currentSlowdown = slowdown()
        const leftMs =
          currentSlowdown === 1 ? 0 : startMs + stretchMs(delayMs, currentSlowdown) - clock.monotonicMs()
        if (leftMs <= 0) callback()
        else timer = clock.setTimer(Math.min(leftMs, Math.max(delayMs, growthMsMax)), check)
      }
      let timer = clock.setTimer(delayMs, check)
      return { cancel: () => timer.cancel() }
    },
  }
}
