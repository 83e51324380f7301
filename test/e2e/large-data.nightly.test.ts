/** With 1 GB in the store, no single request causes an election or moves a Lease. */
import { spawnSync } from 'node:child_process'
import { randomBytes, randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import t from 'tap'
import { readClusterFile } from '../../cluster/definition/cluster-file.ts'
import { openStoreOf } from '../../cluster/state/store/open-store.ts'
import { clusterIdentity } from '../../cluster/state/pki/identities.ts'
import { openLoadApi } from '../../cluster/observer/profiling/load-api.ts'
import { defined } from '../../lib/platform/assert.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'

if (spawnSync('etcdctl', ['version']).error) skipFile(t, 'needs etcdctl')
if (process.platform !== 'linux') skipFile(t, 'needs Linux')

const basePort = 28_800
const cluster = new E2eCluster('large-data', basePort)
const options = { timeout: testTimeoutMs }
t.setTimeout(6 * testTimeoutMs)
await cluster.create('--runtime=fake')
const { platform, dir } = cluster
const found = { dir, cluster: defined(readClusterFile(platform.files, dir), 'cluster.json') }
const store = openStoreOf(platform, found)
const api = await openLoadApi(platform, found)
const http = platform.network.httpClient({
  tls: clusterIdentity(platform.files, dir, 'admin'),
  connectTimeoutMs: 10_000,
})
const { namespace } = api
t.teardown(async () => {
  http.close()
  await Promise.allSettled([store.close(), api.close()])
  await cluster.purge()
})

const put = (key: string, value: string) =>
  ({ type: 'put', key: Buffer.from(key), value: Buffer.from(value) }) as const
const write = (success: ReturnType<typeof put>[]) =>
  store.txn({ compare: [], success, failure: [] }, { timeoutMs: 60_000 })
const megabytesOf = (name: string) =>
  Math.round(
    Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${cluster.pids().get(name)}/status`, 'utf8'))?.[1]) /
      1024,
  )

async function terms(): Promise<string> {
  const leases = await api.call('GET', '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases')
  return `term ${(await store.status()).map(({ status }) => status?.term)}, ${leases.match(/"leaseTransitions":\d+/g)}`
}

/**
 * Declares a test that `request` causes no election. It runs under writes, because followers tolerate a
 * longer silence from an idle leader. `request` returns a remark for the output.
 */
function disturbsNobody(name: string, request: () => Promise<string>): void {
  void t.test(name, { ...options }, async (t) => {
    const before = await terms()
    let isDone = false
    let slowestMs = 0
    const keepWriting = async () => {
      while (!isDone) {
        const startMs = performance.now()
        await write([put('/other', '')])
        slowestMs = Math.max(slowestMs, performance.now() - startMs)
        await new Promise((resolve) => setTimeout(resolve, 20))
      }
    }
    const [remark] = await Promise.all([request().finally(() => (isDone = true)), keepWriting()])
    t.equal(await terms(), before, `${remark}; the slowest write took ${Math.round(slowestMs)} ms`)
  })
}

/** `command` is a line for the shell, in which etcdctl talks to the leader. */
async function onLeader(command: string): Promise<string> {
  const port = basePort + 10 + Number((await cluster.status()).leader?.slice(1))
  const settings = {
    ENDPOINTS: `https://127.0.0.1:${port}`,
    CACERT: `${dir}/pki/store-ca.crt`,
    CERT: `${dir}/pki/admin-store.crt`,
    KEY: `${dir}/pki/admin-store.key`,
  }
  const environment = Object.entries(settings).map(([name, value]) => `ETCDCTL_${name}=${value}`)
  const { code, stdout, stderr } = await cluster.run('env', [
    ...environment,
    'bash',
    '-o',
    'pipefail',
    '-c',
    `${command.replaceAll('etcdctl', 'etcdctl --command-timeout=100s')} | wc -c`,
  ])
  if (code !== 0) throw new Error(stderr)
  return `${stdout.trim()} bytes`
}

async function list(query: string, accept: string): Promise<string> {
  const startMb = megabytesOf('a1')
  let bytes = 0
  let extraMb = 0
  const sampling = setInterval(() => (extraMb = Math.max(extraMb, megabytesOf('a1') - startMb)), 50).unref()
  const url = `https://127.0.0.1:${basePort + 1}/api/v1/secrets${query}`
  const { status, body } = await http.request({ method: 'GET', url, headers: { accept } })
  for (let chunk = await body.read(); chunk; chunk = await body.read()) bytes += chunk.length
  clearInterval(sampling)
  const remark = `status ${status}, ${bytes} bytes, ${extraMb} MB beyond ${startMb} MB`
  if (status !== 200 || extraMb > 250) throw new Error(remark)
  return remark
}

void t.test(
  'the controller-managers stay small beside 550 MB of Secrets',
  { timeout: 3 * testTimeoutMs },
  async (t) => {
    await list('', 'application/json')
    const data = { value: randomBytes(500_000).toString('base64') }
    for (let n = 0; n < 820; n += 1) {
      const metadata = {
        name: `s${n}`,
        namespace,
        uid: randomUUID(),
        creationTimestamp: '2026-01-01T00:00:00Z',
      }
      const secret = { apiVersion: 'v1', kind: 'Secret', metadata, data, type: 'Opaque' }
      await write([put(`/registry/secrets/${namespace}/s${n}`, JSON.stringify(secret))])
    }
    for (let n = 0; n < 1120; n += 1)
      await write(
        Array.from({ length: 100 }, (_, at) => put(`/k/${n}/${at}`, data.value.slice(n + at, n + at + 4100))),
      )
    const sizeMb = Math.max(megabytesOf('c1'), megabytesOf('c2'))
    t.ok(sizeMb < 100, `${sizeMb} MB`)
  },
)

const json = 'application/json'
for (const [query, accept] of [
  ['', json],
  ['', 'application/vnd.kubernetes.protobuf'],
  ['', 'application/yaml'],
  ['', `${json};as=Table;v=v1;g=meta.k8s.io`],
  ['?watch=1&timeoutSeconds=1&fieldSelector=type%3DOpaque', json],
] as const)
  disturbsNobody(`GET secrets${query} as ${accept}`, () => list(query, accept))

for (const command of [
  'etcdctl get / --prefix --keys-only',
  'etcdctl get /k/ --prefix -w protobuf',
  'etcdctl get /k/ --prefix --sort-by=VALUE --limit=1',
  "printf '\\nget /k/ --prefix --sort-by=MODIFY --limit=1\\n\\n\\n' | etcdctl txn",
  'etcdctl endpoint hashkv',
  `etcdctl snapshot save ${dir}/snapshot.db`,
  'etcdctl del /k/ --prefix --prev-kv -w protobuf',
])
  disturbsNobody(command, () => onLeader(command))

disturbsNobody('a compaction that begins with the usual timeouts', async () => {
  await cluster.waitFor('the usual timeouts', testTimeoutMs, async () => store.slowdown?.() === 1)
  const revision = "$(etcdctl get x -w fields | awk '/Revision/ {print $3}')"
  await onLeader(`etcdctl compact ${revision}`)
  const hasFinished = (name: string) => readFileSync(`${dir}/logs/${name}.log`, 'utf8').includes('reclaimed')
  await cluster.waitFor('its end', testTimeoutMs, async () => ['m1', 'm2', 'm3'].every(hasFinished))
  return 'all members have reclaimed the space'
})

disturbsNobody('etcdctl defrag', () => onLeader('etcdctl defrag'))

disturbsNobody('deleting the namespace of the Secrets', async () => {
  const largestMb = () => Math.max(megabytesOf('a1'), megabytesOf('a2'))
  const startMb = largestMb()
  let extraMb = 0
  const sampling = setInterval(() => (extraMb = Math.max(extraMb, largestMb() - startMb)), 50).unref()
  await api.call('DELETE', `/api/v1/namespaces/${namespace}`)
  await cluster.waitFor(
    'its end',
    testTimeoutMs,
    async () => !(await api.call('GET', '/api/v1/namespaces')).includes(namespace),
  )
  clearInterval(sampling)
  const remark = `an apiserver needed ${extraMb} MB beyond ${startMb} MB`
  if (extraMb > 250) throw new Error(remark)
  return remark
})
