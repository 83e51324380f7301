/**
 * Authenticates OpenID Connect ID tokens. Issuers are configured with the `--oidc-…` flags or an
 * AuthenticationConfiguration.
 * Source: k8s.io/apiserver plugin/pkg/authenticator/token/oidc.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { type Crypto, type SignMethod, signMethods } from '../../lib/platform/crypto.ts'
import { type JwtClaims, type Jwt, parseJwt } from '../../lib/platform/cryptography/jwt.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { Network } from '../../lib/platform/network.ts'
import { type ClaimConfig, compileClaims, type ReadUser } from './claims.ts'
import { IssuerKeys } from './issuer-keys.ts'
import type { User } from './user.ts'

const connectTimeoutMs = 5_000
/** How far an issuer's clock may be ahead of ours. */
const notBeforeLeewaySeconds = 300

/** Field names follow AuthenticationConfiguration. */
export interface IssuerConfig extends ClaimConfig {
  readonly issuer: {
    readonly url: string
    readonly discoveryURL?: string | undefined
    /** PEM. Defaults to the system trust store. */
    readonly certificateAuthority?: string | undefined
    /** The token must have at least one of these audiences. */
    readonly audiences: readonly string[]
  }
  /** Defaults to all asymmetric algorithms. */
  readonly signingAlgorithms?: readonly SignMethod[] | undefined
}

export interface OidcParts {
  readonly clock: Clock
  readonly crypto: Crypto
  readonly network: Pick<Network, 'httpClient'>
  readonly log: Log
}

export interface OidcTokens {
  userOf(token: string): Promise<User | undefined>
  close(): void
}

/** @throws CompileError if an expression is invalid */
export function oidcTokens(parts: OidcParts, configs: readonly IssuerConfig[]): OidcTokens {
  const issuers = configs.map((config) => new Issuer(parts, config))
  return {
    async userOf(token) {
      const jwt = parseJwt(token)
      const issuer = jwt && issuers.find(({ url }) => url === jwt.claims['iss'])
      return issuer && (await issuer.userOf(jwt))
    },
    close: () => {
      for (const issuer of issuers) issuer.close()
    },
  }
}

class Issuer {
  readonly url: string
  readonly #parts: OidcParts
  readonly #config: IssuerConfig
  readonly #keys: IssuerKeys
  readonly #read: ReadUser
  readonly #http

  constructor(parts: OidcParts, config: IssuerConfig) {
    const { url, discoveryURL, certificateAuthority } = config.issuer
    this.url = url
    this.#parts = parts
    this.#config = config
    this.#read = compileClaims(config)
    const tls = certificateAuthority ? { tls: { certificateAuthority } } : {}
    this.#http = parts.network.httpClient({ ...tls, connectTimeoutMs })
    this.#keys = new IssuerKeys({ ...parts, http: this.#http }, { url, discoveryUrl: discoveryURL })
  }

  /** Logs the reason and returns undefined if the token is invalid. */
  async userOf(jwt: Jwt): Promise<User | undefined> {
    try {
      const problem = claimsProblem(jwt.claims, this.#config, this.#parts.clock.wallMs())
      if (problem !== undefined) throw new Error(problem)
      const allowed = this.#config.signingAlgorithms ?? signMethods
      if (!allowed.includes(jwt.method)) throw new Error(`signing algorithm ${jwt.method} is not allowed`)
      if (!(await this.#keys.hasSigned(jwt))) throw new Error('signature verification failed')
      return this.#read(jwt.claims)
    } catch (error) {
      this.#parts.log.info('rejected OIDC token', { issuer: this.url, reason: messageOf(error) })
      return undefined
    }
  }

  close(): void {
    this.#http.close()
  }
}

/**
 * Checks the audience and validity period, but not the signature. Returns the reason for rejection, if any.
 */
export function claimsProblem(
  claims: JwtClaims,
  { issuer }: Pick<IssuerConfig, 'issuer'>,
  nowMs: number,
): string | undefined {
  const { aud, exp, nbf } = claims
  const audiences: readonly unknown[] = Array.isArray(aud) ? aud : [aud]
  if (!issuer.audiences.some((audience) => audiences.includes(audience)))
    return `expected audience ${issuer.audiences.join(' or ')}, got ${JSON.stringify(aud)}`
  if (typeof exp !== 'number' || nowMs >= exp * 1000) return 'token has expired'
  if (typeof nbf === 'number' && nowMs < (nbf - notBeforeLeewaySeconds) * 1000)
    return 'token is not valid yet'
  return undefined
}
