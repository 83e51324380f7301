/** Steps and roles in virtual time. The clients are functions, and a label marks the primary. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import * as fc from 'fast-check'
import t, { type Test } from 'tap'
import { startCluster } from '../../../cluster/library/start-cluster.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { targetedSchedules } from '../../../lib/faults/arbitraries.ts'
import { createNodeFiles } from '../../../lib/platform/node/files.ts'
import { judgeApplication } from '../../checkers/application-verdict.ts'
import { readRun } from '../../report/run-directory.ts'
import { verdictText } from '../../report/run-text.ts'
import { reportedSteps, stepCharts } from '../../report/step-text.ts'
import { type DeployOptions, deploy } from '../application/application.ts'

const labels = { app: 'db' }

function statefulSet(image: string, spec: object = {}) {
  const template = {
    metadata: { labels },
    spec: { containers: [{ name: 'db', image, ports: [{ containerPort: 80 }] }] },
  }
  const own = { serviceName: 'db', replicas: 2, selector: { matchLabels: labels }, template, ...spec }
  return { apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name: 'db' }, spec: own }
}

async function setup(t: Test, options: Partial<DeployOptions> = {}) {
  const runsDir = mkdtempSync(`${tmpdir()}/skedia-runs-`)
  const cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 3 })
  t.teardown(() => cluster.close().finally(() => rmSync(runsDir, { recursive: true })))
  const store = { primary: 'db-0', values: [] as string[] }
  const app = await deploy(cluster, {
    manifests: [statefulSet('db:1')],
    primary: ({ name }) => name === store.primary,
    ...options,
  })
  const write = async (_: unknown, value: string) => store.values.push(value)
  const client = { write, read: async () => store.values, runsDir, intervalMs: 250 }
  const podOf = (name: string) => cluster.client.resource(pods, 'default').get(name)
  return { cluster, app, store, client, podOf }
}

t.test('each planned disruption replaces its pods, and the drained node is usable afterwards', async (t) => {
  const { cluster, app, client, podOf } = await setup(t)
  const node = (await podOf('db-1')).spec?.nodeName
  const steps = [
    { kind: 'drain', target: 'secondary' },
    { kind: 'delete', target: 'primary' },
    { kind: 'restart', target: 'statefulset/db' },
    { kind: 'upgrade', manifests: [statefulSet('db:2')] },
    { kind: 'upgrade', manifests: [statefulSet('db:2')] },
  ] as const
  const run = await app.test({ steps }, client)
  t.equal(run.verdict.result, 'held', verdictText(run))
  const both = ['pod/db-0', 'pod/db-1']
  t.same(
    run.strikes.map(({ targets }) => targets),
    [['pod/db-1'], ['pod/db-0'], both, both, both],
  )
  t.not((await podOf('db-1')).spec?.nodeName, undefined)
  t.equal((await podOf('db-0')).spec?.containers[0]?.image, 'db:2')
  t.notOk((await cluster.client.resource(nodes).get(`${node}`)).spec?.unschedulable)
  t.notMatch(run.command, 'db:2', 'the saved run has no manifests, which may hold Secrets')
})

t.test('a role is resolved when its fault begins, and is drawn on its pod', async (t) => {
  const { cluster, app, store, client, podOf } = await setup(t)
  const node = (await podOf('db-1')).spec?.nodeName
  const write = async (replica: unknown, value: string) => {
    if ((await podOf('db-0')).status?.containerStatuses?.[0]?.state?.running === undefined)
      store.primary = 'db-1'
    return client.write(replica, value)
  }
  const run = await app.test(
    [
      { kind: 'kill', target: 'primary', atMs: 1_000, durationMs: 3_000 },
      { kind: 'power-off', target: 'node/primary', atMs: 8_000, durationMs: 1_000 },
    ],
    { ...client, write },
  )
  t.same(
    run.strikes.map(({ targets }) => targets),
    [['pod/default/db-0'], [`node/${node}`]],
    verdictText(run),
  )
  t.same(
    stepCharts(run)[0]?.pods.map(({ primary }) => primary.map(({ endMs }) => endMs !== undefined)),
    [[true], [false]],
  )
  await cluster.close()
})

t.test('a loss is charged to its step, and the saved run gets the same verdict', async (t) => {
  const { app, store, client } = await setup(t)
  const onProgress = (text: string) => text.startsWith('step 2') && store.values.splice(0, 3)
  const run = await app.test({ steps: [{ kind: 'delete', target: 'any' }], repeat: 3, onProgress }, client)
  t.same(
    reportedSteps(run).map(({ lost }) => lost.length),
    [0, 0, 3, 0],
  )
  t.match(verdictText(run), /✗ violated\n.*lost-writes: 3 of/)
  const { history, application } = readRun(createNodeFiles(), `${run.directory}`)
  t.same(application && judgeApplication(history, application).violations, run.verdict.violations)
})

t.test('a step that never ends is a violation with its reason, and ends the test', async (t) => {
  const { app, client } = await setup(t, {
    manifests: [statefulSet('db:1', { updateStrategy: { type: 'OnDelete' } })],
  })
  const run = await app.test({ steps: [{ kind: 'restart', target: 'all' }], repeat: 2 }, client)
  t.match(run.verdict.violations, [
    { checker: 'stuck-step', message: /db-0 has not been replaced, because .* OnDelete/ },
  ])
  t.equal(reportedSteps(run).length, 2)
})

t.test('a step waits until the application has settled', async (t) => {
  let settledAtMs = 0
  const { cluster, app, client } = await setup(t, {
    settled: () => settledAtMs === 0 || cluster.nowMs() > settledAtMs,
  })
  const onProgress = (text: string) => {
    if (text.startsWith('step 1')) settledAtMs = cluster.nowMs() + 15_000
  }
  const run = await app.test({ steps: [{ kind: 'delete', target: 'any' }], onProgress }, client)
  t.ok(Number(reportedSteps(run)[1]?.step.tookMs) >= 15_000)
})

t.test("a partition separates the primary's node from those of the other replicas", async (t) => {
  const { app, client } = await setup(t)
  const run = await app.test(
    { steps: [{ kind: 'split', target: 'node/primary', with: [], from: ['node/all'] }] },
    client,
  )
  t.same(
    run.application?.faults.map(({ touched }) => touched),
    [['pod/db-0']],
    verdictText(run),
  )
  t.match(reportedSteps(run)[1]?.step.label, /^partition node\/primary \(n\d\)$/)
})

t.test('an upgrade that replaces no pod does not hold', async (t) => {
  const { app, client } = await setup(t)
  const run = await app.test({ steps: [{ kind: 'upgrade', manifests: [statefulSet('db:1')] }] }, client)
  t.match(run.verdict, {
    result: 'unknown',
    doubts: [/to make it count/, /step 1, upgrade: it replaced no pod/],
  })
})

t.test('a test after reset meets the pods that reset has made', async (t) => {
  const { app, client, podOf } = await setup(t, { primary: undefined })
  await app.reset()
  const { uid } = (await podOf('db-1')).metadata
  await app.test([{ kind: 'kill', target: 'pod/db-0', atMs: 500, durationMs: 500 }], client)
  t.equal((await podOf('db-1')).metadata.uid, uid)
  await t.rejects(
    app.test({ steps: [{ kind: 'delete', target: 'primary' }] }, client),
    /needs the option primary/,
  )
  await t.rejects(
    app.test({ steps: [{ kind: 'restart', target: 'deployment/db' }] }, client),
    /the workloads are statefulset\/db/,
  )
})

t.test('generated schedules have roles and planned disruptions', async (t) => {
  const options = {
    targets: ['primary', 'node/secondary'],
    kinds: ['delete', 'drain', 'kill', 'power-off'] as const,
  }
  const schedules = await fc.sample(targetedSchedules({ ...options, timeMs: 10_000, countMax: 3 }), {
    seed: 1,
    numRuns: 50,
  })
  t.same([...new Set(schedules.flat().map(({ kind, target }) => `${kind} ${target}`))].sort(), [
    'delete primary',
    'drain node/secondary',
    'drain primary',
    'kill primary',
    'power-off node/secondary',
  ])
})
