import { execFile, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import * as fc from 'fast-check'
import t, { type Test } from 'tap'
import { resources, startCluster } from '../../../cli/exports/index.ts'
import { createNodeFiles } from '../../../lib/platform/node/files.ts'
import { readRun } from '../../report/run-directory.ts'
import { warningsOf } from '../../../lib/platform/testing/warnings.ts'
import { jepsenHistory } from '../../report/jepsen-history.ts'
import { replayRun } from '../../sim/run/replay.ts'
import {
  deploy,
  describeRun,
  faults,
  keep,
  linearizable,
  models,
  noLostWrites,
  recorder,
} from '../../../cli/exports/testing.ts'

const cluster = await startCluster({ isolation: 'sim', machines: 3, timeoutMs: 20_000 })
const runsDir = mkdtempSync(`${tmpdir()}/skedia-applications-`)
t.teardown(() => cluster.close().then(() => rmSync(runsDir, { recursive: true })))
t.setTimeout(300_000)

const pause = { kind: 'pause', target: 'node/n2', atMs: 500, durationMs: 500 } as const
const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } }
const saved = (name: string) => readRun(createNodeFiles(), `${runsDir}/${name}`)

/** The clients a and b write to a list. `decide` may throw, refuse, or acknowledge without storing. */
async function runWith(
  decide: (client: string, atMs: number) => boolean | 'lose',
  kind: 'pause' | 'power-off' = 'pause',
) {
  const history = recorder(cluster, { title: kind, runsDir })
  const stored = new Array<string>()
  const zeroMs = cluster.nowMs()
  const write = (client: string) => () =>
    history.write(client, (value) => {
      const decision = decide(client, cluster.nowMs() - zeroMs)
      return decision === true ? stored.push(value) : decision
    })
  await history.run([{ ...pause, kind }], ['a', 'b'].map(write))
  await history.read(async () => stored)
  return history.result()
}

t.test('one lost write is found among thousands of timeouts', async (t) => {
  const history = recorder(cluster, { timeoutMs: 10, runsDir })
  const stored: string[] = []
  const hang = (at: number) => history.write('c1', (value) => new Promise(() => at % 2 && stored.push(value)))
  await Promise.all(Array.from({ length: 3000 }, (_, at) => hang(at)))
  t.throws(() => noLostWrites(history.result()), /inconclusive\n.*no write was acknowledged/)
  await history.write('c1', (value) => stored.push(value))
  t.throws(() => noLostWrites(history.result()), /no read succeeded/)
  await history.read(async () => stored)
  t.ok(noLostWrites(history.result()))
  await history.write('c2', () => 'OK')
  t.throws(() => noLostWrites(history.result()), /1 writes were acknowledged after the last read/)
  await history.read(async () => stored)
  const run = history.result()
  t.throws(
    () => noLostWrites(run),
    /violated\n.*1 of 2 acknowledged writes are missing.*\n.* c2 lost 1 of 1 write/,
  )
  t.same((await replayRun(run)).run.verdict, run.verdict)
  t.match(jepsenHistory(run.history.operations), ':type :info')
  t.throws(() => linearizable(run), /noLostWrites/)
  await history.call('c1', 'anything', async () => 1)
  t.ok(linearizable(history.operations, { init: () => 0, step: () => [true, 0] }), 'calls are judged apart')
})

t.test("recorded calls are judged by the user's model", async (t) => {
  const history = recorder<'next', number>(cluster, { runsDir })
  const counter = {
    init: () => 0,
    step: (last: number, _: 'next', found = last + 1) => [found === last + 1, last + 1] as const,
  }
  await history.call('c1', 'next', () => Promise.reject(new Error('reset')))
  await history.call('c1', 'next', async () => 2)
  t.ok(linearizable(history.operations, counter))
  await history.call('c1', 'next', async () => 2)
  t.throws(() => linearizable(history.operations, counter), /violated/)
})

t.test('calls are judged by a model of the catalog, key by key, among their faults', async (t) => {
  const history = recorder<{ type: 'acquire' }, boolean>(cluster, { runsDir })
  const model = models.mutex()
  const acquire = (key: string) => history.call('c1', { type: 'acquire' }, async () => true, key)
  await Promise.all(['a', 'b'].map(acquire))
  await history.run([pause], [])
  t.same(history.result(model).verdict.doubts, ['no operation succeeded after the faults'])
  await acquire('c')
  t.ok(linearizable(history.result(model)))
  await acquire('a')
  t.throws(() => linearizable(history.operations, model), /violated.*#3.*pause node.*report\.html/s)
  t.match(saved('latest'), { verdict: { result: 'violated' }, strikes: [{ fault: pause }] })
})

t.test('a fault outlasts an overlapping one, and one that hits nothing warns', async (t) => {
  const cut = { kind: 'isolate', direction: 'both', target: 'n2', atMs: 0 } as const
  const isCut = async () => (await cluster.status()).some((one) => one.isCut)
  const running = cluster.faults.run([
    { ...cut, durationMs: 50 },
    { ...cut, durationMs: 200 },
  ])
  await cluster.sleep(100)
  t.ok(await isCut())
  await running
  t.notOk(await isCut())
  const miss = { kind: 'kill', target: 'pod/absent', atMs: 0, durationMs: 1 } as const
  t.match(
    await warningsOf(async () => {
      await cluster.faults.run([miss])
    }),
    [/hit nothing.*pod\/absent/],
  )
  await t.rejects(cluster.faults.run([{ ...miss, kind: 'pause' }]), /pods are simulated/)
  await t.rejects(cluster.faults.run([{ ...miss, kind: 'bit-flip' }]), { code: 'E_UNSUPPORTED_FAULT' })
  await t.rejects(cluster.faults.run([{ ...miss, atMs: -1 }]), /atMs must be/)
})

t.test('the API loses no write under generated faults of machines, which all end', async (t) => {
  const maps = cluster.client.resource(resources.configMaps, 'default')
  const schedules = faults({ targets: ['n1', 'n2', 'n3'], timeMs: 2000 })
  for (const schedule of await fc.sample(schedules, { seed: 1, numRuns: 3 })) {
    const history = recorder(cluster, { runsDir })
    const write = () => history.write('c1', (name) => maps.create({ metadata: { name } }))
    await history.run(schedule, [write])
    t.same(
      (await cluster.status()).filter(({ state, isCut }) => isCut || /down|paused/.test(state)),
      [],
    )
    await cluster.waitFor('a write', write)
    const list = async () => (await maps.list()).items.map(({ metadata }) => `${metadata?.name}`)
    await history.read(() => cluster.waitFor('a list', list))
    t.ok(noLostWrites(history.result()))
  }
})

t.test('writes that stop before the fault are inconclusive, and those that it stops are not', async (t) => {
  t.match((await runWith((_, atMs) => atMs < 100)).verdict, {
    result: 'unknown',
    doubts: [/writes had stopped/],
  })
  const run = await runWith((_, atMs) => atMs < 500 || atMs > 1200)
  t.match(
    describeRun(run),
    /✓ held.*\n +a +\d+ ok +\d+ failed +\d+ ok, \d+ failed +not ack.*pause node\/n2.*was [78]\d\d ms.*cannot reveal/s,
  )
  t.equal(run.directory, undefined)
})

t.test(
  'a last failure before the fault counts, unless the client has always had such failures',
  async (t) => {
    t.match((await runWith((_, atMs) => atMs < 425)).verdict.doubts, [/writes had stopped/])
    const inTurn = await runWith((_, atMs) => (atMs < 425 || atMs > 1200) && Math.round(atMs / 50) % 3 === 1)
    t.equal(inTurn.verdict.result, 'held')
  },
)

t.test(
  'a run of a model is inconclusive if only reads succeed, and its list of operations warns',
  async (t) => {
    const history = recorder<'look' | 'add', number>(cluster, { runsDir })
    const model = {
      init: () => 0,
      step: () => [true, 0] as const,
      isReadOnly: (input: string) => input === 'look',
    }
    await history.run(
      [pause],
      [
        () => history.call('a', 'look', async () => 0),
        () => history.call('a', 'add', async () => JSON.parse('{')),
      ],
    )
    t.same(history.result(model).verdict.doubts, ['no write was acknowledged'])
    t.match(
      await warningsOf(async () => {
        linearizable(history.operations, model)
      }),
      [/their run did not hold.*no write was ack/s],
    )
  },
)

t.test('a write that returns false may be stored or not, and a read of nothing gets advice', async (t) => {
  const history = recorder(cluster, { runsDir })
  const stored = new Array<string>()
  await history.write('a', (value) => stored.push(value))
  await history.write('a', (value) => !stored.push(value))
  await history.write('a', () => false)
  await history.read(async () => stored)
  t.ok(noLostWrites((await replayRun(history.result())).run))
  await history.read(async () => [])
  t.throws(() => noLostWrites(history.result()), /1 of 1 ack.*none of the written values/s)
  await t.rejects(
    history.read(async () => stored.map((value) => `"${value}"`)),
    /each value as it was written/,
  )
})

t.test(
  'a failed read shows no recovery only after the faults, and if no read has succeeded since',
  async (t) => {
    const history = recorder(cluster, { runsDir })
    const stored = new Array<string>()
    const failRead = () => t.rejects(history.read(() => Promise.reject(new Error('refused'))))
    await failRead()
    await history.run([pause], [() => history.write('a', (value) => stored.push(value))])
    t.equal(history.result().verdict.result, 'unknown')
    await failRead()
    t.match(describeRun(history.result()), '✗ did not recover')
    await history.read(async () => stored)
    await failRead()
    t.match(describeRun(history.result()), /✓ held.*! the last read failed: .*refused/s)
  },
)

t.test('a run of release 0.8.0 opens, and keeps its verdict', async (t) => {
  const old = readRun(createNodeFiles(), 'harness/real/application/testdata/run-0.8.0')
  const { run } = await replayRun(old)
  t.same(run.verdict, old.verdict)
  t.match(describeRun(run), /1 of 6 acknowledged writes are missing.*db-0 +3 ok.*kill pod\/db-0/s)
  t.ok(existsSync(`${keep(run, 'old', runsDir)}/report.html`))
})

t.test('a query builder runs once, and a typo in the read is no failed recovery', async (t) => {
  const history = recorder(cluster, { runsDir })
  const stored = new Array<string>()
  const query = (value: string): object =>
    new Proxy(
      {},
      {
        get: (_, name) =>
          name === 'then' ? (resolve: (count: number) => void) => resolve(stored.push(value)) : undefined,
      },
    )
  await history.write('a', query)
  t.equal(stored.length, 1)
  await history.run([pause], [() => history.write('a', query)])
  await t.rejects(history.read(async () => (stored as unknown as { all: () => string[] }).all()))
  t.match(history.result().verdict, { result: 'unknown', doubts: [/mistake: .*all is not a function/] })
})

t.test('an isolate needs no direction', async (t) => {
  const history = recorder(cluster, { runsDir })
  await history.run([{ kind: 'isolate', target: 'n2', atMs: 0, durationMs: 50 }], [])
  t.match(history.result().strikes, [{ fault: { direction: 'both' } }])
})

t.test('a failure that a write returns is no acknowledgement, and other results are', async (t) => {
  const history = recorder(cluster, { runsDir })
  const failures = [
    new Error('x'),
    { statusCode: 500 },
    { ok: 0 },
    { acknowledged: false },
    { pid: 7, status: 1 },
    { error: 'x' },
  ]
  const successes = [
    undefined,
    0,
    'OK',
    [],
    new Response(),
    { ok: 1 },
    { pid: 7, status: 0 },
    { status: 'created', error: null },
  ]
  for (const result of failures) t.notOk(await history.write('a', async () => result), JSON.stringify(result))
  for (const result of successes) t.ok(await history.write('a', async () => result), JSON.stringify(result))
  history.result()
})

t.test('a write that leaves its request running is a mistake, and never a loss', async (t) => {
  const real = {
    nowMs: () => cluster.nowMs(),
    sleep: (ms: number) => cluster.sleep(ms),
    faults: cluster.faults,
  }
  for (const perform of [
    () => {
      void cluster.sleep(5)
    },
    async () => {
      void cluster.sleep(5)
    },
    () => [cluster.sleep(5)],
    () => execFile('true'),
  ]) {
    const history = recorder(real, { runsDir })
    t.ok(
      await history.write('a', () => {
        spawnSync('true')
      }),
    )
    await t.rejects(history.write('a', perform), /write returned before its request had finished/)
    await history.read(async () => [])
    t.match(history.result().verdict, { result: 'unknown', doubts: [/the client has a mistake/] })
  }
})

t.test('a pause of the clients is no outage', async (t) => {
  const history = recorder(cluster, { runsDir })
  await Promise.all([
    history.write('a', () => true),
    history.write('b', () => cluster.sleep(10).then(() => false)),
  ])
  await cluster.sleep(500)
  await history.write('a', () => cluster.sleep(100))
  t.match(describeRun(history.result()), 'without a successful write was 100 ms, from 0.5 s')
})

t.test('a run is saved while a client or the read hangs', async (t) => {
  const own = await startCluster({ isolation: 'sim', members: 1, nodes: 0, timeoutMs: 5000 })
  t.teardown(() => own.close())
  const hang = () => new Promise<never>(() => {})
  void recorder(own, { title: 'client', runsDir }).run([], [hang])
  void recorder(own, { title: 'read', runsDir }).read(hang)
  await own.waitFor('the report', () => existsSync(`${runsDir}/client-1`), { timeoutMs: 20_000 })
  for (const who of ['client', 'read'])
    t.match(saved(`${who}-1`).verdict.doubts, [`${who} has not returned for 10 s`])
})

t.test('a client that never succeeds, and a power-off, give warnings', async (t) => {
  const warnings = await warningsOf(async () => {
    await runWith((client) => client === 'a' || JSON.parse('{'), 'power-off')
  })
  t.match(warnings, [/the client b never succeeded: .*JSON/, /syncing was not tested/])
})

t.test('every client that has lost writes is named, and the run is saved', async (t) => {
  const run = await runWith((client, atMs) => atMs < (client === 'a' ? 500 : 1500) || 'lose')
  t.throws(() => noLostWrites(run), /a lost \d+ of .*\n.*b lost \d+ of [^]*report\.html/)
  t.same(saved('latest').verdict, run.verdict)
})

/** Two replicas, each with a claim. */
async function deployed(t: Test) {
  const own = await startCluster({ isolation: 'sim', members: 1, timeoutMs: 10_000 })
  t.teardown(() => own.close())
  const labels = { app: 'db' }
  const template = {
    metadata: { labels },
    spec: { containers: [{ name: 'db', image: 'db', ports: [{ name: 'sql', containerPort: 5432 }] }] },
  }
  const set = {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name: 'db' },
    spec: {
      replicas: 2,
      selector: { matchLabels: labels },
      template,
      volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claim }],
    },
  }
  return { own, app: await deploy(own, { selector: 'app=db', manifests: [set] }) }
}

t.test('a test says which crashes it lacked, and renews only its own claims', async (t) => {
  const { own, app } = await deployed(t)
  const claims = own.client.resource(resources.persistentVolumeClaims, 'default')
  await claims.create({ metadata: { name: 'data-other-db-0' }, spec: claim })
  const uids = (await claims.list()).items.map(({ metadata }) => metadata.uid)
  const stored: string[] = []
  const kill = async (...targets: string[]) =>
    describeRun(
      await app.test(
        targets.map((target) => ({ ...pause, kind: 'kill', target })),
        {
          runsDir,
          write: (_, value) => stored.push(value),
          read: async () => stored,
        },
      ),
    )
  for (const targets of [['s1', 'n1'], []])
    t.match(await kill(...targets), /inconclusive.*no fault (touched|hit)/s)
  t.match(await kill('pod/db-0'), /✓ held.*only in memory if another replica survives/s)
  t.match(await kill(...app.targets.pods), /✓ held.*\(no partition\), or a missing fsync/s)
  t.same(
    (await claims.list()).items
      .filter(({ metadata: { uid } }) => uids.includes(uid))
      .map(({ metadata: { name } }) => name),
    ['data-other-db-0'],
  )
  await t.rejects(
    app.test([], { runsDir, write: () => true, read: async () => JSON.parse('{') }),
    /cannot read db-0.*report\.html/s,
  )
})

t.test('an application that does not recover is a result, which says why its pod is not ready', async (t) => {
  const { own, app } = await deployed(t)
  await t.rejects(deploy(own, { selector: 'app=typo' }), /no pod in the namespace default matches app=typo/)
  t.same(app.targets, { pods: ['pod/db-0', 'pod/db-1'], nodes: ['node/n1'] })
  t.ok(
    app.replicas.every(({ port, ports }) => port >= 30_000 && ports['sql'] === port && ports[5432] === port),
  )
  const schedule = [{ ...pause, target: 'node/n1' }]
  const stored: string[] = []
  const diverged = await app.test(schedule, {
    runsDir,
    write: (_, value) => stored.push(value),
    read: async ({ name }) => stored.slice(name === 'db-1' ? 1 : 0),
  })
  t.match(describeRun(diverged), /✗ .*\n.*divergence: .*db-1 lacks 1 write\n/)
  t.same(saved('latest').verdict.violations[0]?.lacking, { 'db-1': [0] })
  t.same((await replayRun(saved('latest'))).run.verdict, diverged.verdict)
  let writes = 0
  const write = async (_: unknown, value: string): Promise<void> => {
    stored.push(value)
    writes += 1
    if (writes !== 10) return
    await own.client
      .resource(resources.nodes)
      .patch('n1', { spec: { unschedulable: true } }, { type: 'merge' })
    await own.client.resource(resources.pods, 'default').delete('db-1', { gracePeriodSeconds: 0 })
  }
  const run = await app.test(schedule, { runsDir, write, read: async () => stored })
  t.match(describeRun(run), /✗ did not recover\n.*pod\/db-1 is not ready \(Pending\).*unschedulable/)
  t.match(JSON.stringify(saved('latest').record), 'Event of pod/db-1: FailedScheduling')
  const writesAtVerdict = writes

  const history = recorder(own, { title: 'closed', runsDir })
  const running = t.rejects(history.run(schedule, [() => history.write('a', () => true)]))
  await own.sleep(700)
  await own.close()
  await running
  t.equal(writes, writesAtVerdict)
  t.match(saved('closed-1'), { verdict: { result: 'unknown' }, strikes: [{ fault: { kind: 'pause' } }] })
})

t.test('a program that throws or is interrupted saves its run, and each has values of its own', async (t) => {
  const end = (title: string, statement: string) =>
    spawnSync(
      process.execPath,
      [
        '--input-type=module',
        '--eval',
        `
      import { recorder } from '${new URL('application-run.js', import.meta.url)}'
      const cluster = { nowMs: () => performance.now(), sleep: (ms) => new Promise((wake) => setTimeout(wake, ms)) }
      await recorder(cluster, ${JSON.stringify({ title, runsDir })}).write('a', console.log)
      ${statement}
      await cluster.sleep(60_000)`,
      ],
      { encoding: 'utf8' },
    )
  const thrown = end('thrown', 'null.x')
  const interrupted = end('interrupted', "process.kill(process.pid, 'SIGINT')")
  t.match([thrown, interrupted], [{ status: 1, stderr: 'thrown-1/report.html' }, { signal: 'SIGINT' }])
  t.match(saved('interrupted-1').verdict.doubts, ['got SIGINT'])
  t.not(thrown.stdout, interrupted.stdout)
})
