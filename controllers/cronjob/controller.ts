/**
 * The CronJob controller. Before creating a Job, it checks the live CronJob: the cache may predate the last
 * run, whose Job may already have been deleted.
 * Source: Kubernetes pkg/controller/cronjob/cronjob_controllerv2.go.
 */
import { cronJobs } from '../../lib/api/batch/cron-job.ts'
import { jobs as jobResource } from '../../lib/api/batch/job.ts'
import { isControlledBy } from '../../lib/api/meta/owner.ts'
import { isAlreadyExists, isNamespaceTerminating } from '../../lib/api/meta/status.ts'
import { formatTime } from '../../lib/api/meta/time.ts'
import type { CronJob, Job, Named, Unsaved } from '../../lib/api/persisted.ts'
import type { CronJobStatus } from '../../lib/api/types.ts'
import { keyOf, referenceTo, splitKey } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { addOwnerIndexes, controllerIndex } from '../framework/adoption.ts'
import {
  afterCreate,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from '../framework/controller.ts'
import { ignoreNotFound, refusalOf, throwIfFailed } from '../framework/errors.ts'
import { ownerKeyIn } from '../framework/owned.ts'
import { isSameStatus } from '../framework/status.ts'
import { completionEvent, type CronEvent, type CronJobPlan, isJobFinished, planCronJob } from './plan.ts'

const component = 'cronjob-controller'

export const cronJobController: Controller = {
  name: 'cronjob-controller',
  start: (context) => {
    const all = context.informer(cronJobs)
    const jobs = context.informer(jobResource)
    addOwnerIndexes(jobs)
    const queue = context.reconciler('cronjob', {
      reconcile: (key, signal) => reconcile(context, key, signal),
    })
    all.onChange({
      add: (cronJob) => queue.add(keyOf(cronJob)),
      update: ({ metadata, spec: old }, cronJob) => {
        // A new schedule takes effect at its next time, instead of starting a run for its last one.
        const isRescheduled =
          old?.schedule !== cronJob.spec?.schedule || old?.timeZone !== cronJob.spec?.timeZone
        const waitMs =
          isRescheduled && metadata.uid === cronJob.metadata.uid
            ? planCronJob({ cronJob, jobs: [], missing: new Set(), nowMs: context.nowMs() }).requeueAfterMs
            : undefined
        if (waitMs === undefined) queue.add(keyOf(cronJob))
        else queue.addAfter(keyOf(cronJob), waitMs)
      },
      delete: (cronJob) => queue.cancelDelay(keyOf(cronJob)),
    })
    const ownerKey = ownerKeyIn(all, 'CronJob')
    const enqueue = (job: Job) => {
      const key = ownerKey(job)
      if (key !== undefined) queue.add(key)
    }
    jobs.onChange({
      add: enqueue,
      update: (old, job) => [old, job].forEach(enqueue),
      delete: enqueue,
    })
  },
}

async function reconcile(
  context: ControllerContext,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const cached = context.informer(cronJobs).get(namespace, name)
  if (!cached) return undefined
  const first = await plan(context, cached, signal)
  if (isQuiet(first, cached)) return { requeueAfterMs: first.requeueAfterMs }
  const live = await ignoreNotFound(context.client.resource(cronJobs, namespace).get(name, { signal }))
  sometimes('cronjob: a live read finds the CronJob gone', live?.metadata.uid !== cached.metadata.uid)
  if (!live || live.metadata.uid !== cached.metadata.uid) return undefined
  const isSame = live.metadata.resourceVersion === cached.metadata.resourceVersion
  sometimes('cronjob: the cached CronJob is out of date', !isSame)
  const latest = isSame ? first : await plan(context, live, signal)
  await execute({ context, cronJob: live, signal }, latest)
  return { requeueAfterMs: latest.requeueAfterMs }
}

function isQuiet({ status, events, run, forget }: CronJobPlan, { status: known }: CronJob): boolean {
  return events.length + forget.length === 0 && run === undefined && isSameStatus(status, known)
}

async function plan(context: ControllerContext, cronJob: CronJob, signal: AbortSignal): Promise<CronJobPlan> {
  const { uid, namespace } = cronJob.metadata
  const jobs = context.informer(jobResource).byIndex(controllerIndex, uid)
  const missing = new Set<string>()
  let hasUncached = false
  // A Job that was just created may not be in the cache yet.
  for (const { name = '', uid: active = '' } of cronJob.status?.active ?? []) {
    if (jobs.some(({ metadata }) => metadata.uid === active)) continue
    const live = await ignoreNotFound(context.client.resource(jobResource, namespace).get(name, { signal }))
    // A Job that has lost its owner reference never reaches the index, and is followed until it finishes.
    const isActive = live?.metadata.uid === active && (isControlledBy(live, cronJob) || !isJobFinished(live))
    sometimes('cronjob: a live read finds a Job that the cache lacks', isActive)
    if (isActive) hasUncached = true
    else missing.add(active)
  }
  const planned = planCronJob({ cronJob, jobs, missing, nowMs: context.nowMs() })
  const delaysMs = [planned, afterCreate].flatMap(({ requeueAfterMs }) => requeueAfterMs ?? [])
  return hasUncached ? { ...planned, requeueAfterMs: Math.min(...delaysMs) } : planned
}

interface Performing {
  readonly context: ControllerContext
  readonly cronJob: CronJob
  readonly signal: AbortSignal
}

async function execute(performing: Performing, { status, ...plan }: CronJobPlan): Promise<void> {
  const { context, cronJob, signal } = performing
  const recorder = context.recorder(component)
  const record = ({ type, reason, message }: CronEvent) => recorder.event(cronJob, type, reason, message)
  plan.events.forEach(record)
  let next = plan.replace.length > 0 ? { ...status, active: plan.replace } : status
  const run = async () => {
    for (const { name = '', uid } of plan.replace) await deleteJob(performing, name, uid)
    next = status
    if (plan.run) next = await start(performing, status, plan.run)
  }
  let refusal = await refusalOf(run())
  for (const job of plan.forget) {
    const { name, uid } = job.metadata
    const failure = await refusalOf(deleteJob(performing, name, uid))
    if (failure && cronJob.status?.active?.some((active) => active.uid === uid)) record(completionEvent(job))
    refusal ??= failure
  }
  const resource = context.client.resource(cronJobs, cronJob.metadata.namespace)
  if (!isSameStatus(next, cronJob.status))
    await ignoreNotFound(resource.updateStatus({ ...cronJob, status: next }, { signal }))
  throwIfFailed(refusal)
}

/** Creates the Job for a run and returns the updated status. */
async function start(
  performing: Performing,
  status: CronJobStatus,
  { job, scheduledMs }: NonNullable<CronJobPlan['run']>,
): Promise<CronJobStatus> {
  const made = await createJob(performing, job)
  if (!made) return status
  return {
    ...status,
    active: [...(status.active ?? []), referenceTo(made)],
    lastScheduleTime: formatTime(scheduledMs),
  }
}

/** Creates the Job, or finds it if this CronJob already owns it. Undefined if neither is possible. */
async function createJob(
  { context, cronJob, signal }: Performing,
  job: Named<Unsaved<Job>>,
): Promise<Job | undefined> {
  const resource = context.client.resource(jobResource, cronJob.metadata.namespace)
  const recorder = context.recorder(component)
  try {
    const made = await resource.create(job, { signal })
    recorder.event(cronJob, 'Normal', 'SuccessfulCreate', `Created job ${made.metadata.name}`)
    return made
  } catch (error) {
    if (isNamespaceTerminating(error)) return undefined
    if (isAlreadyExists(error)) {
      sometimes('cronjob: a run already has its Job')
      // Either a previous leader created it and failed to update the status, or it belongs to someone else.
      const found = await resource.get(job.metadata.name, { signal })
      return isControlledBy(found, cronJob) ? found : undefined
    }
    recorder.event(cronJob, 'Warning', 'FailedCreate', `Error creating job: ${messageOf(error)}`)
    throw error
  }
}

async function deleteJob(
  { context, cronJob, signal }: Performing,
  name: string,
  uid: string | undefined,
): Promise<void> {
  const recorder = context.recorder(component)
  const resource = context.client.resource(jobResource, cronJob.metadata.namespace)
  try {
    const options = { propagationPolicy: 'Background', preconditions: { uid }, signal } as const
    await ignoreNotFound(resource.delete(name, options))
    recorder.event(cronJob, 'Normal', 'SuccessfulDelete', `Deleted job ${name}`)
  } catch (error) {
    recorder.event(cronJob, 'Warning', 'FailedDelete', `Deleted job: ${messageOf(error)}`)
    throw error
  }
}
