/**
 * Clients that act as ServiceAccounts, so that each part of a process has the rights of that part alone. A
 * token is asked for when its client is first used, again when four fifths of its life are over, and when a
 * server refuses it (its account was deleted and made anew). All clients share one pool of connections, which
 * presents no certificate: a certificate would count before the token.
 *
 * Source: client-go's SAControllerClientBuilder; Kubernetes API, TokenRequest.
 */
import { serviceAccounts } from '../api/core/service-account.ts'
import { fieldOf } from '../api/meta/json.ts'
import { internalError, isAlreadyExists, isNotFound } from '../api/meta/status.ts'
import type { Clock } from '../platform/clock.ts'
import type { ApiClient, ClientPlatform } from './api-client.ts'
import { createApiClient } from './create-client.ts'

const tokenSeconds = 3_600
const renewAfterShare = 0.8
const inFlightMax = 32
const connectTimeoutMs = 3_000

export interface AccountClients {
  /** The client of an account, which is made when it is missing. One per name. */
  for(account: string): ApiClient
  /** Aborts what is under way. Idempotent. */
  close(): void
}

export interface AccountClientsOptions {
  /** Who may create ServiceAccounts and their tokens. */
  readonly root: ApiClient
  readonly namespace: string
  readonly servers: readonly string[]
  /** PEM of who issues the servers' certificates; undefined for plain HTTP. */
  readonly certificateAuthority: string | undefined
  readonly userAgent: string
}

export function createAccountClients(
  platform: ClientPlatform,
  options: AccountClientsOptions,
): AccountClients {
  const { root, namespace, servers, certificateAuthority, userAgent } = options
  const http = platform.network.httpClient({
    tls: certificateAuthority === undefined ? undefined : { certificateAuthority },
    connectTimeoutMs,
    prefersHttp2: true,
  })
  const clients = new Map<string, ApiClient>()
  return {
    for: (account) => {
      const known = clients.get(account)
      if (known) return known
      const token = new AccountToken(platform.clock, root, { namespace, name: account })
      const client = createApiClient(platform, {
        servers,
        http,
        inFlightMax,
        userAgent: `${userAgent}/${account}`,
        bearerToken: () => token.get(),
        onUnauthorized: () => token.forget(),
      })
      clients.set(account, client)
      return client
    },
    close: () => {
      for (const client of clients.values()) client.close()
      http.close()
    },
  }
}

class AccountToken {
  readonly #clock: Clock
  readonly #root: ApiClient
  readonly #account: { readonly namespace: string; readonly name: string }
  #known: { readonly text: string; readonly renewAtMs: number } | undefined
  #pending: Promise<string> | undefined

  constructor(clock: Clock, root: ApiClient, account: { namespace: string; name: string }) {
    this.#clock = clock
    this.#root = root
    this.#account = account
  }

  /** @throws ApiError, NetworkError */
  get(): string | Promise<string> {
    if (this.#known && this.#clock.monotonicMs() < this.#known.renewAtMs) return this.#known.text
    this.#pending ??= this.#fetch().finally(() => {
      this.#pending = undefined
    })
    return this.#pending
  }

  forget(): void {
    this.#known = undefined
  }

  async #fetch(): Promise<string> {
    const askedMs = this.#clock.monotonicMs()
    const text = await this.#request()
    this.#known = { text, renewAtMs: askedMs + tokenSeconds * 1000 * renewAfterShare }
    return text
  }

  async #request(): Promise<string> {
    const { namespace, name } = this.#account
    const accounts = this.#root.resource(serviceAccounts, namespace)
    const body = {
      apiVersion: 'authentication.k8s.io/v1',
      kind: 'TokenRequest',
      spec: { audiences: [], expirationSeconds: tokenSeconds },
    }
    try {
      return tokenOf(await accounts.createSubresource(name, 'token', body))
    } catch (error) {
      if (!isNotFound(error)) throw error
    }
    try {
      await accounts.create({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name, namespace } })
    } catch (error) {
      if (!isAlreadyExists(error)) throw error
    }
    return tokenOf(await accounts.createSubresource(name, 'token', body))
  }
}

function tokenOf(answer: unknown): string {
  const token = fieldOf(fieldOf(answer, 'status'), 'token')
  if (typeof token === 'string' && token !== '') return token
  throw internalError('the API server answered a token request without a token')
}
