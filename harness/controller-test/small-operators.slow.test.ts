/** Mistakes of small public operators, which a test must report even if it has little time. */
import t from 'tap'
import { createNodeClock } from '../../lib/platform/node/clock.ts'
import { type ControllerProgram, resources, startCluster, testController } from '../../cli/exports/index.ts'
import { boats, common, create, onBoats, putMap, sample, setStatus } from './boats.fixture.ts'
import { testConfigOf } from './config.ts'
import { boatDefinition } from './project/project.fixture.ts'
import { search } from './search.ts'
import { isWebhookFailure } from './webhook-errors.ts'

const timeout = 300_000
t.setTimeout(timeout)

/**
 * As fetch-rewards/streamlit-operator does, it creates an object at every start, and fails if that exists.
 */
const createsAtStartup: ControllerProgram = async (context) => {
  await context.client.resource(resources.configMaps, 'default').create({ metadata: { name: 'hub' } })
  const cache = await context.informer(boats)
  cache.onChange({
    add: () => {
      void putMap(context, 'ida', {}).catch(() => {})
    },
  })
}

t.test(
  'a controller that cannot start twice is reported, also if the time ends first',
  { timeout },
  async (t) => {
    const options = { ...common, scenario: [create], faults: ['crash'] } as const
    t.match((await testController({ ...options, controller: createsAtStartup })).findings, [
      { problems: [{ type: 'crash loop' }] },
    ])
    let conflicts = 0
    let endTime = (): void => {}
    const controller: ControllerProgram = async (context) => {
      if (conflicts === 2) endTime()
      await Promise.resolve(createsAtStartup(context)).catch((error) => {
        if (error.code === 409) conflicts += 1
        throw error
      })
    }
    const report = await search(await testConfigOf({ ...options, controller, timeMs: 10 * timeout }), {
      ...createNodeClock(),
      setTimer: (_, callback) => {
        endTime = callback
        return { cancel: () => {} }
      },
    })
    t.match(report, {
      result: 'unknown',
      perturbations: { injected: 1 },
      coverage: { faults: [{ injected: 1 }] },
    })
    t.match(report.doubts.join(), /after crash:0:create:configmaps.*hub → 409 ×2.*exited 2 times/s)
  },
)

t.test('a change that is dropped in only one of two identical runs is a finding', { timeout }, async (t) => {
  let starts = 0
  // As kainlite/ts-operator does, it ignores events while a timer is pending for an older copy of the
  // resource.
  const controller: ControllerProgram = async (context) => {
    // Its own status write starts the timer again. Whether the next step comes sooner varies between runs.
    const delaysMs = [10, starts++ % 2 === 0 ? 10 : 450]
    let isPending = false
    const reconcileLater = async (size: number): Promise<void> => {
      isPending = true
      await context.sleep(delaysMs.shift() ?? 10)
      isPending = false
      await putMap(context, 'ida', { data: { size: `${size}`, token: `t${starts}` } })
      await setStatus(context, { isCreated: true })
    }
    const onEvent = (size: number) => {
      void (isPending || reconcileLater(size).catch(() => {}))
    }
    const cache = await context.informer(boats)
    cache.onChange({ add: ({ spec }) => onEvent(spec.size), update: (_, { spec }) => onEvent(spec.size) })
  }
  const grow: typeof create = {
    name: 'grow',
    run: (cluster) => cluster.apply({ ...sample, spec: { ...sample.spec, size: 4 } }),
  }
  const { findings } = await testController({ ...common, controller, scenario: [create, grow], faults: [] })
  t.match(findings, [{ step: 'grow', causes: [/two identical runs/], problems: { length: 1 } }])
  t.same(findings[0]?.problems[0]?.details.map((line) => line.slice(2)).sort(), [
    'data.size: "1"',
    'data.size: "4"',
  ])
})

t.test(
  'a sample with only plain strings is changed, which shows a missing update handler',
  { timeout },
  async (t) => {
    const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
    const versions = boatDefinition.spec.versions.map((version) => ({ ...version, schema }))
    const stop = new AbortController()
    const { findings } = await testController({
      ...common,
      manifests: [{ ...boatDefinition, spec: { ...boatDefinition.spec, versions } }],
      samples: [{ ...sample, spec: { colour: 'red', repo: 'https://example.com/boats' } }],
      controller: onBoats(({ spec: { colour } }, { client }) => {
        const maps = client.resource(resources.configMaps, 'default')
        return maps.get('ida').catch(() => maps.create({ metadata: { name: 'ida' }, data: { colour } }))
      }),
      faults: [],
      signal: stop.signal,
      onProgress: ({ text }) => text.startsWith('confirmed') && stop.abort(),
    })
    t.match(findings, [{ problems: [{ details: ['- data.colour: "red-changed"', '+ data.colour: "red"'] }] }])
  },
)

t.test(
  'a failed webhook is recognized by its code, and not by the words of an error',
  { timeout },
  async (t) => {
    const cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 0 })
    t.teardown(() => cluster.close())
    const rules = [{ apiGroups: [''], apiVersions: ['v1'], operations: ['*'], resources: ['secrets'] }]
    const clientConfig = { service: { namespace: 'default', name: 'absent' } }
    await cluster.apply({
      apiVersion: 'admissionregistration.k8s.io/v1',
      kind: 'ValidatingWebhookConfiguration',
      metadata: { name: 'absent' },
      webhooks: [
        { name: 'a.example.com', rules, clientConfig, sideEffects: 'None', admissionReviewVersions: ['v1'] },
      ],
    })
    const apply = (kind: string, labels = {}) =>
      cluster.apply({ apiVersion: 'v1', kind, metadata: { name: 'a', labels } }).catch(isWebhookFailure)
    await cluster.waitFor('the webhook to fail', async () => (await apply('Secret')) === true)
    t.equal(await apply('ConfigMap', { invalid: 'failed calling webhook' }), false)
  },
)

t.test(
  'a write that is refused without faults is reported, and its run is no reference',
  { timeout },
  async (t) => {
    const testWith = (names: readonly string[], ignore: readonly string[] = []) => {
      const controller = onBoats(async (_, context) => {
        await putMap(context, 'ida', {})
        const secrets = context.client.resource(resources.secrets, 'default')
        for (const key of names)
          await secrets.create({ metadata: { name: 'key' }, stringData: { [key]: '' } }).catch(() => {})
      })
      return testController({ ...common, scenario: [create], faults: ['crash'], controller, ignore })
    }
    const refused = await testWith(['not valid'])
    t.match(refused, { result: 'unknown', perturbations: { injected: 0 } })
    t.match(refused.doubts, [
      /in create, a write is refused without any fault: create secrets key → 422.*not valid.*--ignore/s,
    ])
    t.equal((await testWith(['not valid'], ['Secret'])).result, 'held', 'the advice works')
    t.equal((await testWith(['not valid', 'valid'])).result, 'held', 'a later write makes it good')
  },
)
