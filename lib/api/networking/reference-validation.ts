/**
 * Validates typed object references.
 *
 * Source: pkg/apis/networking/validation.
 */
import { type FieldError, invalidValue, required } from '../meta/field-error.ts'
import { dns1123SubdomainProblems, pathSegmentProblems } from '../meta/names.ts'

export function referenceProblems(
  reference: { readonly apiGroup?: string | undefined; readonly kind: string; readonly name: string },
  at: string,
): FieldError[] {
  const { apiGroup } = reference
  const group = apiGroup === undefined ? [] : dns1123SubdomainProblems(apiGroup)
  return [
    ...group.map((text) => invalidValue(`${at}.apiGroup`, apiGroup, text)),
    ...(['kind', 'name'] as const).flatMap((field) => {
      const text = reference[field] ?? ''
      if (text === '') return [required(`${at}.${field}`)]
      return pathSegmentProblems(text).map((problem) => invalidValue(`${at}.${field}`, text, problem))
    }),
  ]
}
