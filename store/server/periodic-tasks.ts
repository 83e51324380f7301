/** One timer drives what a member's verbs do by the clock, so that no request needs a timer of its own. */
import type { Timer } from '../../platform/clock.ts'
import type { Platform } from '../../platform/platform.ts'
import { healthyVoters } from '../members/rules.ts'
import { createServerMetrics, type ServerFacts } from './metrics.ts'
import type { StoreService } from './service.ts'

const tickMs = 250
/** A tick that comes so late means that this process stood still. */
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
    // After a stall, the renewals that wait in the sockets are read before any lease ends.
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
