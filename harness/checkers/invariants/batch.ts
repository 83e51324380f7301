/**
 * The invariants of Jobs and CronJobs. Each `rule` says what is guaranteed. A write is excused if any
 * *recent* state of its owner justifies it (see `invariant.ts`).
 */
import { cronJobs } from '../../../lib/api/batch/cron-job.ts'
import { jobs } from '../../../lib/api/batch/job.ts'
import { isPodActive, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { isConditionTrue } from '../../../lib/api/meta/conditions.ts'
import { controllerOf, isControlledBy } from '../../../lib/api/meta/owner.ts'
import { parseApiTime } from '../../../lib/api/meta/time.ts'
import type { CronJob, Job, Pod } from '../../../lib/api/persisted.ts'
import { keyOf } from '../../../lib/client/index.ts'
import type { ObjectLog } from '../../../lib/client/model/object-log.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import {
  countUids,
  firstProblem,
  type ControllerInvariant,
  isLive,
  on,
  onCreate,
  onDelete,
  onUpdate,
  ownedBy,
  type ReadProblem,
  removesFinalizer,
  changeTermOf,
  problemIf,
  unless,
  type ComponentView,
} from './invariant.ts'
import { expectedFailureAction, parseIndexList, outcomeProblem, finishedPodCount } from './job-policies.ts'
import { ownershipRules, podsOf, surplusProblem } from './pod-owners.ts'

const tracking = 'batch.kubernetes.io/job-tracking'
const minuteMs = 60_000

const has = ({ status }: Job, ...types: readonly string[]): boolean =>
  types.some((type) => isConditionTrue(status.conditions, type))
const isFinished = (job: Job): boolean => has(job, 'Complete', 'Failed')
const isEnding = (job: Job): boolean => isFinished(job) || has(job, 'FailureTarget', 'SuccessCriteriaMet')
const isSucceeded = ({ status }: Pod): boolean => status.phase === 'Succeeded'
const isExternal = ({ spec }: Job): boolean => spec.managedBy !== undefined
const isIndexed = ({ spec }: Job): boolean => spec.completionMode === 'Indexed'

/** Checks that each pod is counted at most once, and that no counted pod is forgotten. */
function countingProblem(before: Job, after: Job, view: ComponentView): ReadProblem {
  const { objects } = view
  const ever = ownedBy(objects.versions(pods, after.metadata.namespace, 0), after.metadata.uid)
  const succeeded = finishedPodCount(after, 'succeeded')
  const failed = finishedPodCount(after, 'failed')
  // As in Kubernetes, an adoption restores the tracking finalizer, so a pod that was counted counts again.
  // See "a Job counts a readopted pod again" in `transcripts/exemptions.txt`.
  const readopted = objects
    .changesOf(pods)
    .map(({ before: orphan, after: pod }) =>
      orphan && !controllerOf(orphan) && pod && isPodTerminal(pod) && isControlledBy(pod, after)
        ? pod
        : undefined,
    )
    .filter(isDefined)
  const failedMax =
    readopted.filter((pod) => !isSucceeded(pod)).length +
    countUids(isEnding(after) ? ever : ever.filter((pod) => pod.status.phase === 'Failed' || !isLive(pod)))
  return (
    unless(
      succeeded <= countUids(ever.filter(isSucceeded)) + readopted.filter(isSucceeded).length,
      `counts ${succeeded} succeeded pods, which it never had`,
    ) ??
    unless(failed <= failedMax, `counts ${failed} failed pods, which it never had`) ??
    unless(
      succeeded >= finishedPodCount(before, 'succeeded') && failed >= finishedPodCount(before, 'failed'),
      'has forgotten a finished pod',
    ) ??
    (isEnding(before) ? undefined : outcomeProblem(after, ever, view)) ??
    problemIf(has(after, 'Complete') && !has(after, 'SuccessCriteriaMet'), 'is complete too early') ??
    problemIf(has(after, 'Failed') && !has(after, 'FailureTarget'), 'has failed too early') ??
    problemIf(
      isFinished(before) &&
        (has(before, 'Complete') !== has(after, 'Complete') ||
          has(before, 'Failed') !== has(after, 'Failed')),
      'changed its outcome',
    )
  )
}

/** The limit of active pods. A work queue, without `completions`, starts no pod after its first success. */
function activeMaxOf(job: Job, view: ComponentView): number {
  const { parallelism, completions, podReplacementPolicy } = job.spec
  const succeeded = finishedPodCount(job, 'succeeded')
  const terminating = view.matchingInEveryRecentState(
    pods,
    job.metadata.namespace,
    (pod) =>
      podReplacementPolicy === 'Failed' && isControlledBy(pod, job) && !isLive(pod) && !isPodTerminal(pod),
  )
  return Math.min(parallelism, (completions ?? (succeeded ? 0 : Infinity)) - succeeded) - terminating.length
}

export const jobInvariant: ControllerInvariant = {
  rule: 'A Job runs no more pods than it needs, counts each finished pod exactly once, and ends when its policies say so.',
  safety: [
    ...ownershipRules(jobs),
    onCreate(pods, (pod, view, change) => {
      const running = view
        .owners(jobs, pod)
        .filter((job) => !job.spec.suspend && !isEnding(job) && !isExternal(job))
      const failures = Number(pod.metadata.annotations?.['batch.kubernetes.io/job-index-failure-count'] ?? 0)
      const index = Number(pod.metadata.annotations?.['batch.kubernetes.io/job-completion-index'])
      const limits = running.map((job) => activeMaxOf(job, view))
      return (
        unless(running.length > 0, 'was created for a Job that is not running') ??
        unless(
          running.some(({ spec }) => failures <= (spec.backoffLimitPerIndex ?? 0)),
          'retries its index too often',
        ) ??
        unless(
          running.some(({ status }) => !parseIndexList(status.completedIndexes).includes(index)),
          'repeats an index that has succeeded',
        ) ??
        surplusProblem(change, view, Math.max(...limits))
      )
    }),
    onUpdate(
      jobs,
      (before, after, view) =>
        problemIf(isExternal(after), 'is managed by another controller') ??
        countingProblem(before, after, view),
    ),
    on(pods, (change, view) => {
      const pod = change.before
      if (!pod || !removesFinalizer(change, tracking) || !view.versionsOf(pods, pod).every(isPodTerminal))
        return undefined
      const outcome = isSucceeded(pod) ? 'succeeded' : 'failed'
      const owner = controllerOf(pod)
      const history = view.objects.states(jobs, `${pod.metadata.namespace}/${owner?.name}`, 0)
      const job = history.at(-1)
      if (!job || job.metadata.uid !== owner?.uid || isEnding(job)) return undefined
      // Nothing to check: an Indexed Job records the index of a success instead of its pod.
      if (isIndexed(job) && isSucceeded(pod)) return undefined
      if (view.versionsOf(pods, pod).some((each) => expectedFailureAction(job, each) === 'Ignore'))
        return undefined
      const isRecorded = history.some((each) =>
        each?.status.uncountedTerminatedPods?.[outcome]?.includes(pod.metadata.uid),
      )
      // A pod that is being deleted is exempt, because the controller may have counted it as failed whatever
      // its phase.
      return problemIf(isLive(pod) && !isRecorded, `lost its finalizer before it was recorded as ${outcome}`)
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(
      objects.list(jobs).filter((job) => isLive(job) && !isExternal(job)),
      (job) =>
        unless(
          (isFinished(job) || (job.spec.suspend && has(job, 'Suspended') && !isEnding(job))) &&
            !podsOf(objects, job).some((pod) => isPodActive(pod) && !isLatecomer(objects, job, pod)),
          `is still running: ${JSON.stringify(job.status)}`,
        ),
    ) ??
    firstProblem(objects.list(pods), (pod) =>
      problemIf(isPodTerminal(pod) && pod.metadata.finalizers?.includes(tracking), 'is still tracked'),
    ),
}

/**
 * Whether a user created the pod after the Job had finished. See "a finished Job ignores a new pod" in
 * `transcripts/exemptions.txt`.
 */
function isLatecomer(objects: ObjectLog, job: Job, pod: Pod): boolean {
  const creation = objects.history(pods, keyOf(pod)).findLast(({ before }) => !before)
  if (!creation?.causes.every(({ origin }) => origin.author === 'user')) return false
  const [then] = objects.states(jobs, keyOf(job), creation.revision)
  return then?.metadata.uid === job.metadata.uid && isFinished(then)
}

function expiryMs(job: Job): number {
  const ended = job.status.conditions?.find(
    ({ type, status }) => ['Complete', 'Failed'].includes(type) && status === 'True',
  )
  return (
    (parseApiTime(ended?.lastTransitionTime) ?? Infinity) +
    (job.spec.ttlSecondsAfterFinished ?? Infinity) * 1000
  )
}

export const ttlAfterFinishedInvariant: ControllerInvariant = {
  rule: 'A finished Job is deleted when its current ttlSecondsAfterFinished has passed, and not before.',
  safety: [
    onDelete(jobs, (job, { wallMs }) => unless(expiryMs(job) <= wallMs, 'was deleted before it expired')),
  ],
  findPendingWork: (objects, wallMs) =>
    firstProblem(objects.list(jobs), (job) =>
      unless(expiryMs(job) > wallMs + minuteMs, 'has expired or is about to'),
    ),
}

const scheduledMsOf = ({ metadata }: Job): number => Number(metadata.name.split('-').at(-1)) * minuteMs
const lastRunMs = ({ status }: CronJob): number => parseApiTime(status.lastScheduleTime) ?? 0
const lists = ({ status }: CronJob, { metadata }: Job): boolean =>
  Boolean(status.active?.some(({ uid }) => uid === metadata.uid))

const latenessMsMax = ({ spec }: CronJob): number => (spec.startingDeadlineSeconds ?? Infinity) * 1000
const historyLimitOf = ({ spec }: CronJob, outcome: string): number =>
  outcome === 'Failed' ? spec.failedJobsHistoryLimit : spec.successfulJobsHistoryLimit

/** When the CronJob is due. Workloads schedule only minutes of the first UTC hour, in any time zone. */
function dueTimesMs({ metadata, spec }: CronJob): number[] {
  const createdMs = parseApiTime(metadata.creationTimestamp) ?? 0
  const dayMs = createdMs - (createdMs % (1440 * minuteMs))
  const minutes = spec.schedule.split(' ')[0]?.split(',') ?? []
  return minutes.map((minute) => dayMs + Number(minute) * minuteMs).filter((dueMs) => dueMs > createdMs)
}

export const cronJobInvariant: ControllerInvariant = {
  rule: 'A CronJob starts each due run once, within its deadline and concurrency policy, lists its running Jobs as active, and keeps its history.',
  safety: [
    // A leader must not repeat a run that it has recorded. The run's Job may be deleted already, so only a
    // live read of the CronJob prevents the repetition.
    onCreate(jobs, (job, view, change) => {
      const record = view.objects
        .changesOf(cronJobs)
        .find(({ after }) => after && isControlledBy(job, after) && lastRunMs(after) >= scheduledMsOf(job))
      const isKnown = record && [record, change].every((each) => view.isKnown(each, changeTermOf(change)))
      return problemIf(isKnown, 'repeats a run that its leader has recorded')
    }),
    onCreate(jobs, (job, view) => {
      const dueMs = scheduledMsOf(job)
      const owners = view.owners(cronJobs, job).filter((each) => isLive(each) && !each.spec.suspend)
      const running = view.matchingInEveryRecentState(
        jobs,
        job.metadata.namespace,
        (each) => controllerOf(each)?.uid === controllerOf(job)?.uid && !isFinished(each),
      )
      const isListed = (owner: CronJob): boolean => running.some((each) => lists(owner, each))
      return (
        unless(
          dueMs <= view.wallMs && owners.some((owner) => dueTimesMs(owner).includes(dueMs)),
          'is not due',
        ) ??
        unless(
          owners.some((owner) => view.horizonWallMs <= dueMs + latenessMsMax(owner)),
          'has missed its starting deadline',
        ) ??
        unless(
          owners.some((owner) => lastRunMs(owner) < dueMs),
          'has run before',
        ) ??
        unless(
          owners.some((owner) => owner.spec.concurrencyPolicy === 'Allow' || !isListed(owner)),
          'runs concurrently with another',
        )
      )
    }),
    onDelete(jobs, (job, view) => {
      const owners = view.owners(cronJobs, job)
      // As in Kubernetes, a run replaces every Job that is listed as active, whoever owns it.
      const listers = view.all(cronJobs, job.metadata.namespace).filter((each) => lists(each, job))
      const isReplaced =
        !isFinished(job) && [...owners, ...listers].some(({ spec }) => spec.concurrencyPolicy === 'Replace')
      const outcome = has(job, 'Failed') ? 'Failed' : 'Complete'
      const alike = ownedBy(view.all(jobs, job.metadata.namespace), controllerOf(job)?.uid).filter((each) =>
        has(each, outcome),
      )
      const isHistory =
        isFinished(job) && owners.some((owner) => countUids(alike) > historyLimitOf(owner, outcome))
      return unless(
        isReplaced || isHistory,
        `was deleted, although ${owners.length > 0 ? 'its CronJob should keep it' : 'it belongs to no CronJob'}`,
      )
    }),
    onUpdate(cronJobs, (before, after, { objects }) => {
      return (
        unless(lastRunMs(after) >= lastRunMs(before), 'went back to an earlier run') ??
        firstProblem(objects.list(jobs, after.metadata.namespace), (job) =>
          problemIf(
            lists(before, job) && !lists(after, job) && !isFinished(job) && isLive(job),
            'still runs, but is no longer listed as active',
          ),
        )
      )
    }),
  ],
  findPendingWork: (objects, wallMs) =>
    firstProblem(objects.list(cronJobs), (cronJob) => {
      const dueMs = dueTimesMs(cronJob).at(-1) ?? 0
      const hasRun = objects.history(jobs, `${keyOf(cronJob)}-${dueMs / minuteMs}`).length > 0
      const kept = ownedBy(objects.list(jobs), cronJob.metadata.uid)
      const isMissed = wallMs > dueMs + latenessMsMax(cronJob)
      return (
        unless(
          ['Complete', 'Failed'].every(
            (outcome) => kept.filter((job) => has(job, outcome)).length <= historyLimitOf(cronJob, outcome),
          ),
          'keeps too many Jobs',
        ) ??
        unless(
          cronJob.spec.suspend || dueMs === 0 || isMissed || (hasRun && lastRunMs(cronJob) === dueMs),
          'has a run that is due',
        ) ??
        problemIf(cronJob.status.active?.length, 'has an active Job')
      )
    }),
}
