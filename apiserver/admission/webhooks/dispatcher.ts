/**
 * Matches a request against one webhook, calls the webhook and applies its failure policy.
 *
 * Source: k8s.io/apiserver pkg/admission/plugin/webhook/generic/webhook.go (ShouldCallHook),
 * pkg/admission/plugin/webhook/{mutating,validating}/dispatcher.go.
 */
import { AdmissionFailed } from '../../../lib/api/admissionregistration/admission-failure.ts'
import type { Kind, KubeObject } from '../../../lib/api/kind.ts'
import { badRequest, forbidden, internalError } from '../../../lib/api/meta/status.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Clock } from '../../../lib/platform/clock.ts'
import type { Log } from '../../../lib/platform/log.ts'
import type { Metrics } from '../../../lib/platform/metrics.ts'
import { uuid, type Random } from '../../../lib/platform/random.ts'
import type { Authorizer } from '../../authz/authorizer.ts'
import { type WebhookClient, WebhookFailure } from '../../webhooks/webhook-client.ts'
import type { Lookup } from '../lookup.ts'
import type { Equivalents } from '../matching/equivalents.ts'
import { AuthorizationCache } from '../matching/authorization-cache.ts'
import { evaluateConditions, requestVariables } from '../matching/match-conditions.ts'
import { matchedKind } from '../matching/rules.ts'
import { matchesNamespace, matchesObjects } from '../matching/selectors.ts'
import type { Attributes } from '../plugin.ts'
import type { Hook } from './hooks.ts'
import { readReview, refusal, admissionReviewOf, type ReviewResponse, reviewVersion } from './review.ts'
import { countWebhookCall, type WebhookCallRecord } from './webhook-metrics.ts'

const timeoutSecondsDefault = 10

export interface WebhookParts extends Lookup {
  readonly client: WebhookClient
  readonly authorizer: Authorizer
  readonly equivalents: Equivalents
  readonly random: Random
  readonly log: Log
  readonly clock: Clock
  readonly metrics: Metrics
}

/** A pending webhook call, with the objects converted to the matched version. */
export interface Invocation {
  readonly hook: Hook
  readonly kind: Kind
  readonly object: KubeObject | undefined
  readonly oldObject: KubeObject | undefined
}

/**
 * Returns undefined if the webhook does not match the request.
 * @throws ApiError 403 if the match conditions cannot be evaluated
 */
export async function invocationOf(
  parts: WebhookParts,
  hook: Hook,
  attributes: Attributes,
): Promise<Invocation | undefined> {
  const { webhook } = hook
  const kind = matchedKind(webhook, attributes, parts.equivalents.of)
  if (kind === undefined || !matchesObjects(webhook.objectSelector, attributes)) return undefined
  if (!(await matchesNamespace(parts, webhook.namespaceSelector, attributes))) return undefined
  const { convert } = parts.equivalents
  const object = attributes.object && (await convert(attributes.object, attributes.kind, kind))
  const oldObject = attributes.oldObject && (await convert(attributes.oldObject, attributes.kind, kind))
  const invocation = { hook, kind, object, oldObject }
  if (hook.conditions.length === 0) return invocation
  const decisions = new AuthorizationCache(parts.authorizer, attributes.user)
  const variables = requestVariables({ ...attributes, object, oldObject }, kind, decisions)
  const matching = await evaluateConditions(hook.conditions, variables, decisions, attributes.onCost)
  if (matching.outcome === 'matches') return invocation
  if (matching.outcome === 'excluded' || webhook.failurePolicy === 'Ignore') return undefined
  throw forbidden(attributes.kind, attributes.name, matching.message)
}

/**
 * Calls a webhook.
 * @returns the response, or undefined if the call failed and `failurePolicy` is Ignore
 * @throws ApiError with the webhook's denial, or 500 if the call failed and `failurePolicy` is Fail
 */
export async function callWebhook(
  parts: WebhookParts,
  invocation: Invocation,
  attributes: Attributes,
  isMutating: boolean,
): Promise<ReviewResponse | undefined> {
  const { webhook } = invocation.hook
  const { name, sideEffects } = webhook
  if (attributes.dryRun && sideEffects !== 'None' && sideEffects !== 'NoneOnDryRun') {
    throw badRequest(`admission webhook ${JSON.stringify(name)} does not support dry run`)
  }
  const startMs = parts.clock.monotonicMs()
  const reply = await attempt(parts, invocation, attributes, isMutating)
  countWebhookCall(parts.metrics, {
    name,
    type: isMutating ? 'admit' : 'validating',
    operation: attributes.operation,
    seconds: (parts.clock.monotonicMs() - startMs) / 1000,
    outcome: outcomeOf(reply, invocation.hook),
  })
  if (reply instanceof Error) {
    const message = `failed calling webhook ${JSON.stringify(name)}: ${reply.message}`
    if (webhook.failurePolicy !== 'Ignore')
      throw new AdmissionFailed(internalError(message), {
        code:
          reply instanceof WebhookFailure && reply.isUnreachable ? 'webhook-unreachable' : 'webhook-failed',
        phase: isMutating ? 'mutating' : 'validating',
        configuration: invocation.hook.configuration,
      })
    parts.log.warn('failed calling webhook, failing open', {
      webhook: name,
      error: reply.message,
    })
    return undefined
  }
  const audits = attributes.annotations ?? {}
  for (const [key, value] of Object.entries(reply.annotations)) audits[`${name}/${key}`] = String(value)
  for (const warning of reply.warnings) attributes.warnings?.push(warning)
  if (!reply.allowed) throw refusal(name, reply.status)
  return reply
}

function outcomeOf(reply: ReviewResponse | Error, { webhook }: Hook): WebhookCallRecord['outcome'] {
  if (reply instanceof Error) return webhook.failurePolicy === 'Ignore' ? 'ignored' : 'failed'
  return reply.allowed ? 'allowed' : 'denied'
}

async function attempt(
  parts: WebhookParts,
  { hook: { webhook }, ...request }: Invocation,
  attributes: Attributes,
  isMutating: boolean,
): Promise<ReviewResponse | Error> {
  const version = reviewVersion(webhook.admissionReviewVersions)
  if (version === undefined) {
    return new Error(
      `could not get REST client: webhook does not accept known AdmissionReview versions (v1, v1beta1)`,
    )
  }
  const uid = uuid(parts.random)
  try {
    const body = await parts.client.call(webhook.clientConfig, {
      body: admissionReviewOf(attributes, { ...request, version, uid }),
      timeoutMs: (webhook.timeoutSeconds ?? timeoutSecondsDefault) * 1000,
    })
    return readReview(body, { version, uid, isMutating })
  } catch (error) {
    if (!(error instanceof WebhookFailure)) return new Error(messageOf(error))
    return new WebhookFailure(`failed to call webhook: ${error.message}`, error.isUnreachable)
  }
}
