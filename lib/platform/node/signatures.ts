/** Signs and verifies JSON Web Tokens with OpenSSL (RFC 7518 3, RFC 8037). */
import {
  constants,
  createHmac,
  type KeyObject,
  type SigningOptions,
  sign as signBytes,
  timingSafeEqual,
  verify as verifyBytes,
} from 'node:crypto'
import type { SignMethod } from '../crypto.ts'

const curves: Readonly<Record<string, string>> = {
  ES256: 'prime256v1',
  ES384: 'secp384r1',
  ES512: 'secp521r1',
}

export function isHmac(method: SignMethod): boolean {
  return method.startsWith('HS')
}

/** Whether a key is of the kind that `method` signs with. */
export function fits(method: SignMethod, { asymmetricKeyType, asymmetricKeyDetails }: KeyObject): boolean {
  if (method === 'EdDSA') return asymmetricKeyType === 'ed25519'
  if (curves[method] !== undefined) return asymmetricKeyDetails?.namedCurve === curves[method]
  return asymmetricKeyType === 'rsa'
}

export function sign(method: SignMethod, key: KeyObject, bytes: Uint8Array): Uint8Array {
  if (!fits(method, key)) throw new Error(`${method} cannot sign with a key of type ${key.asymmetricKeyType}`)
  const saltLength = constants.RSA_PSS_SALTLEN_DIGEST
  return new Uint8Array(signBytes(digestOf(method), bytes, { key, ...formOf(method, saltLength) }))
}

export function verify(
  method: SignMethod,
  key: KeyObject,
  { bytes, signature }: { readonly bytes: Uint8Array; readonly signature: Uint8Array },
): boolean {
  // Accept any salt length: older etcd releases use the maximum.
  const form = formOf(method, constants.RSA_PSS_SALTLEN_AUTO)
  return fits(method, key) && verifyBytes(digestOf(method), bytes, { key, ...form }, signature)
}

export function signHmac(method: SignMethod, secret: string, bytes: Uint8Array): Uint8Array {
  const hmac = createHmac(digestOf(method) ?? '', Buffer.from(secret, 'base64'))
  return new Uint8Array(hmac.update(bytes).digest())
}

export function verifyHmac(
  method: SignMethod,
  secret: string,
  { bytes, signature }: { readonly bytes: Uint8Array; readonly signature: Uint8Array },
): boolean {
  const expected = signHmac(method, secret, bytes)
  return expected.length === signature.length && timingSafeEqual(expected, signature)
}

/** Undefined for EdDSA, which has a built-in digest. */
function digestOf(method: SignMethod): string | undefined {
  return method === 'EdDSA' ? undefined : `sha${method.slice(2)}`
}

function formOf(method: SignMethod, saltLength: number): SigningOptions {
  if (method.startsWith('PS')) return { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength }
  return method.startsWith('ES') ? { dsaEncoding: 'ieee-p1363' } : {}
}
