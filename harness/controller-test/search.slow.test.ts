import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { nightly } from '../../lib/platform/testing/skip.ts'
import { lockAnnotation } from '../../cluster/library/clients/fault-proxy.ts'
import {
  type ApiObject,
  type ControllerProgram,
  type ControllerTestProgress,
  resources,
  testController,
} from '../../cli/exports/index.ts'
import { boats, common, create, onBoats, putMap, sample } from './boats.fixture.ts'
import { gapLines } from './coverage.ts'
import { databaseDefinition } from './known-bugs/database.fixture.ts'
import { knownBugScenario } from './known-bugs/known-bug.fixture.ts'
import { runOperator } from './known-bugs/operator.fixture.ts'
import { divide, packPerturbations, parsePerturbation, planRuns } from './perturbation.ts'
import { boatDefinition } from './project/project.fixture.ts'
import { junitReport } from './report-junit.ts'
import { controllerReportPage } from './report-trace.ts'
import { UntestableError } from './search.ts'

const timeout = 600_000
t.setTimeout(timeout)

t.test(
  'generated steps show a state that depends on its path, and a failure to recover',
  { timeout, ...nightly },
  async (t) => {
    const controller = onBoats(({ spec: { size, colour } }, context) =>
      putMap(context, 'ida', { data: size < 0 ? { broken: 'true' } : { size: `${size}`, [colour]: 'true' } }),
    )
    const configuration = { apiVersion: 'example.com/v1', kind: 'Configuration', metadata: { name: 'a' } }
    const report = await testController({
      ...common,
      controller,
      samples: [sample, configuration],
      faults: [],
    })
    const [path, , recovery] = report.findings
    t.match(path, {
      step: '2-change.converge.yaml',
      problems: [{ details: ['+ data.red: "true"'] }],
      ignore: ['ConfigMap:data.red'],
    })
    t.same(
      path?.steps?.['2-change.converge.yaml']?.match(/^#.*/gm),
      ['# Boat ida spec.colour: "blue"'],
      'it is shrunk',
    )
    t.match(recovery, {
      causes: [/did not recover from \d-break.bad.yaml/],
      ignore: ['ConfigMap:data.broken'],
    })
    t.match(report.notes, [/has no kind Configuration/])
    t.match(
      junitReport(report, () => 'replay'),
      /failures="3"/,
    )
  },
)

t.test('a finding hides no other, and its rules silence it', { timeout }, async (t) => {
  // Only the first attempt adds the second key, to each of two ConfigMaps.
  const controller = onBoats(async ({ spec: { size } }, context) => {
    const maps = context.client.resource(resources.configMaps, 'default')
    if (await maps.get(`size-${size}`).catch(() => undefined)) return
    await putMap(context, `size-${size}`, {})
    await putMap(context, `size-${size}`, { data: { [`key-${size}`]: 'true' } })
  })
  const grow = {
    name: 'grow',
    run: (cluster: { apply(object: object): unknown }) =>
      cluster.apply({ ...sample, spec: { ...sample.spec, size: 2 } }),
  }
  const only = ['crash:1:create:configmaps:1', 'crash:2:create:configmaps:1']
  const options = {
    ...common,
    controller,
    scenario: [create, grow],
    only,
  }
  const { findings } = await testController({ ...options, keepGoing: true })
  t.same(
    findings.map(({ perturbations }) => perturbations),
    only.map((id) => [id]),
  )
  t.equal(
    (await testController({ ...options, ignore: findings.flatMap(({ ignore }) => ignore) })).result,
    'held',
  )
})

t.test(
  'a lock in a ConfigMap and a False condition raise no alarm, and gaps are named',
  { timeout },
  async (t) => {
    const reconcile = onBoats(async (_, context) => {
      const { items } = await context.client
        .resource(resources.configMaps, 'default')
        .list({ fieldSelector: 'metadata.name=ida' })
      if (items.length > 0) return
      await context.sleep(2000)
      await putMap(context, 'ida', {})
      const status = { conditions: [{ type: 'Progressing', status: 'False' }] }
      await context.client
        .resource(boats, 'default')
        .patch('ida', { status }, { type: 'merge', subresource: 'status' })
    })
    const controller: ControllerProgram = async (context) => {
      if (typeof reconcile === 'function') await reconcile(context)
      for (let count = 0; ; count += 1) {
        await putMap(context, 'lock', { metadata: { annotations: { [lockAnnotation]: `${count}` } } })
        await context.sleep(100)
      }
    }
    const only = ['crash:1:create:configmaps:1']
    const report = await testController({
      ...common,
      controller,
      scenario: [
        { ...create, until: (state) => state.get('ConfigMap', 'ida') !== undefined },
        { name: 'idle', run: () => {} },
      ],
      only,
    })
    t.equal(report.result, 'held')
    t.match(gapLines(report), [
      /no writes.* idle/,
      /kind lose, conflict, stale, delay, expire, skip.*not selected/,
      /lock lock/,
    ])
  },
)

t.test(
  'a condition that never holds fails its step, and the time limit covers fault-free runs',
  { timeout },
  async (t) => {
    const options = {
      ...common,
      controller: onBoats(() => {}),
      scenario: [{ ...create, until: () => false }],
    }
    await t.rejects(
      testController({ ...options, timeoutMs: 1000 }),
      /step create failed.*still waiting after 1 s/,
    )
    t.match(await testController({ ...options, timeMs: 1 }), { result: 'unknown', doubts: [/time limit/] })
  },
)

t.test('for samples, the settle time follows a controller that acts on a timer', { timeout }, async (t) => {
  const controller = onBoats(async (_, context) => {
    await context.sleep(3500)
    await putMap(context, 'ida', {})
  })
  const stop = new AbortController()
  let chosenMs: number | undefined
  const onProgress = (progress: ControllerTestProgress): void => {
    if (progress.type === 'result') chosenMs ??= progress.settleMs
    if (progress.text.startsWith('fault-free')) stop.abort()
  }
  await testController({
    manifests: [boatDefinition],
    nodes: 0,
    controller,
    samples: [sample],
    onProgress,
    signal: stop.signal,
  })
  t.equal(chosenMs, 5000)
})

t.test('a retry that a status announces is waited for', { timeout }, async (t) => {
  const controller = onBoats(async (_, context) => {
    const own = context.client.resource(boats, 'default')
    const setRetry = (retryAt: string | null) =>
      own.patch('ida', { status: { retryAt } }, { type: 'merge', subresource: 'status' })
    await putMap(context, 'ida', {}).catch(async () => {
      const { creationTimestamp = '' } = trusted<ApiObject>(await own.get('ida')).metadata
      await setRetry(new Date(Date.parse(creationTimestamp) + 5000).toISOString())
      await context.sleep(4000)
      await setRetry(null)
    })
  })
  const only = ['lose:1:create:configmaps:1']
  t.equal((await testController({ ...common, controller, scenario: [create], only })).result, 'held')
})

t.test('backoff after many faults is no finding', { timeout }, async (t) => {
  const names = Array.from({ length: 8 }, (_, index) => `map-${index}`)
  const controller = onBoats(async (_, context) => {
    let delayMs = 50
    for (const name of names)
      await putMap(context, name, {}).catch(() => {
        delayMs *= 2
        return context.sleep(delayMs)
      })
  })
  const only = names.map((_, index) => `lose:1:create:configmaps:${index + 1}`)
  t.equal((await testController({ ...common, controller, scenario: [create], only })).result, 'held')
})

t.test(
  'a controller that waits before it replaces an expired watch is given the time',
  { timeout },
  async (t) => {
    const controller: ControllerProgram = async (context) => {
      const own = context.client.resource(boats, 'default')
      for (; ; await context.sleep(2000)) {
        const { items, resourceVersion } = await own.list()
        for (const { metadata } of items) await putMap(context, metadata.name, {})
        const watch = await own.watch({ resourceVersion })
        const next = () => watch.read().catch(() => undefined)
        for (let event = await next(); event; event = await next()) await putMap(context, 'ida', {})
      }
    }
    const only = ['expire:1:boats']
    t.equal((await testController({ ...common, controller, scenario: [create], only })).result, 'held')
  },
)

t.test('shards divide the runs, and a packed run has one fault in each step', async (t) => {
  const ids = [1, 2].flatMap((step) =>
    [1, 2, 3].flatMap((nth) => ['crash', 'lose'].map((kind) => `${kind}:${step}:create:pods:${nth}`)),
  )
  const all = ids.map((id) => parsePerturbation(id, 3))
  const shards = [1, 2, 3].map((index) => planRuns(all, { index, count: 3 }))
  t.same(shards.flatMap(({ singles }) => singles.map(({ id }) => id)).sort(), ids.toSorted())
  t.equal(shards.flatMap(({ batches }) => batches).length, 2)
  t.same(
    divide(all, 3).map((run) => run.length),
    [6, 6],
  )
  t.same(
    packPerturbations(all).map((run) => run.map(({ step }) => step)),
    Array.from({ length: 6 }, () => [1, 2]),
  )
})

t.test('a pod without room is named, and the advice gives it a node', { timeout }, async (t) => {
  const spec = { containers: [{ name: 'c', image: 'c:1', ports: [{ containerPort: 80, hostPort: 80 }] }] }
  const controller = onBoats(async (_, { client }) => {
    const pods = client.resource(resources.pods, 'default')
    for (const name of ['a', 'b']) await pods.get(name).catch(() => pods.create({ metadata: { name }, spec }))
  })
  const notesWith = async (nodes: number) =>
    (await testController({ ...common, nodes, controller, scenario: [create], faults: [] })).notes
  t.match(await notesWith(1), [/^no node has room for Pod default\/[ab]; raise --nodes$/])
  t.same(await notesWith(2), [])
})

t.test(
  'the first step gets faults before the others are recorded, advice precedes them, and shrinking comes last',
  { timeout },
  async (t) => {
    const controller = onBoats(({ spec: { colour, size } }, context) => {
      context.log('open /templates/a.yaml: no such file or directory')
      return putMap(context, 'ida', { data: { [colour]: 'true', size: `${size}` } })
    })
    const texts: string[] = []
    await testController({
      ...common,
      controller,
      samples: [{ ...sample, spec: { colour: 'red' } }],
      faults: ['crash'],
      onProgress: ({ text }) => {
        texts.push(text)
      },
    })
    const phases = texts
      .map((text) => /^(! the controller may|fault-free|run|checking|shrinking)/.exec(text)?.[0])
      .filter(isDefined)
    t.same(
      phases.filter((phase, index) => phase !== phases[index - 1]),
      ['! the controller may', 'fault-free', 'run', 'fault-free', 'run', 'checking', 'run', 'shrinking'],
    )
  },
)

t.test("a run that does not settle leaves a report with the controller's output", { timeout }, async (t) => {
  const controller = onBoats(async (_, { client, log, sleep }) => {
    for (let count = 0; ; count += 1) {
      await client
        .resource(boats, 'default')
        .get(`b${count}`)
        .catch(() => log('still looking'))
      await sleep(50)
    }
  })
  const error = await testController({ ...common, controller, scenario: [create], timeoutMs: 1000 }).catch(
    (cause: unknown) => cause,
  )
  t.match(error, { message: /did not settle within 1 s\n.*still looking/ })
  t.match(
    error instanceof UntestableError && controllerReportPage('boats', error.report, () => ''),
    /"title":"boats".*get boats b1 → 404.*still looking/s,
  )
})

t.test(
  'a stale deletion is found although a slow start and a conflict precede it',
  { timeout },
  async (t) => {
    const controller: ControllerProgram = async (context) => {
      await context.client.resource(resources.namespaces).get('default')
      await context.sleep(300)
      return runOperator(context, [resources.configMaps], async (pass) => {
        const settings = pass.get(resources.configMaps)
        const port = `${pass.spec.uiPort}`
        if (settings === undefined) return pass.ensure(resources.configMaps, 'db')
        await pass.update(resources.configMaps, settings, { data: { port } })
        if (port !== '0') return pass.ensure(resources.configMaps, 'ui')
        return pass.remove(resources.configMaps, pass.get(resources.configMaps, 'ui'), { isByName: true })
      })
    }
    const scenario = knownBugScenario({ steps: [{ uiPort: 80 }, { uiPort: 0 }, { uiPort: 80 }] })
    const { findings } = await testController({
      ...common,
      manifests: [databaseDefinition],
      controller,
      scenario,
      faults: ['stale'],
    })
    t.match(findings, [
      { perturbations: ['stale:3:2:configmaps:1:custom'], problems: [{ type: 'wrongly deleted' }] },
    ])
  },
)

t.test('a controller that is blocked by a call to its pods is not given faults', { timeout }, async (t) => {
  const controller = onBoats(async (_, context) => {
    await putMap(context, 'ida', {})
    context.log('dial tcp 10.244.1.2:5432: i/o timeout')
    await new Promise(() => {})
  })
  t.match(await testController({ ...common, controller, samples: [sample] }), {
    result: 'unknown',
    findings: { length: 0 },
    doubts: [/waits for its pods.*pass --stub/],
  })
})
