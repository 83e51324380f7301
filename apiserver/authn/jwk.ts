/** Extracts the JWK (RFC 7517) modulus and exponent from an RSA public key in SubjectPublicKeyInfo PEM. */
import { derContents, derElements, derInside, derTags } from '../../platform/der.ts'

/** @throws DerError if the key is malformed */
export function rsaPublicJwk(pem: string): { readonly n: string; readonly e: string } {
  const bytes = Buffer.from(pem.replace(/-----[^-]+-----/g, '').replace(/\s+/g, ''), 'base64')
  const [, bits] = derInside(derElements(new Uint8Array(bytes))[0], derTags.sequence)
  // Skip the bit string's unused-bits byte, which is always 0 for a key.
  const [key] = derElements(derContents(bits, derTags.bitString).subarray(1))
  const [modulus, exponent] = derInside(key, derTags.sequence).map((part) =>
    derContents(part, derTags.integer),
  )
  return { n: base64Integer(modulus), e: base64Integer(exponent) }
}

/** Strips the leading zero byte that keeps a DER integer positive. */
function base64Integer(bytes: Uint8Array = new Uint8Array()): string {
  let start = 0
  while (start < bytes.length - 1 && bytes[start] === 0) start += 1
  return Buffer.from(bytes.subarray(start)).toString('base64url')
}
