/**
 * Classifies and counts a Job's pods. Pure.
 * Source: Kubernetes pkg/controller/job/job_controller.go (syncJob).
 */
import { isPodActive } from '../../lib/api/core/pod-conditions.ts'
import type { Job, Pod } from '../../lib/api/persisted.ts'
import { failureActionOf } from './failure-policy.ts'
import { awaitingSuccessor, hasLimitPerIndex, lostIndexes } from './index-failures.ts'
import { parseIndexes } from './indexes.ts'
import {
  indexOf,
  isEnding,
  isFailed,
  isIndexed,
  isSucceeded,
  isTracked,
  replacesOnlyFailed,
} from './job-pods.ts'

export interface ObservedJob {
  readonly job: Job
  /** All pods that the Job controls, including finished ones, sorted by name. */
  readonly pods: readonly Pod[]
  /** False while a creation is uncertain. Pods are then counted, but not created or deleted. */
  readonly mayAct: boolean
  /**
   * When each pod that was seen to fail did so, by uid. A failed pod still delays its replacement after it
   * has been deleted.
   */
  readonly failuresMs?: ReadonlyMap<string, number>
  /** Whether a suspension removes `startTime`, as with MutableSchedulingDirectivesForSuspendedJobs. */
  readonly resetsStartTime?: boolean
  readonly nowMs: number
}

export interface JobFacts {
  /** Pods that still have the tracking finalizer. */
  readonly tracked: readonly Pod[]
  readonly active: readonly Pod[]
  readonly terminating: readonly Pod[]
  /** The sum of counted, uncounted (`uncountedTerminatedPods`) and newly finished pods. */
  readonly succeeded: number
  readonly failed: number
  /** Only for an Indexed Job. */
  readonly succeededIndexes: ReadonlySet<number>
  /** Undefined without a limit per index. */
  readonly failedIndexes: ReadonlySet<number> | undefined
  /** The failed pods that are kept until their replacement exists, by completion index. */
  readonly predecessors: ReadonlyMap<number, Pod>
}

export const podUidOf = (pod: Pod) => pod.metadata.uid

/** Whether the pod has a valid completion index. Always true for a NonIndexed Job. */
export function hasValidIndex(job: Job, pod: Pod): boolean {
  return !isIndexed(job) || (indexOf(pod) ?? Number.POSITIVE_INFINITY) < (job.spec.completions ?? 0)
}

export function factsOf({ job, pods }: ObservedJob): JobFacts {
  const { status } = job
  const tracked = pods.filter(isTracked)
  const active = pods.filter(isPodActive)
  const terminating = pods.filter(isEnding)
  const recorded = new Set([
    ...(status.uncountedTerminatedPods?.succeeded ?? []),
    ...(status.uncountedTerminatedPods?.failed ?? []),
  ])
  const fresh = tracked.filter((pod) => !recorded.has(podUidOf(pod)) && hasValidIndex(job, pod))
  const freshFailed = fresh.filter((pod) => !isSucceeded(pod) && isFailed(pod, job))
  const succeededIndexes = succeededOf(job, tracked)
  const succeeded = isIndexed(job)
    ? succeededIndexes.size
    : (status.succeeded ?? 0) +
      (status.uncountedTerminatedPods?.succeeded ?? []).length +
      fresh.filter(isSucceeded).length
  const failedIndexes = hasLimitPerIndex(job) ? lostIndexes(job, tracked) : undefined
  const taken = new Set([...active, ...(replacesOnlyFailed(job) ? terminating : [])].map(indexOf))
  const isTaken = (index: number) =>
    taken.has(index) || succeededIndexes.has(index) || failedIndexes?.has(index) === true
  return {
    tracked,
    active,
    terminating,
    succeeded,
    failed:
      (status.failed ?? 0) +
      (status.uncountedTerminatedPods?.failed ?? []).length +
      freshFailed.filter((pod) => failureActionOf(job, pod).isCounted).length,
    succeededIndexes,
    failedIndexes,
    predecessors: failedIndexes ? awaitingSuccessor(job, tracked, isTaken) : new Map(),
  }
}

function succeededOf(job: Job, tracked: readonly Pod[]): ReadonlySet<number> {
  const completions = isIndexed(job) ? (job.spec.completions ?? 0) : 0
  const succeeded = new Set(parseIndexes(job.status.completedIndexes, completions))
  for (const pod of tracked.filter(isSucceeded)) {
    const index = indexOf(pod)
    if (index !== undefined && index < completions) succeeded.add(index)
  }
  return succeeded
}
