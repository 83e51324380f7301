/**
 * One webhook and one request: is it about that, what does it say, and what if it says nothing.
 *
 * Source: k8s.io/apiserver pkg/admission/plugin/webhook/generic/webhook.go (ShouldCallHook),
 * pkg/admission/plugin/webhook/{mutating,validating}/dispatcher.go.
 */
import type { Kind, KubeObject } from '../../../api/kind.ts'
import { badRequest, forbidden, internalError } from '../../../api/meta/status.ts'
import { messageOf } from '../../../platform/assert.ts'
import type { Clock } from '../../../platform/clock.ts'
import type { Log } from '../../../platform/log.ts'
import type { Metrics } from '../../../platform/metrics.ts'
import { uuid, type Random } from '../../../platform/random.ts'
import type { Authorizer } from '../../authz/authorizer.ts'
import type { WebhookClient } from '../../webhooks/webhook-client.ts'
import type { Lookup } from '../lookup.ts'
import type { Equivalents } from '../matching/equivalents.ts'
import { AccessAnswers } from '../matching/asking.ts'
import { evaluateConditions, requestVariables } from '../matching/match-conditions.ts'
import { matchedKind } from '../matching/rules.ts'
import { matchesNamespace, matchesObjects } from '../matching/selectors.ts'
import type { Attributes } from '../plugin.ts'
import type { Hook } from './hooks.ts'
import { readReview, refusal, reviewOf, type ReviewAnswer, reviewVersion } from './review.ts'
import { countCall, type WebhookCall } from './webhook-metrics.ts'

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

/** A webhook that is to be asked, with the objects in the version in which its rule matched. */
export interface Invocation {
  readonly hook: Hook
  readonly kind: Kind
  readonly object: KubeObject | undefined
  readonly oldObject: KubeObject | undefined
}

/**
 * The call that a request means for a webhook; undefined for none.
 * @throws ApiError 403 where that cannot be told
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
  const answers = new AccessAnswers(parts.authorizer, attributes.user)
  const variables = requestVariables({ ...attributes, object, oldObject }, kind, answers)
  const matching = await evaluateConditions(hook.conditions, variables, answers, attributes.onCost)
  if (matching.outcome === 'matches') return invocation
  if (matching.outcome === 'excluded' || webhook.failurePolicy === 'Ignore') return undefined
  throw forbidden(attributes.kind, attributes.name, matching.message)
}

/**
 * Asks a webhook.
 * @returns its answer; undefined where it gave none and need not
 * @throws ApiError: its refusal, or 500 where it could not be asked and must be
 */
export async function ask(
  parts: WebhookParts,
  invocation: Invocation,
  attributes: Attributes,
  isMutating: boolean,
): Promise<ReviewAnswer | undefined> {
  const { webhook } = invocation.hook
  const { name, sideEffects } = webhook
  if (attributes.dryRun && sideEffects !== 'None' && sideEffects !== 'NoneOnDryRun') {
    throw badRequest(`admission webhook ${JSON.stringify(name)} does not support dry run`)
  }
  const startMs = parts.clock.monotonicMs()
  const answer = await attempt(parts, invocation, attributes, isMutating)
  countCall(parts.metrics, {
    name,
    type: isMutating ? 'admit' : 'validating',
    operation: attributes.operation,
    seconds: (parts.clock.monotonicMs() - startMs) / 1000,
    outcome: outcomeOf(answer, invocation.hook),
  })
  if (answer instanceof Error) {
    const message = `failed calling webhook ${JSON.stringify(name)}: ${answer.message}`
    if (webhook.failurePolicy !== 'Ignore') throw internalError(message)
    parts.log.warn('a webhook that may be left out could not be asked', {
      webhook: name,
      error: answer.message,
    })
    return undefined
  }
  const audits = attributes.annotations ?? {}
  for (const [key, value] of Object.entries(answer.annotations)) audits[`${name}/${key}`] = String(value)
  for (const warning of answer.warnings) attributes.warnings?.push(warning)
  if (!answer.allowed) throw refusal(name, answer.status)
  return answer
}

function outcomeOf(answer: ReviewAnswer | Error, { webhook }: Hook): WebhookCall['outcome'] {
  if (answer instanceof Error) return webhook.failurePolicy === 'Ignore' ? 'ignored' : 'failed'
  return answer.allowed ? 'allowed' : 'denied'
}

async function attempt(
  parts: WebhookParts,
  { hook: { webhook }, ...request }: Invocation,
  attributes: Attributes,
  isMutating: boolean,
): Promise<ReviewAnswer | Error> {
  const version = reviewVersion(webhook.admissionReviewVersions)
  if (version === undefined) {
    return new Error(
      `could not get REST client: webhook does not accept known AdmissionReview versions (v1, v1beta1)`,
    )
  }
  const uid = uuid(parts.random)
  try {
    const body = await parts.client.ask(webhook.clientConfig, {
      body: reviewOf(attributes, { ...request, version, uid }),
      timeoutMs: (webhook.timeoutSeconds ?? timeoutSecondsDefault) * 1000,
    })
    return readReview(body, { version, uid, isMutating })
  } catch (error) {
    const isUnreachable = error instanceof Error && error.name === 'WebhookFailure'
    return new Error(isUnreachable ? `failed to call webhook: ${error.message}` : messageOf(error))
  }
}
