/**
 * Runs the supervisor's load balancer on a thread of its own. Every pod and client depends on it, and the
 * supervisor's event loop stops whenever it syncs a file, spawns a process or rewrites the store.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import { WorkerError, WorkerThread } from '../../../lib/platform/node/worker-thread.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { version } from '../../../lib/platform/version.ts'
import {
  type BalancerReply,
  type BalancerRequest,
  type BalancerService,
  createBalancerService,
} from './balancer-service.ts'

/**
 * The thread loads its code at once, while the caller prepares the cluster. The thread cannot start if the
 * installed files have been replaced or removed, as can happen before a watchdog takes over. The cluster
 * still needs its API endpoint, so the load balancer then runs on the caller's thread.
 */
export function startBalancerThread(
  platform: Platform,
  onNote: (note: string) => void,
  module: URL = new URL('./balancer-worker.js', import.meta.url),
): BalancerService {
  const thread = new WorkerThread<BalancerRequest, BalancerReply>({ module, data: version })
  const threaded: BalancerService = (request) =>
    new Promise((resolve, reject) => {
      thread.run(request, (reply) => (reply instanceof WorkerError ? reject(reply) : resolve(reply)))
    })
  const loaded = threaded({ kind: 'close' }).then(
    () => threaded,
    (error: unknown) => {
      onNote(`the load balancer shares the supervisor's thread until the next start: ${messageOf(error)}`)
      return createBalancerService(platform)
    },
  )
  return async (request) => (await loaded)(request)
}
