/**
 * Validation shared by the apps workloads: selectors, counts and rolling updates.
 *
 * Source: kubernetes pkg/apis/apps/validation/validation.go.
 */
import type { Features } from '../features.ts'
import { checkBounds, collect, type FieldErrors } from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { parsePercent } from '../meta/int-or-string.ts'
import { deepEqual } from '../meta/json.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
import type { LabelSelector, PersistentVolumeClaim, PodTemplateSpec } from '../types.ts'
import { validateWorkloadTemplate } from '../core/pod-spec-validation.ts'

function isEmpty({ matchLabels = {}, matchExpressions = [] }: LabelSelector): boolean {
  return Object.keys(matchLabels).length + matchExpressions.length === 0
}

interface Selecting {
  readonly selector?: LabelSelector | undefined
  readonly template?: PodTemplateSpec | undefined
  readonly volumeClaimTemplates?: readonly PersistentVolumeClaim[] | undefined
}

/** Adds a volume to the pod template for each claim template, as the controller will. */
function withClaimVolumes({ template, volumeClaimTemplates }: Selecting): PodTemplateSpec | undefined {
  const claims = volumeClaimTemplates ?? []
  if (claims.length === 0 || template?.spec === undefined) return template
  const names = new Set(claims.map((claim) => claim.metadata?.name ?? ''))
  const own = (template.spec.volumes ?? []).filter((volume) => !names.has(volume.name))
  const mounted = [...names].map((name) => ({ name, persistentVolumeClaim: { claimName: name } }))
  return { ...template, spec: { ...template.spec, volumes: [...own, ...mounted] } }
}

/** Validates `spec.selector` and the template, and checks that they match. */
export function validateSelectorAndTemplate(
  spec: Selecting,
  kindWord: string,
  features: Features,
): FieldErrors {
  const { selector } = spec
  if (selector === undefined) return [required('spec.selector')]
  const problems = collect(
    validateLabelSelector(selector, 'spec.selector'),
    isEmpty(selector) && invalidValue('spec.selector', selector, `empty selector is invalid for ${kindWord}`),
  )
  if (problems.length > 0) return problems
  return validateWorkloadTemplate(withClaimVolumes(spec), selector, 'spec.template', features)
}

export function countOrPercentProblems(value: number | string | undefined, field: string): FieldErrors {
  if (value === undefined) return []
  if (typeof value === 'number') return checkBounds(field, value, 0)
  if (parsePercent(value) !== undefined) return []
  return [
    invalidValue(
      field,
      value,
      "a valid percent string must be a numeric string followed by an ending '%' (e.g. '1%',  or '93%', regex used for validation is '[0-9]+%')",
    ),
  ]
}

/** Validates a count, or a percentage of at most 100. */
export function shareProblems(value: number | string | undefined, field: string): FieldErrors {
  const isAboveAll = typeof value === 'string' && (parsePercent(value) ?? 0) > 100
  return isAboveAll
    ? [invalidValue(field, value, 'must not be greater than 100%')]
    : countOrPercentProblems(value, field)
}

/** True for 0 and 0%. */
export function isZeroCount(value: number | string | undefined): boolean {
  return value === 0 || (typeof value === 'string' && parsePercent(value) === 0)
}

export function immutableProblems(next: unknown, previous: unknown, field: string): FieldErrors {
  return deepEqual(next, previous) ? [] : [invalidValue(field, next ?? null, 'field is immutable')]
}
