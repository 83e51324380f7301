/** `skedia profile --tool latency` finds delays that are injected at known places. */
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { readClusterFile } from '../../cluster/definition/cluster-file.ts'
import { openLoadApi } from '../../cluster/profiling/load-api.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import { defined } from '../../platform/assert.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'

const cluster = new E2eCluster('latency', 28_600)
const options = { timeout: testTimeoutMs }
const delayMs = 60
t.setTimeout(testTimeoutMs)
t.teardown(() => cluster.purge())
await cluster.create('--runtime=fake')
const { platform, dir } = cluster
const found = { dir, cluster: defined(readClusterFile(platform.files, dir), 'cluster.json') }

async function profile(...flags: readonly string[]) {
  const stdout = await cluster.mustSkedia(
    'profile',
    '--tool=latency',
    '--time=2s',
    `--out=${dir}/profiles`,
    ...flags,
  )
  const rows = [...stdout.matchAll(/^ +(\S.*?) +([\d.]+) +[\d.]+ +([\d.]+)( +\d+%)?$/gm)].map(
    ([, name, median, mean, share]) => ({ name, median: Number(median), mean: Number(mean), share }),
  )
  const stages = rows.filter(({ share }) => share)
  const whole = defined(stages.pop(), 'the total')
  const slow = stages.flatMap(({ name, median }) => (median > 0.9 * delayMs ? name : []))
  return { stdout, stages, whole, slow }
}

void t.test(
  'the stages add up to the time of the client, and the trace reaches the kubelet',
  options,
  async (t) => {
    const { stdout, stages, whole } = await profile()
    t.ok(Math.abs(stages.reduce((sum, { mean }) => sum + mean, 0) - whole.mean) < 0.1, stdout)
    t.match(
      stdout,
      /queueing.*admission.*encoding.*hop to the leader.*WAL sync.*replication.*apply.*watch delivery/s,
    )
    t.match(stdout, /ReplicaSet created.*pod created.*pod bound.*pod ready.*Deployment ready/s)
    const { traceEvents } = JSON.parse(readFileSync(stdout.trim().split('\n').at(-1) ?? '', 'utf8'))
    const names = new Set(traceEvents.map(({ name }: { name: string }) => name))
    const expected = [
      'deployment',
      'replicaset',
      'POST pods',
      'WAL sync',
      'schedule and bind',
      'start_container',
    ]
    t.same(
      expected.filter((name) => !names.has(name)),
      [],
    )
  },
)

void t.test(
  'slow syncs of the followers appear as WAL sync, also without the built-in load',
  options,
  async (t) => {
    const control = requireControl(platform, found)
    t.teardown(() => control.clear().finally(() => control.close()))
    const { members, leader } = await control.status()
    for (const { name } of members)
      if (name !== leader) await control.impair({ kind: 'slow-disk', member: name, delayMs })
    t.same((await profile()).slow, ['WAL sync'])
    t.same((await profile('--no-load', '--time=5s')).slow, ['WAL sync'])
  },
)

void t.test('a slow webhook appears as admission, and is named', options, async (t) => {
  const read = (name: string) => readFileSync(`${dir}/pki/${name}`)
  const server = createServer(
    { cert: read('apiserver.crt'), key: read('apiserver.key') },
    async (request, response) => {
      const { request: asked, ...review } = JSON.parse(await text(request))
      response.setHeader('content-type', 'application/json')
      setTimeout(
        () => response.end(JSON.stringify({ ...review, response: { uid: asked.uid, allowed: true } })),
        delayMs,
      )
    },
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const api = await openLoadApi(platform, found)
  t.teardown(() => api.close().finally(() => server.close().closeAllConnections()))
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  await api.call('POST', '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations', {
    metadata: { name: 'slow' },
    webhooks: [
      {
        name: 'slow.example.com',
        clientConfig: { url, caBundle: read('ca.crt').toString('base64') },
        rules: [{ apiGroups: [''], apiVersions: ['v1'], resources: ['configmaps'], operations: ['CREATE'] }],
        admissionReviewVersions: ['v1'],
        sideEffects: 'None',
      },
    ],
  })
  const { stdout, slow } = await profile()
  t.same(slow, ['admission'])
  t.match(stdout, 'webhook slow.example.com')
})

void t.test('without clinic, the hottest functions and the CPU profile remain', options, async (t) => {
  const out = t.testdir()
  const scheduler = (await cluster.status()).processes.find(({ name, leading }) => name[0] === 's' && leading)
  const { code, stderr } = await cluster.run('env', [
    `XDG_CACHE_HOME=${out}`,
    `npm_config_cache=${out}/npm`,
    'npm_config_offline=true',
    process.execPath,
    ...[
      'bin/skedia.js',
      'profile',
      `${scheduler?.name}`,
      '--time=3s',
      `--out=${out}`,
      `--name=${cluster.name}`,
    ],
  ])
  // Root ignores a cache below another user's directory, and may find clinic in its own.
  t.equal(code === 0, !stderr.includes('installing'), stderr)
  t.match(stderr, /busy \d+ ms.*saved .*\.cpuprofile/s)
  const saved = readdirSync(out).find((name) => name.endsWith('.cpuprofile'))
  t.ok(readFileSync(`${out}/${saved}`, 'utf8').includes('"/skedia/scheduler/binding-cycle.ts"'))
  t.ok(readFileSync(`${out}/${saved}`, 'utf8').includes('"functionName":"score"'))
  const api = await openLoadApi(platform, found)
  t.teardown(() => api.close())
  await cluster.waitFor(
    "the load's nodes to go",
    60_000,
    async () => !(await api.call('GET', '/api/v1/nodes')).includes('skedia-profile'),
  )
})
