/** Deterministic stand-ins for cryptography: a signature is a digest keyed by the key's name. */
import { createHash } from 'node:crypto'
import { decrypt, encrypt } from '../cryptography/ciphers.ts'
import type { Clock } from '../clock.ts'
import type { Crypto } from '../crypto.ts'
import { createHasher } from '../cryptography/hasher.ts'
import type { Random } from '../random.ts'

function sha256(...parts: (Uint8Array | string)[]): Uint8Array {
  const hash = createHash('sha256')
  for (const part of parts) hash.update(part)
  return new Uint8Array(hash.digest())
}

function passwordHash(salt: string, password: string): string {
  return `$sim$${salt}$${Buffer.from(sha256('simulated password ', salt, ' ', password)).toString('hex')}`
}

/** A key pair for `sign` and `verify` in a simulation. */
export function simTokenKey(name: string): { readonly privateKey: string; readonly publicKey: string } {
  return { privateKey: `private ${name}`, publicKey: `public ${name}` }
}

/** The first key of a file, without its PEM boundaries if it has any. */
export function simKeyIn(pem: string): string {
  const [first = ''] = pem.trim().split('\n\n')
  return first.replace(/^-----BEGIN PUBLIC KEY-----\n(.*)\n-----END PUBLIC KEY-----$/, '$1')
}

/** Virtual time of a password hash. */
const hashMs = 80

/** `clock` and `random` are the process's own. */
export function createSimCrypto({
  clock,
  random,
}: {
  readonly clock: Clock
  readonly random: Random
}): Crypto {
  const sign = (name: string, bytes: Uint8Array) => sha256('simulated signature of ', name, bytes)
  return {
    digest: (bytes) => sha256(bytes),
    hasher: createHasher,
    sign: ({ privateKey }, bytes) => sign(privateKey.replace(/^private /, ''), bytes),
    verify: ({ publicKey }, { bytes, signature }) => {
      const expected = sign(simKeyIn(publicKey).replace(/^public /, ''), bytes)
      return (
        expected.length === signature.length && expected.every((byte, index) => byte === signature[index])
      )
    },
    // A key that does not match its certificate is not simulated.
    isKeyOf: () => true,
    publicKeyOf: (pem) => simKeyIn(pem).replace(/^private /, 'public '),
    publicKeyOfJwk: (jwk) => `public ${String(jwk['kid'])}`,
    encrypt: (by, bytes) => encrypt(by, bytes, (length) => random.bytes(length)),
    decrypt,
    randomBytes: (length) => random.bytes(length),
    hashPassword: ({ password }, done) => {
      const salt = Buffer.from(random.bytes(8)).toString('hex')
      clock.setTimer(hashMs, () => done(passwordHash(salt, password)))
    },
    verifyPassword: ({ password, hash }, done) => {
      const salt = hash.split('$')[2] ?? ''
      clock.setTimer(hashMs, () => done(passwordHash(salt, password) === hash))
    },
  }
}
