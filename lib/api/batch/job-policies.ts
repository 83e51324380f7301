/**
 * Validates a Job's podFailurePolicy, successPolicy and per-index limits.
 *
 * Source: kubernetes pkg/apis/batch/validation/validation.go.
 */
import {
  checkCount,
  checkEach,
  checkEnum,
  checkBounds,
  checkText,
  collect,
  type FieldErrors,
} from '../meta/field-checks.ts'
import { invalidValue, required, tooMany } from '../meta/field-error.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import type { JobSpec, PodFailurePolicyRule, SuccessPolicyRule } from '../types.ts'
import { parseIndexRanges } from './index-ranges.ts'

const rulesMax = 20
const valuesMax = 255
const indexesMax = 100_000
/** Bounds the size of the index lists in the status of a Job with more than `indexesMax` completions. */
const largeJobIndexesMax = 10_000
const actions = ['Count', 'FailIndex', 'FailJob', 'Ignore']

export function policyProblems(spec: JobSpec, field: string): FieldErrors {
  return collect(
    checkBounds(`${field}.maxFailedIndexes`, spec.maxFailedIndexes, 0),
    indexLimitProblems(spec, field),
    failurePolicyProblems(spec, field),
    successPolicyProblems(spec, `${field}.successPolicy`),
  )
}

function indexLimitProblems(spec: JobSpec, at: string): FieldErrors {
  const { completions = 0, parallelism = 0, backoffLimitPerIndex, maxFailedIndexes } = spec
  if (spec.completionMode !== 'Indexed')
    return Object.entries({ backoffLimitPerIndex, maxFailedIndexes })
      .filter(([, value]) => value !== undefined)
      .map(([name, value]) => invalidValue(`${at}.${name}`, value, 'requires indexed completion mode'))
  const atMost = (name: string, value: number, max: number, what: string) =>
    value > max && invalidValue(`${at}.${name}`, value, `must be less than or equal to ${what}`)
  const when = `when completions are above ${indexesMax} and used with backoff limit per index`
  return collect(
    atMost('parallelism', parallelism, indexesMax, `${indexesMax} when completion mode is Indexed`),
    completions > indexesMax &&
      backoffLimitPerIndex !== undefined &&
      collect(
        maxFailedIndexes === undefined && required(`${at}.maxFailedIndexes`, `must be specified ${when}`),
        atMost('parallelism', parallelism, largeJobIndexesMax, `${largeJobIndexesMax} ${when}`),
        atMost(
          'maxFailedIndexes',
          maxFailedIndexes ?? 0,
          largeJobIndexesMax,
          `${largeJobIndexesMax} ${when}`,
        ),
      ),
    maxFailedIndexes !== undefined &&
      backoffLimitPerIndex === undefined &&
      required(`${at}.backoffLimitPerIndex`, 'when maxFailedIndexes is specified'),
    maxFailedIndexes !== undefined &&
      atMost('maxFailedIndexes', maxFailedIndexes, completions, 'completions'),
  )
}

function failurePolicyProblems(spec: JobSpec, field: string): FieldErrors {
  if (spec.podFailurePolicy === undefined) return []
  const { rules } = spec.podFailurePolicy
  const restartPolicy = spec.template?.spec?.restartPolicy ?? ''
  const text = 'only "Never" is supported when podFailurePolicy is specified'
  return collect(
    restartPolicy !== 'Never' && invalidValue(`${field}.template.spec.restartPolicy`, restartPolicy, text),
    checkCount(`${field}.podFailurePolicy.rules`, rules, rulesMax),
    checkEach(`${field}.podFailurePolicy.rules`, rules, (at, rule) => failureRuleProblems(rule, at, spec)),
  )
}

function failureRuleProblems(rule: PodFailurePolicyRule, at: string, spec: JobSpec): FieldErrors {
  const { action, onExitCodes, onPodConditions = [] } = rule
  return collect(
    action
      ? checkEnum(`${at}.action`, action, actions)
      : required(`${at}.action`, `valid values: [${actions.join(' ')}]`),
    action === 'FailIndex' &&
      spec.backoffLimitPerIndex === undefined &&
      invalidValue(`${at}.action`, action, 'requires the backoffLimitPerIndex to be set'),
    onPodConditions.length > 0
      ? onExitCodes &&
          invalidValue(at, '', 'specifying both OnExitCodes and OnPodConditions is not supported')
      : !onExitCodes && invalidValue(at, '', 'specifying one of OnExitCodes and OnPodConditions is required'),
    onExitCodes && exitCodeProblems(onExitCodes, `${at}.onExitCodes`, spec),
    checkEach(`${at}.onPodConditions`, onPodConditions, (field, { type, status }) =>
      collect(
        checkText(`${field}.type`, type ?? '', qualifiedNameProblems),
        checkEnum(`${field}.status`, status, ['False', 'True', 'Unknown']),
      ),
    ),
  )
}

function exitCodeProblems(
  codes: Partial<NonNullable<PodFailurePolicyRule['onExitCodes']>>,
  at: string,
  { template }: JobSpec,
): FieldErrors {
  // The decoder drops empty lists.
  const { operator = '', containerName, values = [] } = codes
  const containers = [...(template?.spec?.containers ?? []), ...(template?.spec?.initContainers ?? [])]
  const text = 'must be one of the container or initContainer names in the pod template'
  return collect(
    checkEnum(`${at}.operator`, operator, ['In', 'NotIn']),
    containerName !== undefined &&
      !containers.some(({ name }) => name === containerName) &&
      invalidValue(`${at}.containerName`, containerName, text),
    values.length === 0 && invalidValue(`${at}.values`, values, 'at least one value is required'),
    checkCount(`${at}.values`, values, valuesMax),
    checkEach(`${at}.values`, values, (field, value) =>
      collect(
        operator === 'In' && value === 0 && invalidValue(field, value, 'must not be 0 for the In operator'),
      ),
    ),
    values.some((value, index) => index > 0 && value <= (values[index - 1] ?? 0)) &&
      invalidValue(`${at}.values`, values, 'must be ordered, without duplicates'),
  )
}

function successPolicyProblems(spec: JobSpec, field: string): FieldErrors {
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

function successRuleProblems(rule: SuccessPolicyRule, at: string, completions: number): FieldErrors {
  const { succeededCount, succeededIndexes } = rule
  if (succeededCount === undefined && succeededIndexes === undefined)
    return [required(at, 'at least one of succeededCount or succeededIndexes must be specified')]
  const total = succeededIndexes === undefined ? completions : countIndexes(succeededIndexes, completions)
  const what =
    succeededIndexes === undefined
      ? 'specified completions'
      : 'indexes in the specified succeededIndexes field'
  const malformed = 'error parsing succeededIndexes: must be ascending indexes or ranges below completions'
  const tooLarge = `must be less than or equal to ${total} (the number of ${what})`
  return collect(
    checkBounds(`${at}.succeededCount`, succeededCount, 0),
    total === undefined
      ? invalidValue(`${at}.succeededIndexes`, succeededIndexes, malformed)
      : (succeededCount ?? 0) > total && invalidValue(`${at}.succeededCount`, succeededCount, tooLarge),
  )
}

/** Counts the indexes in a list such as `1,3-5`. Returns undefined if it is malformed or out of range. */
function countIndexes(text: string, completions: number): number | undefined {
  return parseIndexRanges(text, completions)?.reduce((total, [first, last]) => total + last - first + 1, 0)
}
