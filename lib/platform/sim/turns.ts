/** How the simulation waits for the real event loop of Node. A page uses `browser/turns.ts` instead. */

/** Lets the real event loop run its timers and I/O, and report unhandled rejections. */
export function realTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

/** A nextTick scheduled from a microtask runs once the microtask queue is empty, without a system call. */
export function microtasksDone(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve))
}
