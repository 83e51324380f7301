/** The interface that signs ServiceAccount tokens and provides the keys that verify them. */
import type { Crypto } from '../../lib/platform/crypto.ts'
import {
  accountTokenMethodOf,
  type JwtClaims,
  keyIdOf,
  signJwt,
} from '../../lib/platform/cryptography/jwt.ts'
import type { ServiceAccountKey } from '../config.ts'

export interface VerificationKey {
  readonly id: string
  /** PEM (SPKI). */
  readonly publicKey: string
  /** Whether OpenID discovery publishes the key. */
  readonly isListed: boolean
}

export interface TokenSigner {
  /** @throws ApiError 500 */
  sign(claims: JwtClaims): Promise<string>
  /** `wantedId` is the key id in a token. If no known key has it, a signer may fetch its keys again. */
  keys(wantedId?: string): Promise<readonly VerificationKey[]>
  /** @throws ApiError 500 */
  lifetimeSecondsMax(): Promise<number>
}

/**
 * Signs with a local private key. The keys are parsed on first use, so that parsing does not delay the
 * server's startup.
 */
export function localSigner(crypto: Crypto, { privateKey, publicKeys }: ServiceAccountKey): TokenSigner {
  let signing: Parameters<typeof signJwt>[1] | undefined
  let keys: readonly VerificationKey[] | undefined
  // A key file may also hold a certificate, as envtest's does, or the private key.
  const keyOf = (pem: string): VerificationKey => {
    const publicKey = crypto.publicKeyOf(pem)
    return { id: keyIdOf(crypto, publicKey), publicKey, isListed: true }
  }
  return {
    sign: async (claims) => {
      if (signing === undefined) {
        const { id, publicKey } = keyOf(privateKey)
        signing = { privateKey, keyId: id, method: accountTokenMethodOf(crypto, publicKey) }
      }
      return signJwt(crypto, signing, claims)
    },
    keys: async () => (keys ??= publicKeys.map(keyOf)),
    lifetimeSecondsMax: async () => Infinity,
  }
}
