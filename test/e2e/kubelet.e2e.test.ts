/** The kubelet's API as monitoring and port-forward use it, and a kubelet that joins as kubeadm starts it. */
import t, { type Test } from 'tap'
import { issueCertificate } from '../../lib/platform/node/certificates.ts'
import { readAllText } from '../../lib/platform/async/read-all.ts'
import { skip, skipFile } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, parseJsonOutput, testTimeoutMs } from './cluster.ts'
import { hasKubectl, E2eUser } from './user.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

const cluster = new E2eCluster('kubelet', 19_400)
const { files, network } = cluster.platform
const user = new E2eUser(cluster)
const http = network.httpClient({ tls: { isUnverified: true }, connectTimeoutMs: 30_000 })
const timeout = testTimeoutMs
const waitMs = 90_000
const kubectl = async (words: string): Promise<string> => (await user.kubectl(...words.split(' '))).trim()

async function get(url: string, token?: string): Promise<{ readonly status: number; readonly body: string }> {
  const headers: Record<string, string> = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const { status, body } = await http.request({ method: 'GET', url, headers })
  return { status, body: await readAllText(body, { sizeBytesMax: 1 << 24 }) }
}

function write(name: string, content: string | object): string {
  files.write(`${cluster.dir}/${name}`, typeof content === 'string' ? content : JSON.stringify(content))
  return `${cluster.dir}/${name}`
}

async function tokenOf(account: string): Promise<string> {
  await kubectl(`create serviceaccount ${account}`)
  const request = write('token.json', {
    apiVersion: 'authentication.k8s.io/v1',
    kind: 'TokenRequest',
    spec: {},
  })
  const response = await kubectl(
    `create --raw /api/v1/namespaces/default/serviceaccounts/${account}/token -f ${request}`,
  )
  return parseJsonOutput<{ status: { token: string } }>(response).status.token
}

const manifests = `
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: scraper}
rules: [{apiGroups: [''], resources: [nodes/metrics, nodes/stats, nodes/log], verbs: [get]}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  serviceAccountName: scraper
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  containers:
  - name: web
    image: skedia.local/web:1
    volumeMounts: [{name: data, mountPath: /data}]
    readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1}
`

t.setTimeout(timeout)
t.teardown(async () => {
  http.close()
  await cluster.purge()
})
await cluster.create('--members=1', '--apiservers=1', '--nodes=1')
const token = await tokenOf('scraper')
await kubectl(`create -f ${write('objects.yaml', manifests)}`)
await kubectl('create clusterrolebinding scraper --clusterrole=scraper --serviceaccount=default:scraper')
await kubectl('wait pod/web --for=condition=Ready --timeout=90s')
const base = await kubectl(
  'get node n1 -o jsonpath=https://{.status.addresses[0].address}:{.status.daemonEndpoints.kubeletEndpoint.Port}',
)
const scrape = async (path: string): Promise<string> => (await get(base + path, token)).body

void t.test('a token can access exactly the endpoints that RBAC grants', { timeout }, async (t) => {
  t.equal((await get(`${base}/healthz`)).status, 401)
  t.equal((await get(`${base}/metrics`, 'invalid')).status, 401)
  for (const path of ['/healthz', '/pods', '/configz', '/exec/default/web/web', '/storage'])
    t.equal((await get(base + path, token)).status, 403, path)
  const metrics = await scrape('/metrics')
  t.match(metrics, 'kubelet_running_pods 1\n')
  t.match(metrics, 'kubelet_pod_start_duration_seconds_count 1\n')
  t.match(metrics, 'kubelet_runtime_operations_total{operation_type="start_container"} 1\n')
  t.match(await scrape('/metrics/probes'), /pod="web".*probe_type="Readiness",result="successful"\} [1-9]/)
  t.match(await scrape('/metrics/slis'), 'name="runtime",type="readyz"} 1')
  t.match(await kubectl('get --raw /api/v1/nodes/n1/proxy/configz'), '"clusterDomain":"cluster.local"')
  t.match(await kubectl('get --raw /api/v1/nodes/n1/proxy/runningpods/'), '"image":"skedia.local/web:1"')
})

void t.test(
  'memory, network, volume usage and log files of real containers are served',
  { timeout },
  async (t) => {
    if (!cluster.hasRealPods) return skip(t, 'needs real containers')
    const cadvisor = await scrape('/metrics/cadvisor')
    t.match(cadvisor, /container_oom_events_total\{container="web".*\} 0/)
    t.match(cadvisor, /container_memory_rss\{container="web".*\} [1-9]/)
    t.match(cadvisor, /container_memory_working_set_bytes\{container="",id="\/"\} [1-9]/)
    t.match(cadvisor, /container_memory_working_set_bytes\{container="",.*pod="web"\} [1-9]/)
    t.match(await scrape('/metrics'), /^kubelet_certificate_manager_server_ttl_seconds \d{8}/m)
    t.match(cadvisor, /container_network_receive_bytes_total\{.*pod="web",interface="eth0"\} [1-9]/)
    t.match(await scrape('/metrics'), /kubelet_volume_stats_capacity_bytes\{.*"data"\} [1-9]/)
    t.match(await scrape('/stats/summary'), /"podRef".*"rssBytes":[1-9].*"pvcRef"/)
    const [, directory] = /href="(.*)"/.exec(await scrape('/logs/pods/')) ?? []
    t.match(await scrape(`/logs/pods/${directory}web/0.log`), 'listening on port 8080')
    files.symlink(`${cluster.dir}/objects.yaml`, `${cluster.dir}/nodes/n1/logs/link`)
    t.match(await scrape('/logs/pods/link'), /^no such log/)
  },
)

void t.test(
  'a port-forward to a deleted pod fails without dialing its old address',
  { timeout },
  async (t) => {
    if (!cluster.hasRealPods) return skip(t, 'needs real containers')
    const forward = await cluster.spawn('kubectl', ['port-forward', 'web', ':8080'])
    t.teardown(() => {
      forward.kill('SIGKILL')
    })
    const lines: string[] = []
    forward.onLine = (line) => {
      lines.push(line)
    }
    const address = await cluster.waitFor(
      'the local port',
      waitMs,
      async () => /127[\d.:]+/.exec(lines.join())?.[0],
    )
    t.match((await get(`http://${address}/`)).body, 'web version 1')
    await kubectl('delete pod web')
    await t.rejects(get(`http://${address}/`))
    const error = await cluster.waitFor('the error', waitMs, async () =>
      lines.find((line) => line.includes('to the pod')),
    )
    t.match(error, /is not running/)
  },
)

function kubeconfigOf(credentials: object): object {
  return {
    clusters: [{ name: 'c', cluster: { server: cluster.endpoint, 'certificate-authority': 'pki/ca.crt' } }],
    users: [{ name: 'c', user: credentials }],
    contexts: [{ name: 'c', context: { cluster: 'c', user: 'c' } }],
    'current-context': 'c',
  }
}

/** Runs a kubelet until it has obtained a certificate and started a pod with it. */
async function join(t: Test, name: string, ...flags: readonly string[]): Promise<void> {
  const config = write('kubelet.yaml', {
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    authentication: { x509: { clientCAFile: 'pki/ca.crt' } },
    healthzPort: 0,
    maxPods: 7,
    podCIDR: '10.250.0.0/24',
    rotateCertificates: true,
  })
  const root = `${cluster.dir}/${name}`
  const common = `bin/skedia.js kubelet --container-runtime=fake --node-ip=127.0.0.1 --port=0 --hostname-override=${name}`
  const paths = [`--config=${config}`, `--root-dir=${root}`, `--kubeconfig=${root}.conf`]
  const kubelet = await cluster.spawn(process.execPath, [...common.split(' '), ...paths, ...flags])
  kubelet.onLine = (line) => t.comment(line)
  t.teardown(() => {
    kubelet.kill('SIGKILL')
  })
  await cluster.waitFor('a certificate', waitMs, async () =>
    files.exists(`${root}/pki/kubelet-client-current.pem`),
  )
  await kubectl(`run ${name} --image=web --overrides={"spec":{"nodeName":"${name}"}}`)
  await kubectl(`wait pod/${name} --for=condition=Ready --timeout=90s`)
  t.equal(await kubectl(`get node ${name} -o jsonpath={.status.capacity.pods}`), '7')
  kubelet.kill('SIGTERM')
  t.equal((await kubelet.exited).code, 0)
}

const approval = 'system:certificates.k8s.io:certificatesigningrequests'

void t.test(
  'a kubelet with --config and --bootstrap-kubeconfig joins the cluster',
  { timeout },
  async (t) => {
    const bootstrap = write('bootstrap.conf', kubeconfigOf({ token: await tokenOf('joiner') }))
    for (const [name, role] of Object.entries({
      request: 'system:node-bootstrapper',
      approve: `${approval}:nodeclient`,
    }))
      await kubectl(`create clusterrolebinding ${name} --clusterrole=${role} --serviceaccount=default:joiner`)
    await join(t, 'joined', `--bootstrap-kubeconfig=${bootstrap}`)
  },
)

void t.test(
  'an expiring client certificate is rotated, without the bootstrap credentials',
  { timeout },
  async (t) => {
    await kubectl(
      `create clusterrolebinding renew --clusterrole=${approval}:selfnodeclient --group=system:nodes`,
    )
    const ca = {
      certificate: files.readText(`${cluster.dir}/pki/ca.crt`),
      privateKey: files.readText(`${cluster.dir}/pki/ca.key`),
    }
    const subject = { commonName: 'system:node:aging', organizations: ['system:nodes'] }
    const { certificate, privateKey } = await issueCertificate(ca, {
      ...subject,
      usages: ['client'],
      days: 0.01,
    })
    write(
      'aging.conf',
      kubeconfigOf({ 'client-certificate-data': btoa(certificate), 'client-key-data': btoa(privateKey) }),
    )
    await join(t, 'aging', `--bootstrap-kubeconfig=${cluster.dir}/deleted.conf`)
  },
)

void t.test(
  "a kubelet counts the supervisor's failures to renew its certificates",
  { timeout },
  async (t) => {
    const counts = async () =>
      (await scrape('/metrics')).match(/(?<=^kubelet_\w+_expiration_renew_errors )\d+/gm) ?? []
    t.same(await counts(), ['0', '0'])
    for (const name of ['ca.key', 'n1.crt', 'n1-server.crt']) files.remove(`${cluster.dir}/pki/${name}`)
    await cluster.waitFor('both errors', waitMs, async () => (await counts()).filter(Number).length === 2)
  },
)
