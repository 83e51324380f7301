/**
 * Clients that authenticate as ServiceAccounts, so that each controller has only its own permissions. A token
 * is requested on first use, after 80 % of its lifetime, and after a 401 (the account may have been
 * recreated). All clients share one connection pool without a client certificate, which would take precedence
 * over the token.
 *
 * Source: client-go's SAControllerClientBuilder; Kubernetes API, TokenRequest.
 */
import { serviceAccounts } from '../api/core/service-account.ts'
import { fieldOf } from '../api/meta/json.ts'
import { ApiError, internalError, isAlreadyExists, isNotFound } from '../api/meta/status.ts'
import type { Clock } from '../platform/clock.ts'
import { NetworkError } from '../platform/network.ts'
import { deadlinesMs } from '../platform/timeouts/liveness.ts'
import { untilAborted } from '../platform/async/signals.ts'
import type { ComponentClient, CallOptions, ClientPlatform, Fence } from './api-client.ts'
import { createApiClient } from './create-client.ts'
import type { ServerPool } from './server-pool.ts'

const tokenSeconds = 3_600
const renewAfterShare = 0.8
const inFlightMax = 32

export interface AccountClients {
  /** The client for a ServiceAccount, which is created if it does not exist. */
  for(account: string): ComponentClient
  /** Aborts requests in flight. Idempotent. */
  close(): void
}

export interface AccountClientsOptions {
  /** A client that may create ServiceAccounts and tokens. */
  readonly root: ComponentClient
  /** The pool of `root`, so that the failure of an apiserver is detected once for all accounts. */
  readonly pool?: ServerPool
  readonly namespace: string
  readonly servers: readonly string[]
  /** The servers' CA certificate in PEM. Undefined for plain HTTP. */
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
    connectTimeoutMs: deadlinesMs.handshake,
    prefersHttp2: true,
  })
  const clients = new Map<string, ComponentClient>()
  return {
    for: (account) => {
      const known = clients.get(account)
      if (known) return known
      const token = new AccountToken(platform.clock, root, { namespace, name: account })
      const client = createApiClient(
        platform,
        {
          servers,
          http,
          inFlightMax,
          userAgent: `${userAgent}/${account}`,
          bearerToken: (signal, fence) => token.get(signal, fence),
          onUnauthorized: () => token.forget(),
        },
        options.pool,
      )
      clients.set(account, client)
      return client
    },
    close: () => {
      for (const client of clients.values()) client.close()
      http.close()
    },
  }
}

interface PendingToken {
  readonly text: Promise<string>
  readonly abort: AbortController
  waiterCount: number
}

class AccountToken {
  readonly #clock: Clock
  readonly #root: ComponentClient
  readonly #account: { readonly namespace: string; readonly name: string }
  #known: { readonly text: string; readonly renewAtMs: number } | undefined
  #pending: PendingToken | undefined

  constructor(clock: Clock, root: ComponentClient, account: { namespace: string; name: string }) {
    this.#clock = clock
    this.#root = root
    this.#account = account
  }

  /** @throws NetworkError */
  get(signal: AbortSignal | undefined, fence: Fence | undefined): string | Promise<string> {
    if (this.#known && this.#clock.monotonicMs() < this.#known.renewAtMs) return this.#known.text
    return this.#wait(signal, fence)
  }

  forget(): void {
    this.#known = undefined
  }

  /**
   * Concurrent callers share one token request. The request is aborted when the last caller stops waiting, so
   * that a former leader makes no further write.
   */
  async #wait(signal: AbortSignal | undefined, fence: Fence | undefined): Promise<string> {
    signal?.throwIfAborted()
    const abort = new AbortController()
    const pending = (this.#pending ??= {
      text: this.#fetch({ signal: abort.signal, fence }),
      abort,
      waiterCount: 0,
    })
    pending.waiterCount += 1
    try {
      return await untilAborted(pending.text, signal)
    } finally {
      pending.waiterCount -= 1
      if (pending.waiterCount === 0) {
        this.#pending = undefined
        pending.abort.abort()
      }
    }
  }

  async #fetch(options: CallOptions): Promise<string> {
    const requestedMs = this.#clock.monotonicMs()
    const text = await this.#request(options).catch((error: unknown) => {
      throw error instanceof ApiError ? this.#unsent(error) : error
    })
    this.#known = { text, renewAtMs: requestedMs + tokenSeconds * 1000 * renewAfterShare }
    return text
  }

  /**
   * The error for a request that got no token. The caller would take the refusal itself for the response to
   * its own request, and a 404 would then mean that its object is gone.
   */
  #unsent(cause: ApiError): NetworkError {
    const { namespace, name } = this.#account
    const message = `cannot get a token for the ServiceAccount ${namespace}/${name}: ${cause.message}`
    return new NetworkError({ code: 'ENOTOKEN', message, maybeDelivered: false, cause })
  }

  async #request(options: CallOptions): Promise<string> {
    const { namespace, name } = this.#account
    const accounts = this.#root.resource(serviceAccounts, namespace)
    const body = {
      apiVersion: 'authentication.k8s.io/v1',
      kind: 'TokenRequest',
      spec: { audiences: [], expirationSeconds: tokenSeconds },
    }
    try {
      return tokenOf(await accounts.createSubresource(name, 'token', body, options))
    } catch (error) {
      if (!isNotFound(error)) throw error
    }
    try {
      await accounts.create(
        { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name, namespace } },
        options,
      )
    } catch (error) {
      if (!isAlreadyExists(error)) throw error
    }
    return tokenOf(await accounts.createSubresource(name, 'token', body, options))
  }
}

function tokenOf(response: unknown): string {
  const token = fieldOf(fieldOf(response, 'status'), 'token')
  if (typeof token === 'string' && token !== '') return token
  throw internalError('the TokenRequest response contains no token')
}
