/** Generates the key that signs ServiceAccount tokens. The search for primes runs on another thread. */
import { generateKeyPair } from 'node:crypto'
import { promisify } from 'node:util'

/** An RSA key pair (2048 bits) for RS256, as PEM. */
export interface TokenKey {
  readonly privateKey: string
  readonly publicKey: string
}

export function createTokenKey(): Promise<TokenKey> {
  return promisify(generateKeyPair)('rsa', {
    modulusLength: 2048,
    publicKeyEncoding: { type: 'spki', format: 'pem' },
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  })
}
