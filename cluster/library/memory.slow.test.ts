import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'
import t from 'tap'
import { createApiClient, parseKubeconfig } from '../../lib/client/index.ts'
import { createSelfSigned } from '../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { clusterConformance, configMap } from './cluster.conformance.ts'
import { resources, startCluster } from '../../cli/exports/index.ts'
import { readManifests } from './manifests.ts'

t.test('a cluster in virtual time', (t) => clusterConformance(t, { isolation: 'sim' }))
t.test('a cluster in this process', (t) => clusterConformance(t, { isolation: 'inproc' }))

t.test('a seed gives the same run, however long the test takes between its calls', async (t) => {
  const run = async (seed: number, between: () => unknown) => {
    await using cluster = await startCluster({ isolation: 'sim', seed, nodes: 0 })
    t.throws(() => cluster.kubeconfig, /no kubeconfig.*inproc/)
    await between()
    await cluster.faults.kill('leader')
    await cluster.leader()
    await between()
    await cluster.sleep(500)
    return await cluster.client.resource(resources.leases).list()
  }
  const first = await run(7, () => {})
  t.same(await run(7, () => setTimeout(50)), first)
  t.notSame(await run(8, () => {}), first)
})

t.test('an inproc cluster serves real clients and calls webhooks on loopback', async (t) => {
  const controller = new AbortController()
  await using cluster = await startCluster({
    isolation: 'inproc',
    members: 1,
    nodes: 0,
    signal: controller.signal,
  })
  const { server, tls } = await parseKubeconfig(cluster.kubeconfig, { readFile: () => '' })
  const mapsWith = (identity: typeof tls) => {
    const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })
    const client = createApiClient(platform, { servers: [server], tls: identity, userAgent: 'test' })
    t.teardown(() => client.close())
    return client.resource(resources.configMaps, 'default')
  }
  await t.rejects(mapsWith({ certificateAuthority: tls?.certificateAuthority }).list(), /system:anonymous/)

  const leaf = await createSelfSigned({
    commonName: 'hook',
    dnsNames: [],
    ipAddresses: ['127.0.0.1'],
    days: 1,
  })
  const hook = createServer({ cert: leaf.certificate, key: leaf.privateKey }, async (incoming, outgoing) => {
    const { request, ...review } = (await json(incoming)) as { request: { uid: string } }
    const response = { uid: request.uid, allowed: false, status: { message: 'not today' } }
    outgoing.setHeader('content-type', 'application/json').end(JSON.stringify({ ...review, response }))
  })
  await once(hook.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => hook.close())
  const url = `https://127.0.0.1:${(hook.address() as AddressInfo).port}/`
  await cluster.apply({
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingWebhookConfiguration',
    metadata: { name: 'hook' },
    webhooks: [
      {
        name: 'hook.example.com',
        clientConfig: { url, caBundle: btoa(leaf.certificate) },
        rules: [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['configmaps'] }],
        sideEffects: 'None',
        admissionReviewVersions: ['v1'],
      },
    ],
  })
  const maps = mapsWith(tls)
  const refusal = () => maps.create(configMap('x'), { dryRun: true }).then(() => '', String)
  t.match(await cluster.waitFor('the webhook', refusal), /not today/)

  const { kubeconfigPath } = cluster
  t.ok(existsSync(kubeconfigPath))
  const pending = t.rejects(cluster.sleep(3_600_000), /closed/)
  controller.abort()
  await pending
  await cluster.close()
  t.notOk(existsSync(kubeconfigPath))
})

t.test('invalid options and manifests are rejected before anything starts', async (t) => {
  const dir = t.testdir({ 'bad.yaml': `${JSON.stringify(configMap('a'))}\n---\nkind: Pod`, empty: {} })
  const cases: readonly [object, RegExp][] = [
    [{ member: 3 }, /no option member; valid options are .*members/],
    [{ members: 2 }, /members must be 1, 3 or 5, found 2/],
    [{ seed: 2 }, /unless isolation is sim/],
    [{ isolation: 'sim', runtime: 'runc' }, /runc with isolation process/],
    [{ manifests: [dir] }, /document 2 of .*bad.yaml: a manifest needs apiVersion/],
    [{ manifests: [`${dir}/empty`] }, /has no .yaml/],
  ]
  for (const [options, error] of cases) await t.rejects(startCluster(options), error)
})

t.test('manifests may use Windows encodings and contain Lists', async (t) => {
  const list = { apiVersion: 'v1', kind: 'List', items: [configMap('b')] }
  const text = `\uFEFF${JSON.stringify(configMap('a'))}\r\n---\r\n${JSON.stringify(list)}\r\n`
  const dir = t.testdir({ 'a.yml': text, 'b.yaml': Buffer.from(text, 'utf16le'), 'README.md': '' })
  t.same(readManifests([dir]), ['a', 'b', 'a', 'b'].map(configMap))
})

t.test(
  'a transient violation of an invariant fails the test at the latest when the cluster closes',
  async (t) => {
    const cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 0 })
    await cluster.invariant('no x', (state) => state.get('ConfigMap', 'x') === undefined)
    const maps = cluster.client.resource(resources.configMaps, 'default')
    await maps.create(configMap('x'))
    await maps.delete('x')
    await t.rejects(cluster.close(), /invariant "no x" was violated after ConfigMap default\/x was created/)
  },
)
