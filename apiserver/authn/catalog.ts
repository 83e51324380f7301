/** Builds the authenticators from the configuration. */
import type { Clock } from '../../lib/platform/clock.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { Network, TlsIdentity } from '../../lib/platform/network.ts'
import type { ObjectStorage } from '../storage/object-storage.ts'
import { Webhook, type WebhookConfig } from '../webhook.ts'
import type { AuthenticatorParts, TokenAuthenticator } from './authenticator.ts'
import { type OidcTokens, oidcTokens, type IssuerConfig } from './oidc-tokens.ts'
import { FrontProxy, type FrontProxyConfig } from './front-proxy.ts'
import {
  bootstrapTokens,
  fileTokens,
  forApiServer,
  parseTokenFile,
  unionAuthenticator,
} from './opaque-tokens.ts'
import { webhookTokens } from './webhook-tokens.ts'

/** Client certificates and ServiceAccount tokens are always enabled. Must be serializable. */
export interface AuthenticationOptions {
  /** The contents of `--token-auth-file`. */
  readonly tokenFile?: string | undefined
  /** Enables tokens stored in Secrets of type bootstrap.kubernetes.io/token. */
  readonly hasBootstrapTokens?: boolean | undefined
  readonly frontProxy?: FrontProxyConfig | undefined
  readonly issuers?: readonly IssuerConfig[] | undefined
  readonly webhook?: (WebhookConfig & { readonly cacheTtlMs: number }) | undefined
  /** The paths that allow anonymous requests. Default: all. */
  readonly anonymousPaths?: 'all' | readonly string[] | undefined
  /** A client certificate is refused if this returns true for one of its groups. */
  readonly isRevokedGroup?: ((group: string) => boolean) | undefined
}

export interface AuthenticationParts {
  readonly clock: Clock
  readonly crypto: Crypto
  readonly log: Log
  readonly network: Pick<Network, 'httpClient'>
  readonly storage: ObjectStorage
  readonly serviceAccounts: TokenAuthenticator
  readonly apiAudiences: readonly string[]
  /** Closes connections to issuers and webhooks. */
  readonly signal: AbortSignal
}

/** @throws Error if the token file or an expression is invalid */
export function createAuthentication(
  parts: AuthenticationParts,
  options: AuthenticationOptions,
): AuthenticatorParts {
  const { tokenFile, hasBootstrapTokens, issuers = [], anonymousPaths = 'all' } = options
  const own = (userOf: OidcTokens['userOf']) => forApiServer(parts.apiAudiences, userOf)
  const foreign = issuers.length === 0 ? undefined : oidcTokens(parts, issuers)
  const webhook = options.webhook && new Webhook(parts, options.webhook)
  const cacheTtlMs = options.webhook?.cacheTtlMs ?? 0
  parts.signal.addEventListener('abort', () => {
    foreign?.close()
    webhook?.close()
  })
  return {
    tokens: unionAuthenticator([
      ...(tokenFile === undefined ? [] : [own(fileTokens(parts.crypto, parseTokenFile(tokenFile)))]),
      parts.serviceAccounts,
      ...(hasBootstrapTokens === true ? [own(bootstrapTokens(parts))] : []),
      ...(foreign ? [own((token) => foreign.userOf(token))] : []),
      ...(webhook ? [webhookTokens({ ...parts, webhook, cacheTtlMs })] : []),
    ]),
    frontProxy: options.frontProxy && new FrontProxy(options.frontProxy),
    isAnonymousAllowed: (path) => anonymousPaths === 'all' || anonymousPaths.includes(path),
    isRevokedGroup: options.isRevokedGroup,
  }
}

/** Adds the front proxy CA to the client CAs that the listener trusts. */
export function listenerTls(tls: TlsIdentity, { frontProxy }: AuthenticationOptions): TlsIdentity {
  if (!frontProxy) return tls
  return {
    get certificateAuthority() {
      return `${tls.certificateAuthority}\n${frontProxy.authorities}`
    },
    get certificate() {
      return tls.certificate
    },
    get privateKey() {
      return tls.privateKey
    },
    ...(tls.rules === undefined ? {} : { rules: tls.rules }),
  }
}
