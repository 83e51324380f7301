/** Tells a webhook that could not answer from one that has denied a request, with whatever message. */
import { AdmissionFailed } from '../../api/admissionregistration/admission-failure.ts'
import { ApiError } from '../../api/meta/status.ts'

export function isWebhookFailure(error: unknown): boolean {
  if (error instanceof AdmissionFailed) return error.failure.code.startsWith('webhook-')
  // A conversion is not part of admission, and has no code.
  if (error instanceof ApiError)
    return error.code === 500 && /^[^"]*conversion webhook for .* failed: Post/.test(error.message)
  return error instanceof Error && isWebhookFailure(error.cause)
}
