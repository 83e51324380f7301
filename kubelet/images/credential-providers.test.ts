import t from 'tap'
import { serviceAccounts } from '../../lib/api/core/service-account.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { TestApi } from '../../lib/client/testing/test-api.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { parseCredentialProviders } from './credential-provider-config.ts'
import { CredentialProviders } from './credential-providers.ts'

const apiVersion = 'credentialprovider.kubelet.k8s.io/v1'
const tokenAttributes = {
  serviceAccountTokenAudience: 'registry',
  cacheType: 'ServiceAccount',
  requireServiceAccount: true,
  requiredServiceAccountAnnotationKeys: ['role'],
}

function configOf(more: object): string {
  const provider = { name: 'login', apiVersion, matchImages: ['*.test'], defaultCacheDuration: '1m', ...more }
  return JSON.stringify({
    apiVersion: 'kubelet.config.k8s.io/v1',
    kind: 'CredentialProviderConfig',
    providers: [provider],
  })
}

function setUp(more: object, response: (request: { serviceAccountToken?: string }) => object = () => ({})) {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'n1', machine: world.machine('n1') })
  const api = new TestApi(platform.clock)
  for (const [name, annotations] of Object.entries<Record<string, string>>({
    a: { role: 'x', other: 'y' },
    b: { role: 'z' },
    c: {},
  }))
    api.set(serviceAccounts, {
      apiVersion: 'v1',
      kind: 'ServiceAccount',
      metadata: { name, uid: name, annotations },
    })
  const requests: object[] = []
  const run = async ({ input = '' }) => {
    requests.push(JSON.parse(input))
    const auth = { '*.test': { username: 'u', password: `p${requests.length}` } }
    const head = { apiVersion, kind: 'CredentialProviderResponse', cacheKeyType: 'Registry' }
    return { stdout: JSON.stringify({ ...head, auth, ...response(JSON.parse(input)) }) }
  }
  const providers = new CredentialProviders(
    { ...platform, processes: trusted({ run }) },
    parseCredentialProviders(configOf(more)),
    '/bin',
  )
  const ask = async (image: string, serviceAccountName = 'a', uid = 'one') => {
    const pod = { metadata: { name: uid, namespace: 'default', uid }, spec: { serviceAccountName } }
    const logins = await providers.loginsFor({
      client: api.client,
      pod: trusted(pod),
      image,
      signal: new AbortController().signal,
    })
    return logins.map(({ credentials, owner = [] }) => [credentials.password, ...owner].join(' ')).join()
  }
  return { world, requests, ask }
}

t.test('a response serves its registry until it expires', async (t) => {
  const { world, ask } = setUp({})
  t.same(
    [await ask('a.test/x:1'), await ask('a.test/y'), await ask('b.test/x'), await ask('nginx')],
    ['p1', 'p1', 'p2', ''],
  )
  await world.run(61_000)
  t.equal(await ask('a.test/x'), 'p3')
})

t.test("credentials that were made from a token serve only that ServiceAccount's pods", async (t) => {
  const { requests, ask } = setUp({ tokenAttributes })
  t.same([await ask('a.test/x'), await ask('a.test/x', 'a', 'two')], ['p1 account a', 'p1 account a'])
  t.same(
    [await ask('a.test/x', 'b'), await ask('a.test/x', 'c'), await ask('a.test/x', '')],
    ['p2 account b', '', ''],
  )
  t.match(requests[0], { serviceAccountToken: /^token/ })
  t.has(requests[0], { serviceAccountAnnotations: { role: 'x', other: undefined } })
})

t.test('a token is accepted as the password only if it is cached for one pod', async (t) => {
  const echo = ({ serviceAccountToken: password = '' }) => ({
    auth: { 'a.test': { username: 'u', password } },
  })
  t.equal(await setUp({ tokenAttributes }, echo).ask('a.test/x'), '')
  const { requests, ask } = setUp({ tokenAttributes: { ...tokenAttributes, cacheType: 'Token' } }, echo)
  t.match([await ask('a.test/x'), await ask('a.test/x', 'a', 'two')], [/^token/, /^token/])
  t.equal(requests.length, 2)
})

t.test(
  'an invalid response yields no credentials, and an invalid configuration names its field',
  async (t) => {
    for (const response of [{ kind: 'Other' }, { cacheKeyType: 'Pod' }])
      t.equal(await setUp({}, () => response).ask('a.test/x'), '')
    const invalid = {
      name: '../sh',
      matchImages: [],
      defaultCacheDuration: 'soon',
      extra: 1,
      tokenAttributes: {},
    }
    for (const [field, value] of Object.entries(invalid))
      t.throws(() => parseCredentialProviders(configOf({ [field]: value })), {
        message: `providers[0].${field}`,
      })
  },
)

t.test("a provider has the kubelet's environment and its configured variables", async (t) => {
  const platform = createNodePlatform({ component: 'test', logLevel: 'error' })
  const directory = t.testdir()
  const auth = { '*.test': { username: '$OWN', password: '$HOME' } }
  const response = { apiVersion, kind: 'CredentialProviderResponse', cacheKeyType: 'Registry', auth }
  platform.files.write(
    `${directory}/login`,
    `#!/bin/sh\ncat >/dev/null\ncat <<END\n${JSON.stringify(response)}\nEND\n`,
    { mode: 0o755 },
  )
  const config = parseCredentialProviders(configOf({ env: [{ name: 'OWN', value: 'me' }] }))
  const logins = await new CredentialProviders(platform, config, directory).loginsFor({
    client: trusted({}),
    pod: trusted({ metadata: { name: 'p' }, spec: {} }),
    image: 'a.test/x',
    signal: new AbortController().signal,
  })
  t.same(logins[0]?.credentials, { username: 'me', password: process.env['HOME'] ?? '' })
})
