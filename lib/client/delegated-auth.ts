/**
 * Delegated authentication and authorization for a component's own HTTPS server. Client certificates are
 * verified by the listener, bearer tokens by TokenReview, and access by SubjectAccessReview. Results are
 * cached for as long as upstream's kubelet caches them. Anonymous requests are rejected.
 */
import { tokenReviews } from '../api/authentication/token-review.ts'
import { subjectAccessReviews } from '../api/authorization/subject-access-review.ts'
import type { SubjectAccessReviewSpec, UserInfo } from '../api/types.ts'
import { messageOf } from '../platform/assert.ts'
import { type Clock, withDeadline } from '../platform/clock.ts'
import { toHex } from '../platform/encoding/hex.ts'
import type { HttpRequest, HttpResponse } from '../platform/network.ts'
import type { Platform } from '../platform/platform.ts'
import { stretched } from '../platform/timeouts/slowdown.ts'
import type { ComponentClient } from './api-client.ts'

export type ReviewAttributes = Pick<SubjectAccessReviewSpec, 'resourceAttributes' | 'nonResourceAttributes'>

type AuthPlatform = Pick<Platform, 'clock' | 'crypto' | 'log'>
type AuthRequest = Pick<HttpRequest, 'headers' | 'peer' | 'signal'>

const authenticatedTtlMs = 120_000
const authorizedTtlMs = 300_000
const deniedTtlMs = 30_000
const reviewTimeoutMs = 10_000
const cacheEntriesMax = 1024

export class DelegatedAuth {
  readonly #platform: AuthPlatform
  readonly #client: ComponentClient
  readonly #users: ReviewCache<UserInfo | undefined>
  readonly #decisions: ReviewCache<boolean>

  constructor(platform: AuthPlatform, client: ComponentClient) {
    this.#platform = platform
    this.#client = client
    this.#users = new ReviewCache(platform.clock, authenticatedTtlMs)
    this.#decisions = new ReviewCache(platform.clock, authorizedTtlMs)
  }

  /**
   * Returns undefined if the caller has any one of the permissions, and otherwise the response to send: 401,
   * 403, or 500 if a review failed. `system:masters` needs no review, so it works without an apiserver.
   */
  async check(
    request: AuthRequest,
    permissions: readonly ReviewAttributes[],
  ): Promise<HttpResponse | undefined> {
    try {
      const user = await this.#authenticate(request)
      if (user === undefined) return textResponse(401, 'Unauthorized')
      if (user.groups?.includes('system:masters')) return undefined
      for (const attributes of permissions)
        if (await this.#authorize(user, attributes, request.signal)) return undefined
      return textResponse(403, `Forbidden (user=${user.username}, ${permissions.map(describe).join(' or ')})`)
    } catch (error) {
      if (!request.signal.aborted)
        this.#platform.log.warn('delegated authentication or authorization failed', {
          error: messageOf(error),
        })
      return textResponse(500, 'Authorization error: the apiserver could not review this request')
    }
  }

  async #authenticate({ peer, headers, signal: parent }: AuthRequest): Promise<UserInfo | undefined> {
    if (peer?.commonName)
      return { username: peer.commonName, groups: [...peer.organizations, 'system:authenticated'] }
    const [, token] = /^bearer +(\S+)$/i.exec(headers['authorization'] ?? '') ?? []
    if (token === undefined) return undefined
    return await this.#users.get(toHex(this.#platform.crypto.digest(token)), parent, async (signal) => {
      const { status } = await this.#client
        .resource(tokenReviews)
        .create(
          { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenReview', metadata: {}, spec: { token } },
          { signal },
        )
      return status?.authenticated ? status.user : undefined
    })
  }

  #authorize(
    { username, ...identity }: UserInfo,
    attributes: ReviewAttributes,
    parent: AbortSignal,
  ): Promise<boolean> {
    const spec = { user: username, ...identity, ...attributes }
    return this.#decisions.get(JSON.stringify(spec), parent, async (signal) => {
      const { status } = await this.#client
        .resource(subjectAccessReviews)
        .create(
          { apiVersion: 'authorization.k8s.io/v1', kind: 'SubjectAccessReview', metadata: {}, spec },
          { signal },
        )
      return status?.allowed === true
    })
  }
}

/** Keeps truthy results for `ttlMs` and falsy ones for `deniedTtlMs`. Errors are not cached. */
class ReviewCache<T> {
  readonly #clock: Clock
  readonly #ttlMs: number
  readonly #entries = new Map<string, { readonly value: T; readonly expiresAtMs: number }>()

  constructor(clock: Clock, ttlMs: number) {
    this.#clock = clock
    this.#ttlMs = ttlMs
  }

  async get(key: string, parent: AbortSignal, review: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const clock = this.#clock
    const cached = this.#entries.get(key)
    if (cached !== undefined && clock.monotonicMs() < cached.expiresAtMs) return cached.value
    const value = await withDeadline(
      { clock: stretched(clock), timeoutMs: reviewTimeoutMs, attempted: 'access review', parent },
      review,
    )
    this.#entries.delete(key)
    this.#entries.set(key, { value, expiresAtMs: clock.monotonicMs() + (value ? this.#ttlMs : deniedTtlMs) })
    const [oldest = key] = this.#entries.keys()
    if (this.#entries.size > cacheEntriesMax) this.#entries.delete(oldest)
    return value
  }
}

function describe({ resourceAttributes: resource, nonResourceAttributes: url }: ReviewAttributes): string {
  if (resource === undefined) return `verb=${url?.verb}, path=${url?.path}`
  return `verb=${resource.verb}, resource=${resource.resource}, subresource=${resource.subresource}`
}

function textResponse(status: number, body: string): HttpResponse {
  return { status, headers: { 'content-type': 'text/plain; charset=utf-8' }, body: `${body}\n` }
}
