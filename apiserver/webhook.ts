/**
 * The client and cache shared by the TokenReview and SubjectAccessReview webhooks. Positive and negative
 * responses have separate TTLs.
 * Source: k8s.io/apiserver pkg/util/webhook, plugin/pkg/{authenticator/token,authorizer}/webhook.
 */
import { fieldOf } from '../lib/api/meta/json.ts'
import { type Clock, sleep, withDeadline } from '../lib/platform/clock.ts'
import type { HttpClient, Network, TlsIdentity } from '../lib/platform/network.ts'
import { readBody } from './pipeline/read-body.ts'

const connectTimeoutMs = 5_000
const timeoutMsDefault = 30_000
const attemptsMax = 5
const retryMs = 500
const responseBytesMax = 1024 * 1024
const cacheSizeMax = 4_096

/** A webhook's address and client credentials, as read from a kubeconfig. */
export interface WebhookConfig {
  readonly url: string
  readonly tls: Partial<TlsIdentity>
  readonly bearerToken?: string | undefined
  readonly version: 'v1' | 'v1beta1'
  /** The timeout per attempt. */
  readonly timeoutMs?: number | undefined
}

export class Webhook {
  readonly version: string
  readonly #clock: Clock
  readonly #config: WebhookConfig
  readonly #http: HttpClient

  constructor(platform: { clock: Clock; network: Pick<Network, 'httpClient'> }, config: WebhookConfig) {
    this.version = config.version
    this.#clock = platform.clock
    this.#config = config
    this.#http = platform.network.httpClient({ tls: config.tls, connectTimeoutMs })
  }

  /**
   * Sends a review and returns its `status`. Retries transient failures.
   * @throws Error, NetworkError
   */
  async call(review: object): Promise<unknown> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return fieldOf(await this.#post(review), 'status')
      } catch (error) {
        if (attempt >= attemptsMax || error instanceof PermanentError) throw error
        await sleep(this.#clock, retryMs * 2 ** (attempt - 1))
      }
    }
  }

  async #post(review: object): Promise<unknown> {
    const { url, bearerToken, timeoutMs = timeoutMsDefault } = this.#config
    const headers: Record<string, string> = {
      'content-type': 'application/json',
      accept: 'application/json',
    }
    if (bearerToken !== undefined) headers['authorization'] = `Bearer ${bearerToken}`
    return await withDeadline({ clock: this.#clock, timeoutMs, attempted: `POST ${url}` }, async (signal) => {
      const response = await this.#http.request({
        method: 'POST',
        url,
        headers,
        body: JSON.stringify(review),
        signal,
      })
      const text = new TextDecoder().decode(await readBody(response.body, responseBytesMax))
      if (response.status === 429 || response.status >= 500)
        throw new Error(`${url} returned HTTP ${response.status}`)
      if (response.status !== 200 && response.status !== 201)
        throw new PermanentError(`${url} returned HTTP ${response.status}`)
      return JSON.parse(text)
    })
  }

  close(): void {
    this.#http.close()
  }
}

/** A failure that retrying cannot fix. */
class PermanentError extends Error {}

/** A bounded TTL cache that evicts the oldest entry first. */
export class TtlCache<Value> {
  readonly #clock: Clock
  readonly #entries = new Map<string, { readonly value: Value; readonly untilMs: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get(cacheKey: string): Value | undefined {
    const known = this.#entries.get(cacheKey)
    return known && this.#clock.monotonicMs() < known.untilMs ? known.value : undefined
  }

  set(cacheKey: string, value: Value, ttlMs: number): void {
    this.#entries.delete(cacheKey)
    if (ttlMs <= 0) return
    this.#entries.set(cacheKey, { value, untilMs: this.#clock.monotonicMs() + ttlMs })
    for (const oldest of this.#entries.keys()) {
      if (this.#entries.size <= cacheSizeMax) return
      this.#entries.delete(oldest)
    }
  }
}
