/** Webhook token authentication sends a TokenReview for tokens that no other authenticator recognizes. */
import { fieldOf, isArray, isObject } from '../../lib/api/meta/json.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import type { Log } from '../../lib/platform/log.ts'
import { TtlCache, type Webhook } from '../webhook.ts'
import type { TokenAuthenticator, TokenResult } from './authenticator.ts'

export interface WebhookTokensParts {
  readonly clock: Clock
  readonly crypto: Pick<Crypto, 'digest'>
  readonly log: Log
  readonly webhook: Pick<Webhook, 'call' | 'version'>
  readonly apiAudiences: readonly string[]
  readonly cacheTtlMs: number
}

export function webhookTokens(parts: WebhookTokensParts): TokenAuthenticator {
  const cache = new TtlCache<TokenResult | 'nobody'>(parts.clock)
  return {
    async authenticate(token, audiences) {
      const wanted = audiences.length === 0 ? parts.apiAudiences : audiences
      // Key the cache by digest to avoid retaining valid tokens in memory.
      const cacheKey = `${Buffer.from(parts.crypto.digest(token)).toString('base64')} ${wanted.join(' ')}`
      const known = cache.get(cacheKey) ?? (await callWebhook(parts, token, wanted))
      if (known === undefined) return undefined
      cache.set(cacheKey, known, parts.cacheTtlMs)
      return known === 'nobody' ? undefined : known
    },
  }
}

/** Returns undefined if the call fails. */
async function callWebhook(
  { webhook, log }: WebhookTokensParts,
  token: string,
  audiences: readonly string[],
): Promise<TokenResult | 'nobody' | undefined> {
  try {
    const apiVersion = `authentication.k8s.io/${webhook.version}`
    const status = await webhook.call({ apiVersion, kind: 'TokenReview', spec: { token, audiences } })
    return parseTokenReview(status, audiences) ?? 'nobody'
  } catch (error) {
    log.warn('failed calling token webhook', { error: messageOf(error) })
    return undefined
  }
}

/** Parses a TokenReview status. If it lists no audiences, all requested audiences are accepted. */
export function parseTokenReview(status: unknown, requested: readonly string[]): TokenResult | undefined {
  const user = fieldOf(status, 'user')
  const name = fieldOf(user, 'username')
  if (fieldOf(status, 'authenticated') !== true || typeof name !== 'string' || name === '') return undefined
  const returned = textsOf(fieldOf(status, 'audiences'))
  const audiences =
    returned.length === 0 ? requested : requested.filter((audience) => returned.includes(audience))
  if (audiences.length === 0) return undefined
  const extra = fieldOf(user, 'extra')
  return {
    audiences,
    user: {
      name,
      uid: String(fieldOf(user, 'uid') ?? ''),
      groups: textsOf(fieldOf(user, 'groups')),
      extra: Object.fromEntries(
        Object.entries(isObject(extra) ? extra : {}).map(([key, values]) => [key, textsOf(values)]),
      ),
    },
  }
}

function textsOf(value: unknown): readonly string[] {
  return isArray(value) ? value.map(String) : []
}
