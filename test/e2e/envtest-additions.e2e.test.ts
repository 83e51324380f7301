/** `skedia envtest --nodes`, started as controller-runtime's envtest starts it. */
import { execFileSync, spawn } from 'node:child_process'
import { verify, type webcrypto } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { deployments } from '../../lib/api/apps/deployment.ts'
import { tokenReviews } from '../../lib/api/authentication/token-review.ts'
import { namespaces } from '../../lib/api/core/namespace.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { serviceAccounts } from '../../lib/api/core/service-account.ts'
import { trusted, valueAt } from '../../lib/api/meta/json.ts'
import { createApiClient } from '../../lib/client/index.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { end } from '../../harness/real/children.ts'

const timeout = 120_000
t.setTimeout(timeout)

t.test(
  'tokens are signed with an ECDSA key, workloads run, dependents are collected and namespaces are deleted',
  { timeout },
  async (t) => {
    const dir = t.testdir()
    const etcdUrl = 'http://127.0.0.1:11473'
    const port = 11_474
    const authority = await createCa({ commonName: 'envtest' })
    const admin = await issueCertificate(authority, {
      commonName: 'admin',
      organizations: ['system:masters'],
      usages: ['client'],
    })
    execFileSync(process.execPath, ['bin/skedia.js', 'envtest', dir, '--nodes=2'])
    writeFileSync(`${dir}/ca.crt`, authority.certificate)
    // As in envtest, the key is ECDSA.
    writeFileSync(`${dir}/sa.key`, authority.privateKey)
    const children = Object.entries({
      etcd: `--listen-peer-urls=http://localhost:0 --advertise-client-urls=${etcdUrl} --listen-client-urls=${etcdUrl} --data-dir=data`,
      'kube-apiserver':
        `--etcd-servers=${etcdUrl} --secure-port=${port} --cert-dir=certificates --client-ca-file=ca.crt --authorization-mode=RBAC ` +
        '--service-account-key-file=sa.key --service-account-signing-key-file=sa.key --disable-admission-plugins=ServiceAccount',
    }).map(([name, flags]) =>
      spawn(`${dir}/${name}`, flags.split(' '), { cwd: dir, stdio: ['ignore', 'ignore', 'inherit'] }),
    )
    const client = createApiClient(createNodePlatform({ component: 'test', logLevel: 'silent' }), {
      servers: [`https://127.0.0.1:${port}`],
      tls: { ...admin, isUnverified: true },
      userAgent: 'test',
    })
    t.teardown(async () => {
      client.close()
      for (const child of children.reverse()) await end(child)
    })
    const until = async (probe: () => Promise<unknown>): Promise<void> => {
      while (!(await probe().catch(() => false))) {
        if (children.some(({ exitCode }) => exitCode !== null)) throw new Error('a server has ended')
        await pause(20)
      }
    }
    const get = async (path: string): Promise<number> => {
      const { status, body } = await client.raw({ method: 'GET', path })
      body.cancel()
      return status
    }

    await until(async () => (await get('/healthz')) === 200)
    t.equal(
      (await client.resource(nodes).list()).items.length,
      2,
      'the nodes exist once the apiserver is healthy',
    )
    const issued = await client
      .resource(serviceAccounts, 'default')
      .createSubresource('default', 'token', { spec: {} })
    const token = String(valueAt(issued, ['status', 'token']))
    const review = await client.resource(tokenReviews).create(trusted({ metadata: {}, spec: { token } }))
    t.equal(review.status?.authenticated, true)
    const [signed = '', signature = ''] = token.split(/\.(?=[^.]*$)/)
    const [key = {}] = trusted<{ keys: webcrypto.JsonWebKey[] }>(await client.read('/openid/v1/jwks')).keys
    t.ok(
      verify(
        'sha256',
        Buffer.from(signed),
        { key, format: 'jwk', dsaEncoding: 'ieee-p1363' },
        Buffer.from(signature, 'base64url'),
      ),
    )
    await client.resource(namespaces).create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'a' } })
    const own = client.resource(deployments, 'a')
    const labels = { app: 'a' }
    const template = { metadata: { labels }, spec: { containers: [{ name: 'a', image: 'a' }] } }
    await own.create({
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name: 'a' },
      spec: { selector: { matchLabels: labels }, template },
    })
    await until(async () => (await own.get('a')).status.readyReplicas)
    const [pod] = (await client.resource(pods, 'a').list()).items
    t.equal(await get(`/api/v1/namespaces/a/pods/${pod?.metadata.name}/log`), 200)
    await own.delete('a')
    await until(async () => (await client.resource(pods, 'a').list()).items.length === 0)
    await client.resource(namespaces).delete('a')
    await until(async () => (await get('/api/v1/namespaces/a')) === 404)
  },
)
