import t from 'tap'
import { type TestCallOptions, ServerWorld } from '../server.fixture.ts'
import type { AuthenticationOptions } from './catalog.ts'
import { parseTokenFile } from './opaque-tokens.ts'
import { webSocketToken } from './web-socket-token.ts'

const who = '/apis/authentication.k8s.io/v1/selfsubjectreviews'
const proxies = 'proxy-ca'

async function started(authentication: AuthenticationOptions): Promise<ServerWorld> {
  return await new ServerWorld(61n).start('a1', { authentication })
}

/** Returns the authenticated identity as `name (groups)`, or the HTTP status on failure. */
async function identify(world: ServerWorld, options: TestCallOptions): Promise<string | number> {
  const review = { apiVersion: 'authentication.k8s.io/v1', kind: 'SelfSubjectReview' }
  const response = await world.call('POST', who, review, options)
  const info = response.json['status']?.['userInfo']
  if (response.status !== 201) return response.status
  return `${String(info?.['username'])} (${Object.values(info?.['groups'] ?? {}).join(' ')})`
}

function bearer(token: string): TestCallOptions {
  return { user: '', headers: { authorization: `Bearer ${token}` } }
}

void t.test('authenticates tokens from a static token file', async (t) => {
  const world = await started({ tokenFile: '# people\nabc,joe,7,"devs,ops"\ndef,"Jane ""J"" Doe",8\n' })
  t.equal(await identify(world, bearer('abc')), 'joe (devs ops system:authenticated)')
  t.equal(await identify(world, bearer('def')), 'Jane "J" Doe (system:authenticated)')
  t.equal(await identify(world, bearer('ab')), 401)
  await world.close()
  t.equal(parseTokenFile('abc,joe,1\rdef,jane,2\r').size, 2)
  t.throws(() => parseTokenFile('abc,joe'), /line 1: expected token,user,uid/)
  t.throws(() => parseTokenFile('abc,joe,1\nabc,jane,2'), /line 2: the token is duplicated/)
  t.end()
})

void t.test('accepts a token as a WebSocket subprotocol if another subprotocol is offered too', (t) => {
  const offer = 'base64url.bearer.authorization.k8s.io.YWJj'
  const tokenIn = (protocols: string, upgrade = 'websocket') =>
    webSocketToken({ upgrade, 'sec-websocket-protocol': protocols })
  t.equal(tokenIn(`${offer}, v5.channel.k8s.io`), 'abc')
  t.equal(tokenIn('v5.channel.k8s.io'), undefined)
  t.equal(tokenIn(`${offer}, v5.channel.k8s.io`, 'SPDY/3.1'), undefined)
  for (const wrong of [offer, `${offer}, ${offer}, v5`, `${offer}!, v5`])
    t.throws(() => tokenIn(wrong), { code: 401 }, wrong)
  t.end()
})

void t.test('a bootstrap token is valid only while its Secret allows authentication', async (t) => {
  const world = await started({ hasBootstrapTokens: true })
  const path = '/api/v1/namespaces/kube-system/secrets'
  const make = async (id: string, stringData: object, type = 'bootstrap.kubernetes.io/token') => {
    const data = {
      'token-id': id,
      'token-secret': 'f395accd246ae52d',
      'usage-bootstrap-authentication': 'true',
      ...stringData,
    }
    const metadata = { name: `bootstrap-token-${id}` }
    const made = await world.call('POST', path, {
      apiVersion: 'v1',
      kind: 'Secret',
      metadata,
      type,
      stringData: data,
    })
    t.equal(made.status, 201, made.text)
    return await identify(world, bearer(`${id}.f395accd246ae52d`))
  }
  const groups = { 'auth-extra-groups': 'system:bootstrappers:kubeadm:default-node-token' }
  t.equal(
    await make('07401b', groups),
    `system:bootstrap:07401b (system:bootstrappers ${groups['auth-extra-groups']} system:authenticated)`,
  )
  t.equal(await identify(world, bearer('07401b.0000000000000000')), 401)
  t.equal(await make('aaaaaa', { expiration: '2001-01-01T00:00:00Z' }), 401)
  t.equal(await make('bbbbbb', { 'usage-bootstrap-authentication': 'false' }), 401)
  t.equal(await make('cccccc', { 'auth-extra-groups': 'system:masters' }), 401)
  t.equal(await make('dddddd', {}, 'Opaque'), 401)
  await world.call('DELETE', `${path}/bootstrap-token-07401b`)
  t.equal(await identify(world, bearer('07401b.f395accd246ae52d')), 401)
  await world.close()
})

void t.test('front proxy headers are trusted only with a front proxy certificate', async (t) => {
  const world = await started({
    frontProxy: {
      authorities: proxies,
      allowedNames: ['front-proxy-client'],
      usernameHeaders: ['X-Remote-User'],
      groupHeaders: ['X-Remote-Group'],
      uidHeaders: ['X-Remote-Uid'],
      extraHeaderPrefixes: ['X-Remote-Extra-'],
    },
  })
  const headers = { 'x-remote-user': 'joe', 'x-remote-group': ['devs', 'x,system:masters'] }
  const as = (user: string, ca?: string): TestCallOptions => ({
    user,
    headers,
    ...(ca ? { ca } : {}),
  })
  const joe = 'joe (devs x,system:masters system:authenticated)'
  t.equal(
    await identify(world, as('front-proxy-client', proxies)),
    joe,
    'a group header is not split at commas',
  )
  t.equal(await identify(world, as('another', proxies)), 401)
  t.equal(await identify(world, { ...as('front-proxy-client', proxies), headers: {} }), 401)
  t.equal(await identify(world, as('front-proxy-client')), 'front-proxy-client (system:authenticated)')
  const map = '/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication'
  t.match((await world.call('GET', map)).json['data'], { 'requestheader-client-ca-file': proxies })
  await world.close()
})

void t.test('anonymous requests are limited to the configured paths', async (t) => {
  const world = await started({ anonymousPaths: ['/livez'] })
  const status = async (path: string) => (await world.call('GET', path, undefined, { user: '' })).status
  t.same([await status('/livez'), await status('/version'), await status('/livez/x')], [200, 401, 401])
  await world.close()
})
