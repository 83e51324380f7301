/**
 * Functions for abort signals. Do not use `AbortSignal.any`: a long-lived signal retains every signal
 * derived from it that still has a listener.
 */
import { setMaxListeners } from 'node:events'

/** Runs `work` with a signal that aborts when any of `sources` does. Unsubscribes when `work` settles. */
export async function withAnySignal<T>(
  sources: readonly AbortSignal[],
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const joined = new AbortController()
  setMaxListeners(0, joined.signal)
  const follow = (): void => {
    const aborted = sources.find((source) => source.aborted)
    if (aborted) joined.abort(aborted.reason)
  }
  follow()
  for (const source of sources) {
    // Any number of operations may share a source.
    setMaxListeners(0, source)
    source.addEventListener('abort', follow)
  }
  try {
    return await work(joined.signal)
  } finally {
    for (const source of sources) source.removeEventListener('abort', follow)
  }
}

/** The result of `work`, or the signal's reason if it aborts first. `work` is not stopped. */
export function untilAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return work
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason)
    const unsubscribe = (): void => signal.removeEventListener('abort', onAbort)
    if (signal.aborted) onAbort()
    else signal.addEventListener('abort', onAbort)
    work.then(unsubscribe, unsubscribe)
    work.then(resolve, reject)
  })
}
