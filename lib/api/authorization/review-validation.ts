/**
 * Validates access reviews.
 *
 * Source: kubernetes pkg/apis/authorization/validation/validation.go.
 */
import { isDefined } from '../../platform/narrowing.ts'
import { collect, type FieldErrors } from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { validateLabelSelector } from '../meta/label-selector-validation.ts'
import type { SubjectAccessReview } from '../types.ts'

type Review = Pick<SubjectAccessReview, 'metadata' | 'spec'>

export function validateSelfReview({ metadata, spec }: Review): FieldErrors {
  const { resourceAttributes: resource, nonResourceAttributes: other } = spec ?? {}
  const at = 'spec.resourceAttributes'
  return collect(
    Object.keys(metadata).some((field) => field !== 'namespace' && field !== 'managedFields') &&
      invalidValue('metadata', metadata, 'must be empty'),
    !resource &&
      !other &&
      invalidValue(at, null, 'exactly one of nonResourceAttributes or resourceAttributes must be specified'),
    resource &&
      other &&
      invalidValue(
        'spec.nonResourceAttributes',
        other,
        'cannot be specified in combination with resourceAttributes',
      ),
    // Unknown operators are allowed, because they may come from a newer client.
    validateLabelSelector(
      { matchExpressions: resource?.labelSelector?.requirements ?? [] },
      `${at}.labelSelector`,
    )
      .filter(({ field }) => !field.endsWith('.operator'))
      .map((problem) => ({ ...problem, field: problem.field.replace('matchExpressions', 'requirements') })),
    (['fieldSelector', 'labelSelector'] as const)
      .map((name) => {
        const selector = resource?.[name]
        return selector && !selector.rawSelector === !selector.requirements
          ? required(
              `${at}.${name}.requirements`,
              'exactly one of requirements and rawSelector must be specified',
            )
          : undefined
      })
      .filter(isDefined),
  )
}

export function validateSubjectReview(review: Review): FieldErrors {
  const { user, groups } = review.spec ?? {}
  return collect(
    validateSelfReview(review),
    !user && !groups && invalidValue('spec.user', '', 'at least one of user or group must be specified'),
  )
}

export function validateLocalReview(review: Review): FieldErrors {
  const { namespace = '' } = review.spec?.resourceAttributes ?? {}
  return collect(
    validateSubjectReview(review),
    namespace !== review.metadata.namespace &&
      invalidValue('spec.resourceAttributes.namespace', namespace, 'must match metadata.namespace'),
  )
}
