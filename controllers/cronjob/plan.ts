/**
 * Computes the next actions for a CronJob. Pure.
 *
 * A Job's name is derived from its scheduled minute (`backup-29448000`), so no retry or second leader can
 * create it twice. `lastScheduleTime` records the run even after the Job has been deleted.
 * Source: Kubernetes pkg/controller/cronjob/cronjob_controllerv2.go.
 */
import { cronJobs } from '../../lib/api/batch/cron-job.ts'
import { CronError, nextCronTime, parseCron } from '../../lib/api/batch/cron-schedule.ts'
import { jobs as jobResource } from '../../lib/api/batch/job.ts'
import { findTimeZone } from '../../lib/api/batch/time-zone.ts'
import { findCondition, isConditionTrue } from '../../lib/api/meta/conditions.ts'
import { apiVersionOf, ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import { formatApiTime, parseApiTime } from '../../lib/api/meta/time.ts'
import type { CronJob, Job, Named, Unsaved } from '../../lib/api/persisted.ts'
import type { CronJobStatus, ObjectReference } from '../../lib/api/types.ts'
import { compareTexts } from '../framework/adoption.ts'
import { dueRun, missedMax, type ZonedSchedule } from './due.ts'

export interface ObservedCronJob {
  readonly cronJob: CronJob
  /** The Jobs that the CronJob controls. */
  readonly jobs: readonly Job[]
  /** The uids of active Jobs that no longer exist. */
  readonly missing: ReadonlySet<string>
  /** When the schedule was last edited. The new schedule's times before that moment were never due. */
  readonly rescheduledMs?: number | undefined
  readonly nowMs: number
}

export interface CronEvent {
  readonly type: 'Normal' | 'Warning'
  readonly reason: string
  readonly message: string
}

export interface CronJobPlan {
  /** Does not include the new Job yet. */
  readonly status: CronJobStatus
  readonly events: readonly CronEvent[]
  /** The Job that is due, and its time. */
  readonly run?: { readonly job: Named<Unsaved<Job>>; readonly scheduledMs: number } | undefined
  /** The active Jobs to delete before the run, because the concurrency policy is Replace. */
  readonly replace: readonly ObjectReference[]
  /** Finished Jobs beyond the history limits. */
  readonly forget: readonly Job[]
  readonly requeueAfterMs?: number | undefined
}

/** Requeue slightly after the scheduled time, to tolerate an early timer. */
const lateMs = 100
/** Delays are capped at a day, because the clock can change and timers have a maximum. */
const waitMsMax = 86_400_000

/** The annotation with a Job's scheduled time. */
const scheduledAnnotation = 'batch.kubernetes.io/cronjob-scheduled-timestamp'

export function planCronJob(observed: ObservedCronJob): CronJobPlan {
  const { cronJob, nowMs } = observed
  const forget = outdated(observed)
  const accounted = account(observed, forget)
  const { active = [] } = accounted.status
  const base = {
    status: { ...accounted.status, active: active.length > 0 ? active : undefined },
    events: accounted.events,
    replace: [],
    forget,
  }
  if (cronJob.metadata.deletionTimestamp !== undefined) return base
  const schedule = scheduleOf(cronJob)
  if ('reason' in schedule) return { ...base, events: [...base.events, schedule] }
  if (cronJob.spec.suspend) return base
  const due = dueRun(cronJob, schedule, nowMs, observed.rescheduledMs)
  const requeueAfterMs =
    due.nextMs === undefined ? undefined : Math.min(due.nextMs + lateMs - nowMs, waitMsMax)
  const plan = { ...base, requeueAfterMs }
  if (due.scheduledMs === undefined && due.nextMs === undefined) {
    const message = `invalid schedule: ${cronJob.spec.schedule} : it never occurs`
    return { ...plan, events: [...plan.events, { type: 'Warning', reason: 'InvalidSchedule', message }] }
  }
  if (due.scheduledMs === undefined) return plan
  return withRun(observed, plan, { scheduledMs: due.scheduledMs, missed: due.missed, schedule })
}

/** Whether the last run was at a time that the present schedule does not have. */
export function isLastRunOffSchedule(cronJob: CronJob): boolean {
  const lastMs = parseApiTime(cronJob.status.lastScheduleTime)
  const parsed = scheduleOf(cronJob)
  if (lastMs === undefined || 'reason' in parsed || parsed.schedule.kind === 'every') return false
  return nextCronTime(parsed.schedule, lastMs - 1, parsed.offsetAt) !== lastMs
}

/** Parses the schedule, or returns the event that reports why it is invalid. */
function scheduleOf({ spec }: CronJob): ZonedSchedule | CronEvent {
  const { schedule, timeZone } = spec
  const offsetAt = timeZone ? findTimeZone(timeZone) : () => 0
  if (!offsetAt) {
    const message = `invalid timeZone: ${JSON.stringify(timeZone)}: unknown time zone ${timeZone}`
    return { type: 'Warning', reason: 'UnknownTimeZone', message }
  }
  try {
    return { schedule: parseCron(schedule), offsetAt }
  } catch (error) {
    if (!(error instanceof CronError)) throw error
    const message = `unparseable schedule: ${JSON.stringify(schedule)} : ${error.message}`
    return { type: 'Warning', reason: 'UnparseableSchedule', message }
  }
}

/** Adds the due run, unless it was already created or the concurrency policy forbids it. */
function withRun(
  { cronJob, nowMs }: ObservedCronJob,
  plan: CronJobPlan,
  due: { readonly scheduledMs: number; readonly missed: number; readonly schedule: ZonedSchedule },
): CronJobPlan {
  const { scheduledMs, missed } = due
  const { startingDeadlineSeconds: deadline, concurrencyPolicy } = cronJob.spec
  const active = plan.status.active ?? []
  const job = jobFor(cronJob, due)
  const isMade =
    active.some(({ name }) => name === job.metadata.name) ||
    parseApiTime(cronJob.status.lastScheduleTime) === scheduledMs
  if (isMade) return plan
  const events = [...plan.events]
  if (missed > missedMax) {
    const message =
      'too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew'
    events.push({ type: 'Warning', reason: 'TooManyMissedTimes', message })
  }
  if (deadline !== undefined && deadline !== null && scheduledMs + deadline * 1000 < nowMs) {
    const message = `Missed scheduled time to start a job: ${formatApiTime(scheduledMs)}`
    return { ...plan, events: [...events, { type: 'Warning', reason: 'MissSchedule', message }] }
  }
  if (concurrencyPolicy === 'Forbid' && active.length > 0) {
    const message = 'Not starting job because prior execution is running and concurrency policy is Forbid'
    return { ...plan, events: [...events, { type: 'Normal', reason: 'JobAlreadyActive', message }] }
  }
  const isReplaced = concurrencyPolicy === 'Replace'
  return {
    ...plan,
    events,
    status: isReplaced ? { ...plan.status, active: undefined } : plan.status,
    replace: isReplaced ? active : [],
    run: { job, scheduledMs },
  }
}

/** The Job of a scheduled time. */
function jobFor(
  cronJob: CronJob,
  { scheduledMs, schedule }: { readonly scheduledMs: number; readonly schedule: ZonedSchedule },
): Named<Unsaved<Job>> {
  const { name, namespace } = cronJob.metadata
  const { metadata, spec } = cronJob.spec.jobTemplate
  const at = zonedTime(scheduledMs, schedule.offsetAt(scheduledMs))
  return {
    apiVersion: apiVersionOf(jobResource),
    kind: jobResource.kind,
    metadata: {
      name: `${name}-${Math.floor(scheduledMs / 60_000)}`,
      namespace,
      labels: metadata?.labels,
      annotations: { ...metadata?.annotations, [scheduledAnnotation]: at },
      ownerReferences: [ownerReferenceFor(cronJob, cronJobs)],
    },
    spec,
  }
}

/** Formats RFC 3339 with a zone offset. */
function zonedTime(ms: number, offsetMs: number): string {
  if (offsetMs === 0) return formatApiTime(ms)
  const minutes = Math.abs(offsetMs) / 60_000
  const part = (value: number) => String(Math.floor(value)).padStart(2, '0')
  const distance = `${offsetMs < 0 ? '-' : '+'}${part(minutes / 60)}:${part(minutes % 60)}`
  return formatApiTime(ms + offsetMs).replace('Z', distance)
}

export function isJobFinished({ status }: Job): boolean {
  return isConditionTrue(status.conditions, 'Complete') || isConditionTrue(status.conditions, 'Failed')
}

/** Derives the status and events from the existing Jobs. */
function account(
  { cronJob, jobs, missing }: ObservedCronJob,
  forget: readonly Job[],
): {
  readonly status: CronJobStatus
  readonly events: readonly CronEvent[]
} {
  const events: CronEvent[] = []
  let active = cronJob.status.active ?? []
  let { lastSuccessfulTime } = cronJob.status
  for (const job of [...jobs].sort((a, b) => compareTexts(a.metadata.name, b.metadata.name))) {
    const { name, uid } = job.metadata
    const isActive = active.some((reference) => reference.uid === uid)
    if (!isJobFinished(job)) {
      if (isActive || job.metadata.deletionTimestamp !== undefined) continue
      const message = `Saw a job that the controller did not create or forgot: ${name}`
      events.push({ type: 'Warning', reason: 'UnexpectedJob', message })
      continue
    }
    if (isActive) {
      active = active.filter((reference) => reference.uid !== uid)
      if (!forget.includes(job)) events.push(completionEvent(job))
    }
    const endMs = parseApiTime(completedAt(job))
    if (endMs !== undefined && endMs > (parseApiTime(lastSuccessfulTime) ?? 0))
      lastSuccessfulTime = completedAt(job)
  }
  for (const { name, uid = '' } of active) {
    if (!missing.has(uid)) continue
    events.push({ type: 'Normal', reason: 'MissingJob', message: `Active job went missing: ${name}` })
  }
  active = active.filter(({ uid = '' }) => !missing.has(uid))
  return { status: { ...cronJob.status, active, lastSuccessfulTime }, events }
}

/** The Event for a finished Job. A Job that is deleted as soon as it has finished gets none. */
export function completionEvent({ metadata, status }: Job): CronEvent {
  const condition = isConditionTrue(status.conditions, 'Complete') ? 'Complete' : 'Failed'
  return {
    type: 'Normal',
    reason: 'SawCompletedJob',
    message: `Saw completed job: ${metadata.name}, condition: ${condition}`,
  }
}

function completedAt({ status }: Job): string | undefined {
  if (!isConditionTrue(status.conditions, 'Complete')) return undefined
  return status.completionTime ?? findCondition(status.conditions, 'Complete')?.lastTransitionTime
}

/** The oldest finished Jobs beyond each of the two history limits. */
function outdated({ cronJob, jobs }: ObservedCronJob): readonly Job[] {
  const { successfulJobsHistoryLimit: good, failedJobsHistoryLimit: bad } = cronJob.spec
  const startOf = ({ status }: Job) => parseApiTime(status.startTime) ?? Number.POSITIVE_INFINITY
  const ended = jobs
    .filter((job) => isJobFinished(job) && job.metadata.deletionTimestamp === undefined)
    .sort((a, b) => compareStarts(startOf(a), startOf(b)) || compareTexts(a.metadata.name, b.metadata.name))
  const beyond = (type: string, limit: number) => {
    const of = ended.filter(({ status }) => isConditionTrue(status.conditions, type))
    return of.slice(0, Math.max(of.length - limit, 0))
  }
  return [...beyond('Complete', good), ...beyond('Failed', bad)]
}

function compareStarts(a: number, b: number): number {
  return a === b ? 0 : a < b ? -1 : 1
}
