/**
 * Cryptography on the request path, as a power: synchronous but for passwords, so that it adds no order of
 * its own to a simulated run. Certificates are made at set-up, by `platform/node/certificates`, not here.
 */
export interface Crypto {
  /** SHA-256. */
  digest(bytes: Uint8Array | string): Uint8Array
  /** SHA-256 of what comes piece by piece. */
  hasher(): Hasher
  /**
   * `privateKey` is PEM; with HMAC the secret in base64.
   * @throws on a key that is malformed or of another kind
   */
  sign(by: { readonly method: SignMethod; readonly privateKey: string }, bytes: Uint8Array): Uint8Array
  /** Verifies against a PEM public key or certificate, or HMAC's secret in base64; false on any mismatch. */
  verify(
    by: { readonly method: SignMethod; readonly publicKey: string },
    signed: { readonly bytes: Uint8Array; readonly signature: Uint8Array },
  ): boolean
  /** Whether a public key is one that `method` takes. @throws on a malformed key */
  isKeyOf(by: { readonly method: SignMethod; readonly publicKey: string }): boolean
  /** The PEM public key (SPKI) of a PEM private key or certificate. */
  publicKeyOf(pem: string): string
  /** The PEM public key (SPKI) of a JSON Web Key (RFC 7517). @throws on one that is malformed or symmetric */
  publicKeyOfJwk(jwk: Readonly<Record<string, unknown>>): string
  /**
   * The message begins with a nonce of its own.
   * @throws on a key of a length that the cipher does not take
   */
  encrypt(by: CipherKey, bytes: Uint8Array): Uint8Array
  /**
   * What `encrypt` was given; undefined for another key or a changed message (`aes-cbc` notices most, not
   * all).
   */
  decrypt(by: CipherKey, message: Uint8Array): Uint8Array | undefined
  /** Bytes that nobody can guess, for secrets (`Random` can be predicted by who sees enough of it). */
  randomBytes(length: number): Uint8Array
  /**
   * bcrypt with a salt of its own, in the usual text form. With the default cost of 10 it takes some 80 ms of
   * a processor, twice as much with each more, never of the caller's thread. `done` comes as an event of its
   * own; with an error when too many are waiting.
   */
  hashPassword(
    options: { readonly password: string; readonly cost?: number },
    done: (result: string | PasswordError) => void,
  ): void
  /**
   * Whether `password` is the one of a bcrypt hash (`$2a$`, `$2b$`, `$2y$`); false for what is no hash. As
   * above.
   */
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
 * A key (AES: 16, 24 or 32 bytes; secretbox: 32), and how it is used. `authenticated` has to be the same when
 * the message is read.
 */
export type CipherKey =
  | { readonly cipher: 'aes-gcm'; readonly key: Uint8Array; readonly authenticated: Uint8Array }
  | { readonly cipher: 'aes-cbc'; readonly key: Uint8Array }
  | { readonly cipher: 'secretbox'; readonly key: Uint8Array }

export interface Hasher {
  update(bytes: Uint8Array): void
  /** Once, at the end. */
  digest(): Uint8Array
}

/** Hashes under way at most; each waits its turn of about 80 ms. */
export const passwordsMax = 100

/** A password could not be looked at now. */
export class PasswordError extends Error {
  readonly code: 'busy' | 'failed'
  constructor(code: PasswordError['code'], message: string) {
    super(message)
    this.name = 'PasswordError'
    this.code = code
  }
}

/** What a signed certificate shall be besides what its request says. */
export interface CertificateOptions {
  /** A certificate request (PKCS #10) as PEM. Subject, alternative names and public key are taken from it. */
  readonly request: string
  /** By Kubernetes' names: `client auth`, `digital signature`… */
  readonly usages: readonly string[]
  readonly notBeforeMs: number
  /** Cut to the end of the authority itself. */
  readonly notAfterMs: number
}

/** An authority that signs certificate requests. */
export interface CertificateSigner {
  /** The certificate as PEM. @throws when the asker does not hold the key that the request is for */
  sign(options: CertificateOptions): Promise<string>
}
