/** Validation and well-known keys for labels and annotations. */
import type { FieldError } from './field-error.ts'
import { invalidValue, tooLong } from './field-error.ts'
import { labelValueProblems, qualifiedNameProblems } from './names.ts'
import type { Labels } from './selector.ts'

export const annotationsMaxBytes = 256 * 1024

/** Label that ties EndpointSlices to their Service. */
export const serviceNameLabel = 'kubernetes.io/service-name'
/** Distinguishes the ReplicaSets of a Deployment. */
export const podTemplateHashLabel = 'pod-template-hash'

export function labelProblems(labels: Labels | undefined, field: string): FieldError[] {
  const errors: FieldError[] = []
  for (const [key, value] of Object.entries(labels ?? {})) {
    for (const problem of qualifiedNameProblems(key)) errors.push(invalidValue(field, key, problem))
    for (const problem of labelValueProblems(value)) errors.push(invalidValue(field, value, problem))
  }
  return errors
}

/**
 * Keys follow the label key rules, ignoring case. Values are arbitrary. The total size is at most 256 KiB.
 */
export function annotationProblems(annotations: Labels | undefined, field: string): FieldError[] {
  const errors: FieldError[] = []
  let bytes = 0
  for (const [key, value] of Object.entries(annotations ?? {})) {
    for (const problem of qualifiedNameProblems(key.toLowerCase())) {
      errors.push(invalidValue(field, key, problem))
    }
    bytes += new TextEncoder().encode(key).length + new TextEncoder().encode(value).length
  }
  if (bytes > annotationsMaxBytes) errors.push(tooLong(field, annotationsMaxBytes))
  return errors
}
