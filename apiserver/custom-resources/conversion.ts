/**
 * Converts custom resources in batches through a webhook (ConversionReview v1). The only metadata that the
 * webhook can change is labels and annotations. An invalid response fails the whole batch.
 * Source: apiextensions-apiserver pkg/apiserver/conversion/webhook_converter.go.
 */
import { AdmissionFailed } from '../../lib/api/admissionregistration/admission-failure.ts'
import type { ConvertObjects } from '../../lib/api/apiextensions/custom-kind.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { fieldOf, isArray, isObject, trusted, withFields } from '../../lib/api/meta/json.ts'
import { internalError } from '../../lib/api/meta/status.ts'
import type { CustomResourceDefinition, ObjectMeta } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Random, uuid } from '../../lib/platform/random.ts'
import { type WebhookClient, WebhookFailure } from '../webhooks/webhook-client.ts'

const timeoutMs = 30_000

/** Returns undefined unless the CRD's conversion strategy is Webhook. */
export function webhookConverter(
  definition: CustomResourceDefinition,
  platform: { readonly random: Random; readonly webhooks: Pick<WebhookClient, 'call'> },
): ConvertObjects | undefined {
  const { conversion } = definition.spec
  const client = conversion?.strategy === 'Webhook' ? conversion.webhook?.clientConfig : undefined
  if (client === undefined) return undefined
  return async (objects, apiVersion) => {
    try {
      const uid = uuid(platform.random)
      const request = { uid, desiredAPIVersion: apiVersion, objects }
      const review = { kind: 'ConversionReview', apiVersion: 'apiextensions.k8s.io/v1', request }
      const reply = await platform.webhooks.call(client, { body: review, timeoutMs })
      return convertedObjects(reply, { uid, apiVersion, objects })
    } catch (error) {
      const [first] = objects
      const version = first === undefined ? apiVersion : first.apiVersion
      const subject = `${version}, Kind=${definition.spec.names.kind}`
      const failed = internalError(`conversion webhook for ${subject} failed: ${messageOf(error)}`)
      throw error instanceof WebhookFailure
        ? new AdmissionFailed(failed, { code: 'webhook-conversion-failed' })
        : failed
    }
  }
}

interface ConversionRequest {
  readonly uid: string
  readonly apiVersion: string
  readonly objects: readonly KubeObject[]
}

/** Validates a ConversionReview and returns its objects. @throws Error if it is invalid */
export function convertedObjects(reply: unknown, sent: ConversionRequest): readonly KubeObject[] {
  const response = fieldOf(reply, 'response')
  if (!isObject(response)) throw new Error('the ConversionReview has no response')
  if (response['uid'] !== sent.uid)
    throw new Error(
      `expected response.uid=${JSON.stringify(sent.uid)}, got ${JSON.stringify(response['uid'])}`,
    )
  const result = response['result']
  if (fieldOf(result, 'status') !== 'Success')
    throw new Error(String(fieldOf(result, 'message') ?? 'response.result.status was not "Success"'))
  const converted = response['convertedObjects']
  const count = isArray(converted) ? converted.length : 0
  if (!isArray(converted) || count !== sent.objects.length)
    throw new Error(`webhook returned ${count} objects, expected ${sent.objects.length}`)
  return sent.objects.map((original, index) => checked(converted[index], original, sent.apiVersion, index))
}

function checked(converted: unknown, original: KubeObject, apiVersion: string, index: number): KubeObject {
  const fail = (what: string) => new Error(`invalid converted object at index ${index}: ${what}`)
  if (!isObject(converted)) throw fail('not an object')
  if (converted['apiVersion'] !== apiVersion)
    throw fail(`invalid apiVersion, expected=${apiVersion}, got=${String(converted['apiVersion'])}`)
  if (converted['kind'] !== original.kind)
    throw fail(`invalid kind, expected=${original.kind}, got=${String(converted['kind'])}`)
  const metadata = converted['metadata']
  if (!isObject(metadata)) throw fail('invalid metadata of type undefined')
  for (const field of ['name', 'namespace', 'uid'] as const)
    if (metadata[field] !== undefined && metadata[field] !== original.metadata[field])
      throw fail(`metadata.${field} must not change`)
  const { labels, annotations } = trusted<ObjectMeta>(metadata)
  return {
    ...converted,
    apiVersion,
    kind: original.kind,
    metadata: withFields(original.metadata, { labels, annotations }),
  }
}
