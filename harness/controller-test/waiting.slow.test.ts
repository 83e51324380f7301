/** How long the search waits for a controller, and what it concludes when that was not long enough. */
import t from 'tap'
import { isPodReady } from '../../lib/api/core/pod-conditions.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { createNodeClock } from '../../lib/platform/node/clock.ts'
import {
  type ControllerContext,
  type ControllerProgram,
  type ControllerTestProgress,
  resources,
  testController,
} from '../../cli/exports/index.ts'
import { boats, common, create, onBoats, putMap, sample, setStatus } from './boats.fixture.ts'
import { testConfigOf } from './config.ts'
import { boatDefinition } from './project/project.fixture.ts'
import { search } from './search.ts'

const timeout = 600_000
t.setTimeout(timeout)
const defaultTimes = { ...common, settleMs: undefined, recoveryMs: undefined }
const container = {
  name: 'c',
  image: 'c:1',
  readinessProbe: { tcpSocket: { port: 80 }, initialDelaySeconds: 30 },
}

async function ensurePod({ client }: ControllerContext): Promise<boolean> {
  const pods = client.resource(resources.pods, 'default')
  const pod = { metadata: { name: 'ida' }, spec: { containers: [container] } }
  return isPodReady(await pods.get('ida').catch(() => pods.create(pod)))
}

/** It watches nothing but its own resource. */
function poller(
  periodMs: number,
  isReady: (context: ControllerContext) => Promise<boolean>,
): ControllerProgram {
  return onBoats(async (_, context) => {
    for (; ; await context.sleep(periodMs))
      await setStatus(context, { state: (await isReady(context)) ? 'ready' : 'initializing' })
  })
}

t.test(
  'a written scenario waits for a controller that polls, but not for a probe',
  { timeout },
  async (t) => {
    const progress: ControllerTestProgress[] = []
    const { result, referenceTrace } = await testController({
      ...defaultTimes,
      nodes: 1,
      controller: poller(5000, ensurePod),
      scenario: [create],
      faults: ['crash'],
      onProgress: (one) => {
        progress.push(one)
      },
    })
    t.equal(result, 'held')
    t.ok(progress.some((one) => one.type === 'result' && one.settleMs === 6000))
    const changes = referenceTrace
      .map((entry) => (entry.type === 'change' ? entry : undefined))
      .filter(isDefined)
    t.match(changes.at(-1)?.text, /Boat .* status.state/)
    t.ok(Number(changes.at(-1)?.atMs) < 10_000)
  },
)

t.test('a restart that only hastens a slow poll is no finding', { timeout }, async (t) => {
  const report = await testController({
    ...defaultTimes,
    nodes: 1,
    controller: poller(20_000, ensurePod),
    scenario: [create],
    faults: ['crash'],
  })
  t.match(report, { result: 'unknown', doubts: [/--settle 2[01]s/] })
})

t.test(
  'a phase that differs between identical runs is a finding, unless it is only late',
  { timeout },
  async (t) => {
    const withDelays = (delaysMs: readonly number[]) => {
      let starts = 0
      const controller: ControllerProgram = async (context) => {
        const delayMs = delaysMs[starts++] ?? 0
        const cache = await context.informer(boats)
        await new Promise((add) => cache.onChange({ add }))
        await setStatus(context, { phase: 'Pending' })
        await context.sleep(delayMs)
        await setStatus(context, { phase: 'Running' })
      }
      return testController({ ...common, controller, scenario: [create], faults: [] })
    }
    t.match((await withDelays([0, 60_000, 0])).findings, [
      { causes: [/identical runs/], problems: [{ details: [/- .*Pending/, /\+ .*Running/] }] },
    ])
    t.match(await withDelays([400, 0, 0]), { result: 'unknown', doubts: [/Pending.*Running.*--settle 1s/] })
  },
)

t.test('a handler that keeps failing is judged by what it leaves missing', { timeout }, async (t) => {
  const controller = onBoats(async (_, context) => {
    const maps = context.client.resource(resources.configMaps, 'default')
    for (let retries = 1; ; retries += 1) {
      if (await maps.get('second').catch(() => undefined)) return
      if (await maps.create({ metadata: { name: 'first' } }).catch(() => undefined))
        return maps.create({ metadata: { name: 'second' } })
      await setStatus(context, { retries })
      await context.sleep(500)
    }
  })
  const options = { ...common, controller, scenario: [create], timeoutMs: 3000 }
  t.match((await testController({ ...options, faults: ['crash'] })).findings, [
    { problems: { 0: { type: 'missing', subject: 'ConfigMap default/second' }, length: 1 } },
  ])
})

/** It takes the map `skips` for a sign that the one after it exists too. */
function mapMaker(count: number, skips: number): ControllerProgram {
  return onBoats(async (_, { client }) => {
    const maps = client.resource(resources.configMaps, 'default')
    for (let at = 1; at <= count; at += 1) {
      const exists = await maps.get(`m${at}`).catch(() => undefined)
      if (!exists) await maps.create({ metadata: { name: `m${at}` } })
      else if (at === skips) at += 1
    }
  })
}

t.test('the crash before the missing write is tried first, as the only fault', { timeout }, async (t) => {
  const { findings, runs } = await testController({
    ...common,
    controller: mapMaker(20, 13),
    scenario: [create],
  })
  t.match(findings, [{ perturbations: { 0: 'crash:1:create:configmaps:1:m13', length: 1 } }])
  t.equal(runs, 5, 'two references, all crashes, a control, and that crash')
})

t.test('the cause is found at once although the order of writes varies', { timeout }, async (t) => {
  let starts = 0
  const inner = mapMaker(8, 4)
  const controller: ControllerProgram = async (context) => {
    // Each start creates another number of the last maps first.
    const early = ['m8', 'm7'].slice(0, starts++ % 3)
    const add = () => early.map((name) => putMap(context, name, {}).catch(() => {}))
    await context.informer(boats).then((cache) => cache.onChange({ add }))
    if (typeof inner === 'function') await inner(context)
  }
  const texts: string[] = []
  const onProgress = ({ text }: ControllerTestProgress): void => {
    texts.push(text)
  }
  const options = { ...common, controller, scenario: [create] }
  const only = ['crash:1:create:configmaps:1:m4']
  const { findings } = await testController({ ...options, onProgress })
  t.same(findings[0]?.perturbations, only)
  t.match(findings[0]?.causes, [/right after "create configmaps m4" in/])
  t.notMatch(texts.join(), /shrinking/)
  t.equal((await testController({ ...options, only })).result, 'violated', 'the replay hits the same write')
})

t.test('a finding is confirmed although its first difference turns out to vary', { timeout }, async (t) => {
  let starts = 0
  const inner = mapMaker(3, 2)
  const controller: ControllerProgram = async (context) => {
    // Only the first two fault-free runs have this map.
    const add =
      starts++ < 2
        ? () => {
            void putMap(context, 'a', {})
          }
        : () => {}
    await context.informer(boats).then((cache) => cache.onChange({ add }))
    if (typeof inner === 'function') await inner(context)
  }
  const { findings } = await testController({ ...common, controller, scenario: [create] })
  t.match(findings, [
    { perturbations: ['crash:1:create:configmaps:1:m2'], problems: [{ subject: 'ConfigMap default/m3' }] },
  ])
})

t.test('a controller that pauses when it starts is still killed after each write', { timeout }, async (t) => {
  const inner = mapMaker(3, 0)
  const controller: ControllerProgram = async (context) => {
    await context.informer(resources.secrets)
    await context.sleep((await context.client.resource(boats).list()).items.length * 300)
    if (typeof inner === 'function') await inner(context)
  }
  const only = [1, 2, 3].map((nth) => `crash:1:create:configmaps:${nth}`)
  t.match(await testController({ ...common, controller, scenario: [create], only }), {
    result: 'held',
    perturbations: { injected: 3 },
  })
})

t.test(
  'a restarted controller may put off its work for the duration of its Lease',
  { timeout },
  async (t) => {
    const inner = mapMaker(2, 0)
    const controller: ControllerProgram = async (context) => {
      const lease = { metadata: { name: 'lock' }, spec: { leaseDurationSeconds: 2 } }
      await context.client
        .resource(resources.leases, 'default')
        .create(lease)
        .catch(() => context.sleep(2000))
      if (typeof inner === 'function') await inner(context)
    }
    const only = ['crash:1:create:configmaps:1']
    t.equal((await testController({ ...common, controller, scenario: [create], only })).result, 'held')
  },
)

t.test('a test that ends while shrinking keeps the smallest case', { timeout }, async (t) => {
  // No write of the fault-free runs points to the cause.
  const controller = onBoats(async (_, context) => {
    const maps = context.client.resource(resources.configMaps, 'default')
    const { items } = await maps.list()
    if (items.filter(({ metadata }) => metadata.name?.startsWith('m')).length === 1)
      await putMap(context, 'x', {})
    for (let at = 1; at <= 8; at += 1) await putMap(context, `m${at}`, {})
  })
  const stop = new AbortController()
  let shrinks = 0
  const onProgress = ({ text }: ControllerTestProgress): void => {
    if (text.startsWith('shrinking') && ++shrinks === 3) stop.abort()
  }
  const options = { ...common, controller, scenario: [create], onProgress, signal: stop.signal }
  t.match((await testController(options)).findings, [{ perturbations: { length: 2 } }])
})

t.test('the changes to a sample have an effect, and one of them is a switch', { timeout }, async (t) => {
  const part = { enabled: false, size: 1, image: 'part:1' }
  const spec = { engine: part, sail: part, cargo: { size: 1 }, ballast: { size: 1 } }
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  const versions = [{ name: 'v1', served: true, storage: true, schema }]
  const controller = onBoats((boat, context) => {
    const { engine, sail, cargo } = trusted<typeof spec>(boat.spec)
    if (engine.enabled && sail.enabled) return undefined
    return putMap(context, 'ida', { data: { all: `${[engine.enabled, sail.enabled, cargo.size]}` } })
  })
  const stop = new AbortController()
  const texts: string[] = []
  await testController({
    ...common,
    manifests: [{ ...boatDefinition, spec: { ...boatDefinition.spec, versions } }],
    controller,
    samples: [{ ...sample, spec }],
    signal: stop.signal,
    onProgress: ({ text }) => {
      if (text.startsWith('fault-free')) stop.abort()
      else texts.push(text)
    },
  })
  t.match(
    texts.filter((text) => text.startsWith('  ')),
    [
      /change .* spec.(engine|sail).enabled: true/,
      /change .* spec.cargo.size: 2/,
      /bad .* spec.(cargo|ballast)/,
    ],
  )
})

t.test('without a stub, pods stay unready if that keeps the controller working', { timeout }, async (t) => {
  const controller = onBoats(async ({ spec }, context) => {
    if (await ensurePod(context)) return context.log('dial tcp 10.244.1.2:5432: connect: connection refused')
    await putMap(context, 'ida', { data: { size: `${spec.size}` } })
  })
  const report = await testController({
    ...common,
    nodes: 1,
    controller,
    samples: [{ ...sample, spec: { size: 1 } }],
    faults: ['skip'],
  })
  t.match(report, { result: 'held', notes: [/--stub 5432/, /kept from becoming ready/] })
})

t.test('a forbidden list ends the test after one run, and is named first', { timeout }, async (t) => {
  const controller: ControllerProgram = async ({ client }) => {
    await client
      .resource(resources.pods)
      .list()
      .catch(() => {})
  }
  t.match(await testController({ ...common, controller, serviceAccount: 'default', samples: [sample] }), {
    result: 'unknown',
    runs: 1,
    notes: { 0: /forbidden to list pods at the cluster scope/, length: 1 },
  })
})

t.test('a Job that outlasts the first step is kept running', { timeout }, async (t) => {
  const containers = [{ name: 'c', image: 'c:1', command: ['sleep', '60'] }]
  const spec = { template: { spec: { restartPolicy: 'Never', containers } } }
  const job = { apiVersion: 'batch/v1', kind: 'Job', metadata: { name: 'work' }, spec }
  const stop = new AbortController()
  const { notes } = await testController({
    ...common,
    nodes: 1,
    controller: onBoats((_, context) => putMap(context, 'ida', {})),
    samples: [sample, job],
    signal: stop.signal,
    onProgress: ({ text }) => text.startsWith('fault-free') && stop.abort(),
  })
  t.match(notes, [/Jobs were kept running/])
})

t.test(
  'a test with far too little time ends early, and the time that it asks for suffices',
  { timeout },
  async (t) => {
    const withTime = async (timeMs: number) => {
      let nowMs = 0
      const config = await testConfigOf({
        ...common,
        controller: onBoats((_, context) => putMap(context, 'ida', {})),
        scenario: [create],
        faults: ['crash'],
        timeMs,
        onProgress: ({ type }) => {
          nowMs += type === 'run' ? 60_000 : 0
        },
      })
      const report = await search(config, { ...createNodeClock(), monotonicMs: () => nowMs })
      return { ...report, isInTime: nowMs <= timeMs }
    }
    const { doubts, runs } = await withTime(90_000)
    t.equal(runs, 1)
    const [, minutes] = /too short to test any fault; .* --time (\d+)m/.exec(doubts.join()) ?? []
    t.match(await withTime(Number(minutes) * 60_000), { result: 'held', isInTime: true })
  },
)
