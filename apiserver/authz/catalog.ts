/** Builds the authorizer chain. The first authorizer that allows or denies a request decides. */
import type { Clock } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { Network } from '../../lib/platform/network.ts'
import type { CacherSet } from '../cacher/cacher-set.ts'
import { Webhook, type WebhookConfig } from '../webhook.ts'
import { abacAuthorizer, type AbacPolicy } from './abac.ts'
import type { PlainMode } from './authorization-configuration.ts'
import type { Authorizer, AuthorizationDecision } from './authorizer.ts'
import { mastersGroup } from '../authn/user.ts'
import { NodeRelations } from './node-relations.ts'
import { NodeAuthorizer } from './node.ts'
import type { RbacAuthorizer } from './rbac.ts'
import { WebhookAuthorizer, type WebhookRules } from './webhook-authorizer.ts'

/** Must be serializable. */
export type AuthorizerConfig =
  | { readonly type: PlainMode }
  | { readonly type: 'ABAC'; readonly policies: readonly AbacPolicy[] }
  | ({ readonly type: 'Webhook' } & WebhookConfig & WebhookRules)

export interface AuthorizationParts {
  readonly clock: Clock
  readonly log: Log
  readonly network: Pick<Network, 'httpClient'>
  readonly rbac: RbacAuthorizer
  readonly cachers: CacherSet
  /** Closes connections to webhooks. */
  readonly signal: AbortSignal
}

/** Allows `system:masters` first, then consults the configured authorizers in order. */
export function createAuthorizer(
  parts: AuthorizationParts,
  configs: readonly AuthorizerConfig[] = [{ type: 'Node' }, { type: 'RBAC' }],
): Authorizer {
  const authorizerOf = (config: AuthorizerConfig): Authorizer => {
    switch (config.type) {
      case 'Node':
        return new NodeAuthorizer(new NodeRelations(parts.cachers))
      case 'RBAC':
        return parts.rbac
      case 'ABAC':
        return abacAuthorizer(config.policies)
      case 'Webhook':
        return webhookAuthorizer(parts, config)
      case 'AlwaysAllow':
        return { authorize: async () => ({ allowed: true, reason: '' }) }
      case 'AlwaysDeny':
        return { authorize: async () => ({ allowed: false, reason: 'Everything is forbidden.' }) }
    }
  }
  return union([masters, ...configs.map(authorizerOf)])
}

function webhookAuthorizer(parts: AuthorizationParts, config: WebhookConfig & WebhookRules): Authorizer {
  const webhook = new Webhook(parts, config)
  parts.signal.addEventListener('abort', () => webhook.close())
  return new WebhookAuthorizer({ ...parts, ...config, webhook })
}

/** `system:masters` bypasses authorization so that administrators can repair any misconfiguration. */
const masters: Authorizer = {
  authorize: async ({ user }) => ({ allowed: user.groups.includes(mastersGroup), reason: '' }),
}

/** Returns the first explicit allow or deny. */
export function union(authorizers: readonly Authorizer[]): Authorizer {
  return {
    async authorize(attributes) {
      let refused: AuthorizationDecision = { allowed: false, reason: '' }
      for (const authorizer of authorizers) {
        const decision = await authorizer.authorize(attributes)
        if (decision.allowed || decision.isDenied) return decision
        if (decision.reason !== '') refused = decision
      }
      return refused
    },
  }
}
