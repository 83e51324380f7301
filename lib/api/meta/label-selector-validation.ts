/**
 * Validates LabelSelector objects.
 *
 * Source: k8s.io/apimachinery pkg/apis/meta/v1/validation.
 */
import type { LabelSelector } from '../types.ts'
import type { FieldError } from './field-error.ts'
import { forbiddenField, invalidValue, required } from './field-error.ts'
import { labelProblems } from './labels.ts'
import { labelValueProblems, qualifiedNameProblems } from './names.ts'

/** A missing selector is valid. */
export function validateLabelSelector(selector: LabelSelector | undefined, field: string): FieldError[] {
  const problems = labelProblems(selector?.matchLabels, `${field}.matchLabels`)
  ;(selector?.matchExpressions ?? []).forEach((expression, index) => {
    const at = `${field}.matchExpressions[${index}]`
    const values = expression.values ?? []
    for (const text of qualifiedNameProblems(expression.key ?? ''))
      problems.push(invalidValue(`${at}.key`, expression.key, text))
    switch (expression.operator) {
      case 'In':
      case 'NotIn':
      case 'Exists':
      case 'DoesNotExist':
        problems.push(...valueCountProblems(`${at}.values`, expression.operator, values))
        break
      default:
        problems.push(invalidValue(`${at}.operator`, expression.operator, 'not a valid selector operator'))
    }
    values.forEach((value, valueIndex) => {
      for (const text of labelValueProblems(value))
        problems.push(invalidValue(`${at}.values[${valueIndex}]`, value, text))
    })
  })
  return problems
}

/** Label selectors and node selectors have these four operators in common. */
export function valueCountProblems(
  field: string,
  operator: 'In' | 'NotIn' | 'Exists' | 'DoesNotExist',
  values: readonly string[],
): FieldError[] {
  if (operator === 'In' || operator === 'NotIn')
    return values.length > 0 ? [] : [required(field, "must be specified when `operator` is 'In' or 'NotIn'")]
  if (values.length === 0) return []
  return [forbiddenField(field, "may not be specified when `operator` is 'Exists' or 'DoesNotExist'")]
}
