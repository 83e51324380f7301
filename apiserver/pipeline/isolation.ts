/**
 * An apiserver that reaches no store member sends its clients away. Their watches would stay silent, and
 * client-go keeps a connection for as long as it answers pings. So the watches end, and each refusal closes
 * its connection. A Service or another load balancer can then choose a different apiserver.
 */
import { serviceUnavailable } from '../../lib/api/meta/status.ts'
import { livenessClock, sleep } from '../../lib/platform/clock.ts'
import { deadlinesMs, StallRecord } from '../../lib/platform/timeouts/liveness.ts'
import type { Parts } from '../parts.ts'
import { errorResponse } from './error-response.ts'
import type { Route } from './exchange.ts'

/** Wraps `route` with the check. A restart of the whole store is usually over before the check fails. */
export function withIsolationCheck(
  { platform, store, cachers, tasks, readiness }: Parts,
  route: Route,
): Route {
  const clock = livenessClock(platform.clock)
  const contact = new StallRecord(clock)
  let isIsolated = false
  tasks.run('isolation', async (signal) => {
    while (!signal.aborted) {
      await sleep(clock, deadlinesMs.ping, signal)
      if (readiness.isBootstrapped && store.isConnected?.() === false) contact.failed('no member responds')
      else contact.succeeded()
      if (contact.reason && !isIsolated) platform.log.warn('no store member responds; sending clients away')
      isIsolated = contact.reason !== undefined
      if (isIsolated) for (const cacher of cachers.started().values()) cacher.endWatches()
    }
  })
  return (exchange) => {
    if (!isIsolated || !exchange.info.isResource || store.isConnected?.()) return route(exchange)
    const message =
      'the store has no quorum, or this apiserver cannot reach it; nothing was written, try again'
    return Promise.resolve(errorResponse(serviceUnavailable(message), { connection: 'close' }))
  }
}
