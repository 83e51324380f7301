/**
 * Validates a Job's podFailurePolicy, successPolicy and per-index limits.
 *
 * Source: kubernetes pkg/apis/batch/validation/validation.go.
 */
import { countProblems } from '../apps/workload-validation.ts'
import { type FieldError, invalidValue, notSupported, required, tooMany } from '../meta/field-error.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import type { JobSpec, PodFailurePolicyRule, SuccessPolicyRule } from '../types.ts'
import { parseIndexRanges } from './index-ranges.ts'

const rulesMax = 20
const valuesMax = 255
const indexesMax = 100_000
/** Bounds the size of the index lists in the status of a Job with more than `indexesMax` completions. */
const largeJobIndexesMax = 10_000
const actions = ['Count', 'FailIndex', 'FailJob', 'Ignore']
const operators = ['In', 'NotIn']
const conditionStatuses = ['False', 'True', 'Unknown']

export function policyProblems(spec: JobSpec, field: string): FieldError[] {
  return [
    ...indexLimitProblems(spec, field),
    ...failurePolicyProblems(spec, `${field}.podFailurePolicy`),
    ...successPolicyProblems(spec, `${field}.successPolicy`),
  ]
}

function indexLimitProblems(spec: JobSpec, field: string): FieldError[] {
  const { completions = 0, parallelism = 0, backoffLimitPerIndex, maxFailedIndexes } = spec
  const problems = [...countProblems(maxFailedIndexes, `${field}.maxFailedIndexes`)]
  if (spec.completionMode !== 'Indexed') {
    const text = 'requires indexed completion mode'
    for (const [name, value] of Object.entries({ backoffLimitPerIndex, maxFailedIndexes })) {
      if (value !== undefined) problems.push(invalidValue(`${field}.${name}`, value, text))
    }
    return problems
  }
  if (parallelism > indexesMax) {
    const text = `must be less than or equal to ${indexesMax} when completion mode is Indexed`
    problems.push(invalidValue(`${field}.parallelism`, parallelism, text))
  }
  if (completions > indexesMax && backoffLimitPerIndex !== undefined) {
    const when = `when completions are above ${indexesMax} and used with backoff limit per index`
    if (maxFailedIndexes === undefined)
      problems.push(required(`${field}.maxFailedIndexes`, `must be specified ${when}`))
    for (const [name, value = 0] of Object.entries({ parallelism, maxFailedIndexes })) {
      const text = `must be less than or equal to ${largeJobIndexesMax} ${when}`
      if (value > largeJobIndexesMax) problems.push(invalidValue(`${field}.${name}`, value, text))
    }
  }
  if (maxFailedIndexes === undefined) return problems
  if (backoffLimitPerIndex === undefined)
    problems.push(required(`${field}.backoffLimitPerIndex`, 'when maxFailedIndexes is specified'))
  if (maxFailedIndexes > completions) {
    const text = 'must be less than or equal to completions'
    problems.push(invalidValue(`${field}.maxFailedIndexes`, maxFailedIndexes, text))
  }
  return problems
}

function failurePolicyProblems(spec: JobSpec, field: string): FieldError[] {
  const { podFailurePolicy: policy, template } = spec
  if (policy === undefined) return []
  const rules = policy.rules ?? []
  const problems: FieldError[] = []
  const restartPolicy = template?.spec?.restartPolicy ?? ''
  if (restartPolicy !== 'Never') {
    const text = 'only "Never" is supported when podFailurePolicy is specified'
    const at = field.replace(/podFailurePolicy$/, 'template.spec.restartPolicy')
    problems.push(invalidValue(at, restartPolicy, text))
  }
  if (rules.length > rulesMax) problems.push(tooMany(`${field}.rules`, rules.length, rulesMax))
  const names = [...(template?.spec?.containers ?? []), ...(template?.spec?.initContainers ?? [])].map(
    (container) => container.name,
  )
  rules.forEach((rule, index) => {
    problems.push(...failureRuleProblems(rule, { at: `${field}.rules[${index}]`, names, spec }))
  })
  return problems
}

function failureRuleProblems(
  { action, onExitCodes, onPodConditions = [] }: PodFailurePolicyRule,
  { at, names, spec }: { readonly at: string; readonly names: readonly string[]; readonly spec: JobSpec },
): FieldError[] {
  const problems: FieldError[] = []
  if ((action ?? '') === '') problems.push(required(`${at}.action`, `valid values: [${actions.join(' ')}]`))
  else if (!actions.includes(action)) problems.push(notSupported(`${at}.action`, action, actions))
  if (action === 'FailIndex' && spec.backoffLimitPerIndex === undefined)
    problems.push(invalidValue(`${at}.action`, action, 'requires the backoffLimitPerIndex to be set'))
  if (onExitCodes && onPodConditions.length > 0) {
    const text = 'specifying both OnExitCodes and OnPodConditions is not supported'
    problems.push(invalidValue(at, '', text))
  }
  if (!onExitCodes && onPodConditions.length === 0)
    problems.push(invalidValue(at, '', 'specifying one of OnExitCodes and OnPodConditions is required'))
  if (onExitCodes) problems.push(...exitCodeProblems(onExitCodes, `${at}.onExitCodes`, names))
  onPodConditions.forEach(({ type, status = 'True' }, index) => {
    const field = `${at}.onPodConditions[${index}]`
    for (const text of qualifiedNameProblems(type ?? ''))
      problems.push(invalidValue(`${field}.type`, type, text))
    if (!conditionStatuses.includes(status))
      problems.push(notSupported(`${field}.status`, status, conditionStatuses))
  })
  return problems
}

function exitCodeProblems(
  codes: NonNullable<PodFailurePolicyRule['onExitCodes']>,
  at: string,
  names: readonly string[],
): FieldError[] {
  const { operator, containerName } = codes
  // The decoder drops empty lists.
  const values = codes.values ?? []
  const problems: FieldError[] = []
  if (!operators.includes(operator)) problems.push(notSupported(`${at}.operator`, operator, operators))
  if (containerName !== undefined && !names.includes(containerName)) {
    const text = 'must be one of the container or initContainer names in the pod template'
    problems.push(invalidValue(`${at}.containerName`, containerName, text))
  }
  if (values.length === 0)
    problems.push(invalidValue(`${at}.values`, values, 'at least one value is required'))
  if (values.length > valuesMax) problems.push(tooMany(`${at}.values`, values.length, valuesMax))
  values.forEach((value, index) => {
    if (operator === 'In' && value === 0)
      problems.push(invalidValue(`${at}.values[${index}]`, value, 'must not be 0 for the In operator'))
  })
  if (values.some((value, index) => index > 0 && value <= (values[index - 1] ?? 0)))
    problems.push(invalidValue(`${at}.values`, values, 'must be ordered, without duplicates'))
  return problems
}

function successPolicyProblems(spec: JobSpec, field: string): FieldError[] {
  const { successPolicy: policy, completions = 0 } = spec
  if (policy === undefined) return []
  const rules = policy.rules ?? []
  if (spec.completionMode !== 'Indexed')
    return [invalidValue(field, policy, 'requires indexed completion mode')]
  if (rules.length === 0)
    return [
      required(`${field}.rules`, 'at least one rules must be specified when the successPolicy is specified'),
    ]
  if (rules.length > rulesMax) return [tooMany(`${field}.rules`, rules.length, rulesMax)]
  return rules.flatMap((rule, index) => successRuleProblems(rule, `${field}.rules[${index}]`, completions))
}

function successRuleProblems(
  { succeededCount, succeededIndexes }: SuccessPolicyRule,
  at: string,
  completions: number,
): FieldError[] {
  if (succeededCount === undefined && succeededIndexes === undefined)
    return [required(at, 'at least one of succeededCount or succeededIndexes must be specified')]
  const problems = [...countProblems(succeededCount, `${at}.succeededCount`)]
  const total = succeededIndexes === undefined ? completions : countIndexes(succeededIndexes, completions)
  if (total === undefined) {
    const text = 'error parsing succeededIndexes: must be ascending indexes or ranges below completions'
    problems.push(invalidValue(`${at}.succeededIndexes`, succeededIndexes, text))
  } else if ((succeededCount ?? 0) > total) {
    const limit =
      succeededIndexes === undefined
        ? `${completions} (the number of specified completions)`
        : `${total} (the number of indexes in the specified succeededIndexes field)`
    const text = `must be less than or equal to ${limit}`
    problems.push(invalidValue(`${at}.succeededCount`, succeededCount, text))
  }
  return problems
}

/** Counts the indexes in a list such as `1,3-5`. Returns undefined if it is malformed or out of range. */
function countIndexes(text: string, completions: number): number | undefined {
  return parseIndexRanges(text, completions)?.reduce((total, [first, last]) => total + last - first + 1, 0)
}
