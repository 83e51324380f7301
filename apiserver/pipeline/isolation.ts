/**
 * An apiserver that cannot reach any store member disconnects its clients. Otherwise their watches would stay
 * silent, because client-go keeps a connection for as long as the server answers pings. The apiserver
 * therefore ends its watches, and closes the connection of each request that it refuses. A Service or another
 * load balancer can then choose a different apiserver.
 */
import { serviceUnavailable } from '../../lib/api/meta/status.ts'
import { livenessClock, sleep } from '../../lib/platform/clock.ts'
import { deadlinesMs, StallRecord } from '../../lib/platform/timeouts/liveness.ts'
import type { Parts } from '../parts.ts'
import { errorResponse } from './error-response.ts'
import type { RouteHandler } from './exchange.ts'

/**
 * Wraps `route` so that it refuses requests while the store is unreachable. A restart of the whole store
 * usually ends before the refusals begin.
 */
export function withIsolationCheck(
  { platform, store, cachers, tasks, readiness }: Parts,
  route: RouteHandler,
): RouteHandler {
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
