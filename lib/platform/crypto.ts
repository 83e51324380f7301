/**
 * The interface for cryptography on the request path. It is synchronous except for passwords, so it does not
 * affect event order in a simulation. Certificates are created in `lib/platform/node/certificates.ts`.
 */
export interface Crypto {
  /** SHA-256. */
  digest(bytes: Uint8Array | string): Uint8Array
  /** Incremental SHA-256. */
  hasher(): Hasher
  /**
   * `privateKey` is PEM or, for HMAC, the secret in base64.
   * @throws if the key is malformed or of the wrong type
   */
  sign(by: { readonly method: SignMethod; readonly privateKey: string }, bytes: Uint8Array): Uint8Array
  /** Verifies against a PEM public key or certificate, or HMAC's secret in base64; false on any mismatch. */
  verify(
    by: { readonly method: SignMethod; readonly publicKey: string },
    signed: { readonly bytes: Uint8Array; readonly signature: Uint8Array },
  ): boolean
  /** Whether the public key's type suits `method`. @throws on a malformed key */
  isKeyOf(by: { readonly method: SignMethod; readonly publicKey: string }): boolean
  /** The PEM public key (SPKI) of a PEM private key or certificate. */
  publicKeyOf(pem: string): string
  /**
   * Converts a JSON Web Key (RFC 7517) to a PEM public key (SPKI). @throws if it is malformed or symmetric
   */
  publicKeyOfJwk(jwk: Readonly<Record<string, unknown>>): string
  /** The result starts with a fresh nonce. @throws on an invalid key length */
  encrypt(by: CipherKey, bytes: Uint8Array): Uint8Array
  /**
   * Returns undefined for a wrong key or a modified message. `aes-cbc` does not detect every modification.
   */
  decrypt(by: CipherKey, message: Uint8Array): Uint8Array | undefined
  /** Cryptographically secure bytes. Use these for secrets, because `Random` is predictable. */
  randomBytes(length: number): Uint8Array
  /**
   * Hashes with bcrypt and a fresh salt, on another thread. The default cost of 10 takes about 80 ms, and
   * each increment doubles that. `done` is called asynchronously, with an error if the queue is full.
   */
  hashPassword(
    options: { readonly password: string; readonly cost?: number },
    done: (result: string | PasswordError) => void,
  ): void
  /** Verifies against a bcrypt hash (`$2a$`, `$2b$`, `$2y$`), asynchronously. False for a malformed hash. */
  verifyPassword(
    options: { readonly password: string; readonly hash: string },
    done: (result: boolean | PasswordError) => void,
  ): void
}

/** How JSON Web Tokens are signed (RFC 7518 3.1, RFC 8037): RSA, RSA-PSS, ECDSA, HMAC, Ed25519. */
export const signMethods = [
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
  'HS256',
  'HS384',
  'HS512',
  'EdDSA',
] as const
export type SignMethod = (typeof signMethods)[number]

/**
 * A cipher and its key (AES: 16, 24 or 32 bytes; secretbox: 32). `authenticated` is additional data that must
 * match on decryption.
 */
export type CipherKey =
  | { readonly cipher: 'aes-gcm'; readonly key: Uint8Array; readonly authenticated: Uint8Array }
  | { readonly cipher: 'aes-cbc'; readonly key: Uint8Array }
  | { readonly cipher: 'secretbox'; readonly key: Uint8Array }

export interface Hasher {
  update(bytes: Uint8Array): void
  /** Call once, after the last update. */
  digest(): Uint8Array
}

/** The limit on queued password operations. */
export const passwordsMax = 100

/** A password could not be hashed or verified. */
export class PasswordError extends Error {
  readonly code: 'busy' | 'failed'
  constructor(code: PasswordError['code'], message: string) {
    super(message)
    this.name = 'PasswordError'
    this.code = code
  }
}

export interface CertificateOptions {
  /** A certificate request (PKCS #10) as PEM. Subject, alternative names and public key are taken from it. */
  readonly request: string
  /** Kubernetes key usages, such as `client auth` and `digital signature`. */
  readonly usages: readonly string[]
  readonly notBeforeMs: number
  /** Capped at the CA's expiry. */
  readonly notAfterMs: number
}

/** A CA that signs certificate requests. */
export interface CertificateSigner {
  /** Returns the certificate as PEM. @throws if the request's signature is invalid */
  sign(options: CertificateOptions): Promise<string>
}
