/**
 * The webhook authorizer delegates decisions to a remote server through SubjectAccessReviews.
 * Source: k8s.io/apiserver plugin/pkg/authorizer/webhook.
 */
import { definitionType } from '../../lib/api/cel/definition-type.ts'
import { CelError } from '../../lib/api/cel/errors.ts'
import { compile, type CelProgram } from '../../lib/api/cel/program.ts'
import { bool } from '../../lib/api/cel/types.ts'
import { fromJson } from '../../lib/api/cel/values.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import { TtlCache, type Webhook } from '../webhook.ts'
import type { AccessAttributes, Authorizer, AuthorizationDecision } from './authorizer.ts'

export interface WebhookRules {
  /** How long decisions are cached. */
  readonly authorizedTtlMs: number
  readonly unauthorizedTtlMs: number
  /** Deny the request if the call fails, instead of deferring to the next authorizer. */
  readonly isFailureDenial?: boolean | undefined
  /** CEL expressions over `request`, a v1 SubjectAccessReviewSpec. The webhook is skipped if any is false. */
  readonly matchConditions?: readonly string[] | undefined
}

export interface WebhookAuthorizerParts extends WebhookRules {
  readonly clock: Clock
  readonly log: Log
  readonly webhook: Pick<Webhook, 'call' | 'version'>
}

const requestType = definitionType('io.k8s.api.authorization.v1.SubjectAccessReviewSpec')

/** @throws CompileError */
export function compileAuthorizerCondition(expression: string): CelProgram {
  return compile(expression, { variables: new Map([['request', requestType]]), resultTypes: [bool] })
}

export class WebhookAuthorizer implements Authorizer {
  readonly #parts: WebhookAuthorizerParts
  readonly #cache: TtlCache<AuthorizationDecision>
  readonly #conditions: readonly CelProgram[]

  /** @throws CompileError if a match condition is invalid */
  constructor(parts: WebhookAuthorizerParts) {
    this.#parts = parts
    this.#cache = new TtlCache(parts.clock)
    this.#conditions = (parts.matchConditions ?? []).map(compileAuthorizerCondition)
  }

  async authorize(attributes: AccessAttributes): Promise<AuthorizationDecision> {
    const matching = this.#matching(attributes)
    if (matching === 'failed') return this.#failure
    return matching ? await this.#callWebhook(attributes) : noOpinion
  }

  get #failure(): AuthorizationDecision {
    return this.#parts.isFailureDenial ? { allowed: false, isDenied: true, reason: '' } : noOpinion
  }

  /** A false condition takes precedence over errors in the others. */
  #matching(attributes: AccessAttributes): boolean | 'failed' {
    if (this.#conditions.length === 0) return true
    const variables = new Map([['request', fromJson(specOf(attributes, 'v1'), requestType)]])
    let failed = false
    for (const program of this.#conditions) {
      try {
        if (program.evaluate(variables) === false) return false
      } catch (error) {
        if (!(error instanceof CelError)) throw error
        this.#parts.log.warn('failed to evaluate authorization webhook match condition', {
          error: error.message,
        })
        failed = true
      }
    }
    return failed ? 'failed' : true
  }

  async #callWebhook(attributes: AccessAttributes): Promise<AuthorizationDecision> {
    const { webhook, log, authorizedTtlMs, unauthorizedTtlMs } = this.#parts
    const spec = specOf(attributes, webhook.version)
    const cacheKey = JSON.stringify(spec)
    const known = this.#cache.get(cacheKey)
    if (known) return known
    try {
      const apiVersion = `authorization.k8s.io/${webhook.version}`
      const decision = decisionOf(await webhook.call({ apiVersion, kind: 'SubjectAccessReview', spec }))
      this.#cache.set(cacheKey, decision, decision.allowed ? authorizedTtlMs : unauthorizedTtlMs)
      return decision
    } catch (error) {
      log.warn('failed calling authorization webhook', { error: messageOf(error) })
      return this.#failure
    }
  }
}

const noOpinion: AuthorizationDecision = { allowed: false, reason: '' }

/** Parses a SubjectAccessReview status. */
export function decisionOf(status: unknown): AuthorizationDecision {
  const isDenied = fieldOf(status, 'denied') === true
  return {
    allowed: fieldOf(status, 'allowed') === true && !isDenied,
    reason: String(fieldOf(status, 'reason') ?? ''),
    ...(isDenied ? { isDenied } : {}),
  }
}

function specOf(attributes: AccessAttributes, version: string): object {
  const { user, verb, isResource, path } = attributes
  const { name, uid, groups, extra } = user
  return {
    user: name,
    ...(uid === '' ? {} : { uid }),
    ...(version === 'v1beta1' ? { group: groups } : { groups }),
    extra,
    ...(isResource
      ? { resourceAttributes: resourceOf(attributes) }
      : { nonResourceAttributes: { path, verb } }),
  }
}

function resourceOf(attributes: AccessAttributes): object {
  const { verb, group, version, resource, subresource, namespace, name, fieldSelector = [] } = attributes
  const requirements = fieldSelector.map(({ field, operator, value }) => ({
    key: field,
    operator: operator === '=' ? 'In' : 'NotIn',
    values: [value],
  }))
  return {
    ...{ verb, group, version, resource, subresource, namespace, name },
    ...(requirements.length === 0 ? {} : { fieldSelector: { requirements } }),
  }
}
