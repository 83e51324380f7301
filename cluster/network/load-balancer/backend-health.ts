/**
 * The health of one backend of the load balancer, and the rule for closing its connections. Pure;
 * all times are on the monotonic clock.
 *
 * While any backend is ready, only ready backends get new connections. Clients such as client-go never leave
 * an open connection, so the load balancer also *evicts* a backend that keeps failing: it closes the
 * backend's connections. An eviction fails the requests in flight, so a backend that may only be busy gets
 * more time.
 */
import { assert, unreachable } from '../../../lib/platform/assert.ts'
import { deadlinesMs, silencesMs } from '../../../lib/platform/timeouts/liveness.ts'
import { stretchMs } from '../../../lib/platform/timeouts/slowdown.ts'

export type BackendHealth =
  | { readonly kind: 'unknown' }
  /** Every health check since `sinceMs` has passed in time, the last one at `checkedMs`. */
  | { readonly kind: 'ready'; readonly sinceMs: number; readonly checkedMs: number }
  | Failing

/** No health check has passed since `sinceMs`. */
export type Failing =
  /** The backend reports that it is not ready. */
  | { readonly kind: 'unready'; readonly sinceMs: number }
  /** A health check or a connection attempt is overdue. */
  | { readonly kind: 'silent'; readonly sinceMs: number }
  /** The backend refuses connections, or has been evicted for its silence. */
  | { readonly kind: 'dead'; readonly sinceMs: number; readonly reason: string }

/** `startMs` is when the health check or the connection attempt began. */
export type HealthEvent =
  | { readonly kind: 'passed'; readonly nowMs: number }
  | { readonly kind: 'failed' | 'overdue'; readonly startMs: number }
  | { readonly kind: 'refused'; readonly startMs: number; readonly reason: string }
  | { readonly kind: 'evicted' }

export function stepHealth(health: BackendHealth, event: HealthEvent): BackendHealth {
  switch (event.kind) {
    case 'passed':
      return {
        kind: 'ready',
        sinceMs: health.kind === 'ready' ? health.sinceMs : event.nowMs,
        checkedMs: event.nowMs,
      }
    case 'failed':
      return { kind: 'unready', sinceMs: isFailing(health) ? health.sinceMs : event.startMs }
    case 'overdue':
      return isFailing(health) ? health : { kind: 'silent', sinceMs: event.startMs }
    case 'refused':
      return {
        kind: 'dead',
        sinceMs: isFailing(health) ? health.sinceMs : event.startMs,
        reason: event.reason,
      }
    case 'evicted':
      assert(isFailing(health), `a backend that is ${health.kind} is evicted`)
      return health.kind === 'silent' ? { ...health, kind: 'dead', reason: 'it does not respond' } : health
    default:
      return unreachable(event)
  }
}

function isFailing(health: BackendHealth): health is Failing {
  return health.kind !== 'unknown' && health.kind !== 'ready'
}

export interface HealthContext {
  readonly nowMs: number
  readonly slowdown: number
  /** How long a backend must have failed before it can be evicted. */
  readonly timeoutMs: number
  readonly backends: readonly BackendHealth[]
  /** When the backend last sent anything to a client. */
  readonly lastDataMs: number
  /** Whether the backend's process may be computing, or waiting for a CPU. */
  readonly mayBeBusy: boolean
}

/** Whether to close the connections of a backend, so that its clients move to another. */
export function shouldEvict(health: BackendHealth, circumstances: HealthContext): boolean {
  if (!isFailing(health)) return false
  const { nowMs, slowdown, timeoutMs, backends, lastDataMs, mayBeBusy } = circumstances
  /** Whether one timeout and `moreMs` have passed since `startMs`. */
  const isOver = (startMs: number, moreMs = 0): boolean =>
    nowMs - startMs >= stretchMs(timeoutMs + moreMs, slowdown)
  // All backends fail together when the store fails, and all seem late when the load balancer itself is late.
  // Moving the clients helps only if another backend has been ready for a whole timeout, and has passed a
  // check since this backend failed.
  const hasAlternative = backends.some(
    (other) => other.kind === 'ready' && isOver(other.sinceMs) && other.checkedMs > health.sinceMs,
  )
  if (!hasAlternative || !isOver(health.sinceMs)) return false
  if (health.kind !== 'silent' || isOver(health.sinceMs, deadlinesMs.request)) return true
  if (mayBeBusy) return false
  // Traffic does not prove that an apiserver is healthy. It keeps delivering watch events after it has lost
  // the ability to write to the store, so traffic delays the eviction by only a few seconds.
  return isOver(lastDataMs, silencesMs.requests) || isOver(health.sinceMs, deadlinesMs.stall)
}
