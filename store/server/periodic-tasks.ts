/** One timer drives a member's periodic work and timeouts, so that requests need no timers of their own. */
import type { Timer } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { healthyVoters } from '../members/rules.ts'
import { distantExpiryMs } from './leases.ts'
import type { MemberMaintenance } from './member-maintenance.ts'
import { createServerMetrics, type ServerFacts } from './metrics.ts'
import type { StoreService } from './service.ts'

const tickMs = 250
/** The tick interval while the member has a leader, no traffic, and nothing that is due soon. */
const idleTickMs = 1_000
/** The member counts as idle if it applies at most this many entries between two ticks. */
const idleEntriesMax = 3
/** A tick that is this late means that the process was paused. */
const stallMs = 1_750

export function startPeriodicTasks(
  { clock, metrics, log }: Pick<Platform, 'clock' | 'metrics' | 'log'>,
  service: StoreService,
  maintenance: MemberMaintenance,
): Timer {
  const { replica } = service
  const updateMetrics = createServerMetrics(metrics)
  const stopCollecting = metrics.collect(() => updateMetrics(factsOf(service)))
  let dueMs = clock.monotonicMs()
  let lastIndex = replica.machine.state.index
  let isCancelled = false
  const tickAfter = (delayMs: number): void => {
    if (isCancelled) return
    timer.cancel()
    timer = clock.setTimer(delayMs, tick)
    // An immediate tick keeps an overdue `dueMs`, so that `tick` still detects a pause of the process.
    dueMs = delayMs === 0 ? Math.min(dueMs, clock.monotonicMs()) : clock.monotonicMs() + delayMs
  }
  let wasDiskWorking = true
  const logDisk = (): void => {
    if (wasDiskWorking === (replica.raft.disk === 'working')) return
    wasDiskWorking = !wasDiskWorking
    if (wasDiskWorking) log.info('the disk responds again')
    else log.warn('a write of the WAL does not finish; this member applies nothing until it does')
  }
  const tick = (): void => {
    const nowMs = clock.monotonicMs()
    const hasStalled = nowMs - dueMs > stretchMs(stallMs, clock.slowdown())
    const { index } = replica.machine.state
    const isIdle =
      index - lastIndex <= idleEntriesMax &&
      replica.raft.status().lastIndex === index &&
      !replica.machine.backend.status().isFull &&
      maintenance.isSettled &&
      !service.leases.expiresWithin(distantExpiryMs)
    lastIndex = index
    tickAfter(isIdle ? idleTickMs : tickMs)
    maintenance.tick()
    replica.tick(nowMs, hasStalled)
    if (!hasStalled) logDisk()
    // After a pause, let renewals waiting in the sockets be read before expiring leases.
    if (!hasStalled) service.leases.tick(nowMs)
    service.watches.tick(nowMs, hasStalled)
    service.fullDisk.tick()
    service.alarms.tick()
    service.corruption.tick(nowMs)
    service.compaction.tick(nowMs)
  }
  let timer = clock.setTimer(0, tick)
  service.leases.onDue = () => tickAfter(0)
  replica.onClusterChange(() => {
    // Update the metrics now, so that a change of leader is counted even if no scrape sees it.
    clock.setTimer(0, () => (isCancelled ? undefined : updateMetrics(factsOf(service))))
    tickAfter(0)
  })
  return {
    cancel: () => {
      isCancelled = true
      timer.cancel()
      stopCollecting()
    },
  }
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
    isDiskStalled: service.replica.raft.disk !== 'working',
    healthyVoters: healthyVoters(service.members.view()),
  }
}
