/** OpenID discovery for the ServiceAccount issuer, which lets external systems verify its tokens. */
import { accountTokenMethodOf, keyIdOf } from '../../platform/jwt.ts'
import type { HttpResponse } from '../../platform/network.ts'
import { publicJwk } from '../authn/jwk.ts'
import type { Parts } from '../parts.ts'

/** Returns undefined if `path` is not an OpenID endpoint. */
export function serveOpenId(parts: Parts, path: string): HttpResponse | undefined {
  const { serviceAccountIssuer: issuer, serviceAccountKey } = parts.config
  const { crypto } = parts.platform
  const methodOf = (pem: string) => accountTokenMethodOf(crypto, pem)
  if (path === '/.well-known/openid-configuration')
    return json('application/json', {
      issuer,
      jwks_uri: `${issuer.replace(/\/$/, '')}/openid/v1/jwks`,
      response_types_supported: ['id_token'],
      subject_types_supported: ['public'],
      id_token_signing_alg_values_supported: [...new Set(serviceAccountKey.publicKeys.map(methodOf))].sort(),
    })
  if (path !== '/openid/v1/jwks') return undefined
  // A key file may also hold a certificate, as envtest's does, or the private key.
  const publicKeys = serviceAccountKey.publicKeys.map((pem) => crypto.publicKeyOf(pem))
  const keys = publicKeys.map((pem) => ({
    use: 'sig',
    kid: keyIdOf(crypto, pem),
    alg: methodOf(pem),
    ...publicJwk(pem, methodOf(pem)),
  }))
  return json('application/jwk-set+json', { keys })
}

function json(type: string, value: unknown): HttpResponse {
  return { status: 200, headers: { 'content-type': type }, body: JSON.stringify(value) }
}
