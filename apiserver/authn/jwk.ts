/** Converts an RSA or ECDSA public key in SubjectPublicKeyInfo PEM to the fields of a JWK (RFC 7518). */
import type { SignMethod } from '../../lib/platform/crypto.ts'
import { derContents, derElements, derInside, derTags } from '../../lib/platform/encoding/der.ts'

const curves: Partial<Record<SignMethod, string>> = { ES256: 'P-256', ES384: 'P-384', ES512: 'P-521' }

/** @throws DerError if the key is malformed */
export function publicJwk(pem: string, method: SignMethod): Readonly<Record<string, string>> {
  const bytes = Buffer.from(pem.replace(/-----[^-]+-----/g, '').replace(/\s+/g, ''), 'base64')
  const [, bits] = derInside(derElements(new Uint8Array(bytes))[0], derTags.sequence)
  // Skip the bit string's unused-bits byte, which is always 0 for a key.
  const contents = derContents(bits, derTags.bitString).subarray(1)
  const crv = curves[method]
  if (crv !== undefined) {
    // An uncompressed point: the byte 4, and both coordinates.
    const point = Buffer.from(contents.subarray(1))
    const half = point.length / 2
    return { kty: 'EC', crv, x: point.toString('base64url', 0, half), y: point.toString('base64url', half) }
  }
  const [key] = derElements(contents)
  const [modulus, exponent] = derInside(key, derTags.sequence).map((part) =>
    derContents(part, derTags.integer),
  )
  return { kty: 'RSA', n: base64Integer(modulus), e: base64Integer(exponent) }
}

/** Strips the leading zero byte that keeps a DER integer positive. */
function base64Integer(bytes: Uint8Array = new Uint8Array()): string {
  let start = 0
  while (start < bytes.length - 1 && bytes[start] === 0) start += 1
  return Buffer.from(bytes.subarray(start)).toString('base64url')
}
