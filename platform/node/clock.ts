/** Implements `Clock` with Node's timers. */
import { performance } from 'node:perf_hooks'
import type { Clock } from '../clock.ts'

/** 24.8 days. `setTimeout` fires immediately for longer delays. */
const timeoutMaxMs = 2 ** 31 - 1

export function createNodeClock(): Clock {
  return {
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
