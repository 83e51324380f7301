/** Runs the apiserver's side server in a worker thread, which the first large request starts. */
import type { SideRequest, SideResponse, SideServer } from '../index.ts'
import { WorkerError, WorkerThread } from '../../lib/platform/node/worker-thread.ts'

/** The thread exits after this idle time to release its memory. */
const idleMs = 10 * 60_000

/** The thread builds its own configuration from the apiserver's `flags`. */
export function createSideThread(flags: object): SideServer {
  const module = new URL('./side-worker.js', import.meta.url)
  const thread = new WorkerThread<SideRequest, SideResponse | undefined>({ module, data: flags, idleMs })
  return {
    serve: (request, signal) =>
      new Promise((resolve, reject) => {
        const onAbort = () => {
          task.cancel()
          reject(signal.reason)
        }
        const task = thread.run(request, (outcome) => {
          signal.removeEventListener('abort', onAbort)
          if (outcome instanceof WorkerError) reject(outcome)
          else resolve(outcome)
        })
        signal.addEventListener('abort', onAbort, { once: true })
      }),
    close: () => thread.close(),
  }
}
