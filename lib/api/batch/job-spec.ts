/**
 * Defaulting and validation of JobSpec, shared by Job and CronJob.
 *
 * Source: kubernetes pkg/apis/batch/v1/defaults.go, pkg/apis/batch/validation/validation.go.
 */
import { setPodTemplateDefaults } from '../core/pod-spec-defaults.ts'
import { validatePodTemplate } from '../core/pod-spec-validation.ts'
import type { Features } from '../features.ts'
import {
  checkEnum,
  checkLength,
  checkBounds,
  checkText,
  collect,
  type FieldErrors,
} from '../meta/field-checks.ts'
import { required } from '../meta/field-error.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { domainPathProblems } from '../meta/names.ts'
import type { JobSpec, PodFailurePolicy } from '../types.ts'
import { policyProblems } from './job-policies.ts'

const unlimited = 2 ** 31 - 1
const managedByMax = 63
const counts = [
  'parallelism',
  'completions',
  'activeDeadlineSeconds',
  'backoffLimit',
  'ttlSecondsAfterFinished',
  'backoffLimitPerIndex',
] as const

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

export function validateJobSpec(spec: JobSpec, at: string, features: Features): FieldErrors {
  const { completionMode, podReplacementPolicy, managedBy, template } = spec
  return collect(
    counts.flatMap((name) => checkBounds(`${at}.${name}`, spec[name], 0)),
    validatePodTemplate(template, `${at}.template`, features),
    checkEnum(`${at}.completionMode`, completionMode, ['Indexed', 'NonIndexed']),
    completionMode === 'Indexed' &&
      spec.completions === undefined &&
      required(`${at}.completions`, 'when completion mode is Indexed'),
    spec.podFailurePolicy && checkEnum(`${at}.podReplacementPolicy`, podReplacementPolicy, ['Failed']),
    checkText(`${at}.managedBy`, managedBy, domainPathProblems),
    checkLength(`${at}.managedBy`, managedBy, managedByMax),
    policyProblems(spec, at),
    checkEnum(`${at}.podReplacementPolicy`, podReplacementPolicy, ['Failed', 'TerminatingOrFailed']),
    template?.spec?.restartPolicy === 'Always' &&
      required(`${at}.template.spec.restartPolicy`, 'valid values: "OnFailure", "Never"'),
  )
}
