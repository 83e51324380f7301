/** Calibrates the tests of applications with a store whose verdict is known, in virtual time. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { deepStrictEqual, match, notStrictEqual, ok, strictEqual } from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { resources, startCluster } from '../../../cli/exports/index.ts'
import {
  type ApplicationClient,
  deploy,
  describeRun,
  faults,
  keep,
  models,
  recorder,
  type Replica,
  type Run,
  type Schedule,
} from '../../../cli/exports/testing.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import { defined, messageOf } from '../../../lib/platform/assert.ts'
import { createNodeFiles } from '../../../lib/platform/node/files.ts'
import { runs } from '../../../lib/platform/testing/runs.ts'
import { judgeApplication } from '../../checkers/application-verdict.ts'
import type { SetInput } from '../../checkers/models/set.ts'
import { readRun } from '../../report/run-directory.ts'
import { type Defect, defects } from './replicated-store.fixture.ts'
import { manifestsOf, SimulatedStore, type StoreShape } from './simulated-store.fixture.ts'

const runsDir = mkdtempSync(`${tmpdir()}/skedia-known-verdicts-`)
t.teardown(() => rmSync(runsDir, { recursive: true }))
const timeout = 3_000_000
t.setTimeout(timeout)

/** Less than the kubelet's second back-off, so that charging that to the store would show. */
const timeoutMs = 9_000
const options = { runsDir, intervalMs: 100 }
const drivers = ['test', 'recorder', 'model'] as const

interface Installation extends StoreShape {
  readonly source: 'manifests' | 'selector'
}

type Client = Pick<ApplicationClient, 'write' | 'read'>

/** Each mistake, and the words that must name it. */
const mistakes: Readonly<Record<string, readonly [(store: SimulatedStore) => Partial<Client>, RegExp]>> = {
  'a write without return': [
    (store) => ({
      write: (replica, value) => {
        void store.write(replica, value).catch(() => {})
      },
    }),
    /must return the promise/,
  ],
  'a write that hides its errors': [
    () => ({ write: () => Promise.reject(new Error('wrong password')).catch(() => {}) }),
    /must throw or return false when it fails/,
  ],
  'a write with a typo': [
    (store) => ({ write: () => (store as unknown as { wirte: () => void }).wirte() }),
    /cannot write: .*wirte is not a function/,
  ],
  'a read of rows': [
    (store) => ({
      read: async (replica) => trusted((await store.read(replica)).map((value) => ({ value }))),
    }),
    /must return a list of the stored values.*found.*value/,
  ],
  'a read of one text': [
    (store) => ({ read: async (replica) => (await store.read(replica)).join() }),
    /must return a list of the stored values/,
  ],
  'a read in quotes': [
    (store) => ({ read: async (replica) => (await store.read(replica)).map((value) => `"${value}"`) }),
    /each value as it was written/,
  ],
  'a read that consumes': [
    (store) => {
      const seen = new Set<string>()
      const isNew = (value: string) => !seen.has(value) && seen.add(value)
      return { read: async (replica) => (await store.read(replica)).filter(isNew) }
    },
    /without removing it/,
  ],
}

async function install(installation: Installation) {
  const cluster = await startCluster({ isolation: 'sim', members: 1, apiservers: 1, nodes: 3, timeoutMs })
  const namespace = 'shop'
  const store = new SimulatedStore(cluster, namespace, installation)
  async function deployStore() {
    const manifests = trusted<[]>(manifestsOf(installation, namespace, store.setting))
    if (installation.source === 'selector') await cluster.apply(...manifests)
    return deploy(cluster, {
      selector: 'app=db',
      namespace,
      ...(installation.source === 'manifests' && { manifests }),
      ...(installation.needsSetup && { setup: (replicas: readonly Replica[]) => store.setUp(replicas) }),
    })
  }
  let app = await deployStore()
  const client: Client = {
    write: (replica, value) => store.write(replica, value),
    read: (replica) => store.read(replica),
  }
  // As in a property, these are taken once for each `deploy`.
  const targets = { ...app.targets }

  /** A pod that kept the former setting would lack every later defect, so its test would hold. */
  async function changeSetting(): Promise<void> {
    await store.switchTo(undefined)
    store.setting += '+'
    app = await deployStore()
    Object.assign(targets, app.targets)
  }

  async function record(schedule: Schedule, hasModel: boolean): Promise<Run> {
    await app.reset()
    // Only `test` translates the name of a Deployment's former pod.
    const current = schedule.map((fault) => ({
      ...fault,
      target: app.targets.pods[targets.pods.indexOf(fault.target)] ?? fault.target,
    }))
    const history = recorder<SetInput, unknown>(cluster, options)
    const added = [`${cluster.nowMs()}`]
    const call = async (replica: Replica): Promise<void> => {
      const value = `${replica.name} ${cluster.nowMs()}`
      const add = () =>
        store.write(replica, value).then(() => {
          added.push(value)
        })
      await history.call(replica.name, { type: 'add', value }, add)
      for (const wanted of added.slice(1, 2).concat(added.slice(-3)))
        await history.call(replica.name, { type: 'contains', value: wanted }, async () =>
          (await store.read(replica)).includes(wanted),
        )
    }
    const write = (replica: Replica) => history.write(replica.name, (value) => store.write(replica, value))
    const turn = hasModel ? call : write
    await turn(defined(app.replicas[0], 'a replica'))
    await history.run(
      current,
      app.replicas.map((replica) => () => turn(replica)),
    )
    if (hasModel) return history.result(models.set())
    const readAll = async () => (await Promise.all(app.replicas.map((replica) => store.read(replica)))).at(-1)
    await history.read(() => cluster.waitFor('a read', readAll)).catch(() => {})
    return history.result()
  }

  async function run(driver: (typeof drivers)[number], schedule: Schedule, defect?: Defect): Promise<Run> {
    await store.switchTo(undefined)
    const onSchedule = cluster.faults.run
    cluster.faults.run = async (...all) => {
      await store.switchTo(defect)
      return onSchedule(...all)
    }
    try {
      return await (driver === 'test'
        ? app.test(schedule, { ...options, ...client })
        : record(schedule, driver === 'model'))
    } finally {
      cluster.faults.run = onSchedule
    }
  }

  async function requireTrueTargets(): Promise<void> {
    const { items } = await cluster.client.resource(resources.pods, namespace).list()
    deepStrictEqual([...new Set(items.map(({ spec }) => `node/${spec?.nodeName}`))].sort(), targets.nodes)
    const taints = (await cluster.client.resource(resources.nodes).list()).items.flatMap(
      ({ spec }) => spec?.taints ?? [],
    )
    deepStrictEqual(
      taints.filter(({ key }) => key.startsWith('skedia')),
      [],
    )
  }

  /** A fault that must expose the defect. */
  function exposing(defect: Defect): Schedule {
    const timed = { atMs: 1000, durationMs: 1000 }
    if (defect === 'no-sync') return targets.nodes.map((target) => ({ kind: 'power-off', target, ...timed }))
    // Only a writer gives up a peer. So a primary must lose all peers, or they pass on its values.
    const peers = installation.hasPrimary ? targets.pods.toSpliced(store.primary, 1) : targets.pods.slice(-1)
    const hit = defect === 'stays-split' ? peers : targets.pods
    return hit.map((target) => ({ kind: 'kill', target, ...timed }))
  }

  async function requireNamed(mistake: string): Promise<void> {
    const [clientOf, words] = defined(mistakes[mistake], mistake)
    await store.switchTo(undefined)
    const mistaken = { ...client, ...clientOf(store) }
    let startMs = Infinity
    const read: Client['read'] = (replica, signal) => {
      startMs = Math.min(startMs, cluster.nowMs())
      return mistaken.read(replica, signal)
    }
    const test = app.test(exposing('no-sync'), { ...options, ...mistaken, read })
    match(
      await test.then(describeRun, messageOf),
      new RegExp(`^the client fails without any fault: .*${words.source}`),
    )
    ok(cluster.nowMs() - startMs < 7000, `${mistake} took ${cluster.nowMs() - startMs} ms`)
  }

  return {
    cluster,
    app,
    store,
    client,
    targets,
    run,
    exposing,
    changeSetting,
    requireTrueTargets,
    requireNamed,
  }
}

function requireHeld(run: Run): void {
  strictEqual(run.verdict.result, 'held', describeRun(run))
  const isExpected = (warning: string): boolean =>
    // This one asks for a power cut, which simulated pods do not have.
    warning.includes('power-off keeps') ||
    // A model needs no final read, so its run can end while the kubelet delays a replica's second restart.
    (run.application?.hasModel === true && /^at the end, .*CrashLoopBackOff.* code 137/.test(warning))
  deepStrictEqual(
    run.verdict.coverage?.warnings.filter((warning) => !isExpected(warning)),
    [],
  )
}

const plain = {
  replicaCount: 3,
  kind: 'StatefulSet',
  hasPrimary: false,
  updatesOnDelete: false,
  needsSetup: false,
  source: 'manifests',
} as const

t.test('each defect gets its own verdict, which follows from the saved run alone', { timeout }, async (t) => {
  const { cluster, run, exposing } = await install({ ...plain, replicaCount: 2, needsSetup: true })
  t.teardown(() => cluster.close())
  const checkers: Readonly<Record<Defect, string>> = {
    'no-sync': 'lost-writes',
    'early-acknowledgement': 'lost-writes',
    'stays-split': 'divergence',
    'stale-reads': 'lost-writes',
    'never-recovers': 'recovery',
    'data-outside-claim': 'lost-writes',
    'corrupts-old-value': 'lost-writes',
    'invents-value': 'unexpected-values',
    'ignores-failed-write': 'lost-writes',
  }
  for (const defect of defects) {
    const tested = await run('test', exposing(defect), defect)
    const { verdict, directory } = tested
    t.equal(verdict.violations[0]?.checker, checkers[defect], defect, { report: describeRun(tested) })
    const { history, application } = readRun(createNodeFiles(), defined(directory, 'a directory'))
    t.same(judgeApplication(history, defined(application, 'a record')), verdict)
  }
  const dead = await run('model', exposing('never-recovers'), 'never-recovers')
  t.same(dead.verdict.doubts, ['no operation succeeded after the faults'])
})

t.test('replicas that their primary has given up diverge', { timeout }, async (t) => {
  const { cluster, run, exposing } = await install({ ...plain, replicaCount: 4, hasPrimary: true })
  t.teardown(() => cluster.close())
  const tested = await run('test', exposing('stays-split'), 'stays-split')
  t.equal(tested.verdict.violations[0]?.checker, 'divergence', describeRun(tested))
})

t.test(
  'a store that keeps its data is judged by its old values, at its new setting',
  { timeout },
  async (t) => {
    const { cluster, run, exposing, changeSetting } = await install({
      ...plain,
      source: 'selector',
      hasPrimary: true,
      updatesOnDelete: true,
    })
    t.teardown(() => cluster.close())
    requireHeld(await run('test', exposing('corrupts-old-value')))
    await changeSetting()
    const { verdict } = await run('test', exposing('corrupts-old-value'), 'corrupts-old-value')
    t.match(verdict.violations, [
      { message: /^1 of \d+ values stored before this run/ },
      { checker: 'unexpected-values' },
    ])
  },
)

t.test('each mistake of a client is named before any fault', { timeout }, async (t) => {
  const { cluster, app, client, store, exposing, requireNamed } = await install({
    ...plain,
    replicaCount: 1,
    source: 'selector',
  })
  t.teardown(() => cluster.close())
  for (const mistake of Object.keys(mistakes)) await t.resolves(requireNamed(mistake), mistake)
  const write: Client['write'] = (replica, value) =>
    store.write(replica, value).then(
      () => new Response(),
      () => new Response('', { status: 503 }),
    )
  const run = await app.test(exposing('stale-reads'), { ...options, ...client, write })
  t.match(describeRun(run), /✓ held.*status 503/s)
  t.equal(readRun(createNodeFiles(), keep(run, 'held', runsDir)).verdict.result, 'held')
})

t.test('the back-off of earlier kills is not charged to the store', { timeout }, async (t) => {
  const { cluster, app, targets, run, client } = await install({
    ...plain,
    replicaCount: 1,
    source: 'selector',
  })
  t.teardown(() => cluster.close())
  const kill = (atMs: number) =>
    ({ kind: 'kill', target: `${targets.pods[0]}`, atMs, durationMs: 1 }) as const
  for (const driver of drivers) requireHeld(await run(driver, [kill(500), kill(2500)]))
  await app.reset()
  const startMs = cluster.nowMs()
  for (let round = 0; round < 3; round += 1)
    requireHeld(await app.test([kill(500)], { ...options, ...client }))
  t.ok(cluster.nowMs() - startMs < 20_000, 'a test does not inherit the back-off')
})

t.test('a fault that touches no replica proves nothing', { timeout }, async (t) => {
  const { cluster, targets, run } = await install({ ...plain, replicaCount: 1, kind: 'Deployment' })
  t.teardown(() => cluster.close())
  const [own = ''] = targets.nodes
  const timed = { atMs: 300, durationMs: 300 }
  const schedule: Schedule = [
    { kind: 'power-off', target: own === 'node/n1' ? 'node/n2' : 'node/n1', ...timed },
    { kind: 'kill', target: own.replace('node/', ''), ...timed },
    { kind: 'split', target: own, with: [], from: ['rest'], ...timed },
  ]
  for (const driver of drivers)
    t.match((await run(driver, schedule)).verdict.doubts, [/no fault touched a replica/])
})

const installations: fc.Arbitrary<Installation> = fc
  .record({
    replicaCount: fc.constantFrom(1, 2, 3, 4),
    kind: fc.constantFrom('StatefulSet', 'StatefulSet', 'Deployment'),
    source: fc.constantFrom('manifests', 'selector'),
    hasPrimary: fc.boolean(),
    updatesOnDelete: fc.boolean(),
    needsSetup: fc.boolean(),
  })
  .map((one) => (one.kind === 'Deployment' ? { ...one, replicaCount: 1 } : one))

const steps = fc.record({
  driver: fc.constantFrom(...drivers),
  flaw: fc.oneof(
    { arbitrary: fc.constant(undefined), weight: 3 },
    { arbitrary: fc.constantFrom(...defects), weight: 2 },
    fc.constantFrom(...Object.keys(mistakes)).map((mistake) => ({ mistake })),
  ),
  scheduleSeed: fc.nat(),
  changesSetting: fc.constantFrom(false, false, true),
})

t.test(
  'in any sequence of tests, only a correct store with a correct client holds',
  { timeout },
  async () => {
    const sequences = fc.array(steps, { minLength: 3, maxLength: 5 })
    const property = fc.property(installations, sequences, async (installation, sequence) => {
      const { cluster, targets, run, exposing, changeSetting, requireTrueTargets, requireNamed } =
        await install(installation)
      try {
        for (const { driver, flaw, scheduleSeed: seed, changesSetting } of sequence) {
          if (changesSetting) await changeSetting()
          if (typeof flaw === 'object') {
            await requireNamed(flaw.mistake)
          } else if (flaw === undefined) {
            const schedules = fc.oneof(
              faults({ targets: targets.pods, kinds: ['kill'], timeMs: 3000 }),
              faults({
                targets: targets.nodes,
                timeMs: 3000,
                ...(targets.nodes.length < 2 && { kinds: ['power-off', 'pause', 'isolate'] }),
              }),
            )
            const schedule = defined((await fc.sample(schedules, { seed, numRuns: 1 }))[0], 'a schedule')
            requireHeld(
              await run(
                driver,
                schedule.map((fault) => ({ ...fault, atMs: fault.atMs + 300 })),
              ),
            )
          } else {
            if (flaw === 'stays-split' && installation.replicaCount === 1) continue
            // Only `test` reads every replica, and does so before the faults too.
            const needsTest = ['stays-split', 'corrupts-old-value', 'invents-value'].includes(flaw)
            const defective = await run(needsTest ? 'test' : driver, exposing(flaw), flaw)
            notStrictEqual(defective.verdict.result, 'held', describeRun(defective))
          }
          await requireTrueTargets()
        }
      } finally {
        await cluster.close()
      }
    })
    await fc.assert(property, {
      numRuns: runs(4),
      endOnFailure: true,
    })
  },
)
