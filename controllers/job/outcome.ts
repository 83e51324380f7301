/**
 * Decides whether a Job has succeeded or failed. If several criteria are met, a condition that is already in
 * the status takes precedence, then failure, then success. Pure.
 * Source: Kubernetes pkg/controller/job/job_controller.go (syncJob).
 */
import { findCondition } from '../../lib/api/meta/conditions.ts'
import { formatApiTime, parseApiTime } from '../../lib/api/meta/time.ts'
import type { Job } from '../../lib/api/persisted.ts'
import type { JobFacts, ObservedJob } from './facts.ts'
import { failureActionOf } from './failure-policy.ts'
import { isFailed, isIndexed } from './job-pods.ts'
import { metCriterion } from './success-policy.ts'

export interface JobOutcome {
  /** The interim condition that is set while the Job's pods terminate. */
  readonly target: 'FailureTarget' | 'SuccessCriteriaMet'
  readonly reason: string
  readonly message: string
}

export function jobOutcomeOf(observed: ObservedJob, facts: JobFacts): JobOutcome | undefined {
  const { job } = observed
  return announced(job) ?? failureOf(observed, facts) ?? indexFailureOf(job, facts) ?? successOf(job, facts)
}

function announced({ status }: Job): JobOutcome | undefined {
  for (const target of ['SuccessCriteriaMet', 'FailureTarget'] as const) {
    const found = findCondition(status.conditions, target)
    if (found?.status === 'True') return { target, reason: found.reason ?? '', message: found.message ?? '' }
  }
  return undefined
}

function failed(reason: string, message: string): JobOutcome {
  return { target: 'FailureTarget', reason, message }
}

function failureOf({ job, pods, nowMs }: ObservedJob, facts: JobFacts): JobOutcome | undefined {
  for (const pod of job.spec.podFailurePolicy ? pods : []) {
    const message = isFailed(pod, job) ? failureActionOf(job, pod).jobFailure : undefined
    if (message !== undefined) return failed('PodFailurePolicy', message)
  }
  if (isPastBackoffLimit(job, facts))
    return failed('BackoffLimitExceeded', 'Job has reached the specified backoff limit')
  const deadlineMs = deadlineOf({ ...job, status: { startTime: formatApiTime(nowMs), ...job.status } })
  return deadlineMs !== undefined && nowMs >= deadlineMs
    ? failed('DeadlineExceeded', 'Job was active longer than specified deadline')
    : undefined
}

/** With restartPolicy OnFailure, container restarts count too. */
function isPastBackoffLimit(job: Job, { failed: failures, active }: JobFacts): boolean {
  const limit = job.spec.backoffLimit
  if (failures > limit) return true
  if (job.spec.template.spec.restartPolicy !== 'OnFailure') return false
  const restarts = active
    .flatMap(({ status }) => [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])])
    .reduce((total, { restartCount }) => total + restartCount, 0)
  return limit === 0 ? restarts > 0 : restarts >= limit
}

/** When `activeDeadlineSeconds` expires; undefined if it is unset or the Job is not running. */
export function deadlineOf({ spec, status }: Job): number | undefined {
  const seconds = spec.activeDeadlineSeconds
  const startMs = parseApiTime(status.startTime)
  if (seconds === undefined || seconds === null || startMs === undefined || spec.suspend) return undefined
  return startMs + seconds * 1000
}

function indexFailureOf(
  { spec }: Job,
  { failedIndexes, succeededIndexes }: JobFacts,
): JobOutcome | undefined {
  if (!failedIndexes) return undefined
  const { maxFailedIndexes, completions = 0 } = spec
  if (maxFailedIndexes !== undefined && maxFailedIndexes !== null && failedIndexes.size > maxFailedIndexes) {
    const message = 'Job has exceeded the specified maximal number of failed indexes'
    return failed('MaxFailedIndexesExceeded', message)
  }
  const isOver = failedIndexes.size > 0 && failedIndexes.size + succeededIndexes.size >= completions
  return isOver ? failed('FailedIndexes', 'Job has failed indexes') : undefined
}

function successOf(job: Job, facts: JobFacts): JobOutcome | undefined {
  const target = 'SuccessCriteriaMet'
  const criterion = isIndexed(job) ? metCriterion(job, facts.succeededIndexes) : undefined
  if (criterion !== undefined) return { target, reason: 'SuccessPolicy', message: criterion }
  if (!hasEnoughSuccesses(job, facts) || facts.active.length > 0) return undefined
  return { target, reason: 'CompletionsReached', message: 'Reached expected number of succeeded pods' }
}

/** A Job without `completions` is a work queue, which needs one success. */
export function hasEnoughSuccesses({ spec }: Job, { succeeded }: JobFacts): boolean {
  return succeeded >= (spec.completions ?? 1)
}
