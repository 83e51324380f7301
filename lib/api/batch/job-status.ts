/**
 * Validates Job status. An external controller can manage a Job (`managedBy`), so the API enforces the
 * invariants that clients rely on.
 *
 * Source: kubernetes pkg/apis/batch/validation/validation.go; KEP-4368.
 */
import { isConditionTrue } from '../meta/conditions.ts'
import { checkEach, checkText, collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { duplicate, type FieldError, invalidValue, required } from '../meta/field-error.ts'
import { validateCounts } from '../meta/status-validation.ts'
import type { Job, JobSpec, JobStatus } from '../types.ts'
import { parseIndexRanges } from './index-ranges.ts'

const countProblems = validateCounts({
  counts: ['active', 'ready', 'succeeded', 'failed', 'terminating'],
  parts: { active: ['ready'] },
})

export function validateJobStatus(job: Job, previous: Job): FieldErrors {
  const { spec, status = {} } = job
  const { succeeded = [], failed = [] } = status.uncountedTerminatedPods ?? {}
  const seen = new Set<string>()
  const uidProblems = (at: string, uid: string): FieldErrors => {
    const problems = seen.has(uid) ? [duplicate(at, uid)] : requireText(at, uid)
    seen.add(uid)
    return problems
  }
  const lost = ['Complete', 'Failed', 'FailureTarget', 'SuccessCriteriaMet'].filter(
    (type) => isConditionTrue(previous.status?.conditions, type) && !isConditionTrue(status.conditions, type),
  )
  return collect(
    countProblems(job),
    checkEach('status.uncountedTerminatedPods.succeeded', succeeded, uidProblems),
    checkEach('status.uncountedTerminatedPods.failed', failed, uidProblems),
    spec && indexProblems(spec, status),
    endProblems(job),
    timeChangeProblems(job, previous),
    // Scaling an Indexed Job down discards the successes of the removed indexes.
    (spec?.completionMode === 'Indexed' && spec.completions === spec.parallelism
      ? (['failed'] as const)
      : (['failed', 'succeeded'] as const)
    )
      .filter((counter) => (status[counter] ?? 0) < (previous.status?.[counter] ?? 0))
      .map((counter) =>
        invalidValue(`status.${counter}`, status[counter] ?? 0, `cannot decrease the ${counter} counter`),
      ),
    lost.map((type) =>
      invalidValue('status.conditions', type, `cannot disable the terminal ${type}=True condition`),
    ),
  )
}

function timeChangeProblems({ spec, status }: Job, { status: before }: Job): FieldErrors {
  const isChanged = (field: 'startTime' | 'completionTime') =>
    before?.[field] !== undefined && before[field] !== status?.[field]
  const isSuspended = spec?.suspend || isConditionTrue(before?.conditions, 'Suspended')
  return collect(
    isChanged('startTime') &&
      !isSuspended &&
      required('status.startTime', 'startTime cannot be removed for unsuspended job'),
    isChanged('completionTime') &&
      invalidValue(
        'status.completionTime',
        status?.completionTime ?? null,
        'completionTime cannot be mutated',
      ),
  )
}

function endProblems({ spec, status = {} }: Job): FieldErrors {
  const {
    startTime,
    completionTime,
    active = 0,
    terminating = 0,
    uncountedTerminatedPods: uncounted,
  } = status
  const has = (type: string): boolean => isConditionTrue(status.conditions, type)
  const isFinished = has('Complete') || has('Failed')
  const without = (type: string, needed: string): FieldError | false =>
    has(type) &&
    !has(needed) &&
    invalidValue(
      'status.conditions',
      type,
      `cannot set ${type}=True condition without the ${needed}=true condition`,
    )
  return collect(
    without('Failed', 'FailureTarget'),
    without('Complete', 'SuccessCriteriaMet'),
    ['Complete', 'SuccessCriteriaMet']
      .filter((type) => has(type) && has('FailureTarget'))
      .map((type) =>
        invalidValue('status.conditions', type, `cannot set ${type}=True and FailureTarget=true conditions`),
      ),
    isFinished &&
      (uncounted?.failed ?? []).length + (uncounted?.succeeded ?? []).length > 0 &&
      invalidValue(
        'status.uncountedTerminatedPods',
        uncounted,
        'uncountedTerminatedPods needs to be empty for finished job',
      ),
    isFinished &&
      !startTime &&
      !spec?.suspend &&
      required('status.startTime', 'startTime is required for finished job'),
    isFinished && active > 0 && invalidValue('status.active', active, 'active>0 is invalid for finished job'),
    isFinished &&
      terminating > 0 &&
      invalidValue('status.terminating', terminating, 'terminating>0 is invalid for finished job'),
    has('Complete') &&
      !completionTime &&
      required('status.completionTime', 'completionTime is required for Complete jobs'),
    checkText('status.completionTime', completionTime, (time) => {
      if (!has('Complete')) return ['cannot set completionTime when there is no Complete=True condition']
      return time < (startTime ?? '') ? ['completionTime cannot be set before startTime'] : []
    }),
  )
}

function indexProblems(
  { completionMode, completions = 0, backoffLimitPerIndex }: JobSpec,
  { completedIndexes = '', failedIndexes }: JobStatus,
): FieldErrors {
  if (completedIndexes && completionMode !== 'Indexed')
    return [
      invalidValue(
        'status.completedIndexes',
        completedIndexes,
        'cannot set non-empty completedIndexes when non-indexed completion mode',
      ),
    ]
  if (failedIndexes !== undefined && backoffLimitPerIndex === undefined)
    return [
      invalidValue(
        'status.failedIndexes',
        failedIndexes,
        'cannot set non-null failedIndexes when backoffLimitPerIndex is null',
      ),
    ]
  const completed = parseIndexRanges(completedIndexes, completions)
  const failed = parseIndexRanges(failedIndexes ?? '', completions)
  const form = 'must be ascending indexes or ranges below completions'
  if (!completed) return [invalidValue('status.completedIndexes', completedIndexes, form)]
  if (!failed) return [invalidValue('status.failedIndexes', failedIndexes, form)]
  const all = [...completed, ...failed].sort(([a], [b]) => a - b)
  const overlap = all.find(([first], index) => {
    const previous = all[index - 1]
    return previous !== undefined && first <= previous[1]
  })
  return collect(
    overlap &&
      invalidValue(
        'status.failedIndexes',
        failedIndexes,
        `failedIndexes and completedIndexes overlap at index: ${overlap[0]}`,
      ),
  )
}
