/** One timer drives a member's periodic work and timeouts, so that requests need no timers of their own. */
import type { Timer } from '../../platform/clock.ts'
import type { Platform } from '../../platform/platform.ts'
import { healthyVoters } from '../members/rules.ts'
import { createServerMetrics, type ServerFacts } from './metrics.ts'
import type { StoreService } from './service.ts'

const tickMs = 250
/** A gap this long between ticks means that the process was paused. */
const stallMs = 2_000

export function startPeriodicTasks(
  { clock, metrics }: Pick<Platform, 'clock' | 'metrics'>,
  service: StoreService,
): Timer {
  const updateMetrics = createServerMetrics(metrics)
  let lastTickMs = clock.monotonicMs()
  const tick = (): void => {
    timer = clock.setTimer(tickMs, tick)
    const nowMs = clock.monotonicMs()
    const hasStalled = nowMs - lastTickMs > stallMs
    lastTickMs = nowMs
    service.replica.tick(nowMs)
    // After a pause, let renewals waiting in the sockets be read before expiring leases.
    if (!hasStalled) service.leases.tick(nowMs)
    service.watches.tick(nowMs, hasStalled)
    service.alarms.tick()
    service.corruption.tick(nowMs)
    service.compaction.tick(nowMs)
    updateMetrics(factsOf(service))
  }
  let timer = clock.setTimer(tickMs, tick)
  return { cancel: () => timer.cancel() }
}

function factsOf(service: StoreService): ServerFacts {
  const { machine, proposals } = service.replica
  const { hub } = service.watches
  return {
    status: service.status(),
    proposalsPending: proposals.count,
    proposalsFailed: proposals.failedCount,
    watchers: hub.watcherCount,
    watchersBehind: hub.behindCount,
    leases: machine.state.leases.size,
    keys: machine.state.mvcc.liveKeys,
    isDiskFull: machine.backend.status().isFull,
    healthyVoters: healthyVoters(service.members.view()),
  }
}
