/**
 * Validates typed object references.
 *
 * Source: pkg/apis/networking/validation.
 */
import { checkText, collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { dns1123SubdomainProblems, pathSegmentProblems } from '../meta/names.ts'

export function typedReferenceProblems(
  reference: { readonly apiGroup?: string | undefined; readonly kind: string; readonly name: string },
  at: string,
): FieldErrors {
  return collect(
    checkText(`${at}.apiGroup`, reference.apiGroup, dns1123SubdomainProblems),
    requireText(`${at}.kind`, reference.kind, pathSegmentProblems),
    requireText(`${at}.name`, reference.name, pathSegmentProblems),
  )
}
