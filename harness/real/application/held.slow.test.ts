/**
 * A run holds only if it has tested what it says: the whole fault, all of the data, and the current revision.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import * as fc from 'fast-check'
import t from 'tap'
import { resources, startCluster } from '../../../cli/exports/index.ts'
import {
  type ApplicationClient,
  deploy,
  describeRun,
  faults,
  models,
  recorder,
} from '../../../cli/exports/testing.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { counted } from '../../../lib/trace/wording.ts'
import { stepsText } from '../../report/run-trace.ts'
import { replayRun } from '../../sim/run/replay.ts'

const cluster = await startCluster({
  isolation: 'sim',
  members: 1,
  apiservers: 1,
  nodes: 2,
  timeoutMs: 15_000,
})
const runsDir = mkdtempSync(`${tmpdir()}/skedia-held-`)
t.teardown(() => cluster.close().then(() => rmSync(runsDir, { recursive: true })))
t.setTimeout(300_000)
const pods = cluster.client.resource(resources.pods, 'default')

function workload(kind: string, name: string, more: object = {}, setting = 'old') {
  const labels = { app: name }
  const container = {
    name: 'db',
    image: 'db:1',
    ports: [{ containerPort: 80 }],
    env: [{ name: 'SYNC', value: setting }],
    envFrom: [{ configMapRef: { name, optional: true } }],
  }
  const template = { metadata: { labels }, spec: { containers: [container] } }
  const spec = {
    ...(kind !== 'DaemonSet' && { replicas: 2 }),
    selector: { matchLabels: labels },
    template,
    ...more,
  }
  return { apiVersion: 'apps/v1', kind, metadata: { name }, spec }
}

async function podsOf(name: string) {
  return (await pods.list({ labelSelector: `app=${name}` })).items
}

await cluster.apply(workload('StatefulSet', 'db'))
const app = await deploy(cluster, { selector: 'app=db' })
const kill = { kind: 'kill', target: 'pod/db-0', atMs: 300, durationMs: 0 } as const

/** `damage` gives what a replica returns once the fault has begun. */
async function testWith(stored: string[], damage: (values: string[], replica: string) => readonly string[]) {
  let writeCount = 0
  const client: ApplicationClient = {
    runsDir,
    write: (_, value) => {
      writeCount += 1
      return stored.push(value)
    },
    read: async ({ name }) => [
      ...(writeCount > 10 ? damage([...stored], name) : stored),
      '',
      `(${counted(stored.length / 2, 'row')})`,
    ],
  }
  return app.test([kill], client)
}

t.test('a killed pod stays down until its last kill has ended', async (t) => {
  const isRunning = async () =>
    (await pods.get('db-0')).status?.containerStatuses?.[0]?.state?.running !== undefined
  const running = cluster.faults.run([
    { ...kill, atMs: 0, durationMs: 2000 },
    { ...kill, atMs: 1000, durationMs: 3000 },
  ])
  await cluster.sleep(3800)
  t.notOk(await isRunning())
  t.same(
    (await running).map(({ witness }) => witness?.isSeen),
    [true, true],
  )
  await cluster.waitFor('the restart', isRunning, { timeoutMs: 1000 })
})

t.test('a pod can be deleted while it is killed, and its successor is not held down', async (t) => {
  const { uid } = (await pods.get('db-1')).metadata
  const running = cluster.faults.run([{ ...kill, target: 'pod/db-1', atMs: 0, durationMs: 5000 }])
  await cluster.sleep(500)
  await pods.delete('db-1')
  await cluster.waitFor('a new pod', async () => (await pods.get('db-1')).metadata.uid !== uid, {
    timeoutMs: 3000,
  })
  t.equal((await running).length, 1)
})

t.test('generated schedules kill pods both for a while and with a restart at once', async (t) => {
  const schedules = await fc.sample(faults({ targets: app.targets.pods, kinds: ['kill'] }), {
    seed: 1,
    numRuns: 100,
  })
  const share = schedules.flat().filter(({ durationMs }) => durationMs === 0).length / schedules.flat().length
  t.ok(share > 0.3 && share < 0.7, `${share}`)
})

t.test('the last read is judged by the values of earlier tests too', async (t) => {
  const stored = ['seed']
  t.match(
    describeRun(await testWith(stored, (values) => values)),
    /✓ held.*ran db:1, at the revision db-.*stayed down/s,
  )
  const run = await testWith(stored, (values) => values.slice(2))
  t.match(
    describeRun(run),
    /✗ violated\n.*lost-writes: 2 of \d+ values stored before this run are missing.*"seed"/,
  )
  t.same((await replayRun(run)).run.verdict, run.verdict)
  t.match(
    describeRun(await testWith(stored, (values, name) => values.slice(name === 'db-1' ? 1 : 0))),
    /diverged\n.*db-1 lacks 1 value from before this run \("seed"\)/,
  )
  t.equal((await testWith([], (values) => values)).verdict.result, 'held', 'the user may clear the data')
})

t.test('a value that nobody wrote is a violation, even on one replica', async (t) => {
  for (const invented of ['666', '9999999999', 'garbage'])
    t.match(
      describeRun(await testWith([], (values, name) => (name === 'db-1' ? [...values, invented] : values))),
      new RegExp(`✗ violated\n.*unexpected-values: db-1 has 1 value that no client wrote: "${invented}"`),
    )
})

t.test('a recorder judges the other values if it has read them before its first write', async (t) => {
  const history = recorder(cluster, { runsDir })
  const stored = ['9000000001', '9000000002']
  await history.read(async () => stored)
  await history.write('a', (value) => stored.push(value))
  await history.read(async () => stored)
  t.equal(history.result().verdict.result, 'held')
  await history.read(async () => stored.with(0, '9000000003'))
  t.match(history.result().verdict.violations, [{ message: /9000000001/ }, { message: /9000000003/ }])
})

const onDelete = { updateStrategy: { type: 'OnDelete' } }
const strategies = [
  ['StatefulSet', onDelete],
  ['StatefulSet', { minReadySeconds: 10 }],
  ['DaemonSet', onDelete],
  ['Deployment', { minReadySeconds: 5 }],
  ['Deployment', { strategy: { type: 'Recreate' } }],
] as const

for (const [at, [kind, strategy]] of strategies.entries())
  t.test(`deploy replaces the outdated pods of a ${kind} with ${JSON.stringify(strategy)}`, async (t) => {
    const name = `rolled${at}`
    for (const setting of ['old', 'new'])
      await deploy(cluster, { selector: `app=${name}`, manifests: [workload(kind, name, strategy, setting)] })
    t.same(
      (await podsOf(name)).map(({ spec }) => spec?.containers[0]?.env?.[0]?.value),
      ['new', 'new'],
    )
  })

t.test('deploy replaces outdated pods also if their number falls', async (t) => {
  for (const [replicas, setting] of [
    [4, 'old'],
    [2, 'new'],
  ] as const)
    await deploy(cluster, {
      selector: 'app=fewer',
      manifests: [workload('StatefulSet', 'fewer', { ...onDelete, replicas }, setting)],
    })
  t.same(
    (await podsOf('fewer')).map(({ spec }) => spec?.containers[0]?.env?.[0]?.value),
    ['new', 'new'],
  )
})

t.test('deploy refuses a rollout that cannot reach every pod, and accepts it after the advice', async (t) => {
  const deployWith = (partition: number, setting: string) =>
    deploy(cluster, {
      selector: 'app=staged',
      manifests: [
        workload('StatefulSet', 'staged', { updateStrategy: { rollingUpdate: { partition } } }, setting),
      ],
    })
  await deployWith(1, 'old')
  await t.rejects(deployWith(1, 'new'), /pod\/staged-0 has the revision .*partition to 0/)
  await t.resolves(deployWith(0, 'new'))
})

t.test('pods are replaced when their ConfigMap changes, also between two tests, and only then', async (t) => {
  const map = (value: string) => ({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'mapped' },
    data: { value },
  })
  const deployWith = (value: string) =>
    deploy(cluster, { selector: 'app=mapped', manifests: [map(value), workload('Deployment', 'mapped')] })
  const uids = new Set<unknown>()
  const countUids = async (): Promise<number> => {
    for (const { metadata } of await podsOf('mapped')) uids.add(metadata.uid)
    return uids.size
  }
  const counts = []
  for (const value of ['a', 'a', 'b']) counts.push(await deployWith(value).then(countUids))
  const mapped = await deployWith('b')
  await cluster.sleep(2000)
  await cluster.apply(map('c'))
  const stored: string[] = []
  const run = await mapped.test([{ ...kill, target: `${mapped.targets.pods[0]}` }], {
    runsDir,
    write: (_, value) => stored.push(value),
    read: async () => stored,
  })
  t.equal(run.verdict.result, 'held', describeRun(run))
  t.same([...counts, await countUids()], [2, 2, 4, 6])
})

t.test('a malformed schedule is refused before the reset, and leaves no saved run', async (t) => {
  const client = { runsDir: `${runsDir}/none`, write: () => true, read: async () => [] }
  const drop = JSON.parse('[{"kind": "drop", "target": "pod/db-0", "atMs": 0, "durationMs": 1}]')
  const startMs = cluster.nowMs()
  await t.rejects(app.test(drop, client), /percent must be/)
  await t.rejects(recorder(cluster, { runsDir: client.runsDir }).run(drop, []), /percent must be/)
  t.same([cluster.nowMs() - startMs, existsSync(client.runsDir)], [0, false])
})

t.test('a violation that came before any fault says so first', async (t) => {
  const headlineWith = async (staleFromMs: number) => {
    await app.reset()
    const history = recorder<{ type: 'write'; value: number } | { type: 'read' }, unknown>(cluster, {
      runsDir,
    })
    const startMs = cluster.nowMs()
    let value = 0
    await history.run(
      [{ ...kill, atMs: 1000 }],
      [
        async () => {
          value += 1
          await history.call('a', { type: 'write', value }, () => cluster.sleep(1))
          await history.call(
            'a',
            { type: 'read' },
            async () => value - Number(cluster.nowMs() - startMs > staleFromMs),
          )
        },
      ],
    )
    return describeRun(history.result(models.register()))
  }
  t.match(await headlineWith(300), /^ ✗ violated before any fault\n.*write.* → ok\n/s)
  t.match(await headlineWith(1500), /^ ✗ violated\n/)
})

const crashing = {
  'simulation.skedia.dev/exit-after': '1s',
  'simulation.skedia.dev/exit-code': '3',
  'simulation.skedia.dev/log': 'unknown command SAED',
}

t.test(
  'the timeout of deploy has the last lines of a crashed container, and no healthy process',
  async (t) => {
    const broken = workload('Deployment', 'broken')
    Object.assign(broken.spec.template.metadata, {
      annotations: { ...crashing, 'simulation.skedia.dev/ready-after': 'never' },
    })
    const message = await deploy(cluster, { selector: 'app=broken', manifests: [broken] }).then(
      String,
      messageOf,
    )
    t.match(message, /timed out.*container db of pod\/broken-\S+ exited with code 3.*│ unknown command SAED/s)
    t.notMatch(message, /m1|a1/)
  },
)

t.test(
  'a crash loop has its last lines beside the verdict, and ends the wait before the timeout',
  async (t) => {
    const stored: string[] = []
    const annotations = { ...crashing, 'simulation.skedia.dev/ready-after': 'never' }
    const write = async (_: unknown, value: string): Promise<void> => {
      if (stored.push(value) === 10)
        await pods.patch('db-1', { metadata: { annotations } }, { type: 'merge' })
    }
    const run = await app.test([kill], { runsDir, write, read: async () => stored })
    const text = describeRun(run)
    t.match(
      text,
      /did not recover.*next restart would come after.*db of pod\/db-1 exited with code 3.*│ unknown command SAED/s,
    )
    t.notMatch(text, /of pod\/db-0 exited/, 'the kill of a fault is no crash')
    t.match(
      readFileSync(`${run.directory}/report.html`, 'utf8'),
      /"crashes":\[\["The container db of pod\/db-1/,
    )
    const start = { type: 'log', process: 'pod/db-0', atMs: 0, text: 'a line of the start' } as const
    const logged = { ...run, record: { events: [start, ...(run.record?.events ?? [])] } }
    t.notMatch(stepsText(logged, 'conflicting'), start.text)
    t.match(stepsText(logged, 'all'), start.text)
  },
)
