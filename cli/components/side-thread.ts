/**
 * The apiserver's side server on a thread of its own (`side-worker.ts`), made for the first large request.
 */
import type { SideRequest, SideResponse, SideServer } from '../../apiserver/index.ts'
import { WorkerError, WorkerThread } from '../../platform/node/worker-thread.ts'

/** Without a large request for so long it gives its memory back. */
const idleMs = 10 * 60_000

/** `flags`: those of the apiserver; the thread reads the same files. */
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
