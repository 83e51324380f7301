/** OpenID discovery for the ServiceAccount issuer, which lets external systems verify its tokens. */
import { accountTokenMethodOf } from '../../lib/platform/cryptography/jwt.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import { publicJwk } from '../authn/jwk.ts'
import type { Parts } from '../parts.ts'

const configurationPath = '/.well-known/openid-configuration'

/** Returns undefined if `path` is not an OpenID endpoint. */
export async function serveOpenId(parts: Parts, path: string): Promise<HttpResponse | undefined> {
  if (path !== configurationPath && path !== '/openid/v1/jwks') return undefined
  const issuer = parts.config.serviceAccountIssuer
  const keys = (await parts.tokens.signer.keys())
    .filter(({ isListed }) => isListed)
    .map((key) => ({ ...key, alg: accountTokenMethodOf(parts.platform.crypto, key.publicKey) }))
  if (path !== configurationPath)
    return json('application/jwk-set+json', {
      keys: keys.map(({ id, publicKey, alg }) => ({
        use: 'sig',
        kid: id,
        alg,
        ...publicJwk(publicKey, alg),
      })),
    })
  return json('application/json', {
    issuer,
    jwks_uri: `${issuer.replace(/\/$/, '')}/openid/v1/jwks`,
    response_types_supported: ['id_token'],
    subject_types_supported: ['public'],
    id_token_signing_alg_values_supported: [...new Set(keys.map(({ alg }) => alg))].sort(),
  })
}

function json(type: string, value: unknown): HttpResponse {
  return { status: 200, headers: { 'content-type': type }, body: JSON.stringify(value) }
}
