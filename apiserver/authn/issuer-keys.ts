/**
 * Fetches an issuer's public keys on first use, through OpenID discovery. If no cached key verifies a token,
 * the keys are refetched, at most once every ten seconds.
 * Source: OpenID Connect Discovery 1.0 section 4, RFC 7517.
 */
import { fieldOf, isArray, isObject } from '../../lib/api/meta/json.ts'
import { type Clock, withDeadline } from '../../lib/platform/clock.ts'
import type { Crypto, SignMethod } from '../../lib/platform/crypto.ts'
import type { Jwt } from '../../lib/platform/cryptography/jwt.ts'
import type { HttpClient } from '../../lib/platform/network.ts'
import { readBody } from '../pipeline/read-body.ts'

const fetchTimeoutMs = 10_000
const refetchMsMin = 10_000
const documentBytesMax = 1024 * 1024
const keysMax = 100

export interface IssuerLocation {
  readonly url: string
  /** Overrides the well-known discovery location under `url`. */
  readonly discoveryUrl: string | undefined
}

interface Key {
  readonly id: string
  readonly publicKey: string
}

export class IssuerKeys {
  readonly #parts: { readonly clock: Clock; readonly crypto: Crypto; readonly http: HttpClient }
  readonly #location: IssuerLocation
  #keys: readonly Key[] = []
  #fetchedMs: number | undefined
  #pending: Promise<void> | undefined

  constructor(parts: { clock: Clock; crypto: Crypto; http: HttpClient }, location: IssuerLocation) {
    this.#parts = parts
    this.#location = location
  }

  /** Verifies a token's signature. @throws Error if the keys cannot be fetched */
  async hasSigned(jwt: Jwt): Promise<boolean> {
    if (this.#verify(jwt)) return true
    const nowMs = this.#parts.clock.monotonicMs()
    if (this.#fetchedMs !== undefined && nowMs < this.#fetchedMs + refetchMsMin) return false
    this.#pending ??= this.#fetch().finally(() => {
      this.#pending = undefined
    })
    await this.#pending
    return this.#verify(jwt)
  }

  #verify({ method, keyId, signed }: Jwt): boolean {
    return this.#keys
      .filter(({ id }) => keyId === '' || id === '' || id === keyId)
      .some(({ publicKey }) => isSignedBy(this.#parts.crypto, { method, publicKey }, signed))
  }

  async #fetch(): Promise<void> {
    this.#fetchedMs = this.#parts.clock.monotonicMs()
    const { url, discoveryUrl } = this.#location
    const discovery = discoveryUrl ?? `${url.replace(/\/$/, '')}/.well-known/openid-configuration`
    const document = await this.#get(discovery)
    const issuer = fieldOf(document, 'issuer')
    if (issuer !== url) throw new Error(`${discovery} has issuer ${JSON.stringify(issuer)}, expected ${url}`)
    const keysUrl = fieldOf(document, 'jwks_uri')
    if (typeof keysUrl !== 'string') throw new Error(`${discovery} has no jwks_uri`)
    const keys = fieldOf(await this.#get(keysUrl), 'keys')
    this.#keys = isArray(keys) ? keys.slice(0, keysMax).flatMap((key) => this.#read(key)) : []
  }

  /** Skips encryption keys and unsupported key types. */
  #read(key: unknown): readonly Key[] {
    const use = fieldOf(key, 'use')
    if (!isObject(key) || (use !== undefined && use !== 'sig')) return []
    try {
      return [{ id: String(key['kid'] ?? ''), publicKey: this.#parts.crypto.publicKeyOfJwk(key) }]
    } catch {
      return []
    }
  }

  async #get(url: string): Promise<unknown> {
    return await withDeadline(
      { clock: this.#parts.clock, timeoutMs: fetchTimeoutMs, attempted: `GET ${url}` },
      async (signal) => {
        const response = await this.#parts.http.request({ method: 'GET', url, signal })
        const text = new TextDecoder().decode(await readBody(response.body, documentBytesMax))
        if (response.status !== 200) throw new Error(`${url} returned HTTP ${response.status}`)
        return JSON.parse(text)
      },
    )
  }
}

/** Verifies the signature. Returns false if the key type does not match the algorithm. */
function isSignedBy(
  crypto: Crypto,
  by: { readonly method: SignMethod; readonly publicKey: string },
  signed: Jwt['signed'],
): boolean {
  // Reject HMAC: anyone could forge a token by using the public key as the secret.
  return !by.method.startsWith('HS') && crypto.verify(by, signed)
}
