/** What the page of a controller test holds, and whom it blames. */
import t from 'tap'
import { encodeApiMessage, sealEnvelope } from '../../lib/api/meta/protobuf.ts'
import { definitionByGvk } from '../../lib/api/meta/schema.ts'
import { type ControllerTestOptions, resources, testController } from '../../cli/exports/index.ts'
import { WatchRelay } from '../../cluster/library/clients/watch-relay.ts'
import { defined } from '../../lib/platform/assert.ts'
import { changesIn, suspectOf } from '../../lib/trace/objects.ts'
import { decodeReport } from '../../lib/trace/trace.ts'
import { common, create, onBoats, putMap } from './boats.fixture.ts'
import { unmetCondition } from './scenario.ts'
import { controllerReportPage } from './report-trace.ts'
import { entryChanges, traceEventsOf, requestWrites } from './trace-events.ts'

const timeout = 120_000
t.setTimeout(timeout)

async function pageOf(options: Pick<ControllerTestOptions, 'controller' | 'invariants' | 'only'>) {
  const report = await testController({ ...common, scenario: [create], ...options })
  const page = controllerReportPage('operator', report, () => 'replay')
  const { trace } = decodeReport(/type="application\/json">(.*?)<\/script>/s.exec(page)?.[1] ?? '')
  return { report, page, trace, suspect: suspectOf(changesIn(trace.events), trace.findings[0]) }
}

t.test(
  'a Secret that differs stays hidden, and the write of its differing field is blamed',
  { timeout },
  async (t) => {
    const controller = onBoats(async (_, { client }) => {
      const maps = client.resource(resources.configMaps, 'default')
      const stringData = {
        password: await maps.create({ metadata: { name: 'ida' } }).then(
          () => 'hunter-a',
          () => 'hunter-b',
        ),
      }
      const annotations = {
        'kubectl.kubernetes.io/last-applied-configuration': JSON.stringify({ stringData }),
      }
      const secrets = client.resource(resources.secrets, 'default')
      await secrets.create({ metadata: { name: 'ida', annotations }, stringData })
      await secrets.patch('ida', { stringData: { other: 'hunter-c' } }, { type: 'merge' })
      for (const op of ['test', 'replace', 'unknown'])
        await t.rejects(
          secrets.patch('ida', [{ op, path: '/data/password', value: 'hunter-d!' }], { type: 'json' }),
        )
      // Without a later write, those refusals would keep this run from being a reference.
      await secrets.patch('ida', { stringData: { other: 'hunter-e' } }, { type: 'merge' })
    })
    const only = ['crash:1:create:configmaps:1']
    const { report, page, suspect } = await pageOf({ controller, only })
    t.match(report.findings, [{ problems: [{ type: 'different', subject: 'Secret default/ida' }] }])
    t.same((page + JSON.stringify(report)).match(new RegExp(`.{40}(hunter|${btoa('hunter')})`, 'g')), null)
    t.match(suspect, { verb: 'creates', process: 'Secret default/ida' })
  },
)

t.test('a wait for a Secret does not print its data', async (t) => {
  const secret = (key: string) => ({
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: 'a' },
    data: { key },
  })
  t.equal(
    unmetCondition([secret('b25l')], { list: () => [], get: <T>() => secret('dHdv') as T }),
    'Secret a does not have the expected data.key',
  )
})

t.test(
  'the write that violates an invariant is blamed, despite a later one and a flood of output',
  { timeout },
  async (t) => {
    const { trace, suspect } = await pageOf({
      controller: onBoats(async (_, context) => {
        await putMap(context, 'ida', { data: { state: 'new' } })
        for (let line = 0; line < 30_000; line += 1) context.log('\u001b[31mred')
        const maps = context.client.resource(resources.configMaps, 'default')
        await Promise.all(
          ['broken', 'still broken'].map((state) =>
            maps.patch('ida', { data: { state } }, { type: 'merge' }),
          ),
        )
      }),
      invariants: { intact: (state) => !JSON.stringify(state.list('ConfigMap')).includes('broken') },
    })
    t.match(suspect, { author: 'The controller', fields: [['data.state', '"new"', /broken/]] })
    t.match(
      changesIn(trace.events)
        .filter(({ process }) => process === suspect?.process)
        .map(({ verb }) => verb),
      ['creates', 'updates', 'updates'],
    )
    const lines = trace.events.filter((event) => event.type === 'log').map((event) => event.text)
    t.same([...new Set(lines)], ['[the earlier output is omitted]', 'red'])
  },
)

t.test('the preconditions of protobuf requests are shown, and an eviction has its author', async (t) => {
  const metadata = { namespace: 'default', name: 'a', uid: 'u', resourceVersion: '4' }
  const object = { apiVersion: 'v1', kind: 'Pod', metadata }
  // Go also encodes the fields that are not set.
  const blank = { ...metadata, uid: '', resourceVersion: '' }
  const deleteOptions = { preconditions: { uid: 'u' } }
  const cases = [
    ['', 'Pod', { metadata }, ['uid u', 'resourceVersion 4']],
    ['', 'Pod', { metadata: blank }, []],
    ['apps', 'DeleteOptions', deleteOptions, ['uid u']],
    ['policy', 'Eviction', { metadata: blank, deleteOptions }, ['uid u']],
  ] as const
  for (const [group, kind, fields, preconditions] of cases) {
    const raw = encodeApiMessage(fields, defined(definitionByGvk({ group, version: 'v1', kind }), kind))
    const body = sealEnvelope({ apiVersion: group ? `${group}/v1` : 'v1', kind, raw })
    const url = `/api/v1/namespaces/default/pods/a${kind === 'Eviction' ? '/eviction' : ''}`
    const request = { atMs: 0, verb: 'delete', resource: 'pods', name: 'a', url, status: 200 }
    const response = {
      kind: 'Status',
      uid: undefined,
      resourceVersion: undefined,
      deletedUids: kind === 'Eviction' ? [] : ['u'],
    }
    requestWrites.set(request, {
      ...request,
      ...response,
      canConflict: false,
      viewRevision: 4,
      request,
      body,
      delivered: new Map(),
    })
    const change = { type: 'change', text: '', atMs: 1 } as const
    entryChanges.set(change, { type: 'deleted', object, previous: object, revision: 5 })
    const [found] = changesIn(traceEventsOf([{ type: 'request', request }, change]))
    t.same([found?.author, found?.request?.preconditions], ['The controller', preconditions], kind)
  }
})

t.test('a watch that begins with the current objects has delivered all up to its bookmark', async (t) => {
  const line = (type: string, resourceVersion: string) =>
    `${JSON.stringify({ type, object: { metadata: { resourceVersion } } })}\n`
  const relay = new WatchRelay()
  const chunks = [Buffer.from(line('ADDED', '3') + line('BOOKMARK', '9'))]
  const source = { read: async () => chunks.shift(), cancel: () => {} }
  await relay.relay('pods', new URLSearchParams('sendInitialEvents=true'), source).read()
  t.equal(relay.delivered.get('pods'), 9)
})
