/** A rotation on real processes, with an extension apiserver that takes its trust from the ConfigMap. */
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { TLSSocket } from 'node:tls'
import t from 'tap'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { createApiClient } from '../../lib/client/index.ts'
import { caNames } from '../../cluster/state/pki/certificate-plan.ts'
import { renewingIdentity } from '../../cluster/state/pki/identities.ts'
import { bundleEntriesOf } from '../../cluster/state/pki/rotation-file.ts'
import { defined } from '../../lib/platform/assert.ts'
import { createSelfSigned } from '../../lib/platform/node/certificates.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { hasKubectl, E2eUser } from './user.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

const basePort = 25_400
const extensionPort = basePort - 1
const cluster = new E2eCluster('rotation', basePort, testTimeoutMs)
const user = new E2eUser(cluster)
const read = (name: string): string => readFileSync(`${cluster.dir}/pki/${name}`, 'utf8')
const manifests = `
apiVersion: v1
kind: Service
metadata: { name: meters, annotations: { simulation.skedia.dev/local-port: '${extensionPort}' } }
spec: { ports: [{ port: 443 }] }
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: { name: v1.meters.example.com }
spec:
  { group: meters.example.com, version: v1, groupPriorityMinimum: 1, versionPriority: 1,
    insecureSkipTLSVerify: true, service: { namespace: default, name: meters } }
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata: { name: legacy, annotations: { kubernetes.io/service-account.name: default } }`

t.setTimeout(testTimeoutMs)
t.teardown(() => cluster.purge())

void t.test(
  'a rotation keeps an extension server working, and leaves no old CA',
  { timeout: testTimeoutMs },
  async (t) => {
    await cluster.create('--runtime=fake', '--members=1')
    await cluster.waitFor('the ServiceAccount', 60_000, () =>
      user.kubectl('get', 'serviceaccount', 'default'),
    )
    const tls = renewingIdentity(cluster.platform, cluster.dir, 'admin')
    const api = createApiClient(cluster.platform, { servers: [cluster.endpoint], tls, userAgent: 'test' })
    t.teardown(() => api.close())
    const isTrusted = async (certificate: X509Certificate | undefined): Promise<boolean> => {
      const { data } = await api.resource(configMaps, 'kube-system').get('extension-apiserver-authentication')
      const cas = bundleEntriesOf(data?.['requestheader-client-ca-file'] ?? '')
      return cas.some((ca) => certificate?.verify(new X509Certificate(ca).publicKey))
    }
    const extension = await startExtensionServer(isTrusted)
    t.teardown(extension.close)
    writeFileSync(`${cluster.dir}/meters.yaml`, manifests)
    await user.kubectl('apply', '-f', `${cluster.dir}/meters.yaml`)
    const call = () => user.kubectl('get', '--raw', '/apis/meters.example.com/v1')
    await cluster.waitFor('the extension server', 60_000, call)
    const oldCas = caNames.map((name) => read(`${name}.crt`))
    const oldProxy = new X509Certificate(read('front-proxy-client.crt'))
    t.match(
      (await holdersOf(oldCas)).join(),
      /extension-apiserver.*Secret legacy.*kubeconfig/,
      'the search works',
    )

    // A frozen process holds up the rotation of another key, which the second command then finds unfinished.
    // SIGSTOP is sent directly, because after `skedia pause` the rotation would refuse to begin.
    const scheduler = defined(cluster.pids().get('s1'), 'the pid of s1')
    process.kill(scheduler, 'SIGSTOP')
    t.match(await cluster.skedia('rotate', 'peer-ca', '--timeout=1'), { stderr: /has not finished/ })
    const rotation = cluster.mustSkedia('rotate')
    process.kill(scheduler, 'SIGCONT')
    t.match(await rotation, 'replaced ca, front-proxy-ca, store-ca, peer-ca')

    t.notOk(await isTrusted(oldProxy))
    t.ok(extension.accepted.has(new X509Certificate(read('front-proxy-client.crt')).issuer))
    await cluster.waitFor('the extension server', 60_000, call)
    t.same([...extension.refused], [], 'no apiserver was ever refused')
    t.same(await holdersOf(oldCas), [])
  },
)

/** Records the issuers of its clients. Each apiserver calls it when it starts, and then periodically. */
async function startExtensionServer(isTrusted: (peer: X509Certificate | undefined) => Promise<boolean>) {
  const accepted = new Set<string | undefined>()
  const refused = new Set<string | undefined>()
  const own = await createSelfSigned({ commonName: 'meters', dnsNames: ['meters'], ipAddresses: [], days: 1 })
  const options = { cert: own.certificate, key: own.privateKey, requestCert: true, rejectUnauthorized: false }
  const meters = { name: 'meters', kind: 'Meter', namespaced: false, verbs: ['get'] }
  const discovery = { kind: 'APIResourceList', groupVersion: 'meters.example.com/v1', resources: [meters] }
  const peers = new WeakMap<object, X509Certificate | undefined>()
  const server = createServer(options, (request, response) => {
    const peer = peers.get(request.socket)
    const respond = (isAccepted: boolean): void => {
      const issuers = isAccepted ? accepted : refused
      issuers.add(peer?.issuer)
      response.writeHead(isAccepted ? 200 : 401, { 'content-type': 'application/json' })
      response.end(JSON.stringify(discovery))
    }
    isTrusted(peer).then(respond, () => response.writeHead(503).end())
  })
  server.prependListener('secureConnection', (socket: TLSSocket) =>
    peers.set(socket, socket.getPeerX509Certificate()),
  )
  await once(server.listen(extensionPort, '127.0.0.1'), 'listening')
  return { accepted, refused, close: () => server.close().closeAllConnections() }
}

/** The objects and files that contain one of the CAs, as PEM or base64. The store's history is exempt. */
async function holdersOf(cas: readonly string[]): Promise<readonly string[]> {
  // The last full line of a certificate is part of its signature. In base64 it can have three alignments.
  const lines = cas.map((pem) => pem.trim().split('\n').at(-3) ?? pem)
  const marks = lines.flatMap((line) => [line, ...[0, 1, 2].map((at) => btoa(line.slice(at, at + 60)))])
  const holds = (text: string): boolean => marks.some((mark) => text.includes(mark))
  const kinds = (await user.kubectl('api-resources', '--verbs=list', '-o', 'name')).trim().split('\n')
  const { items }: { items: readonly { kind: string; metadata: { name: string } }[] } = JSON.parse(
    await user.kubectl('get', kinds.join(), '--all-namespaces', '-o', 'json'),
  )
  const files = readdirSync(cluster.dir, { recursive: true, encoding: 'utf8' })
    .filter((name) => !name.startsWith('data/'))
    .map((name) => `${cluster.dir}/${name}`)
    .filter(
      (path) => statSync(path, { throwIfNoEntry: false })?.isFile() && holds(readFileSync(path, 'latin1')),
    )
  const objects = items.filter((item) => holds(JSON.stringify(item)))
  return [...objects.map(({ kind, metadata }) => `${kind} ${metadata.name}`), ...files]
}
