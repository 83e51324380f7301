/** Lets a library save its state when the program ends, without changing how the program ends. */

const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
const listeners = new Set<(cause: string) => void>()

/**
 * Calls `listener` once, when the process exits or gets a signal to do so. The listener must be synchronous.
 * @returns a function that removes it
 */
export function beforeProcessEnds(listener: (cause: string) => void): () => void {
  if (!process.listeners('exit').includes(onExit)) {
    process.on('exit', onExit)
    // This handler must run first. Other libraries, like this one, end the process only if their handler is
    // the last one left.
    for (const signal of signals) process.prependListener(signal, onSignal)
  }
  listeners.add(listener)
  return () => {
    listeners.delete(listener)
    // Node drops a pending signal when its last handler is removed, so let the event loop poll once before
    // the handlers are removed.
    setImmediate(() => setImmediate(removeUnusedHandlers))
  }
}

function removeUnusedHandlers(): void {
  if (listeners.size > 0) return
  process.off('exit', onExit)
  for (const signal of signals) process.off(signal, onSignal)
}

function notify(cause: string): void {
  for (const listener of listeners) {
    listener(cause)
    listeners.delete(listener)
  }
  removeUnusedHandlers()
}

function onExit(): void {
  notify('the program exited')
}

function onSignal(signal: NodeJS.Signals): void {
  notify(`the program got ${signal}`)
  if (process.listenerCount(signal) === 0) process.kill(process.pid, signal)
}

/**
 * Prints a line to stderr. Unlike a process warning, the line appears even if the process ends in the same
 * turn of the event loop.
 */
export function printNow(line: string): void {
  process.stderr.write(`${line}\n`)
}
