import { once } from 'node:events'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import t from 'tap'
import { isPodReady } from '../../lib/api/core/pod-conditions.ts'
import { createSelfSigned } from '../../lib/platform/node/certificates.ts'
import { configMap } from './cluster.conformance.ts'
import { resources, startCluster } from '../../cli/exports/index.ts'

const container = (name: string, more = {}) => ({ name, image: 'example:1', ...more })
const annotations = (script: object) =>
  Object.fromEntries(Object.entries(script).map(([key, value]) => [`simulation.skedia.dev/${key}`, value]))
const pod = (name: string, script = {}, spec = {}) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, labels: { name }, annotations: annotations(script) },
  spec: { containers: [container('main')], ...spec },
})

t.test('simulated pods', async (t) => {
  await using cluster = await startCluster({ isolation: 'sim', members: 1 })
  const pods = cluster.client.resource(resources.pods, 'default')
  const stateOf = async (name: string) => (await pods.get(name)).status?.containerStatuses?.[0]?.state
  const after = async (ms: number, ...objects: Record<string, unknown>[]) => {
    await cluster.apply(...objects)
    await cluster.sleep(ms)
  }

  await t.test("a typical Helm chart's pod becomes Ready, and a Job completes", async (t) => {
    const template = {
      spec: { restartPolicy: 'Never', containers: [container('migrate', { command: ['/migrate'] })] },
    }
    const spec = {
      securityContext: { runAsNonRoot: true },
      initContainers: [
        container('sidecar', { restartPolicy: 'Always' }),
        container('copy', { command: ['cp', 'a', 'b'] }),
      ],
      containers: [container('main', { readinessProbe: { tcpSocket: { port: 80 } } })],
    }
    await after(4000, pod('chart', {}, spec), {
      apiVersion: 'batch/v1',
      kind: 'Job',
      metadata: { name: 'job' },
      spec: { template },
    })
    t.ok(isPodReady(await pods.get('chart')))
    t.equal((await pods.get('chart')).status?.initContainerStatuses?.[0]?.restartCount, 0)
    t.equal((await cluster.client.resource(resources.jobs, 'default').get('job')).status?.succeeded, 1)
  })

  await t.test('probe-delay shortens the initial delay of a probe', async (t) => {
    const readinessProbe = { tcpSocket: { port: 80 }, initialDelaySeconds: 60 }
    const spec = { containers: [container('main', { readinessProbe })] }
    await after(3000, pod('slow', {}, spec), pod('quick', { 'probe-delay': '1s' }, spec))
    t.same([isPodReady(await pods.get('slow')), isPodReady(await pods.get('quick'))], [false, true])
  })

  await t.test('only a Helm-managed pod starts when the Secret of a variable is missing', async (t) => {
    const env = [{ name: 'PASSWORD', valueFrom: { secretKeyRef: { name: 'from-hook', key: 'auth' } } }]
    const plain = pod('plain', {}, { containers: [container('main', { env })] })
    await after(1000, plain, {
      ...plain,
      metadata: { name: 'helm', labels: { 'app.kubernetes.io/managed-by': 'Helm' } },
    })
    t.equal((await stateOf('plain'))?.waiting?.reason, 'CreateContainerConfigError')
    t.ok((await stateOf('helm'))?.running)
    const { items } = await cluster.client
      .resource(resources.events)
      .list({ fieldSelector: 'reason=MissingSecret' })
    t.match(items, [{ message: 'from-hook' }])
  })

  await t.test('annotations script readiness and the exit', async (t) => {
    const script = { 'ready-after': '2s', 'exit-after': '4s', 'exit-code': '1', 'exit-code.main': '3' }
    await after(1000, pod('scripted', script, { restartPolicy: 'Never' }))
    t.match((await pods.get('scripted')).status, { phase: 'Running', containerStatuses: [{ ready: false }] })
    await after(2000)
    t.ok(isPodReady(await pods.get('scripted')))
    await after(2000)
    t.equal((await stateOf('scripted'))?.terminated?.exitCode, 3)
  })

  await t.test('a running pod follows changes to its annotations', async (t) => {
    const live = (script: object) => pod('live', script, { restartPolicy: 'Never' })
    for (const readyAfter of ['0s', 'never', '0s']) {
      await after(1000, live({ 'ready-after': readyAfter }))
      t.equal(isPodReady(await pods.get('live')), readyAfter === '0s')
    }
    await after(1000, live({ 'exit-code': '9' }))
    t.equal((await stateOf('live'))?.terminated?.exitCode, 9)
  })

  await t.test('an invalid annotation keeps the container from starting', async (t) => {
    for (const key of ['exit-code', 'ready-after', 'exit', 'log.other']) {
      await after(500, pod(key, { [key]: 'soon' }))
      t.match((await stateOf(key))?.waiting?.message, `invalid annotation simulation.skedia.dev/${key}:`)
    }
  })
})

t.test('the apiserver does not dial simulated pods, and redirects webhooks on request', async (t) => {
  await using cluster = await startCluster({ isolation: 'inproc', members: 1 })
  const { client } = cluster
  const leaf = await createSelfSigned({
    commonName: 'hook',
    dnsNames: ['hook.default.svc'],
    ipAddresses: [],
    days: 1,
  })
  const hook = createServer({ cert: leaf.certificate, key: leaf.privateKey }, async (incoming, outgoing) => {
    if (incoming.method === 'GET') {
      outgoing.end('{"resources":[]}')
      return
    }
    const { request, ...review } = (await json(incoming)) as { request: { uid: string } }
    const response = { uid: request.uid, allowed: false, status: { message: 'denied locally' } }
    outgoing.end(JSON.stringify({ ...review, response }))
  })
  await once(hook.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => hook.close())
  const service = (script: object) => ({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'hook', annotations: annotations(script) },
    spec: { selector: { name: 'hook' }, ports: [{ port: 443 }] },
  })
  const clientConfig = { service: { namespace: 'default', name: 'hook' }, caBundle: btoa(leaf.certificate) }
  const rules = [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['configmaps'] }]
  await cluster.apply(pod('hook'), service({}), {
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingWebhookConfiguration',
    metadata: { name: 'hook' },
    webhooks: [
      { name: 'hook.example.com', clientConfig, rules, sideEffects: 'None', admissionReviewVersions: ['v1'] },
    ],
  })
  const maps = client.resource(resources.configMaps, 'default')
  const refusal = (text: string) =>
    cluster.waitFor(text, () =>
      maps.create(configMap('x'), { dryRun: true }).then(
        () => false,
        (error) => String(error).includes(text),
      ),
    )
  const apiService = async (version: string) => {
    const name = `${version}.example.com`
    const spec = {
      ...clientConfig,
      group: 'example.com',
      version,
      groupPriorityMinimum: 1,
      versionPriority: 1,
    }
    await cluster.apply({
      apiVersion: 'apiregistration.k8s.io/v1',
      kind: 'APIService',
      metadata: { name },
      spec,
    })
    return cluster.waitFor(
      name,
      async () => (await client.resource(resources.apiServices).get(name)).status?.conditions?.[0],
    )
  }

  await refusal('backed by simulated pods')
  t.match(await apiService('v1'), { status: 'False', message: /backed by simulated pods.*local-port=PORT/ })
  await cluster.apply(service({ 'local-port': 'https' }))
  await refusal('expected 1 to 65535')
  await cluster.apply(service({ 'local-port': String((hook.address() as AddressInfo).port) }))
  await refusal('denied locally')
  t.match(await apiService('v2'), { status: 'True' })
  for (const resource of ['pods', 'services'])
    await t.rejects(client.read(`/api/v1/namespaces/default/${resource}/hook/proxy/`), /it is simulated/)
})
