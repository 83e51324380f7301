/** Real time. */
import { performance } from 'node:perf_hooks'
import type { Clock } from '../clock.ts'

/** 24.8 days. `setTimeout` fires at once when it is given more. */
const timeoutMaxMs = 2 ** 31 - 1

export function createNodeClock(): Clock {
  return {
    wallMs: () => Date.now(),
    monotonicMs: () => performance.now(),
    setTimer: (delayMs, callback) => {
      if (delayMs <= 0) {
        // `setTimeout` would wait a whole millisecond: the event loop's next turn is what "after the current
        // event" means.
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
