/**
 * Two oracles for a real cluster during a fault that leaves a quorum and one replica of each component. The
 * cluster's work must go on, and `skedia status` must not print ✓ while that work is stalled.
 */
import type { ProgressProbe } from './progress-probe.ts'
import { describeGap, type WorkGap } from './progress-record.ts'
import { type Clock, sleep } from '../../platform/clock.ts'
import { deadlinesMs, silencesMs } from '../../platform/timeouts/liveness.ts'
import { stretchMs } from '../../platform/timeouts/slowdown.ts'

/** A bound on gaps that suits even a slow machine, and leaves enough time for a Lease to expire. */
export const progressBoundMs = 3 * deadlinesMs.request

export interface ProgressWatch {
  readonly clock: Clock
  readonly probe: Pick<ProgressProbe, 'gaps'>
  readonly status: () => Promise<{ readonly quorum: boolean; readonly problems: readonly unknown[] }>
  /** When the fault began. */
  readonly sinceMs: number
  /** The minimum time for which the work is watched. */
  readonly holdMs: number
  /** A longer gap is a violation. The bound is stretched on a slow machine. */
  readonly boundMs: number
  readonly signal?: AbortSignal
}

export interface ProgressVerdict {
  readonly gaps: readonly WorkGap[]
  readonly violations: readonly { readonly checker: 'progress' | 'status'; readonly message: string }[]
}

/** Returns after `holdMs` once all work goes on, or as soon as a gap exceeds the bound. */
export async function watchProgress({
  clock,
  probe,
  status,
  sinceMs,
  holdMs,
  boundMs,
  signal,
}: ProgressWatch): Promise<ProgressVerdict> {
  let slowdown = 1
  let confirmFromMs = Number.POSITIVE_INFINITY
  for (; ; await sleep(clock, silencesMs.requests)) {
    slowdown = Math.max(slowdown, clock.slowdown())
    const gaps = probe.gaps(sinceMs)
    const late = gaps.filter(({ gapMs }) => gapMs > stretchMs(boundMs, slowdown))
    if (late.length > 0) {
      const message = late.map(describeGap).join(', ')
      const askedMs = clock.monotonicMs()
      // If the status cannot be read, `skedia status` fails, and so does not claim that all is well.
      const isShownHealthy = await status().then(
        ({ quorum, problems }) => quorum && problems.length === 0,
        () => false,
      )
      const isUnreported =
        isShownHealthy && probe.gaps(askedMs - boundMs).some(({ resumedMs }) => resumedMs === undefined)
      const unreported = { checker: 'status', message: `skedia status printed ✓ despite ${message}` } as const
      return { gaps, violations: [{ checker: 'progress', message }, ...(isUnreported ? [unreported] : [])] }
    }
    // A stall can begin just before `holdMs` is over. Each kind of work must therefore succeed once more
    // after that time.
    if (clock.monotonicMs() >= sinceMs + holdMs) confirmFromMs = Math.min(confirmFromMs, clock.monotonicMs())
    if (signal?.aborted || probe.gaps(confirmFromMs).every(({ resumedMs }) => resumedMs !== undefined))
      return { gaps, violations: [] }
  }
}
