/** When a Job must end, and when it must not: its limits, its pod failure policy and its success policy. */
import { isConditionTrue } from '../../../lib/api/meta/conditions.ts'
import { parseApiTime } from '../../../lib/api/meta/time.ts'
import type { Job, Pod } from '../../../lib/api/persisted.ts'
import { countUids, isLive, type ReadProblem, problemIf, unless, type ComponentView } from './invariant.ts'

export function finishedPodCount({ status }: Job, outcome: 'succeeded' | 'failed'): number {
  return (status[outcome] ?? 0) + (status.uncountedTerminatedPods?.[outcome]?.length ?? 0)
}

/** The action of the first rule that matches a failed pod. */
export function expectedFailureAction({ spec }: Job, { status }: Pod): string | undefined {
  if (status.phase !== 'Failed') return undefined
  const code = status.containerStatuses?.[0]?.state?.terminated?.exitCode
  const rule = spec.podFailurePolicy?.rules.find(({ onExitCodes, onPodConditions }) =>
    onExitCodes
      ? code && onExitCodes.values.includes(code) === (onExitCodes.operator === 'In')
      : onPodConditions?.some(({ type }) => isConditionTrue(status.conditions, type)),
  )
  return rule?.action ?? 'Count'
}

/** Reads a text such as `0,2-4`. */
export function parseIndexList(text: string | undefined): number[] {
  return (text ? text.split(',') : []).flatMap((range) => {
    const [first = 0, last = first] = range.split('-').map(Number)
    return Array.from({ length: last - first + 1 }, (_, offset) => first + offset)
  })
}

/** The reasons for the Job to end that follow from its own status. */
function evidentReasons(job: Job): Readonly<Record<string, unknown>> {
  const { backoffLimit, maxFailedIndexes = Infinity, completions = 1, successPolicy } = job.spec
  const completed = parseIndexList(job.status.completedIndexes)
  const lost = parseIndexList(job.status.failedIndexes)
  return {
    BackoffLimitExceeded: finishedPodCount(job, 'failed') > backoffLimit,
    MaxFailedIndexesExceeded: lost.length > maxFailedIndexes,
    FailedIndexes: lost.length > 0 && lost.length + completed.length >= completions,
    SuccessPolicy: successPolicy?.rules.some(
      ({ succeededCount = 0, succeededIndexes }) =>
        completed.length >= succeededCount &&
        parseIndexList(succeededIndexes).every((index) => completed.includes(index)),
    ),
  }
}

/**
 * Checks a new status of a Job that had not yet succeeded or failed. `ever` holds every version of the Job's
 * pods.
 */
export function outcomeProblem(job: Job, ever: readonly Pod[], view: ComponentView): ReadProblem {
  const { spec, status } = job
  const deadlineMs =
    (parseApiTime(status.startTime) ?? Infinity) + (spec.activeDeadlineSeconds ?? Infinity) * 1000
  const evident = evidentReasons(job)
  const { type, reason } = status.conditions?.find((each) => each.type !== 'Suspended') ?? {}
  if (type !== 'FailureTarget' && !spec.suspend && deadlineMs < view.horizonWallMs)
    return 'goes on despite its activeDeadlineSeconds'
  if (reason === undefined) {
    const missed = Object.keys(evident).find((each) => evident[each])
    return problemIf(missed, `goes on despite ${missed}`) ?? failurePolicyProblem(job, ever)
  }
  const others: typeof evident = {
    BackoffLimitExceeded:
      spec.template.spec.restartPolicy === 'OnFailure' &&
      ever.some((pod) => pod.status.containerStatuses?.[0]?.restartCount),
    CompletionsReached: finishedPodCount(job, 'succeeded') >= (spec.completions ?? 1),
    DeadlineExceeded: deadlineMs <= view.wallMs,
    PodFailurePolicy: ever.some((pod) => expectedFailureAction(job, pod) === 'FailJob'),
  }
  const isSuccess = ['CompletionsReached', 'SuccessPolicy'].includes(reason)
  return unless(
    (evident[reason] || others[reason]) && type === (isSuccess ? 'SuccessCriteriaMet' : 'FailureTarget'),
    `got ${type} for ${reason} too early`,
  )
}

function failurePolicyProblem(job: Job, ever: readonly Pod[]): ReadProblem {
  const { spec, status } = job
  const miscounted = status.uncountedTerminatedPods?.failed?.find((uid) => {
    const actions = ever.flatMap((pod) => (pod.metadata.uid === uid && expectedFailureAction(job, pod)) || [])
    return actions.length > 0 && actions.every((action) => action === 'Ignore' || action === 'FailJob')
  })
  const premature = parseIndexList(status.failedIndexes).find((index) => {
    const failed = ever.filter(
      (pod) =>
        pod.metadata.annotations?.['batch.kubernetes.io/job-completion-index'] === String(index) &&
        (pod.status.phase === 'Failed' || !isLive(pod)),
    )
    return (
      countUids(failed) <= (spec.backoffLimitPerIndex ?? Infinity) &&
      !failed.some((pod) => expectedFailureAction(job, pod) === 'FailIndex')
    )
  })
  return (
    problemIf(miscounted, `counts the pod ${miscounted} against its podFailurePolicy`) ??
    unless(premature === undefined, `gave up the index ${premature} too early`)
  )
}
