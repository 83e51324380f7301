/**
 * `sim/turns.ts` for a browser, which has no `nextTick`.
 *
 * A task for each simulated event would cost more than the event. But a browser empties the microtask queue
 * after each listener of a message (HTML, "clean up after running script"). One message to a port with many
 * listeners therefore serves many events.
 */

const listenerCount = 128

let wait: (() => Promise<void>) | undefined

export function microtasksDone(): Promise<void> {
  wait ??= createWait()
  return wait()
}

/** The browser runs its other tasks between two messages, so no longer wait is needed. */
export function realTurn(): Promise<void> {
  return microtasksDone()
}

function createWait(): () => Promise<void> {
  const { port1, port2 } = new MessageChannel()
  const waiting: (() => void)[] = []
  let callsToCome = 0
  for (let count = 0; count < listenerCount; count += 1)
    port1.addEventListener('message', () => {
      callsToCome -= 1
      waiting.shift()?.()
    })
  port1.start()
  return () =>
    new Promise((resolve) => {
      waiting.push(resolve)
      if (waiting.length <= callsToCome) return
      callsToCome += listenerCount
      port2.postMessage(undefined)
    })
}
