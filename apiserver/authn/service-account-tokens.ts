/**
 * Issues and verifies ServiceAccount tokens.
 *
 * Verification checks the signature, issuer, audience and validity period. The ServiceAccount and any bound
 * Pod, Secret or Node must still exist with the same UID, and be at most one minute past their
 * `deletionTimestamp`. Results are cached for ten seconds.
 * Source: k8s.io/kubernetes pkg/serviceaccount/{claims,legacy,jwt}.go.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import { isObject } from '../../lib/api/meta/json.ts'
import { type Clock, parseTime } from '../../lib/platform/clock.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import { accountTokenMethods, type JwtClaims, parseJwt } from '../../lib/platform/cryptography/jwt.ts'
import { type Random, uuid } from '../../lib/platform/random.ts'
import type { TokenAuthenticator, TokenResult } from './authenticator.ts'
import type { TokenSigner } from './token-signer.ts'
import { serviceAccountUserName, type User } from './user.ts'

/**
 * The lifetime that ServiceAccount admission requests. Such a token is rotated on that schedule but stays
 * valid for `extendedSeconds`, because many programs read their token only once (KEP-1205).
 */
const injectedSeconds = 3_607
const extendedSeconds = 365 * 24 * 3_600
const cacheTtlMs = 10_000
const cacheSizeMax = 1_000
/** The tolerated clock skew. */
const leewaySeconds = 10
/** How long tokens stay valid after the bound object's `deletionTimestamp`. */
const deletionGraceMs = 60_000

/** The issuer and claim names of legacy Secret-based tokens. */
const legacyIssuer = 'kubernetes/serviceaccount'
const legacyPrefix = 'kubernetes.io/serviceaccount/'
/** Marks a legacy token that was invalidated for being unused. Its Secret is deleted later. */
const invalidSinceLabel = 'kubernetes.io/legacy-token-invalid-since'

export interface TokenKeys {
  readonly signer: TokenSigner
  readonly issuer: string
  /** The API server's audiences, used when a request specifies none. */
  readonly audiences: readonly string[]
  /** Whether the tokens that pods get by default stay valid for a year. Default: true. */
  readonly extendsExpiration?: boolean | undefined
}

export interface BoundObject {
  readonly kind: 'Pod' | 'Secret' | 'Node'
  readonly name: string
  readonly uid: string
}

export interface TokenSpec {
  readonly namespace: string
  readonly name: string
  readonly uid: string
  readonly audiences: readonly string[]
  readonly expirationSeconds: number
  readonly bound: BoundObject | undefined
  /** The node of a bound pod. */
  readonly node: { readonly name: string; readonly uid: string } | undefined
}

/** Looks up the objects that tokens are bound to. */
export interface BoundObjects {
  get(
    kind: 'ServiceAccount' | BoundObject['kind'],
    namespace: string,
    name: string,
  ): Promise<KubeObject | undefined>
}

export class ServiceAccountTokens implements TokenAuthenticator {
  readonly #platform: { readonly clock: Clock; readonly crypto: Crypto; readonly random: Random }
  readonly #keys: TokenKeys
  readonly #objects: BoundObjects
  readonly #cache = new Map<string, { readonly verdict: TokenResult | undefined; readonly untilMs: number }>()

  constructor(
    platform: { clock: Clock; crypto: Crypto; random: Random },
    keys: TokenKeys,
    objects: BoundObjects,
  ) {
    this.#platform = platform
    this.#keys = keys
    this.#objects = objects
  }

  /** Returns a signed token and its expiry in Unix milliseconds. @throws ApiError 500 */
  async issue(spec: TokenSpec): Promise<{ readonly token: string; readonly expiresMs: number }> {
    const secondsMax = await this.signer.lifetimeSecondsMax()
    const now = Math.floor(this.#platform.clock.wallMs() / 1000)
    const expires = now + spec.expirationSeconds
    const isExtended =
      this.#keys.extendsExpiration !== false &&
      spec.bound?.kind === 'Pod' &&
      spec.expirationSeconds === injectedSeconds &&
      spec.audiences.every((audience) => this.#keys.audiences.includes(audience))
    const bound = spec.bound && {
      [spec.bound.kind.toLowerCase()]: { name: spec.bound.name, uid: spec.bound.uid },
    }
    const claims: JwtClaims = {
      aud: spec.audiences.length === 0 ? this.#keys.audiences : spec.audiences,
      exp: isExtended ? now + Math.min(extendedSeconds, secondsMax) : expires,
      iat: now,
      iss: this.#keys.issuer,
      jti: uuid(this.#platform.random),
      'kubernetes.io': {
        namespace: spec.namespace,
        ...(spec.node && spec.bound?.kind === 'Pod' ? { node: spec.node } : {}),
        ...bound,
        serviceaccount: { name: spec.name, uid: spec.uid },
        ...(isExtended ? { warnafter: expires } : {}),
      },
      nbf: now,
      sub: serviceAccountUserName(spec.namespace, spec.name),
    }
    return { token: await this.signer.sign(claims), expiresMs: expires * 1000 }
  }

  get signer(): TokenSigner {
    return this.#keys.signer
  }

  /** The API server's audiences. */
  get audiences(): readonly string[] {
    return this.#keys.audiences
  }

  /** Whether tokens bound to this object are still valid. */
  isValidBinding(object: KubeObject): boolean {
    const deletion = object.metadata.deletionTimestamp
    return (
      deletion === undefined || this.#platform.clock.wallMs() < (parseTime(deletion) ?? 0) + deletionGraceMs
    )
  }

  async authenticate(token: string, audiences: readonly string[]): Promise<TokenResult | undefined> {
    const nowMs = this.#platform.clock.monotonicMs()
    const key = `${audiences.join(' ')} ${token}`
    const known = this.#cache.get(key)
    if (known && nowMs < known.untilMs) return known.verdict
    const verdict = await this.#verify(token, audiences)
    this.#remember(key, verdict, nowMs)
    return verdict
  }

  #remember(key: string, verdict: TokenResult | undefined, nowMs: number): void {
    this.#cache.delete(key)
    this.#cache.set(key, { verdict, untilMs: nowMs + cacheTtlMs })
    for (const oldest of this.#cache.keys()) {
      if (this.#cache.size <= cacheSizeMax) break
      this.#cache.delete(oldest)
    }
  }

  async #verify(token: string, audiences: readonly string[]): Promise<TokenResult | undefined> {
    const jwt = parseJwt(token)
    if (!jwt || !accountTokenMethods.includes(jwt.method)) return undefined
    const { method, claims } = jwt
    if (claims['iss'] !== legacyIssuer && claims['iss'] !== this.#keys.issuer) return undefined
    const keys = await this.signer.keys(jwt.keyId)
    if (!keys.some(({ publicKey }) => this.#platform.crypto.verify({ method, publicKey }, jwt.signed)))
      return undefined
    if (claims['iss'] === legacyIssuer) return await this.#verifyLegacy(claims, token, audiences)
    if (!this.#isTimely(claims)) return undefined
    const tokenAudiences = textsOf(claims['aud'])
    const wanted = audiences.length === 0 ? this.#keys.audiences : audiences
    const shared = wanted.filter((audience) => tokenAudiences.includes(audience))
    if (shared.length === 0) return undefined
    const own = recordOf(claims['kubernetes.io'])
    const namespace = textOf(own['namespace'])
    const account = recordOf(own['serviceaccount'])
    const name = textOf(account['name'])
    if (namespace === '' || name === '' || claims['sub'] !== serviceAccountUserName(namespace, name))
      return undefined
    if (!(await this.#isAlive('ServiceAccount', namespace, account))) return undefined
    const bound = boundTo(own)
    if (bound && !(await this.#isAlive(bound.kind, namespace, bound.reference))) return undefined
    return { user: userOf(namespace, name, claims), audiences: shared }
  }

  /** A legacy token never expires, but is valid only while its Secret contains it. */
  async #verifyLegacy(
    claims: JwtClaims,
    token: string,
    audiences: readonly string[],
  ): Promise<TokenResult | undefined> {
    const shared = this.#keys.audiences.filter(
      (audience) => audiences.length === 0 || audiences.includes(audience),
    )
    if (shared.length === 0) return undefined
    const namespace = textOf(claims[`${legacyPrefix}namespace`])
    const name = textOf(claims[`${legacyPrefix}service-account.name`])
    const uid = textOf(claims[`${legacyPrefix}service-account.uid`])
    const secretName = textOf(claims[`${legacyPrefix}secret.name`])
    if (claims['sub'] !== serviceAccountUserName(namespace, name) || secretName === '') return undefined
    if (!(await this.#isAlive('ServiceAccount', namespace, { name, uid }))) return undefined
    const secret = await this.#objects.get('Secret', namespace, secretName)
    if (!secret || !this.isValidBinding(secret)) return undefined
    if (secret.metadata.labels?.[invalidSinceLabel] !== undefined) return undefined
    const held = textOf(recordOf(secret['data'])['token'])
    if (Buffer.from(held, 'base64').toString('utf8') !== token) return undefined
    const user = userOf(namespace, name, { 'kubernetes.io': { serviceaccount: { name, uid } } })
    return { user, audiences: shared }
  }

  #isTimely(claims: JwtClaims): boolean {
    const now = this.#platform.clock.wallMs() / 1000
    const { exp, nbf } = claims
    return (
      typeof exp === 'number' &&
      now < exp + leewaySeconds &&
      (typeof nbf !== 'number' || now >= nbf - leewaySeconds)
    )
  }

  async #isAlive(
    kind: 'ServiceAccount' | BoundObject['kind'],
    namespace: string,
    reference: Readonly<Record<string, unknown>>,
  ): Promise<boolean> {
    const object = await this.#objects.get(kind, namespace, textOf(reference['name']))
    return object !== undefined && object.metadata.uid === reference['uid'] && this.isValidBinding(object)
  }
}

/** Extracts the token's binding. For a pod-bound token, the node claim is informational only. */
function boundTo(own: Readonly<Record<string, unknown>>) {
  const kind = (['Pod', 'Secret', 'Node'] as const).find((one) => own[one.toLowerCase()] !== undefined)
  return kind && { kind, reference: recordOf(own[kind.toLowerCase()]) }
}

function userOf(namespace: string, name: string, claims: JwtClaims): User {
  const own = recordOf(claims['kubernetes.io'])
  const pod = recordOf(own['pod'])
  const node = recordOf(own['node'])
  const extra: Record<string, readonly string[]> = {}
  const add = (key: string, value: unknown) => {
    if (typeof value === 'string' && value !== '') extra[`authentication.kubernetes.io/${key}`] = [value]
  }
  add('credential-id', claims['jti'] === undefined ? undefined : `JTI=${String(claims['jti'])}`)
  add('node-name', node['name'])
  add('node-uid', node['uid'])
  add('pod-name', pod['name'])
  add('pod-uid', pod['uid'])
  return {
    name: serviceAccountUserName(namespace, name),
    uid: textOf(recordOf(own['serviceaccount'])['uid']),
    groups: ['system:serviceaccounts', `system:serviceaccounts:${namespace}`],
    extra,
  }
}

function recordOf(value: unknown): Readonly<Record<string, unknown>> {
  return isObject(value) ? Object.fromEntries(Object.entries(value)) : {}
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : ''
}

function textsOf(value: unknown): readonly string[] {
  if (typeof value === 'string') return [value]
  return Array.isArray(value) ? value.filter((item): item is string => typeof item === 'string') : []
}
