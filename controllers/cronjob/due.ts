/**
 * Which run of a CronJob is due: the latest scheduled time that has passed and was not served yet. Runs
 * before it are missed and never made up for. Pure.
 *
 *   last run (or creation, or the starting deadline) ──┬───┬───┬───┬──► now
 *                                                      └ missed ┘   └ due
 *
 * The latest time is found from the distance of the first two, not by counting all of them: a schedule of
 * seconds may have been missed for months.
 * Source: Kubernetes pkg/controller/cronjob/utils.go (mostRecentScheduleTime, nextScheduleTime).
 */
import { type CronSchedule, nextCronTime, type OffsetAt } from '../../api/batch/cron-schedule.ts'
import { parseTime } from '../../api/meta/time.ts'
import type { CronJob } from '../../api/persisted.ts'

/** More than this many missed runs are worth a warning. */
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

/** What is due at `nowMs`. */
export function dueRun(cronJob: CronJob, { schedule, offsetAt }: Schedule, nowMs: number): Due {
  const next = (ms: number) => nextCronTime(schedule, ms, offsetAt)
  const lastMs =
    parseTime(cronJob.status?.lastScheduleTime) ?? parseTime(cronJob.metadata.creationTimestamp) ?? nowMs
  const { startingDeadlineSeconds: deadline } = cronJob.spec ?? {}
  const sinceMs =
    deadline === undefined || deadline === null ? lastMs : Math.max(lastMs, nowMs - deadline * 1000)
  const firstMs = next(sinceMs)
  if (firstMs === undefined || firstMs > nowMs) return { scheduledMs: undefined, missed: 0, nextMs: firstMs }
  const secondMs = next(firstMs)
  if (secondMs === undefined || secondMs > nowMs) return { scheduledMs: firstMs, missed: 1, nextMs: secondMs }
  const periodMs = secondMs - firstMs
  const missed = Math.floor((nowMs - firstMs) / periodMs) + 1
  // One period before the latest time by that estimate: schedules need not be regular.
  let scheduledMs: number | undefined
  let nextMs = next(firstMs + (missed - 2) * periodMs)
  while (nextMs !== undefined && nextMs <= nowMs) {
    scheduledMs = nextMs
    nextMs = next(nextMs)
  }
  return { scheduledMs, missed, nextMs }
}
