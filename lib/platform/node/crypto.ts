/** Implements `Crypto` with OpenSSL, and with bcrypt on a worker thread. */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  randomBytes,
  X509Certificate,
} from 'node:crypto'
import { decrypt, encrypt } from '../cryptography/ciphers.ts'
import type { Crypto } from '../crypto.ts'
import { createHasher } from '../cryptography/hasher.ts'
import { PasswordThread } from './password-thread.ts'
import { fits, isHmac, sign, signHmac, verify, verifyHmac } from './signatures.ts'

const keyCacheEntriesMax = 64

function publicKeyFrom(pem: string): KeyObject {
  return pem.includes('BEGIN CERTIFICATE') ? new X509Certificate(pem).publicKey : createPublicKey(pem)
}

export function createNodeCrypto(): Crypto {
  const privateKeys = new Map<string, KeyObject>()
  const publicKeys = new Map<string, KeyObject>()
  const passwords = new PasswordThread()
  const cached = (
    cache: Map<string, KeyObject>,
    pem: string,
    parse: (pem: string) => KeyObject,
  ): KeyObject => {
    const known = cache.get(pem)
    if (known) return known
    if (cache.size >= keyCacheEntriesMax) cache.clear()
    const key = parse(pem)
    cache.set(pem, key)
    return key
  }
  return {
    digest: (bytes) => new Uint8Array(createHash('sha256').update(bytes).digest()),
    hasher: createHasher,
    sign: ({ method, privateKey }, bytes) =>
      isHmac(method)
        ? signHmac(method, privateKey, bytes)
        : sign(method, cached(privateKeys, privateKey, createPrivateKey), bytes),
    verify: ({ method, publicKey }, signed) =>
      isHmac(method)
        ? verifyHmac(method, publicKey, signed)
        : verify(method, cached(publicKeys, publicKey, publicKeyFrom), signed),
    isKeyOf: ({ method, publicKey }) => isHmac(method) || fits(method, publicKeyFrom(publicKey)),
    publicKeyOf: (pem) => publicKeyFrom(pem).export({ type: 'spki', format: 'pem' }).toString(),
    publicKeyOfJwk: (jwk) =>
      createPublicKey({ key: { ...jwk }, format: 'jwk' })
        .export({ type: 'spki', format: 'pem' })
        .toString(),
    encrypt: (by, bytes) => encrypt(by, bytes, randomBytes),
    decrypt,
    randomBytes: (length) => new Uint8Array(randomBytes(length)),
    hashPassword: (options, done) => passwords.hash(options, done),
    verifyPassword: (options, done) => passwords.verify(options, done),
  }
}
