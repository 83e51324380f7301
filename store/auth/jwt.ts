/**
 * etcd-compatible JSON Web Tokens (`--auth-token jwt,…`) with the claims `username`, `revision` (the auth
 * revision) and `exp`. They are stateless: any member with the public key can verify one. Any change to users
 * or roles makes a token stale (`auth-old-revision`), and the client must authenticate again.
 *
 * Source: etcd server/auth/jwt.go, RFC 7519.
 */
import type { Crypto, SignMethod } from '../../lib/platform/crypto.ts'
import { signJwt, verifyJwt } from '../../lib/platform/cryptography/jwt.ts'
import { StoreError } from '../client/store-client.ts'
import type { Caller } from './actions.ts'

export interface JwtOptions {
  readonly method: SignMethod
  /** A PEM key or a base64 HMAC secret. If undefined, this member can only verify tokens. */
  readonly privateKey: string | undefined
  /** A PEM key, or the same HMAC secret. */
  readonly publicKey: string
  readonly ttlMs: number
}

interface Verified {
  readonly caller: Caller
  readonly expiresAtMs: number
}

/** Size of the cache of verified tokens. An RSA verification takes about 20 µs. */
const verifiedMax = 10_000

export class JwtTokens {
  readonly #crypto: Pick<Crypto, 'sign' | 'verify'>
  readonly #options: JwtOptions
  readonly #wallMs: () => number
  readonly #verified = new Map<string, Verified>()

  constructor(
    platform: {
      readonly crypto: Pick<Crypto, 'sign' | 'verify'>
      readonly clock: { wallMs(): number }
    },
    options: JwtOptions,
  ) {
    this.#crypto = platform.crypto
    this.#wallMs = () => platform.clock.wallMs()
    this.#options = options
  }

  /** `invalid-auth-management` when this member has no private key. */
  issue({ user, authRevision }: Caller): string | StoreError {
    const { method, privateKey, ttlMs } = this.#options
    if (privateKey === undefined) {
      return new StoreError(
        'invalid-auth-management',
        'this member has only the public key of --auth-token and cannot issue tokens: set priv-key too, or use another member',
      )
    }
    const exp = Math.floor((this.#wallMs() + ttlMs) / 1000)
    return signJwt(this.#crypto, { method, privateKey }, { exp, revision: authRevision, username: user })
  }

  /** Returns the token's user, or undefined if the token is invalid or expired. */
  callerOf(token: string): Caller | undefined {
    const known = this.#verified.get(token) ?? this.#verify(token)
    if (known === undefined) return undefined
    if (known.expiresAtMs > this.#wallMs()) return known.caller
    this.#verified.delete(token)
    return undefined
  }

  #verify(token: string): Verified | undefined {
    const { method, publicKey } = this.#options
    const { username, revision, exp } =
      verifyJwt(this.#crypto, { method, publicKeys: [publicKey] }, token) ?? {}
    if (typeof username !== 'string' || typeof revision !== 'number' || typeof exp !== 'number')
      return undefined
    const verified = { caller: { user: username, authRevision: revision }, expiresAtMs: exp * 1000 }
    if (this.#verified.size >= verifiedMax) this.#verified.clear()
    this.#verified.set(token, verified)
    return verified
  }
}
