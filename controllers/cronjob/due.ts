/**
 * Finds the CronJob run that is due: the most recent scheduled time since the last run. Earlier times are
 * missed and never run. Pure.
 *
 *   last run (or creation, edit or starting deadline) ─┬───┬───┬───┬──► now
 *                                                      └ missed ┘   └ due
 *
 * The time is found by bisection instead of by iterating, because a frequent schedule may have been missed
 * for months. Kubernetes estimates it from the first interval, and so overlooks runs of irregular schedules.
 * Source: Kubernetes pkg/controller/cronjob/utils.go (mostRecentScheduleTime, nextScheduleTime).
 */
import { type CronSchedule, nextCronTime, type OffsetAt } from '../../lib/api/batch/cron-schedule.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { CronJob } from '../../lib/api/persisted.ts'

/** More missed runs than this cause a warning. */
export const missedMax = 100

export interface ZonedSchedule {
  readonly schedule: CronSchedule
  readonly offsetAt: OffsetAt
}

export interface Due {
  /** Undefined: nothing is due. */
  readonly scheduledMs: number | undefined
  /** The approximate number of scheduled times since the last run. */
  readonly missed: number
  /** The next scheduled time after now; undefined when there is none in years. */
  readonly nextMs: number | undefined
}

/**
 * As in cron(8), scheduled times that repeat after the clock is set back are skipped. A step larger than this
 * counts as a correction of the clock, and the schedule continues from the new time.
 */
const clockCorrectionMs = 3 * 3_600_000

export function dueRun(
  cronJob: CronJob,
  { schedule, offsetAt }: ZonedSchedule,
  nowMs: number,
  rescheduledMs = -Infinity,
): Due {
  const next = (ms: number) => nextCronTime(schedule, ms, offsetAt)
  const recordedMs =
    parseApiTime(cronJob.status.lastScheduleTime) ?? parseApiTime(cronJob.metadata.creationTimestamp) ?? nowMs
  const knownMs = Math.max(recordedMs, rescheduledMs)
  const lastMs = knownMs > nowMs + clockCorrectionMs ? nowMs - 60_000 : knownMs
  const { startingDeadlineSeconds: deadline } = cronJob.spec
  const sinceMs =
    deadline === undefined || deadline === null ? lastMs : Math.max(lastMs, nowMs - deadline * 1000)
  const firstMs = next(sinceMs)
  if (firstMs === undefined || firstMs > nowMs) return { scheduledMs: undefined, missed: 0, nextMs: firstMs }
  const secondMs = next(firstMs)
  if (secondMs === undefined || secondMs > nowMs) return { scheduledMs: firstMs, missed: 1, nextMs: secondMs }
  const periodMs = secondMs - firstMs
  const missed = Math.floor((nowMs - firstMs) / periodMs) + 1
  const scheduledMs =
    schedule.kind === 'every' ? firstMs + (missed - 1) * periodMs : lastTimeMs(next, firstMs, nowMs)
  return { scheduledMs, missed, nextMs: next(scheduledMs) }
}

/**
 * Finds the last scheduled time up to `nowMs` by bisection. `firstMs` must be a scheduled time before then.
 */
function lastTimeMs(next: (afterMs: number) => number | undefined, firstMs: number, nowMs: number): number {
  let foundMs = firstMs
  // Invariant: no scheduled time lies in (`limitMs`, `nowMs`]. Scheduled times are at least a minute apart.
  for (let limitMs = nowMs; limitMs - foundMs >= 60_000;) {
    const middleMs = Math.floor((foundMs + limitMs) / 2)
    const laterMs = next(middleMs)
    if (laterMs !== undefined && laterMs <= nowMs) foundMs = laterMs
    else limitMs = middleMs
  }
  return foundMs
}
