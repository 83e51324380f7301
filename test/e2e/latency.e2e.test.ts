/** `skedia profile` finds delays that are injected at known places, and names what uses CPU and memory. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { readClusterFile } from '../../cluster/definition/cluster-file.ts'
import { openLoadApi } from '../../cluster/observer/profiling/load-api.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import { findChromium, launchPage } from '../../cluster/dashboard/testing/chromium.ts'
import { defined } from '../../lib/platform/assert.ts'
import { skip } from '../../lib/platform/testing/skip.ts'
import { shownBy } from './clinic-page.ts'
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
  const slow = stages.filter(({ median }) => median > 0.9 * delayMs).map(({ name }) => name)
  return { stdout, stages, whole, slow }
}

void t.test(
  'the stages add up to the time of the client, and the trace reaches the kubelet',
  { ...options },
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
  { ...options },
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

void t.test("the page of a heap profile opens with Skedia's own frames", { ...options }, async (t) => {
  if (!findChromium()) return skip(t, 'needs Chromium')
  const { stdout, stderr } = await cluster.skedia(
    'profile',
    'a1',
    '--tool=heapprofiler',
    '--time=2s',
    `--out=${dir}/profiles`,
  )
  t.match(stderr, /kB allocated per request.*codecs/s)
  t.match(await shownBy(stdout.trim()), / \.\/api(server)?\/[\w/-]+\.ts.*In Application/)
})

void t.test('a slow webhook appears as admission, and is named', { ...options }, async (t) => {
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

void t.test('without clinic, the hottest functions and the CPU profile remain', { ...options }, async (t) => {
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

/** Profiles the leader while another is elected. @returns what the command has printed */
async function profileDeposed(t: Test, tool: string): Promise<{ output: string; path: string }> {
  const control = requireControl(platform, found)
  t.teardown(() => control.close())
  const flags = [`--tool=${tool}`, '--time=4s', `--out=${dir}/profiles`, `--dir=${dir}`]
  const child = spawn(process.execPath, ['bin/skedia.js', 'profile', 'leader', ...flags])
  const closed = once(child, 'close')
  const stdout = text(child.stdout)
  let output = ''
  child.stderr.setEncoding('utf8').on('data', (chunk) => (output += chunk))
  await cluster.waitFor('the recording', 60_000, async () => output.includes(' operations'))
  const name = defined(/recording (m\d)/.exec(output)?.[1], 'the leader')
  // A frozen leader cannot finish its recording before its successor is elected.
  await control.act('pause', name)
  await cluster.waitFor(
    'another leader',
    60_000,
    async () => ((await control.status()).leader ?? name) !== name,
  )
  await control.act('resume', name)
  t.same(await closed, [0, null], output)
  t.match(output, `! leadership changed, so this profile may mix roles: ${name} was leader in term`)
  return { output, path: (await stdout).trim() }
}

void t.test('a CPU profile has the time by part, and reports an election', { ...options }, async (t) => {
  const { output } = await profileDeposed(t, 'cpu-prof')
  for (const part of ['TLS and HTTP', 'codecs', 'Raft', 'WAL', 'MVCC', 'total'])
    t.match(output, `%  ${part}\n`)
})

void t.test("a profile's page says that its leader was deposed", { timeout: testTimeoutMs }, async (t) => {
  if (!findChromium()) return skip(t, 'needs Chromium')
  const { path } = await profileDeposed(t, 'heapprofiler')
  const { page, close } = await launchPage()
  t.teardown(close)
  await page.goto(`file://${path}`)
  await page.locator('.frame-info .frame-path', { hasText: /\w/ }).waitFor()
  // This fails if the graph covers the warning.
  await page.getByRole('alert').click()
  t.match(await page.getByRole('alert').innerText(), /leadership changed.*m\d was leader in term/)
})
