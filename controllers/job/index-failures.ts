/**
 * Implements backoffLimitPerIndex. An index's failure count is passed from pod to pod in an annotation, so a
 * failed pod keeps its finalizer until its replacement has been created. Pure.
 *
 *   p-0 failed, count 0 ──(10 s)──► p-0 again, count 1 ──(20 s)──► …   at the limit, the index fails
 *
 * Source: KEP-3850; Kubernetes pkg/controller/job/indexed_job_utils.go.
 */
import type { Job, Pod } from '../../lib/api/persisted.ts'
import { failureActionOf } from './failure-policy.ts'
import { parseIndexes } from './indexes.ts'
import { finishedMs, indexOf, isFailed } from './job-pods.ts'

const countAnnotation = 'batch.kubernetes.io/job-index-failure-count'
const ignoredAnnotation = 'batch.kubernetes.io/job-index-ignored-failure-count'

export function hasLimitPerIndex({ spec }: Job): boolean {
  return spec.backoffLimitPerIndex !== undefined && spec.backoffLimitPerIndex !== null
}

function annotated(pod: Pod, annotation: string): number {
  const text = pod.metadata.annotations?.[annotation] ?? ''
  return /^\d{1,9}$/.test(text) ? Number(text) : 0
}

/** The index's failures before this pod, including ignored ones. */
export function failuresBefore(pod: Pod): number {
  return annotated(pod, countAnnotation) + annotated(pod, ignoredAnnotation)
}

/** The annotations for the pod that replaces `previous`, or for the first pod. */
export function failureAnnotations(job: Job, previous: Pod | undefined): Readonly<Record<string, string>> {
  if (!previous) return { [countAnnotation]: '0' }
  const { isCounted } = failureActionOf(job, previous)
  const ignored = annotated(previous, ignoredAnnotation) + (isCounted ? 0 : 1)
  const count = annotated(previous, countAnnotation) + (isCounted ? 1 : 0)
  return {
    [countAnnotation]: String(count),
    ...(ignored > 0 ? { [ignoredAnnotation]: String(ignored) } : {}),
  }
}

/** The failed indexes: those in the status, plus those where a tracked pod has reached the limit. */
export function lostIndexes(job: Job, tracked: readonly Pod[]): ReadonlySet<number> {
  const completions = job.spec.completions ?? 0
  const lost = new Set(parseIndexes(job.status.failedIndexes, completions))
  for (const pod of tracked) {
    const index = indexOf(pod)
    if (index === undefined || index >= completions || !isFailed(pod, job)) continue
    const { isCounted, isIndexLost } = failureActionOf(job, pod)
    const isPast = isCounted && annotated(pod, countAnnotation) >= (job.spec.backoffLimitPerIndex ?? 0)
    if (isIndexLost || isPast) lost.add(index)
  }
  return lost
}

/** The last failed pod of each index that still needs a replacement. */
export function awaitingSuccessor(
  job: Job,
  tracked: readonly Pod[],
  isTaken: (index: number) => boolean,
): ReadonlyMap<number, Pod> {
  const last = new Map<number, Pod>()
  for (const pod of tracked) {
    const index = indexOf(pod)
    if (index === undefined || index >= (job.spec.completions ?? 0)) continue
    if (!isFailed(pod, job) || isTaken(index)) continue
    const known = last.get(index)
    const isLater =
      !known || (failuresBefore(pod) >= failuresBefore(known) && finishedMs(pod) >= finishedMs(known))
    if (isLater) last.set(index, pod)
  }
  return last
}
