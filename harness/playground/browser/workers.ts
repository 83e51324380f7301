/** Starts workers from the script that the page contains, so that the page loads nothing. */
import type { StartWorker } from '../worker-client.ts'

let url: string | undefined

export const startWorker: StartWorker = (receive, fail) => {
  const source = document.getElementById('worker')?.textContent ?? ''
  url ??= URL.createObjectURL(new Blob([source], { type: 'text/javascript' }))
  const worker = new Worker(url)
  worker.addEventListener('message', ({ data }) => receive(data))
  worker.addEventListener('error', ({ message }) =>
    fail(new Error(message || 'a worker could not be started')),
  )
  return { post: (request) => worker.postMessage(request), terminate: () => worker.terminate() }
}
