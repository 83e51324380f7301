/** OpenID discovery for the ServiceAccount issuer, which lets external systems verify its tokens. */
import { keyIdOf } from '../../platform/jwt.ts'
import type { HttpResponse } from '../../platform/network.ts'
import { rsaPublicJwk } from '../authn/jwk.ts'
import type { Parts } from '../parts.ts'

/** Returns undefined if `path` is not an OpenID endpoint. */
export function serveOpenId(parts: Parts, path: string): HttpResponse | undefined {
  const { serviceAccountIssuer: issuer, serviceAccountKey } = parts.config
  if (path === '/.well-known/openid-configuration')
    return json('application/json', {
      issuer,
      jwks_uri: `${issuer.replace(/\/$/, '')}/openid/v1/jwks`,
      response_types_supported: ['id_token'],
      subject_types_supported: ['public'],
      id_token_signing_alg_values_supported: ['RS256'],
    })
  if (path !== '/openid/v1/jwks') return undefined
  // A key file may also hold a certificate, as envtest's does, or the private key.
  const publicKeys = serviceAccountKey.publicKeys.map((pem) => parts.platform.crypto.publicKeyOf(pem))
  const keys = publicKeys.map((pem) => ({
    use: 'sig',
    kty: 'RSA',
    kid: keyIdOf(parts.platform.crypto, pem),
    alg: 'RS256',
    ...rsaPublicJwk(pem),
  }))
  return json('application/jwk-set+json', { keys })
}

function json(type: string, value: unknown): HttpResponse {
  return { status: 200, headers: { 'content-type': type }, body: JSON.stringify(value) }
}
