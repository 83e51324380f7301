/**
 * Asks programs for the credentials of an image (KEP-2133), and caches their responses.
 * Source: k8s.io/kubelet pkg/apis/credentialprovider/v1/types.go.
 */
import { serviceAccounts } from '../../lib/api/core/service-account.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { parseDuration } from '../../lib/platform/encoding/duration.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { requestPodToken } from '../volumes/pod-token.ts'
import type { CredentialProvider } from './credential-provider-config.ts'
import { credentialsInAuths, isInCredentialScope, type PullLogin } from './credentials.ts'
import { parseReference } from './reference.ts'

const timeoutMs = 60_000
const cachedMax = 1_000

export interface CredentialRequest {
  readonly client: ComponentClient
  readonly pod: KubeletPod
  readonly image: string
  readonly signal: AbortSignal
}

interface Account {
  readonly uid: string
  readonly annotations: Readonly<Record<string, string>>
}

type ProviderPlatform = Pick<Platform, 'clock' | 'log' | 'processes'>

export class CredentialProviders {
  readonly #platform: ProviderPlatform
  readonly #providers: readonly CredentialProvider[]
  readonly #directory: string
  readonly #cache = new Map<string, { readonly auths: unknown; readonly untilMs: number }>()

  /** `directory` holds the programs. */
  constructor(platform: ProviderPlatform, providers: readonly CredentialProvider[], directory: string) {
    this.#platform = platform
    this.#providers = providers
    this.#directory = directory
  }

  /** A provider that fails is logged and left out, because the image may be public. */
  async loginsFor(request: CredentialRequest): Promise<readonly PullLogin[]> {
    const { image } = request
    const reference = parseReference(image)
    const logins: PullLogin[] = []
    for (const provider of this.#providers) {
      if (!provider.matchImages.some((scope) => isInCredentialScope(scope, reference))) continue
      try {
        const account = await accountFor(provider, request)
        if (account === 'unfit') continue
        const found = credentialsInAuths(reference, await this.#authsOf(provider, request, account))
        logins.push(
          ...found.map((credentials) => ({ credentials, owner: account && ['account', account.uid] })),
        )
      } catch (error) {
        request.signal.throwIfAborted()
        this.#platform.log.warn('a credential provider failed', {
          name: provider.name,
          image,
          error: messageOf(error),
        })
      }
    }
    return logins
  }

  async #authsOf(
    provider: CredentialProvider,
    request: CredentialRequest,
    account: Account | undefined,
  ): Promise<unknown> {
    const { clock } = this.#platform
    const { registry, repository } = parseReference(request.image)
    const asker = [provider.name, account, provider.token?.isPerPod && request.pod.metadata.uid]
    const scopes = { Image: `${registry}/${repository}`, Registry: registry, Global: '' }
    const keys = new Map(
      Object.entries(scopes).map(([type, scope]) => [type, JSON.stringify([asker, scope])]),
    )
    for (const key of keys.values()) {
      const known = this.#cache.get(key)
      if (known && clock.monotonicMs() < known.untilMs) return known.auths
    }
    const response = await this.#run(provider, request, account)
    const key = keys.get(String(fieldOf(response, 'cacheKeyType')))
    if (key === undefined) throw new Error('its cacheKeyType must be Image, Registry or Global')
    const cacheMs = parseDuration(String(fieldOf(response, 'cacheDuration'))) ?? provider.cacheMs
    const auths = fieldOf(response, 'auth')
    if (this.#cache.size >= cachedMax) this.#cache.clear()
    this.#cache.set(key, { auths, untilMs: clock.monotonicMs() + cacheMs })
    return auths
  }

  async #run(
    provider: CredentialProvider,
    request: CredentialRequest,
    account: Account | undefined,
  ): Promise<unknown> {
    const { name, apiVersion, args, env, token: attributes } = provider
    const { client, pod, image, signal } = request
    const { registry, repository } = parseReference(image)
    const token = account && attributes && (await requestPodToken(client, pod, attributes, signal)).token
    const input = JSON.stringify({
      apiVersion,
      kind: 'CredentialProviderRequest',
      image: `${registry}/${repository}`,
      serviceAccountToken: token,
      serviceAccountAnnotations: account?.annotations,
    })
    const command = `${this.#directory}/${name}`
    const { stdout } = await this.#platform.processes.run({
      command,
      args,
      env,
      inheritsEnv: true,
      input,
      timeoutMs,
      signal,
    })
    const response = parseSilently(stdout)
    if (
      fieldOf(response, 'apiVersion') !== apiVersion ||
      fieldOf(response, 'kind') !== 'CredentialProviderResponse'
    )
      throw new Error(`it did not print a CredentialProviderResponse of ${apiVersion}`)
    // The provider must not return the pod's token as a credential that is cached for all pods, because other
    // pods would then receive that token.
    if (token && !attributes.isPerPod && stdout.includes(token))
      throw new Error('it returned the token itself, which needs the cacheType Token')
    return response
  }
}

/**
 * Returns the pod's ServiceAccount for the provider's token. Returns undefined if the provider is called
 * without a token, and `unfit` if the pod lacks an account or annotation that the provider requires.
 */
async function accountFor(
  { token }: CredentialProvider,
  { client, pod, signal }: CredentialRequest,
): Promise<Account | 'unfit' | undefined> {
  const name = pod.spec.serviceAccountName
  if (token === undefined || !name) return token?.requiresAccount ? 'unfit' : undefined
  const { metadata } = await client.resource(serviceAccounts, pod.metadata.namespace).get(name, { signal })
  const { uid, annotations = {} } = metadata
  if (token.requiredAnnotations.some((key) => annotations[key] === undefined)) return 'unfit'
  const wanted = [...token.requiredAnnotations, ...token.optionalAnnotations]
  return {
    uid,
    annotations: Object.fromEntries(Object.entries(annotations).filter(([key]) => wanted.includes(key))),
  }
}

/** Hides the parser's error, which would quote the text. The text may hold a password. */
function parseSilently(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
