import t from 'tap'
import type { KubeObject } from '../../lib/api/kind.ts'
import { keyIdOf, parseJwt, signJwt, verifyJwt } from '../../lib/platform/cryptography/jwt.ts'
import { simTokenKey, SimWorld } from '../../lib/platform/sim/index.ts'
import { ServiceAccountTokens } from './service-account-tokens.ts'
import { localSigner } from './token-signer.ts'

const issuer = 'https://issuer'

function setUp() {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'a1', machine: world.machine('a1') })
  const key = simTokenKey('one')
  const objects = new Map<string, KubeObject>()
  const add = (kind: string, name: string, uid: string, more: object = {}) =>
    objects.set(`${kind} ${name}`, { apiVersion: 'v1', kind, metadata: { name, uid }, ...more })
  const tokens = new ServiceAccountTokens(
    platform,
    {
      signer: localSigner(platform.crypto, { privateKey: key.privateKey, publicKeys: [key.publicKey] }),
      issuer,
      audiences: [issuer, 'api'],
    },
    { get: (kind, _namespace, name) => Promise.resolve(objects.get(`${kind} ${name}`)) },
  )
  add('ServiceAccount', 'robot', 'sa-1')
  const spec = {
    namespace: 'ci',
    name: 'robot',
    uid: 'sa-1',
    audiences: [],
    expirationSeconds: 600,
    bound: undefined,
    node: undefined,
  }
  return { world, platform, key, objects, add, tokens, spec }
}

void t.test('a token authenticates as its ServiceAccount until it expires', async (t) => {
  const { world, tokens, spec } = setUp()
  const { token } = await tokens.issue(spec)
  const verdict = await tokens.authenticate(token, [])
  t.match(verdict?.user, {
    name: 'system:serviceaccount:ci:robot',
    uid: 'sa-1',
    groups: ['system:serviceaccounts', 'system:serviceaccounts:ci'],
  })
  await world.run(620_000)
  t.equal(await tokens.authenticate(token, []), undefined)
})

void t.test('rejects a tampered token, or one with the wrong key, issuer or audience', async (t) => {
  const { platform, key, tokens, spec } = setUp()
  const { token } = await tokens.issue(spec)
  const [head = '', body = '', signature = ''] = token.split('.')
  const flipped = `${head}.${body.slice(0, -2)}${body.endsWith('A') ? 'BB' : 'AA'}.${signature}`
  for (const text of ['', 'a.b.c', 'a.b', flipped, `${token}.x`])
    t.equal(await tokens.authenticate(text, []), undefined)
  const other = simTokenKey('another')
  const forged = signJwt(
    platform.crypto,
    { method: 'RS256', privateKey: other.privateKey, keyId: 'x' },
    { iss: issuer },
  )
  t.equal(await tokens.authenticate(forged, []), undefined)
  const signer = { method: 'RS256' as const, privateKey: key.privateKey }
  const claims = verifyJwt(platform.crypto, { method: 'RS256', publicKeys: [key.publicKey] }, token) ?? {}
  t.ok(await tokens.authenticate(signJwt(platform.crypto, signer, claims), []))
  t.equal(
    await tokens.authenticate(signJwt(platform.crypto, signer, { ...claims, iss: 'other' }), []),
    undefined,
  )
  t.equal(
    await tokens.authenticate(signJwt(platform.crypto, signer, { ...claims, aud: ['other'] }), []),
    undefined,
  )
  t.equal(await tokens.authenticate(token, ['elsewhere']), undefined)
  t.ok(
    await tokens.authenticate((await tokens.issue({ ...spec, audiences: ['elsewhere'] })).token, [
      'elsewhere',
    ]),
  )
  t.equal(parseJwt(token)?.keyId, keyIdOf(platform.crypto, platform.crypto.publicKeyOf(key.privateKey)))
})

void t.test('deleting the bound object or recreating the ServiceAccount revokes a token', async (t) => {
  const { world, tokens, spec, add, objects } = setUp()
  add('Pod', 'p', 'pod-1')
  const bound = { kind: 'Pod', name: 'p', uid: 'pod-1' } as const
  const { token } = await tokens.issue({ ...spec, bound, node: { name: 'n1', uid: 'n' } })
  const verdict = await tokens.authenticate(token, [])
  t.same(verdict?.user.extra['authentication.kubernetes.io/node-name'], ['n1'])
  add('Pod', 'p', 'pod-2')
  t.ok(await tokens.authenticate(token, []), 'the result is cached briefly')
  await world.run(11_000)
  t.equal(await tokens.authenticate(token, []), undefined)
  const plain = (await tokens.issue(spec)).token
  t.ok(await tokens.authenticate(plain, []))
  objects.delete('ServiceAccount robot')
  add('ServiceAccount', 'robot', 'sa-2')
  await world.run(11_000)
  t.equal(await tokens.authenticate(plain, []), undefined)
})

void t.test('a token is valid only for audiences that were both issued and requested', async (t) => {
  const { tokens, spec } = setUp()
  const audiencesOf = async (issued: readonly string[], requested: readonly string[]) =>
    (await tokens.authenticate((await tokens.issue({ ...spec, audiences: issued })).token, requested))
      ?.audiences
  t.same(await audiencesOf(['vault'], ['vault', 'other']), ['vault'])
  t.same(await audiencesOf(['vault', 'bank'], ['other', 'bank', 'vault']), ['bank', 'vault'])
  t.same(await audiencesOf([], []), [issuer, 'api'])
  t.equal(await audiencesOf(['vault'], []), undefined, 'the API server rejects a token issued for vault')
})

void t.test('deleting a Node revokes the tokens bound to it', async (t) => {
  const { world, tokens, spec, add, objects } = setUp()
  add('Node', 'n1', 'node-1')
  const { token } = await tokens.issue({ ...spec, bound: { kind: 'Node', name: 'n1', uid: 'node-1' } })
  const verdict = await tokens.authenticate(token, [])
  t.same(verdict?.user.extra['authentication.kubernetes.io/node-name'], ['n1'])
  objects.delete('Node n1')
  await world.run(11_000)
  t.equal(await tokens.authenticate(token, []), undefined)
})

void t.test('a token stays valid for one minute after deletionTimestamp', async (t) => {
  const { world, platform, tokens, spec, add } = setUp()
  const deletionTimestamp = new Date(platform.clock.wallMs()).toISOString()
  const { token } = await tokens.issue(spec)
  add('ServiceAccount', 'robot', 'sa-1', { metadata: { name: 'robot', uid: 'sa-1', deletionTimestamp } })
  await world.run(50_000)
  t.ok(await tokens.authenticate(token, []))
  await world.run(11_000)
  t.equal(await tokens.authenticate(token, []), undefined)
})

void t.test('a legacy token is valid as long as its Secret contains it', async (t) => {
  const { world, platform, key, tokens, add } = setUp()
  const prefix = 'kubernetes.io/serviceaccount/'
  const token = signJwt(
    platform.crypto,
    { method: 'RS256' as const, privateKey: key.privateKey },
    {
      iss: 'kubernetes/serviceaccount',
      [`${prefix}namespace`]: 'ci',
      [`${prefix}secret.name`]: 's',
      [`${prefix}service-account.name`]: 'robot',
      [`${prefix}service-account.uid`]: 'sa-1',
      sub: 'system:serviceaccount:ci:robot',
    },
  )
  t.equal(await tokens.authenticate(token, []), undefined)
  add('Secret', 's', 'secret-1', { data: { token: Buffer.from(token).toString('base64') } })
  await world.run(11_000)
  t.equal((await tokens.authenticate(token, []))?.user.name, 'system:serviceaccount:ci:robot')
  add('Secret', 's', 'secret-1', { data: { token: '' } })
  await world.run(11_000)
  t.equal(await tokens.authenticate(token, []), undefined)
})
