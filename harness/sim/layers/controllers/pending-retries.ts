/**
 * Tells until when a controller may be waiting to retry a key. Events can repeat a failing reconcile many
 * times in a second, and each failure doubles the delay, so a retry can be due long after the faults.
 * Source: client-go util/workqueue, ItemExponentialFailureRateLimiter.
 */
import type { Log } from '../../../../lib/platform/log.ts'
import type { Platform } from '../../../../lib/platform/platform.ts'
import { backoffMs } from '../../../../lib/platform/timeouts/liveness.ts'
import type { RequestFaults } from '../../faults/request-faults.ts'
import type { Simulation } from '../../run/simulation.ts'

/** The longest delays that a controller may use. */
const retries = { baseMs: 5, maxMs: 60_000 }
const failureMessages: ReadonlySet<string> = new Set(['reconcile failed', 'reconcile again'])

export class PendingRetries {
  readonly #simulation: Simulation
  readonly #faults: RequestFaults
  #dueMs = 0

  constructor(simulation: Simulation, faults: RequestFaults) {
    this.#simulation = simulation
    this.#faults = faults
  }

  /** An upper bound, because the log does not show the successes that reset a key's delay. */
  get dueMs(): number {
    return this.#dueMs
  }

  /** Counts the failed reconciles that one process logs while a fault has effects. */
  watch(platform: Platform): Platform {
    const counts = new Map<string, number>()
    const counting =
      (write: Log['warn']): Log['warn'] =>
      (message, fields) => {
        write(message, fields)
        const { nowMs } = this.#simulation.world
        if (!failureMessages.has(message) || nowMs > this.#faults.recoveredMs()) return
        const key = JSON.stringify([fields?.['controller'], fields?.['key']])
        const count = counts.get(key) ?? 0
        counts.set(key, count + 1)
        this.#dueMs = Math.max(this.#dueMs, nowMs + backoffMs(retries, count))
      }
    const wrap = (log: Log): Log => ({
      ...log,
      child: (fields) => wrap(log.child(fields)),
      debug: counting(log.debug),
      warn: counting(log.warn),
    })
    return { ...platform, log: wrap(platform.log) }
  }
}
