/**
 * Validates a CRD's conversion strategy, `None` or `Webhook`.
 *
 * Source: apiextensions-apiserver pkg/apis/apiextensions/validation/validation.go.
 */
import { validateReviewVersions, validateWebhookClient } from '../admissionregistration/client-validation.ts'
import { type FieldError, forbiddenField, notSupported, required } from '../meta/field-error.ts'
import type { CustomResourceConversion, WebhookConversion } from '../types.ts'

export function conversionProblems(conversion: CustomResourceConversion | undefined): readonly FieldError[] {
  if (conversion === undefined) return []
  const path = 'spec.conversion'
  const { webhook } = conversion
  const strategy = conversion.strategy ?? ''
  if (strategy === '') return [required(`${path}.strategy`)]
  if (strategy === 'None') {
    const text = 'should not be set when strategy is not set to Webhook'
    return webhook === undefined ? [] : [forbiddenField(`${path}.webhook`, text)]
  }
  if (strategy !== 'Webhook') return [notSupported(`${path}.strategy`, strategy, ['None', 'Webhook'])]
  const { clientConfig, conversionReviewVersions: versions = [] }: Partial<WebhookConversion> = webhook ?? {}
  return [
    ...(clientConfig === undefined
      ? [required(`${path}.webhookClientConfig`, 'required when strategy is set to Webhook')]
      : validateWebhookClient(`${path}.webhookClientConfig`, clientConfig)),
    ...validateReviewVersions(`${path}.conversionReviewVersions`, versions),
  ]
}
