/** An apiserver process whose ServiceAccount tokens another service signs. */
import { tmpdir } from 'node:os'
import t from 'tap'
import { TestSigner } from '../../apiserver/authn/external-signer.fixture.ts'
import { valueAt } from '../../lib/api/meta/json.ts'
import { parseJwt } from '../../lib/platform/cryptography/jwt.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { pollUntil } from '../../harness/real/children.ts'
import { RealStoreCluster } from '../../harness/real/store-cluster.ts'
import { skedia } from '../processes/store-tools.ts'
import { KubeApiserver } from './kube-apiserver.ts'

t.setTimeout(180_000)

const platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })

t.test('tokens follow the keys and the longest lifetime of the signer', { timeout: 180_000 }, async (t) => {
  const store = new RealStoreCluster({ dir: `${tmpdir()}/skedia-e2e-signer`, basePort: 28_251 })
  const signerSocket = `${store.dir}/signer.sock`
  const server = new KubeApiserver(platform, {
    binary: process.execPath,
    leadingArgs: [`${process.cwd()}/bin/skedia.js`, 'apiserver'],
    dir: `${store.dir}/apiserver`,
    port: 28_255,
    etcdUrls: [store.clientUrl(0)],
    signerSocket,
  })
  const signer = new TestSigner(platform)
  await Promise.all([store.start(1), signer.rotate('first')])
  const listener = await signer.listen(signerSocket)
  t.teardown(() => server.close().then(() => Promise.all([listener.close(), store.close()])))
  await server.start()
  const accounts = '/api/v1/namespaces/default/serviceaccounts'
  await server.request('POST', accounts, { metadata: { name: 'a' } })
  const request = (expirationSeconds = 600) =>
    server.request('POST', `${accounts}/a/token`, { spec: { expirationSeconds } })
  const issue = async () => String(valueAt((await request()).body, ['status', 'token']))
  const isValid = async (token: string) => {
    const { body } = await server.request('POST', '/apis/authentication.k8s.io/v1/tokenreviews', {
      spec: { token },
    })
    return valueAt(body, ['status', 'authenticated']) === true
  }
  const listed = async () => JSON.stringify((await server.request('GET', '/openid/v1/jwks')).body)

  const first = await issue()
  const unused = await issue()
  t.ok(await isValid(first))
  t.match(await request(86_400), {
    body: { spec: { expirationSeconds: 7200 } },
    warnings: [/shortened to 7200/],
  })
  await signer.rotate('second')
  const second = await issue()
  t.equal(parseJwt(second)?.keyId, 'second')
  t.match(await listed(), /second.*first/)

  signer.isDown = true
  t.match(await request(), { status: 500, body: { message: /the vault is sealed/ } })
  t.ok(await isValid(second), 'the last keys still apply')
  signer.isDown = false
  signer.keys.pop()
  // The second fetch shows that the first one has been processed.
  const wanted = signer.fetchCount + 2
  await pollUntil('the keys are fetched without any request', async () => signer.fetchCount >= wanted)
  t.notOk(await isValid(unused))
  t.notMatch(await listed(), /first/)
})

t.test('a signer excludes key files, and one of them is required', async (t) => {
  const run = (...flags: readonly string[]) =>
    skedia('apiserver', '--etcd-servers=http://127.0.0.1:28251', '--client-ca-file=ca.crt', ...flags)
  t.match(await run(), { code: 64, stderr: /are required/ })
  t.match(await run('--service-account-signing-endpoint=/a', '--service-account-key-file=a'), {
    code: 64,
    stderr: /excludes/,
  })
})
