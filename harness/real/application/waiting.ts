/** Waits for an application. */
import { clusterInternals } from '../../../cluster/library/internals.ts'
import type { Cluster } from '../../../cluster/library/types.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { propertiesOf } from '../../../lib/platform/narrowing.ts'
import { ClientMistake, isProgramError } from './client-results.ts'
import { UnreadyPods } from './pod-observer.ts'

const retryMs = 250
/**
 * How long a client may keep failing with a TypeError or the like. While the application starts, a correct
 * client can fail in that way too, but not for long.
 */
const patienceMs = 5_000

/**
 * `waitFor` at a pace that leaves a starting application some CPU time. It does not sleep within the probe,
 * which would then write or read after the wait has timed out.
 */
export function waitForApplication<T>(
  cluster: Cluster,
  what: string,
  probe: () => Promise<T>,
  options?: Parameters<Cluster['waitFor']>[2],
) {
  let dueMs = -Infinity
  const postpone = (): void => {
    dueMs = cluster.nowMs() + retryMs
  }
  const paced = async () => (cluster.nowMs() < dueMs ? undefined : probe().finally(postpone))
  return cluster.waitFor(what, paced, options)
}

/**
 * Like `waitForApplication`, for the user's code while no fault is active. It gives up early if that code is
 * at fault.
 * @throws ClientMistake
 */
export function untilClientWorks<T>(cluster: Cluster, what: string, probe: () => Promise<T>) {
  const hopeless = new AbortController()
  let failingSinceMs = Infinity
  const classify = (error: unknown): never => {
    const cause: unknown = isProgramError(error) ? error : propertiesOf(error).cause
    failingSinceMs = isProgramError(cause) ? Math.min(failingSinceMs, cluster.nowMs()) : Infinity
    if (cause instanceof ClientMistake || cluster.nowMs() - failingSinceMs >= patienceMs)
      hopeless.abort(new ClientMistake(messageOf(error)))
    throw error
  }
  return waitForApplication(cluster, what, () => probe().catch(classify), { signal: hopeless.signal })
}

/**
 * Like `waitForApplication`, but gives up once the kubelet will not restart a crashed container before the
 * timeout.
 */
export function untilReplicasWork<T>(cluster: Cluster, what: string, probe: () => Promise<T>) {
  const internals = clusterInternals.get(cluster)
  const deadlineMs = internals ? internals.platform.clock.wallMs() + internals.settings.timeoutMs : Infinity
  const hopeless = new AbortController()
  const classify = (cause: unknown): never => {
    if (cause instanceof UnreadyPods && cause.backOffEndMs > deadlineMs)
      hopeless.abort(
        new Error(`stopped waiting for ${what}, because the next restart would come after the timeout`, {
          cause,
        }),
      )
    throw cause
  }
  return waitForApplication(cluster, what, () => probe().catch(classify), { signal: hopeless.signal })
}
