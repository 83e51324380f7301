/**
 * Finds the CronJob run that is due: the most recent scheduled time since the last run. Earlier times are
 * missed and never run. Pure.
 *
 *   last run (or creation, or the starting deadline) ──┬───┬───┬───┬──► now
 *                                                      └ missed ┘   └ due
 *
 * The time is estimated from the first interval instead of by iterating, because a frequent schedule may have
 * been missed for months.
 * Source: Kubernetes pkg/controller/cronjob/utils.go (mostRecentScheduleTime, nextScheduleTime).
 */
import { type CronSchedule, nextCronTime, type OffsetAt } from '../../lib/api/batch/cron-schedule.ts'
import { parseTime } from '../../lib/api/meta/time.ts'
import type { CronJob } from '../../lib/api/persisted.ts'

/** More missed runs than this cause a warning. */
export const missedMax = 100

export interface Schedule {
  readonly schedule: CronSchedule
  readonly offsetAt: OffsetAt
}

export interface Due {
  /** Undefined: nothing is due. */
  readonly scheduledMs: number | undefined
  /** Scheduled times since the last run, roughly. */
  readonly missed: number
  /** The next scheduled time after now; undefined when there is none in years. */
  readonly nextMs: number | undefined
}

/**
 * As in cron(8), the times that repeat after the clock steps back are skipped. A step larger than this is a
 * correction, and the schedule goes on from the new time.
 */
const clockCorrectionMs = 3 * 3_600_000

export function dueRun(cronJob: CronJob, { schedule, offsetAt }: Schedule, nowMs: number): Due {
  const next = (ms: number) => nextCronTime(schedule, ms, offsetAt)
  const recordedMs =
    parseTime(cronJob.status.lastScheduleTime) ?? parseTime(cronJob.metadata.creationTimestamp) ?? nowMs
  const lastMs = recordedMs > nowMs + clockCorrectionMs ? nowMs - 60_000 : recordedMs
  const { startingDeadlineSeconds: deadline } = cronJob.spec
  const sinceMs =
    deadline === undefined || deadline === null ? lastMs : Math.max(lastMs, nowMs - deadline * 1000)
  const firstMs = next(sinceMs)
  if (firstMs === undefined || firstMs > nowMs) return { scheduledMs: undefined, missed: 0, nextMs: firstMs }
  const secondMs = next(firstMs)
  if (secondMs === undefined || secondMs > nowMs) return { scheduledMs: firstMs, missed: 1, nextMs: secondMs }
  const periodMs = secondMs - firstMs
  const missed = Math.floor((nowMs - firstMs) / periodMs) + 1
  // Search from one period before the estimate, because intervals can be irregular.
  let scheduledMs: number | undefined
  let nextMs = next(firstMs + (missed - 2) * periodMs)
  while (nextMs !== undefined && nextMs <= nowMs) {
    scheduledMs = nextMs
    nextMs = next(nextMs)
  }
  return { scheduledMs, missed, nextMs }
}
