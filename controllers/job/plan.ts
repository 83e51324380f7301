/**
 * Computes the next actions for a Job. Pure.
 *
 * Each finished pod is counted exactly once, although the Job and the pod are separate objects and the
 * controller can crash between any two writes:
 *
 *   1 the pod finishes, and still has the tracking finalizer
 *   2 its uid is added to status.uncountedTerminatedPods
 *   3 the finalizer is removed (only after step 2 is stored)
 *   4 one write removes the uid, and increments status.succeeded or status.failed
 *     (only after the cache reflects step 3)
 *
 * `facts.ts` classifies the pods, and `outcome.ts` decides whether the Job has finished.
 * Source: KEP-2307; Kubernetes pkg/controller/job/job_controller.go.
 */
import { backoffMs } from '../../lib/platform/timeouts/liveness.ts'
import { isPodReady, isPodTerminating } from '../../lib/api/core/pod-conditions.ts'
import { findCondition, isConditionTrue } from '../../lib/api/meta/conditions.ts'
import { formatApiTime, parseApiTime, remainingWaitMs } from '../../lib/api/meta/time.ts'
import type { Job, Pod } from '../../lib/api/persisted.ts'
import type { JobCondition, JobStatus } from '../../lib/api/types.ts'
import { rankForDeletion } from '../framework/pod-ranking.ts'
import { podBurstMax } from '../framework/pod-control.ts'
import { factsOf, hasValidIndex, type JobFacts, type ObservedJob, podUidOf } from './facts.ts'
import { failureActionOf } from './failure-policy.ts'
import { failureAnnotations, failuresBefore, hasLimitPerIndex } from './index-failures.ts'
import { formatIndexes } from './indexes.ts'
import {
  finishedMs,
  indexOf,
  isFailed,
  isIndexed,
  isSucceeded,
  isTracked,
  replacesOnlyFailed,
} from './job-pods.ts'
import { deadlineOf, hasEnoughSuccesses, type JobOutcome, jobOutcomeOf } from './outcome.ts'

/** A pod to create. Only an Indexed Job's pods have an index. */
export interface WantedPod {
  readonly index: number | undefined
  readonly annotations: Readonly<Record<string, string>>
}

export interface JobPlan {
  /** Written before any pod is changed, and only if it differs from the Job's current status. */
  readonly status: JobStatus
  /** The pods whose finalizer is removed next. */
  readonly release: readonly Pod[]
  /** Surplus pods. Their finalizer is removed before they are deleted, so they are not counted. */
  readonly discard: readonly Pod[]
  /** Pods to delete because the Job has finished. The status already accounts for them. */
  readonly terminate: readonly Pod[]
  readonly create: readonly WantedPod[]
  readonly requeueAfterMs?: number | undefined
  /** Set when the Job gets its terminal condition, or is suspended or resumed. */
  readonly event?: { readonly type: 'Normal' | 'Warning'; readonly reason: string; readonly message: string }
}

/** The maximum number of newly finished pods per sync (upstream's MaxUncountedPods). */
const uncountedMax = 500
const backoffBaseMs = 10_000
const backoffMaxMs = 600_000
/** More failures than this do not lengthen the backoff. */
const failuresMax = 7

export function isFinished(job: Job): boolean {
  const { conditions } = job.status
  return isConditionTrue(conditions, 'Complete') || isConditionTrue(conditions, 'Failed')
}

export function planJob(observed: ObservedJob): JobPlan {
  const { job, pods } = observed
  if (isFinished(job)) {
    return { status: job.status, release: pods.filter(isTracked), discard: [], terminate: [], create: [] }
  }
  const facts = factsOf(observed)
  const outcome = jobOutcomeOf(observed, facts)
  const counted = countPods(observed, facts, outcome)
  return outcome ? conclude(observed, facts, { outcome, counted }) : manage(observed, facts, counted)
}

interface Counted {
  readonly status: JobStatus
  readonly release: readonly Pod[]
  /** Whether steps 2 to 4 are complete for all finished pods. */
  readonly isSettled: boolean
}

/** Performs steps 2 and 4, and computes the status counters. */
function countPods(observed: ObservedJob, facts: JobFacts, outcome: JobOutcome | undefined): Counted {
  const { job, nowMs } = observed
  const status = job.status
  const trackedUids = new Set(facts.tracked.map(podUidOf))
  const split = (uids: readonly string[] = []) => {
    const stillTracked = uids.filter((uid) => trackedUids.has(uid))
    return { stillTracked, releasedCount: uids.length - stillTracked.length }
  }
  const succeeded = split(status.uncountedTerminatedPods?.succeeded)
  const failed = split(status.uncountedTerminatedPods?.failed)
  const alreadyRecorded = new Set([...succeeded.stillTracked, ...failed.stillTracked])
  const releasable = facts.tracked.filter(
    (pod) => !alreadyRecorded.has(podUidOf(pod)) && isReleasable(job, pod, facts, outcome),
  )
  const batchSizeMax = Math.max(uncountedMax - alreadyRecorded.size, 0)
  const batch = releasable.slice(0, batchSizeMax)
  const isFailure = outcome?.target === 'FailureTarget'
  const failedNow = batch.filter(
    (pod) =>
      !isSucceeded(pod) &&
      (isFailure || isFailed(pod, job)) &&
      hasValidIndex(job, pod) &&
      failureActionOf(job, pod).isCounted,
  )
  const succeededNow = isIndexed(job) ? [] : batch.filter(isSucceeded)
  const uncounted = {
    succeeded: [...succeeded.stillTracked, ...succeededNow.map(podUidOf)],
    failed: [...failed.stillTracked, ...failedNow.map(podUidOf)],
  }
  const released = new Set([...alreadyRecorded, ...batch.map(podUidOf)])
  const isNothingInFlight = released.size === 0
  const isNothingDeferred = releasable.length === batch.length
  const { active, terminating } = facts
  return {
    status: {
      ...status,
      active: active.length,
      ready: active.filter(isPodReady).length,
      terminating: terminating.length,
      succeeded: isIndexed(job)
        ? facts.succeededIndexes.size
        : (status.succeeded ?? 0) + succeeded.releasedCount,
      failed: (status.failed ?? 0) + failed.releasedCount,
      ...indexTexts(job, facts),
      uncountedTerminatedPods: {
        ...(uncounted.succeeded.length > 0 ? { succeeded: uncounted.succeeded } : {}),
        ...(uncounted.failed.length > 0 ? { failed: uncounted.failed } : {}),
      },
      startTime: status.startTime ?? (job.spec.suspend ? undefined : formatApiTime(nowMs)),
    },
    release: facts.tracked.filter((pod) => released.has(podUidOf(pod))),
    isSettled: isNothingInFlight && isNothingDeferred,
  }
}

/**
 * Whether the pod's finalizer can be removed. That is so once the pod or the Job has finished, except that a
 * failed pod is kept while its replacement still needs the pod's failure count.
 */
function isReleasable(
  job: Job,
  pod: Pod,
  { predecessors }: JobFacts,
  outcome: JobOutcome | undefined,
): boolean {
  if (outcome || isSucceeded(pod) || job.metadata.deletionTimestamp !== undefined) return true
  if (!isFailed(pod, job)) return false
  const index = indexOf(pod)
  const isAwaitingReplacement = index !== undefined && predecessors.get(index) === pod
  return !isAwaitingReplacement
}

function indexTexts(job: Job, { succeededIndexes, failedIndexes }: JobFacts): Partial<JobStatus> {
  if (!isIndexed(job)) return {}
  return {
    completedIndexes: succeededIndexes.size > 0 ? formatIndexes(succeededIndexes) : undefined,
    ...(failedIndexes ? { failedIndexes: formatIndexes(failedIndexes) } : {}),
  }
}

/** Finishes a Job: deletes its active pods, completes the counting, then sets the terminal condition. */
function conclude(
  observed: ObservedJob,
  { active, terminating }: JobFacts,
  { outcome, counted }: { readonly outcome: JobOutcome; readonly counted: Counted },
): JobPlan {
  const statusWithTarget = withCondition(
    counted.status,
    { ...outcome, type: outcome.target, status: 'True' },
    observed,
  )
  const { mayAct, nowMs } = observed
  const base = { release: counted.release, discard: [], create: [] }
  const isEnded = active.length === 0 && terminating.length === 0 && counted.isSettled
  if (!mayAct) return { ...base, status: statusWithTarget, terminate: [] }
  if (!isEnded) return { ...base, status: statusWithTarget, terminate: active }
  const { reason, message } = outcome
  const isFailure = outcome.target === 'FailureTarget'
  const type = isFailure ? 'Failed' : 'Complete'
  const status = withCondition(statusWithTarget, { type, status: 'True', reason, message }, observed)
  // The API refuses a `completionTime` before `startTime`, which could result if the clock was set back.
  const completionTime = formatApiTime(Math.max(nowMs, parseApiTime(status.startTime) ?? 0))
  return {
    ...base,
    terminate: [],
    status: isFailure ? status : { ...status, completionTime },
    event: isFailure ? { type: 'Warning', reason, message } : completed,
  }
}

const completed = { type: 'Normal', reason: 'Completed', message: 'Job completed' } as const

function withCondition(
  status: JobStatus,
  next: Pick<JobCondition, 'type' | 'status' | 'reason' | 'message'>,
  { nowMs }: ObservedJob,
): JobStatus {
  const known = findCondition(status.conditions, next.type)
  if (known?.status === next.status) return status
  const now = formatApiTime(nowMs)
  const { type, reason, message } = next
  const condition = {
    type,
    status: next.status,
    reason,
    message,
    lastProbeTime: now,
    lastTransitionTime: now,
  }
  return { ...status, conditions: [...(status.conditions ?? []).filter((old) => old !== known), condition] }
}

/** Plans an unfinished Job: suspends it, or maintains the desired number of pods. */
function manage(observed: ObservedJob, facts: JobFacts, counted: Counted): JobPlan {
  const { job, mayAct, nowMs } = observed
  const base = { release: counted.release, discard: [], terminate: [], create: [] }
  if (!mayAct) return { ...base, status: counted.status }
  const wasSuspended = isConditionTrue(job.status.conditions, 'Suspended')
  if (job.spec.suspend) {
    // A Job that already has enough successes is not marked as suspended. It is complete once its active pods
    // are gone.
    if (hasEnoughSuccesses(job, facts)) return { ...base, status: counted.status, discard: facts.active }
    const condition = { type: 'Suspended', status: 'True', reason: 'JobSuspended', message: 'Job suspended' }
    return {
      ...base,
      status: withCondition(
        observed.resetsStartTime && !wasSuspended
          ? { ...counted.status, startTime: undefined }
          : counted.status,
        condition,
        observed,
      ),
      discard: facts.active,
      ...(wasSuspended ? {} : { event: { type: 'Normal', reason: 'Suspended', message: 'Job suspended' } }),
    }
  }
  const resumed = { type: 'Suspended', status: 'False', reason: 'JobResumed', message: 'Job resumed' }
  const status = wasSuspended
    ? withCondition({ ...counted.status, startTime: formatApiTime(nowMs) }, resumed, observed)
    : counted.status
  const deadlineMs = deadlineOf({ ...job, status })
  const plan: JobPlan = {
    ...base,
    status,
    // Wake just after the deadline.
    requeueAfterMs: deadlineMs === undefined ? undefined : Math.max(deadlineMs - nowMs, 0) + 1,
    ...(wasSuspended ? { event: { type: 'Normal', reason: 'Resumed', message: 'Job resumed' } } : {}),
  }
  return resize(observed, facts, plan)
}

/** Plans pod creations and deletions. Failures delay creation by 10 s, 20 s, … up to 10 minutes. */
function resize(observed: ObservedJob, facts: JobFacts, plan: JobPlan): JobPlan {
  const { job, nowMs } = observed
  const { active, terminating } = facts
  const wanted = wantedActive(job, facts)
  const surplus = surplusPods(observed, facts, wanted)
  if (surplus.length > 0) return { ...plan, discard: surplus.slice(0, podBurstMax) }
  const missing = wanted - active.length - (replacesOnlyFailed(job) ? terminating.length : 0)
  if (missing <= 0) return plan
  const later = (waitMs: number) => ({
    ...plan,
    requeueAfterMs: Math.min(waitMs, plan.requeueAfterMs ?? waitMs),
  })
  const count = Math.min(missing, podBurstMax)
  if (hasLimitPerIndex(job)) {
    const indexes = missingIndexes(job, facts, count)
    const waitMs = (index: number) => indexBackoffMs(facts.predecessors.get(index), nowMs)
    const due = indexes.filter((index) => waitMs(index) <= 0)
    if (due.length === 0 && indexes.length > 0) return later(Math.min(...indexes.map(waitMs)))
    const create = due.map((index) => ({
      index,
      annotations: failureAnnotations(job, facts.predecessors.get(index)),
    }))
    return { ...plan, create }
  }
  const waitMs = retryDelayMs(observed)
  if (waitMs > 0) return later(waitMs)
  const indexes = isIndexed(job)
    ? missingIndexes(job, facts, count)
    : Array.from({ length: count }, () => undefined)
  return { ...plan, create: indexes.map((index) => ({ index, annotations: {} })) }
}

function wantedActive({ spec }: Job, { succeeded, active }: JobFacts): number {
  const parallelism = spec.parallelism
  const completions = spec.completions ?? undefined
  if (completions !== undefined) return Math.max(Math.min(completions - succeeded, parallelism), 0)
  return succeeded > 0 ? active.length : parallelism
}

/** Pods with a duplicate or invalid index, followed by any that exceed the desired count. */
function surplusPods({ job, nowMs }: ObservedJob, { active }: JobFacts, wanted: number): readonly Pod[] {
  // Pods without the tracking finalizer are deleted first. They would not be counted, and an earlier
  // reconcile has already begun to discard them.
  const ranked = rankForDeletion(active, active, nowMs).toSorted(
    (a, b) => Number(isTracked(a)) - Number(isTracked(b)),
  )
  const excessCount = Math.max(active.length - wanted, 0)
  if (!isIndexed(job)) return ranked.slice(0, excessCount)
  const kept: Pod[] = []
  const duplicateOrInvalid: Pod[] = []
  const seen = new Set<number | undefined>()
  // The pod to keep for each index is ranked last.
  for (const pod of ranked.toReversed()) {
    if (!hasValidIndex(job, pod) || seen.has(indexOf(pod))) duplicateOrInvalid.push(pod)
    else kept.unshift(pod)
    seen.add(indexOf(pod))
  }
  const remainingExcessCount = Math.max(excessCount - duplicateOrInvalid.length, 0)
  return [...duplicateOrInvalid, ...kept.slice(0, remainingExcessCount)]
}

function missingIndexes(job: Job, facts: JobFacts, count: number): readonly number[] {
  const { active, terminating, succeededIndexes, failedIndexes } = facts
  const completions = job.spec.completions ?? 0
  const taken = new Set([...active, ...(replacesOnlyFailed(job) ? terminating : [])].map(indexOf))
  const missing: number[] = []
  for (let index = 0; index < completions && missing.length < count; index += 1) {
    if (!taken.has(index) && !succeededIndexes.has(index) && !failedIndexes?.has(index)) missing.push(index)
  }
  return missing
}

function delayMs(failures: number): number {
  return failures === 0 ? 0 : backoffMs({ baseMs: backoffBaseMs, maxMs: backoffMaxMs }, failures - 1)
}

/** The remaining backoff, based on the failures since the last success. */
function retryDelayMs(observed: ObservedJob): number {
  const { nowMs } = observed
  const recent = [...recentFailuresMs(observed).values()]
  return recent.length === 0 ? 0 : remainingWaitMs(Math.max(...recent), delayMs(recent.length), nowMs)
}

/** How long an index waits after its last failed pod. */
function indexBackoffMs(last: Pod | undefined, nowMs: number): number {
  return last ? remainingWaitMs(finishedMs(last), delayMs(failuresBefore(last) + 1), nowMs) : 0
}

/**
 * Returns the finish time of each pod that has failed since the last success, by pod uid. A pod that the
 * controller itself has discarded does not count.
 */
export function recentFailuresMs({
  job,
  pods,
  failuresMs = new Map(),
}: ObservedJob): ReadonlyMap<string, number> {
  const lastSuccessMs = Math.max(0, ...pods.filter(isSucceeded).map(finishedMs))
  const visible = pods
    .filter((pod) => isFailed(pod, job) && (isTracked(pod) || !isPodTerminating(pod)))
    .map((pod) => [podUidOf(pod), finishedMs(pod)] as const)
  const finishedMsByUid = new Map([...visible, ...failuresMs])
  const recent = [...finishedMsByUid].filter(([, ms]) => ms > lastSuccessMs)
  return new Map(recent.sort(([, a], [, b]) => b - a).slice(0, failuresMax))
}
