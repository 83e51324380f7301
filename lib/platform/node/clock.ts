/** Implements `Clock` with Node's timers. */
import { openSync, readSync } from 'node:fs'
import type { Clock } from '../clock.ts'
import { type CpuWaits, SlowdownMeter } from '../timeouts/slowdown.ts'
import { gcPauseMs } from './gc-pause.ts'

/** 24.8 days. `setTimeout` fires immediately for longer delays. */
const timeoutMaxMs = 2 ** 31 - 1

export function createNodeClock(): Clock {
  const meter = new SlowdownMeter(readCpuWaits)
  return {
    slowdown: () => meter.at(performance.now()),
    gcPauseMs,
    wallMs: () => Date.now(),
    monotonicMs: () => performance.now(),
    setTimer: (delayMs, callback) => {
      if (delayMs <= 0) {
        // `setTimeout` would wait a whole millisecond, but a delay of 0 means the next event loop iteration.
        const immediate = setImmediate(callback)
        return { cancel: () => clearImmediate(immediate) }
      }
      const start = (leftMs: number): NodeJS.Timeout =>
        leftMs > timeoutMaxMs
          ? setTimeout(() => (handle = start(leftMs - timeoutMaxMs)), timeoutMaxMs)
          : setTimeout(callback, Math.ceil(leftMs))
      let handle = start(delayMs)
      return { cancel: () => clearTimeout(handle) }
    },
  }
}

/** A monotonic time that all processes of a machine share. */
export function machineMs(): number {
  return Number(process.hrtime.bigint() / 1000n) / 1000
}

/**
 * The descriptor of the schedstat file. An idle process reads the file at almost every wake-up, so each
 * thread keeps it open.
 */
let schedstat: number | undefined
const line = Buffer.alloc(64)

/** Source: Linux, Documentation/scheduler/sched-stats.rst. */
function readCpuWaits(): CpuWaits {
  try {
    schedstat ??= openSync('/proc/thread-self/schedstat', 'r')
    const length = readSync(schedstat, line, 0, line.length, 0)
    const [, waitedNs, count] = line.toString('latin1', 0, length).split(' ')
    return { count: Number(count) || 0, totalMs: Number(waitedNs) / 1e6 || 0 }
  } catch {
    // Systems other than Linux do not report CPU waits. Timeouts there adapt only to round trips and to
    // earlier timeouts.
    return { count: 0, totalMs: 0 }
  }
}
