/** Distinguishes a webhook that could not answer from one that has denied a request, whatever its message. */
import { AdmissionFailed } from '../../lib/api/admissionregistration/admission-failure.ts'

export function isWebhookFailure(error: unknown): boolean {
  if (error instanceof AdmissionFailed) return error.failure.code.startsWith('webhook-')
  return error instanceof Error && isWebhookFailure(error.cause)
}
