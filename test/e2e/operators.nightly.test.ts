/**
 * Tests operators on a real cluster: manifests modelled on cert-manager, ingress-nginx, Argo CD and
 * prometheus-operator (with an 800 kB CRD), webhooks in a pod and on the host, and a JavaScript controller.
 */

import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import * as k8s from '@kubernetes/client-node'
import t from 'tap'
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { testDefinition } from '../../apiserver/custom-resources/definitions.fixture.ts'
import { certificates, largeDefinition } from '../../apiserver/custom-resources/operators.fixture.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { end, startChild, untilListening } from '../../harness/real/children.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { E2eUser } from './user.ts'

t.setTimeout(2 * testTimeoutMs)
const slow = { timeout: testTimeoutMs }
const cluster = new E2eCluster('operators', 11_200)
const user = new E2eUser(cluster)
t.teardown(async () => {
  user.close()
  await cluster.purge()
})

const sources = 'test/e2e/operators'
const manifests = `${cluster.dir}/applied`
const webhookFiles = `${cluster.dir}/webhook`
const hostPort = 11_399
const resource = { group: 'operators.test', version: 'v1', namespace: 'default', plural: 'certificates' }
const config = new k8s.KubeConfig()
const ca = await createCa({ commonName: 'operators' })
const kubectl = (line: string): Promise<string> => user.kubectl(...line.split(' '))

async function injectBundle(configuration: string): Promise<void> {
  const patch = [{ op: 'add', path: '/webhooks/0/clientConfig/caBundle', value: btoa(ca.certificate) }]
  await kubectl(`patch ${configuration} --type=json -p ${JSON.stringify(patch)}`)
}

function requestCertificate(name: string): Promise<unknown> {
  const body = {
    apiVersion: 'operators.test/v1',
    kind: 'Certificate',
    metadata: { name },
    spec: { secretName: name, commonName: name, issuerRef: { name: 'ca' } },
  }
  return config.makeApiClient(k8s.CustomObjectsApi).createNamespacedCustomObject({ ...resource, body })
}

/** Reconciles a certificate: creates its Secret, then updates its status. */
async function issue({ apiVersion = '', kind = '', metadata }: k8s.KubernetesObject): Promise<void> {
  const { name = '', uid = '' } = metadata ?? {}
  await config.makeApiClient(k8s.CoreV1Api).createNamespacedSecret({
    namespace: 'default',
    body: { metadata: { name, ownerReferences: [{ apiVersion, kind, name, uid }] } },
  })
  const body = [{ op: 'add', path: '/status', value: { conditions: [{ type: 'Ready', status: 'True' }] } }]
  await config
    .makeApiClient(k8s.CustomObjectsApi)
    .patchNamespacedCustomObjectStatus({ ...resource, name, body })
}

void t.test(
  'the manifests apply without warnings, their workloads start, and their role is aggregated into `view`',
  { ...slow },
  async (t) => {
    await cluster.create('--members', '1', '--apiservers', '1', '--nodes', '1')
    config.loadFromFile(cluster.kubeconfig)
    for (const directory of [manifests, webhookFiles]) mkdirSync(directory)
    const leaf = await issueCertificate(ca, {
      commonName: 'webhook',
      dnsNames: ['webhook.default.svc'],
      ipAddresses: ['127.0.0.1'],
      usages: ['server'],
      days: 1,
    })
    writeFileSync(`${webhookFiles}/tls.crt`, leaf.certificate)
    writeFileSync(`${webhookFiles}/tls.key`, leaf.privateKey)
    copyFileSync(`${sources}/webhook.mjs`, `${webhookFiles}/webhook.mjs`)
    await kubectl(`create secret generic webhook --from-file=${webhookFiles}`)
    const text = readFileSync(`${sources}/manifests.yaml`, 'utf8')
    writeFileSync(
      `${manifests}/all.yaml`,
      text
        .replace('NODE_BINARY', process.execPath)
        .replace('LOADER_FOLDER', existsSync('/usr/lib64') ? '/usr/lib64' : '/usr/lib'),
    )
    for (const definition of [certificates, largeDefinition(6_000)])
      writeFileSync(`${manifests}/${definition.metadata.name}.json`, JSON.stringify(definition))
    t.has(await cluster.run('kubectl', ['apply', '--server-side', '-f', manifests]), { code: 0, stderr: '' })
    await kubectl('rollout status deployment/webhook statefulset/delivery --timeout=100s')
    if (cluster.hasRealPods) await kubectl('wait job/edge-admission-create --for=condition=Complete')
    t.match(await kubectl('get clusterrole view -o json'), 'operators.test')
  },
)

void t.test(
  'a webhook on the host is called once it has a caBundle, which a second apply preserves',
  { ...slow },
  async (t) => {
    const args = [`${sources}/webhook.mjs`, webhookFiles, '127.0.0.1', String(hostPort)]
    const webhook = startChild({ path: process.execPath, args, name: 'webhook', directory: cluster.dir })
    t.teardown(() => end(webhook))
    await untilListening(webhook, hostPort)
    const create = (name: string): Promise<string> =>
      kubectl(`create ingress ${name} --rule=a.test/=delivery:8080 -o jsonpath={.spec.ingressClassName}`)
    await t.rejects(create('early'), /failed calling webhook/)
    await injectBundle('validatingwebhookconfiguration/edge')
    await kubectl(`apply --server-side -f ${manifests}/all.yaml`)
    t.equal(await create('web'), 'edge')
    await t.rejects(create('forbidden'), /denied the request: not by this name/)
  },
)

void t.test('a webhook in a pod is reached through its Service', { ...slow }, async (t) => {
  // A simulated pod's address must never be dialled.
  if (cluster.hasRealPods) {
    await t.rejects(requestCertificate('early'), /failed calling webhook/)
    await injectBundle('mutatingwebhookconfiguration/certificates')
    t.match(await cluster.waitFor('the caBundle takes effect', 20_000, () => requestCertificate('first')), {
      metadata: { labels: { 'seen-in': 'pod' } },
    })
  }
  await kubectl('delete mutatingwebhookconfiguration/certificates')
})

void t.test(
  'an operator makes certificates ready, and their Secrets are deleted with them',
  { ...slow },
  async (t) => {
    const informer = k8s.makeInformer(config, '/apis/operators.test/v1/namespaces/default/certificates', () =>
      config.makeApiClient(k8s.CustomObjectsApi).listNamespacedCustomObject(resource),
    )
    informer.on('add', (certificate) => {
      void issue(certificate).catch((error: unknown) => t.error(error))
    })
    await informer.start()
    t.teardown(() => informer.stop())
    await requestCertificate('second')
    await kubectl('wait certificates --all --for=condition=Ready')
    t.match(await kubectl('get secrets -o name'), 'secret/second')
    await kubectl('delete certificate/second')
    await cluster.waitFor(
      'the secret is collected',
      90_000,
      async () => !(await kubectl('get secrets -o name')).includes('second'),
    )
  },
)

void t.test('a namespace can be deleted in a cluster with 500 CRDs', { ...slow }, async (t) => {
  const definitions = user.client.resource(anyKind(customResourceDefinitions))
  for (let n = 0; n < 500; n += 1)
    await definitions.create(
      testDefinition({ names: { plural: `w${n}s`, singular: `w${n}`, kind: `W${n}`, shortNames: [] } }),
    )
  await kubectl('create namespace short')
  const startMs = performance.now()
  t.match(await kubectl('delete namespace short'), 'deleted')
  t.comment(`gone after ${Math.round(performance.now() - startMs)} ms`)
})
