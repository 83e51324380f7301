/** The store of `harness/real/application/known-verdicts.slow.test.ts`, on real pods and disks. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import * as fc from 'fast-check'
import t from 'tap'
import {
  type ApplicationClient,
  deploy,
  describeRun,
  faults,
  type Replica,
} from '../../../cli/exports/testing.ts'
import type { Defect } from '../../../harness/real/application/replicated-store.fixture.ts'
import { nightly } from '../../../lib/platform/testing/skip.ts'
import { testTimeoutMs as timeout } from '../cluster.ts'
import { debianImage } from '../workloads/debian-images.ts'
import { requireLoopDisks } from './loop-devices.ts'
import { startWithDisks } from './trial.ts'

requireLoopDisks(t)
t.setTimeout(5 * timeout)
const runsDir = mkdtempSync(`${tmpdir()}/skedia-known-verdicts-`)
const cluster = await startWithDisks(3, [{ image: () => debianImage('node') }])
t.teardown(() => cluster.close().then(() => rmSync(runsDir, { recursive: true })))

const entryPoints = [fileURLToPath(new URL('store-server.fixture.js', import.meta.url))]
const program = buildSync({ entryPoints, bundle: true, platform: 'node', write: false }).outputFiles[0]?.text
const metadata = { name: 'db' }
const labels = { app: 'db' }
const container = {
  name: 'db',
  image: 'skedia.local/node:1',
  command: ['node', '/program/server.cjs', '2'],
  ports: [{ containerPort: 8080 }],
  readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 1 },
  volumeMounts: ['data', 'scratch', 'program'].map((name) => ({ name, mountPath: `/${name}` })),
}
const volumes = [
  { name: 'scratch', emptyDir: {} },
  { name: 'program', configMap: metadata },
]
const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '32Mi' } } }
const set = {
  serviceName: 'db',
  replicas: 2,
  podManagementPolicy: 'Parallel',
  selector: { matchLabels: labels },
  template: { metadata: { labels }, spec: { containers: [container], volumes } },
  volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claim }],
}
await cluster.apply(
  { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { 'server.cjs': program } },
  {
    apiVersion: 'v1',
    kind: 'Service',
    metadata,
    spec: { clusterIP: 'None', publishNotReadyAddresses: true, selector: labels },
  },
  { apiVersion: 'apps/v1', kind: 'StatefulSet', metadata, spec: set },
)

function post({ address }: Replica, path: string, body: string, signal = AbortSignal.timeout(5000)) {
  return fetch(`http://${address}/${path}`, { method: 'POST', body, signal })
}

let defect: Defect | 'none' = 'none'
const app = await deploy(cluster, {
  selector: 'app=db',
  setup: (replicas) => Promise.all(replicas.map((replica) => post(replica, 'setup', defect))),
})
const powerCut = app.targets.nodes.map(
  (target) => ({ kind: 'power-cut', target, atMs: 1000, durationMs: 1500 }) as const,
)
const client: ApplicationClient = {
  runsDir,
  write: (replica, value, signal) => post(replica, 'write', value, signal),
  read: async (replica, signal) => {
    const response = await post(replica, 'read', '', signal)
    if (!response.ok) throw new Error(await response.text())
    return JSON.parse(await response.text())
  },
}

t.test('the correct store holds under a power cut, without a warning', { timeout }, async (t) => {
  const run = await app.test(powerCut, client)
  t.equal(run.verdict.result, 'held', describeRun(run))
  t.same(run.verdict.coverage?.warnings, [])
})

t.test(
  'syncDisks saves only what a store that does not sync wrote before the test',
  { timeout },
  async (t) => {
    defect = 'no-sync'
    const run = await app.test(powerCut, { ...client, syncDisks: true })
    const lost = run.verdict.violations.find(({ checker }) => checker === 'lost-writes')?.operations ?? []
    t.ok(lost.length > 1, describeRun(run))
    t.notOk(lost.includes(Number(run.history.operations.find(({ outcome }) => outcome.type === 'ok')?.id)))
  },
)

t.test('data in an emptyDir does not hold under a power cut', { timeout }, async (t) => {
  defect = 'data-outside-claim'
  t.match((await app.test(powerCut, client)).verdict, {
    result: 'unknown',
    doubts: [/wrote nothing to the disks.*scratch/],
  })
})

t.test('only a store that ignores a failed write loses it to a full disk', { timeout }, async (t) => {
  const fullDisks = app.targets.pods.map(
    (target) => ({ kind: 'full-disk', target, atMs: 300, durationMs: 1500 }) as const,
  )
  defect = 'none'
  const correct = await app.test(fullDisks, client)
  t.equal(correct.verdict.result, 'held', describeRun(correct))
  defect = 'ignores-failed-write'
  const careless = await app.test(fullDisks, client)
  t.equal(careless.verdict.violations[0]?.checker, 'lost-writes', describeRun(careless))
})

// A flipped bit may rightly give a violation, because the store has no checksums. Not every kernel can delay.
for (const kind of [
  'kill',
  'power-off',
  'power-cut',
  'pause',
  'isolate',
  'partition',
  'drop',
  'full-disk',
] as const)
  t.test(
    `the correct store holds under generated faults of the kind ${kind}`,
    { ...nightly, timeout },
    async (t) => {
      defect = 'none'
      const targets = [...app.targets.pods, ...app.targets.nodes].filter(
        (one) => kind !== 'partition' || one.startsWith('pod/'),
      )
      for (const schedule of await fc.sample(faults({ targets, kinds: [kind], timeMs: 4000 }), {
        seed: 1,
        numRuns: 2,
      })) {
        const run = await app.test(schedule, client)
        t.equal(run.verdict.result, 'held', describeRun(run))
      }
    },
  )

t.test('a write that hides its timeouts is a mistake of the client', { ...nightly, timeout }, async (t) => {
  defect = 'none'
  const write: ApplicationClient['write'] = (replica, value) =>
    post(replica, 'write', value, AbortSignal.timeout(300)).catch(() => {})
  const run = await app.test(powerCut, { ...client, write })
  t.match(run.verdict.doubts, [/while no replica was running/], describeRun(run))
})

t.test('a store that stays split has diverged', { ...nightly, timeout: 2 * timeout }, async (t) => {
  defect = 'stays-split'
  const split = {
    kind: 'split',
    target: 'pod/db-0',
    with: [],
    from: ['rest'],
    atMs: 500,
    durationMs: 2000,
  } as const
  const run = await app.test([split], client)
  t.same(Object.keys(run.verdict.violations[0]?.lacking ?? {}), ['db-0', 'db-1'], describeRun(run))
})
