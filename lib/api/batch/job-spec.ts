/**
 * Defaulting and validation of JobSpec, shared by Job and CronJob.
 *
 * Source: kubernetes pkg/apis/batch/v1/defaults.go, pkg/apis/batch/validation/validation.go.
 */
import { countProblems } from '../apps/workload-validation.ts'
import { setPodTemplateDefaults } from '../core/pod-spec-defaults.ts'
import { validatePodTemplate } from '../core/pod-spec-validation.ts'
import type { Features } from '../features.ts'
import type { FieldError } from '../meta/field-error.ts'
import { invalidValue, notSupported, required, tooLong } from '../meta/field-error.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { domainPathProblems } from '../meta/names.ts'
import type { JobSpec, PodFailurePolicy } from '../types.ts'
import { policyProblems } from './job-policies.ts'

const unlimited = 2 ** 31 - 1
const completionModes = ['Indexed', 'NonIndexed']
const managedByMax = 63
const replacementPolicies = ['Failed', 'TerminatingOrFailed']

export function setJobSpecDefaults(spec: JobSpec | undefined): JobSpec {
  const given: JobSpec = spec ?? { template: {} }
  const isPlain = given.completions === undefined && given.parallelism === undefined
  const base = withDefaults<JobSpec>(given, {
    completions: isPlain ? 1 : undefined,
    parallelism: 1,
    backoffLimit: given.backoffLimitPerIndex === undefined ? 6 : unlimited,
    completionMode: 'NonIndexed',
    suspend: false,
    manualSelector: false,
    podReplacementPolicy: given.podFailurePolicy === undefined ? 'TerminatingOrFailed' : 'Failed',
  })
  return setJobTemplateDefaults(base)
}

/** A CronJob's template gets only these defaults. The rest are applied to each Job created from it. */
export function setJobTemplateDefaults(base: JobSpec = { template: {} }): JobSpec {
  return withFields(base, {
    template: setPodTemplateDefaults(base.template),
    podFailurePolicy: base.podFailurePolicy && setPolicyDefaults(base.podFailurePolicy),
  })
}

function setPolicyDefaults(policy: PodFailurePolicy): PodFailurePolicy {
  const rules = mapList(policy.rules, (rule) => {
    const onPodConditions = mapList(rule.onPodConditions, (pattern) =>
      withFields(pattern, { status: pattern.status || 'True' }),
    )
    return withFields(rule, { onPodConditions })
  })
  return withFields(policy, { rules: rules ?? [] })
}

/** Validates `managedBy`, a domain-prefixed path such as `example.com/controller`. */
function managerProblems(name: string, field: string): FieldError[] {
  const problems = domainPathProblems(name).map((text) => invalidValue(field, name, text))
  if (name.length > managedByMax) problems.push(tooLong(field, managedByMax))
  return problems
}

export function validateJobSpec(spec: JobSpec, field: string, features: Features): FieldError[] {
  const policy = spec.template?.spec?.restartPolicy
  const mode = spec.completionMode ?? 'NonIndexed'
  const replacement = spec.podReplacementPolicy ?? 'Failed'
  const problems = [
    ...countProblems(spec.parallelism, `${field}.parallelism`),
    ...countProblems(spec.completions, `${field}.completions`),
    ...countProblems(spec.activeDeadlineSeconds, `${field}.activeDeadlineSeconds`),
    ...countProblems(spec.backoffLimit, `${field}.backoffLimit`),
    ...countProblems(spec.ttlSecondsAfterFinished, `${field}.ttlSecondsAfterFinished`),
    ...countProblems(spec.backoffLimitPerIndex, `${field}.backoffLimitPerIndex`),
    ...validatePodTemplate(spec.template, `${field}.template`, features),
  ]
  if (!completionModes.includes(mode))
    problems.push(notSupported(`${field}.completionMode`, mode, completionModes))
  if (mode === 'Indexed' && spec.completions === undefined) {
    problems.push(required(`${field}.completions`, 'when completion mode is Indexed'))
  }
  if (spec.podFailurePolicy !== undefined && replacement !== 'Failed') {
    problems.push(notSupported(`${field}.podReplacementPolicy`, replacement, ['Failed']))
  }
  if (spec.managedBy !== undefined) problems.push(...managerProblems(spec.managedBy, `${field}.managedBy`))
  problems.push(...policyProblems(spec, field))
  if (!replacementPolicies.includes(replacement)) {
    problems.push(notSupported(`${field}.podReplacementPolicy`, replacement, replacementPolicies))
  }
  if (policy === 'Always') {
    problems.push(required(`${field}.template.spec.restartPolicy`, 'valid values: "OnFailure", "Never"'))
  }
  return problems
}
