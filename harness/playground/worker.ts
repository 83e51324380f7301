/** The entry point of the page's workers, in which the simulation runs. */
import { trusted } from '../../lib/api/meta/json.ts'
import type { WorkerReply, WorkerRequest } from './protocol.ts'
import { createPlaygroundService } from './service.ts'

interface WorkerScope {
  postMessage(reply: WorkerReply): void
  addEventListener(type: 'message', listener: (event: { readonly data: WorkerRequest }) => void): void
  addEventListener(type: 'unhandledrejection', listener: (event: { readonly reason: unknown }) => void): void
  reportError(error: unknown): void
}

const scope = trusted<WorkerScope>(globalThis)
const receive = createPlaygroundService((reply) => scope.postMessage(reply))
scope.addEventListener('message', ({ data }) => receive(data))
// An unhandled rejection ends a process of Node. In a worker, the page would never learn of it.
scope.addEventListener('unhandledrejection', ({ reason }) => scope.reportError(reason))
