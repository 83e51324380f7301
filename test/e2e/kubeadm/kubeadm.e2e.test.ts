/** A control plane of separate processes that are started with kubeadm's flags. */
import type { ChildProcess } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:https'
import t from 'tap'
import { fetchText } from '../../../lib/platform/connections/http-text.ts'
import { createCa, createSelfSigned, issueCertificate } from '../../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { end, startChild, pollUntil, untilListening } from '../../../harness/real/children.ts'
import { testTimeoutMs } from '../cluster.ts'
import { kubeadmFlags, kubeadmPorts } from './flags.ts'

t.setTimeout(testTimeoutMs)

const managerPort = 28_510
const schedulerPort = 28_511
const standbyPort = 28_512
const proxyPort = 28_513
const proxyHealthPort = 28_514
const kubeletPort = 28_515
const ca = await createCa({ commonName: 'kubernetes' })
const pair = await issueCertificate(ca, {
  commonName: 'admin',
  organizations: ['system:masters'],
  ipAddresses: ['127.0.0.1'],
  usages: ['server', 'client'],
})
const accountKeys = generateKeyPairSync('rsa', { modulusLength: 2048 })
const server = `https://127.0.0.1:${kubeadmPorts.api}`
const directory = t.testdir({
  'ca.crt': ca.certificate,
  'front-proxy-ca.crt': (await createCa({ commonName: 'front-proxy' })).certificate,
  'ca.key': ca.privateKey,
  'tls.crt': pair.certificate,
  'tls.key': pair.privateKey,
  'sa.pub': accountKeys.publicKey.export({ type: 'spki', format: 'pem' }),
  'sa.key': accountKeys.privateKey.export({ type: 'pkcs1', format: 'pem' }),
  'admin.conf': JSON.stringify({
    'current-context': 'a',
    contexts: [{ name: 'a', context: { cluster: 'a', user: 'a' } }],
    clusters: [{ name: 'a', cluster: { server, 'certificate-authority-data': btoa(ca.certificate) } }],
    users: [
      {
        name: 'a',
        user: { 'client-certificate-data': btoa(pair.certificate), 'client-key-data': btoa(pair.privateKey) },
      },
    ],
  }),
})

const flags = kubeadmFlags(directory)
const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })
const admin = platform.network.httpClient({ tls: { ...pair, isUnverified: true }, connectTimeoutMs: 30_000 })
const anonymous = platform.network.httpClient({ tls: { isUnverified: true }, connectTimeoutMs: 30_000 })
const children: ChildProcess[] = []
t.teardown(async () => {
  admin.close()
  anonymous.close()
  await Promise.all(children.map((child) => end(child)))
})

async function launch(command: keyof typeof flags, port: number, ...extra: readonly string[]): Promise<void> {
  const args = ['bin/skedia.js', command, ...flags[command].split(/\s+(?=--)/), ...extra]
  const child = startChild({ path: process.execPath, args, name: `${command}-${port}`, directory })
  children.push(child)
  await untilListening(child, port)
}

function call(path: string, body?: object) {
  const request = body && {
    method: 'POST',
    body: JSON.stringify(body),
    headers: { 'content-type': 'application/json' },
  }
  return fetchText(platform, admin, { url: new URL(path, server).href, timeoutMs: 30_000, ...request })
}

function get(port: number, path: string, token?: string) {
  const headers = token === undefined ? undefined : { authorization: `Bearer ${token}` }
  return fetchText(platform, anonymous, {
    url: `https://127.0.0.1:${port}${path}`,
    headers,
    timeoutMs: 30_000,
  })
}

const waitFor = (path: string, expected: RegExp) =>
  pollUntil(`${expected} in ${path}`, async () => expected.test((await call(path)).text), { everyMs: 200 })

async function tokenOf(namespace: string): Promise<string> {
  await waitFor(`/api/v1/namespaces/${namespace}/serviceaccounts/default`, /"uid"/)
  const { text } = await call(`/api/v1/namespaces/${namespace}/serviceaccounts/default/token`, { spec: {} })
  return JSON.parse(text).status.token
}

t.test("a member's first response already lists its client URLs", async (t) => {
  await launch('store', kubeadmPorts.client)
  const url = `https://127.0.0.1:${kubeadmPorts.client}`
  t.match(JSON.parse((await call(`${url}/v3/cluster/member/list`, {})).text).members, [
    { name: 'cp', clientURLs: [url] },
  ])
})

t.test('every component starts and passes its health checks', async (t) => {
  await launch(
    'apiserver',
    kubeadmPorts.api,
    '--v=2',
    '--profiling=false',
    '--service-node-port-range=20000-20001',
  )
  await waitFor('/readyz', /^ok/)
  await Promise.all([
    launch('controller-manager', managerPort, `--secure-port=${managerPort}`),
    launch('scheduler', schedulerPort, `--secure-port=${schedulerPort}`),
    launch(
      'proxy',
      proxyPort,
      `--kubeconfig=${directory}/admin.conf`,
      '--proxy-mode=none',
      `--metrics-bind-address=127.0.0.1:${proxyPort}`,
      `--healthz-bind-address=127.0.0.1:${proxyHealthPort}`,
    ),
  ])
  t.match(await get(managerPort, '/healthz'), { status: 200 })
  t.match(await get(schedulerPort, '/livez'), { status: 200 })
  t.match(await call(`http://127.0.0.1:${proxyHealthPort}/livez`), { status: 200 })
  // No kubelet runs here, and kube-proxy turns load balancers away until its Node exists.
  t.match(await call(`http://127.0.0.1:${proxyHealthPort}/healthz`), {
    status: 503,
    text: '"nodeEligible":false,"healthy":true',
  })
})

t.test('metrics on the secure ports require authorization', async (t) => {
  await call('/apis/rbac.authorization.k8s.io/v1/clusterrolebindings', {
    metadata: { name: 'monitoring' },
    roleRef: { kind: 'ClusterRole', name: 'system:monitoring' },
    subjects: [{ kind: 'ServiceAccount', namespace: 'kube-system', name: 'default' }],
  })
  const tokens = [undefined, 'invalid', await tokenOf('default'), await tokenOf('kube-system')]
  for (const port of [managerPort, schedulerPort]) {
    const responses = await Promise.all(tokens.map((token) => get(port, '/metrics', token)))
    t.same(
      responses.map(({ status }) => status),
      [401, 401, 403, 200],
    )
  }
  t.match(await call(`https://127.0.0.1:${managerPort}/metrics`), { status: 200 }, 'with a client CA')
  t.match(await call(`https://127.0.0.1:${schedulerPort}/metrics`), { status: 401 }, 'without a client CA')
})

t.test('a second scheduler with the same flags stays on standby', async (t) => {
  await waitFor('/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler', /holderIdentity/)
  await launch('scheduler', standbyPort, `--secure-port=${standbyPort}`, '--leader-elect-retry-period=20ms')
  const token = await tokenOf('kube-system')
  const metrics = async () => (await get(standbyPort, '/metrics', token)).text
  await pollUntil('100 requests', async () => /rest_client_requests_total\S+ \d{3}/.test(await metrics()), {
    everyMs: 200,
  })
  t.notMatch(await metrics(), /^leader_election_master_status\S+ 1/m)
})

t.test('logs come from a kubelet with a self-signed certificate', async (t) => {
  const own = await createSelfSigned({ commonName: 'worker', dnsNames: ['worker'], ipAddresses: [], days: 1 })
  const kubelet = createServer({ cert: own.certificate, key: own.privateKey }, (request, response) =>
    response.end(request.url),
  )
  await once(kubelet.listen(kubeletPort, '127.0.0.1'), 'listening')
  t.teardown(() => kubelet.close().closeAllConnections())
  const status = {
    addresses: [{ type: 'InternalIP', address: '127.0.0.1' }],
    daemonEndpoints: { kubeletEndpoint: { Port: kubeletPort } },
    capacity: { pods: '1' },
  }
  await call('/api/v1/nodes', { metadata: { name: 'worker' }, status })
  const pods = '/api/v1/namespaces/default/pods'
  await call(pods, {
    metadata: { name: 'p' },
    spec: { tolerations: [{ operator: 'Exists' }], containers: [{ name: 'c', image: 'x' }] },
  })
  await waitFor(`${pods}/p`, /"nodeName":"worker"/)
  await waitFor('/api/v1/nodes/worker', /"podCIDR":"10.244/)
  t.match(await call(`${pods}/p/log`), { status: 200, text: '/containerLogs/default/p/c' })
})

t.test('NodePorts come from --service-node-port-range until it is full', async (t) => {
  const create = (name: string) =>
    call('/api/v1/namespaces/default/services', {
      metadata: { name },
      spec: { type: 'NodePort', ports: [{ port: 80 }] },
    })
  for (const name of ['a', 'b']) t.match((await create(name)).text, /"nodePort":2000[01]/)
  t.match((await create('c')).text, /range is full/)
})

t.test('the histograms that the usual dashboards use have samples', async (t) => {
  const responses = await Promise.all([
    call('/metrics'),
    call(`http://127.0.0.1:${kubeadmPorts.storeMetrics}/metrics`),
    call(`http://127.0.0.1:${proxyPort}/metrics`),
    tokenOf('kube-system').then((token) => get(schedulerPort, '/metrics', token)),
  ])
  const names = [
    'apiserver_client_certificate_expiration_seconds',
    'apiserver_request_sli_duration_seconds',
    'grpc_server_handling_seconds',
    'kubeproxy_sync_proxy_rules_duration_seconds',
    'scheduler_pod_scheduling_attempts',
    'scheduler_scheduling_attempt_duration_seconds',
  ]
  for (const name of names)
    t.ok(
      responses.some(({ text }) => new RegExp(`^${name}_count\\S* [1-9]`, 'm').test(text)),
      name,
    )
})
