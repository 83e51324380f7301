/** Tests ID tokens against a real OpenID provider, served over TLS on loopback. */
import { createHmac, generateKeyPairSync } from 'node:crypto'
import { createServer, type Server } from 'node:https'
import Provider from 'oidc-provider'
import t from 'tap'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { claimsProblem, oidcTokens, type IssuerConfig } from './oidc-tokens.ts'

const client = {
  client_id: 'robot',
  client_secret: 'a secret',
  grant_types: ['client_credentials'],
  id_token_signed_response_alg: 'ES256',
}

function listen(server: Server): Promise<number> {
  return new Promise((resolve) =>
    server.listen(0, '127.0.0.1', () => {
      const address = server.address()
      resolve(typeof address === 'object' && address !== null ? address.port : 0)
    }),
  )
}

async function started() {
  const ca = await createCa({ commonName: 'provider-ca' })
  const { certificate: cert, privateKey: key } = await issueCertificate(ca, {
    commonName: 'provider',
    ipAddresses: ['127.0.0.1'],
    usages: ['server'],
  })
  const server = createServer({ cert, key })
  const url = `https://127.0.0.1:${await listen(server)}`
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const provider = new Provider(url, {
    clients: [{ ...client, redirect_uris: [], response_types: [] }],
    jwks: { keys: [{ ...privateKey.export({ format: 'jwk' }), use: 'sig', alg: 'ES256' }] },
    cookies: { keys: ['a key'] },
    ttl: { ClientCredentials: 600 },
    extraTokenClaims: () => ({ groups: ['devs', 'ops'], email: 'robot@example.com' }),
    features: {
      clientCredentials: { enabled: true },
      devInteractions: { enabled: false },
      resourceIndicators: {
        enabled: true,
        getResourceServerInfo: (_context: unknown, audience: string) => ({
          scope: '',
          audience,
          accessTokenFormat: 'jwt',
          jwt: { sign: { alg: 'ES256' } },
        }),
      },
    },
  })
  server.on('request', provider.callback())
  const platform = createNodePlatform({ component: 'test', logLevel: 'error' })
  const http = platform.network.httpClient({
    tls: { certificateAuthority: ca.certificate },
    connectTimeoutMs: 5_000,
  })
  const tokenFor = async (resource: string) => {
    const basic = Buffer.from('robot:a+secret').toString('base64')
    const headers = { authorization: `Basic ${basic}`, 'content-type': 'application/x-www-form-urlencoded' }
    const body = new URLSearchParams({ grant_type: 'client_credentials', resource }).toString()
    const response = await http.request({ method: 'POST', url: `${url}/token`, headers, body })
    const reply = JSON.parse(Buffer.from((await response.body.read()) ?? []).toString('utf8'))
    return String(reply.access_token)
  }
  const close = async () => {
    http.close()
    server.closeAllConnections()
    await new Promise((resolve) => server.close(resolve))
  }
  return { url, platform, tokenFor, close, certificateAuthority: ca.certificate }
}

void t.test('authenticates valid tokens from an OpenID provider and rejects invalid ones', async (t) => {
  const { url, platform, tokenFor, close, certificateAuthority } = await started()
  const config: IssuerConfig = {
    issuer: { url, certificateAuthority, audiences: ['urn:cluster'] },
    claimMappings: { username: { claim: 'sub', prefix: 'oidc:' }, groups: { claim: 'groups' } },
  }
  const tokens = oidcTokens(platform, [config])
  const token = await tokenFor('urn:cluster')
  t.match(await tokens.userOf(token), { name: 'oidc:robot', groups: ['devs', 'ops'] })
  t.equal(await tokens.userOf(await tokenFor('urn:other')), undefined, 'wrong audience')
  const [head = '', body = '', signature = ''] = token.split('.')
  const changed = Buffer.from(body, 'base64url').toString().replace('"devs"', '"root"')
  t.equal(
    await tokens.userOf(`${head}.${Buffer.from(changed).toString('base64url')}.${signature}`),
    undefined,
  )
  const symmetric = `${Buffer.from('{"alg":"HS256"}').toString('base64url')}.${body}`
  const forged = createHmac('sha256', '').update(symmetric).digest('base64url')
  t.equal(
    await tokens.userOf(`${symmetric}.${forged}`),
    undefined,
    'the public key is used as an HMAC secret',
  )
  const strict = oidcTokens(platform, [{ ...config, signingAlgorithms: ['RS256'] }])
  t.equal(await strict.userOf(token), undefined, 'disallowed signing algorithm')
  const misconfigured = oidcTokens(platform, [
    { ...config, issuer: { ...config.issuer, certificateAuthority: undefined } },
  ])
  t.equal(await misconfigured.userOf(token), undefined, 'untrusted provider certificate')
  for (const one of [tokens, strict, misconfigured]) one.close()
  await close()
})

void t.test('checks the validity period and audience', (t) => {
  const issuer = { issuer: { url: 'https://a', audiences: ['a', 'b'] } }
  const good = { aud: ['b', 'c'], exp: 2_000, nbf: 1_000 }
  t.equal(claimsProblem(good, issuer, 1_500_000), undefined)
  t.match(claimsProblem({ ...good, aud: 'c' }, issuer, 1_500_000), /expected audience a or b/)
  t.match(claimsProblem(good, issuer, 2_000_000), /expired/)
  t.match(claimsProblem({ aud: 'a' }, issuer, 0), /expired/)
  t.match(claimsProblem(good, issuer, 600_000), /not valid yet/)
  t.end()
})
