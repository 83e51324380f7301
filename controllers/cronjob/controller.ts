/**
 * The CronJob controller; `plan.ts` has the logic.
 * Source: Kubernetes pkg/controller/cronjob/cronjob_controllerv2.go.
 */
import { cronJobs } from '../../lib/api/batch/cron-job.ts'
import { jobs as jobResource } from '../../lib/api/batch/job.ts'
import { isControlledBy } from '../../lib/api/meta/owner.ts'
import { isAlreadyExists, isConflict, isNamespaceTerminating } from '../../lib/api/meta/status.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { CronJob, Job, Named, Unsaved } from '../../lib/api/persisted.ts'
import type { CronJobStatus } from '../../lib/api/types.ts'
import { referenceTo } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { addOwnerIndexes, controllerIndex } from '../framework/adoption.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { catchRejection, throwIfFailed } from '../framework/errors.ts'
import { isSameStatus } from '../framework/status.ts'
import { completionEvent, type CronEvent, type CronJobPlan, isJobFinished, planCronJob } from './plan.ts'
import { rescheduledAtMs } from './rescheduling.ts'

const component = 'cronjob-controller'

export const cronJobController: ControllerDefinition = {
  name: 'cronjob-controller',
  start: (setup) => {
    addOwnerIndexes(setup.watch(jobResource))
    setup.reconcileEach(cronJobs, { name: 'cronjob', reconcile })
  },
}

async function reconcile(context: ReconcileContext, cronJob: CronJob): Promise<ReconcileResult | void> {
  const { uid, namespace } = cronJob.metadata
  const jobs = context.read(jobResource)
  // A Job that has lost its owner reference still counts as active until it finishes or is replaced.
  const missing = (cronJob.status.active ?? [])
    .map(({ name = '', uid: active = '' }) => {
      const job = jobs.get(namespace, name)
      return job?.metadata.uid === active && (isControlledBy(job, cronJob) || !isJobFinished(job))
        ? undefined
        : active
    })
    .filter(isDefined)
  const owned = jobs.byIndex(controllerIndex, uid)
  const rescheduledMs = await rescheduledAtMs(context, cronJob)
  const plan = planCronJob({
    cronJob,
    jobs: owned,
    missing: new Set(missing),
    rescheduledMs,
    nowMs: context.nowMs(),
  })
  await execute(context, cronJob, plan)
  return { requeueAfterMs: plan.requeueAfterMs }
}

async function execute(
  context: ReconcileContext,
  cronJob: CronJob,
  { status, ...plan }: CronJobPlan,
): Promise<void> {
  const { namespace } = cronJob.metadata
  const recorder = context.recorder(component)
  const record = ({ type, reason, message }: CronEvent) => recorder.event(cronJob, type, reason, message)
  plan.events.forEach(record)
  let next = plan.replace.length > 0 ? { ...status, active: plan.replace } : status
  const run = async () => {
    for (const { name = '', uid } of plan.replace) {
      const job = context.read(jobResource).get(namespace, name)
      if (job && job.metadata.uid === uid) await deleteJob(context, cronJob, job)
    }
    next = status
    if (plan.run) next = await start(context, cronJob, status, plan.run)
  }
  let refusal = await catchRejection(run())
  for (const job of plan.forget) {
    const failure = await catchRejection(deleteJob(context, cronJob, job))
    const wasActive = cronJob.status.active?.some(({ uid }) => uid === job.metadata.uid)
    if (failure && wasActive) record(completionEvent(job))
    refusal ??= failure
  }
  if (!isSameStatus(next, cronJob.status)) await context.updateStatus(cronJobs, { ...cronJob, status: next })
  throwIfFailed(refusal)
}

/** Creates the Job for a run and returns the updated status. */
async function start(
  context: ReconcileContext,
  cronJob: CronJob,
  status: CronJobStatus,
  { job, scheduledMs }: NonNullable<CronJobPlan['run']>,
): Promise<CronJobStatus> {
  const made = await createJob(context, cronJob, job)
  if (!made) return status
  return {
    ...status,
    active: [...(status.active ?? []), referenceTo(made)],
    lastScheduleTime: formatApiTime(scheduledMs),
  }
}

/** Creates the Job, or finds it if this CronJob already owns it. Undefined if neither is possible. */
async function createJob(
  context: ReconcileContext,
  cronJob: CronJob,
  job: Named<Unsaved<Job>>,
): Promise<Job | undefined> {
  const { namespace } = cronJob.metadata
  const recorder = context.recorder(component)
  const found = context.read(jobResource).get(namespace, job.metadata.name)
  sometimes('cronjob: a run already has its Job', found !== undefined)
  // Either an earlier reconcile created it and failed to update the status, or it belongs to someone else.
  if (found) return isControlledBy(found, cronJob) ? found : undefined
  try {
    const made = await context.create(jobResource, job)
    recorder.event(cronJob, 'Normal', 'SuccessfulCreate', `Created job ${made.metadata.name}`)
    return made
  } catch (error) {
    if (isNamespaceTerminating(error)) return undefined
    if (!isAlreadyExists(error))
      recorder.event(cronJob, 'Warning', 'FailedCreate', `Error creating job: ${messageOf(error)}`)
    throw error
  }
}

async function deleteJob(context: ReconcileContext, cronJob: CronJob, job: Job): Promise<void> {
  const recorder = context.recorder(component)
  // Do not delete the Job again. A second deletion would replace the propagation policy of the first, and
  // could delete pods that a user has orphaned.
  if (job.metadata.deletionTimestamp !== undefined) return
  try {
    await context.delete(jobResource, job, { propagationPolicy: 'Background' })
    recorder.event(cronJob, 'Normal', 'SuccessfulDelete', `Deleted job ${job.metadata.name}`)
  } catch (error) {
    if (!isConflict(error))
      recorder.event(cronJob, 'Warning', 'FailedDelete', `Deleted job: ${messageOf(error)}`)
    throw error
  }
}
