import t from 'tap'
import { parseAuthenticationConfiguration } from './authentication-configuration.ts'
import { compileClaims } from './claims.ts'

const own = 'https://kubernetes.default.svc'

function configuration(jwt: string, rest = ''): string {
  return `apiVersion: apiserver.config.k8s.io/v1beta1\nkind: AuthenticationConfiguration\njwt:\n${jwt}${rest}`
}

const whole = `
- issuer:
    url: https://example.com
    audiences: [a, b]
    audienceMatchPolicy: MatchAny
  claimValidationRules:
  - {claim: hd, requiredValue: example.com}
  - {expression: "claims.exp - claims.nbf <= 86400", message: lives too long}
  claimMappings:
    username: {expression: "claims.name + ':external'"}
    groups: {claim: roles, prefix: "x:"}
    uid: {claim: sub}
    extra: [{key: example.com/tenant, valueExpression: claims.tenant}]
  userValidationRules:
  - {expression: "!user.username.startsWith('system:')", message: reserved}
`

void t.test('an issuer maps claims to a user, by name or by expression', (t) => {
  const { issuers, anonymousPaths } = parseAuthenticationConfiguration(
    configuration(whole, 'anonymous: {enabled: true, conditions: [{path: /livez}]}\n'),
    own,
  )
  t.same(anonymousPaths, ['/livez'])
  const [issuer] = issuers
  t.same(issuer?.issuer.audiences, ['a', 'b'])
  if (!issuer) throw new Error('no issuer')
  const read = compileClaims(issuer)
  const claims = {
    hd: 'example.com',
    exp: 90_000,
    nbf: 10_000,
    name: 'joe',
    sub: '7',
    roles: ['a'],
    tenant: 't',
  }
  t.same(read(claims), {
    name: 'joe:external',
    uid: '7',
    groups: ['x:a'],
    extra: { 'example.com/tenant': ['t'] },
  })
  t.same(read({ ...claims, roles: 'one' }).groups, ['x:one'])
  t.throws(() => read({ ...claims, hd: 'other' }), /claim hd is "other"/)
  t.throws(() => read({ ...claims, exp: 200_000 }), /lives too long/)
  t.throws(() => read({ ...claims, name: 'system:x' }), /reserved/)
  t.throws(() => read({ ...claims, roles: [7] }), /not a string/)
  t.end()
})

void t.test('an invalid configuration is rejected with the field path', (t) => {
  const issuer = (url: string, more = 'audiences: [a]') => `- issuer: {url: "${url}", ${more}}\n`
  const mappings = '  claimMappings: {username: {claim: sub, prefix: ""}}\n'
  const rows: readonly (readonly [string, RegExp])[] = [
    [issuer('http://example.com') + mappings, /jwt\[0\]\.issuer\.url: must be an https URL/],
    [issuer(own) + mappings, /issuer of ServiceAccount tokens/],
    [issuer('https://a.b', 'audiences: []') + mappings, /at least one is required/],
    [issuer('https://a.b', 'audiences: [a, b]') + mappings, /must be MatchAny/],
    [issuer('https://a.b', 'audiences: [a], colour: red') + mappings, /issuer\.colour: unknown field/],
    [issuer('https://a.b'), /claimMappings: must be an object/],
    [`${issuer('https://a.b')}  claimMappings: {username: {claim: sub}}\n`, /username\.prefix: is required/],
    [`${issuer('https://a.b')}  claimMappings: {username: {claim: a, expression: b}}\n`, /can't both be set/],
    [(issuer('https://a.b') + mappings).repeat(2), /is duplicated/],
  ]
  for (const [text, expected] of rows)
    t.throws(() => parseAuthenticationConfiguration(configuration(text), own), expected)
  t.throws(() => parseAuthenticationConfiguration('kind: Pod', own), /expected kind|unknown field/)
  t.end()
})
