/**
 * Distinguishes a webhook or policy that has failed from one that has denied a request. In Kubernetes only
 * the message of the Status shows the difference, and a denial can have any message, so Skedia's apiserver
 * adds a header.
 */
import { ApiError } from '../meta/status.ts'

/** The header's value is an `AdmissionFailure` in JSON. */
export const admissionFailureHeader = 'skedia-admission-failure'

export type AdmissionFailure = PhaseFailure | { readonly code: 'webhook-conversion-failed' }

type PhaseFailure = { readonly phase: 'mutating' | 'validating' } & (
  | {
      /**
       * An unreachable webhook has not seen the request, so the failure does not depend on the request's
       * content.
       */
      readonly code: 'webhook-unreachable' | 'webhook-failed'
      readonly configuration: string
    }
  | (PolicyFailure & { readonly policy: string; readonly binding?: string | undefined })
)

export interface PolicyFailure {
  readonly code: 'policy-misconfigured' | 'expression-failed'
  /** The index into the policy's `validations`, if one of those has failed. */
  readonly validation?: number | undefined
}

export class AdmissionFailed extends ApiError {
  readonly failure: AdmissionFailure

  constructor({ status }: ApiError, failure: AdmissionFailure) {
    super(status)
    this.failure = failure
  }
}
