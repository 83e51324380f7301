/**
 * Finds when a CronJob's schedule or time zone was edited. The times of the new schedule before that moment
 * were never due, so they must not count as missed runs. Kubernetes does count them, and starts a Job for the
 * last one.
 */
import { cronJobs } from '../../lib/api/batch/cron-job.ts'
import { valueAt } from '../../lib/api/meta/json.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { CronJob } from '../../lib/api/persisted.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ReconcileContext } from '../framework/controller.ts'
import { isLastRunOffSchedule } from './plan.ts'

const nothingSeen = (): { schedule?: string; editedMs?: number | undefined } => ({})

/** Undefined if no edit is known. @throws ApiError, NetworkError */
export async function rescheduledAtMs(
  context: ReconcileContext,
  cronJob: CronJob,
): Promise<number | undefined> {
  const seen = context.memory(nothingSeen)
  const schedule = `${cronJob.spec.schedule} ${cronJob.spec.timeZone}`
  if (seen.schedule === undefined) seen.editedMs = await earlierEditMs(context, cronJob)
  else if (seen.schedule !== schedule) seen.editedMs = context.nowMs()
  seen.schedule = schedule
  return seen.editedMs
}

/**
 * Finds the time of an edit that was made before this leader's term. Such an edit shows as a last run that
 * does not fit the present schedule. Its time is in the managed fields, which are not cached, so this reads
 * the CronJob from the apiserver.
 */
async function earlierEditMs({ client }: ReconcileContext, cronJob: CronJob): Promise<number | undefined> {
  if (!isLastRunOffSchedule(cronJob)) return undefined
  const { metadata } = await client.resource(cronJobs, cronJob.metadata.namespace).get(cronJob.metadata.name)
  const timesMs = (metadata.managedFields ?? [])
    .filter(({ fieldsV1 }) =>
      ['f:schedule', 'f:timeZone'].some((field) => valueAt(fieldsV1, ['f:spec', field])),
    )
    .map(({ time }) => parseApiTime(time))
    .filter(isDefined)
  return timesMs.length > 0 ? Math.max(...timesMs) : undefined
}
