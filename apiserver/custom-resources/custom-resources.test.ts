import t from 'tap'
import { createNodeMetrics } from '../../lib/platform/node/metrics.ts'
import { type TestResponse, type Body, readWatchEvents, ServerWorld } from '../server.fixture.ts'
import { testDefinition, widgetVersion } from './definitions.fixture.ts'

const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const widgets = '/apis/example.test/v1/namespaces/default/widgets'
const merge = { headers: { 'content-type': 'application/merge-patch+json' } }
const apply = { headers: { 'content-type': 'application/apply-patch+yaml' } }

async function started(...names: readonly string[]): Promise<ServerWorld> {
  const world = await new ServerWorld(11n).start()
  for (const name of names) await world.start(name)
  return world
}

function widget(name: string, spec: Readonly<Record<string, unknown>>, version = 'v1') {
  return { apiVersion: `example.test/${version}`, kind: 'Widget', metadata: { name }, spec }
}

/** Creates a CRD and waits until it is established. */
async function define(world: ServerWorld, definition: ReturnType<typeof testDefinition>): Promise<void> {
  const created = await world.call('POST', definitions, definition)
  if (created.status !== 201) throw new Error(created.text)
  const path = `${definitions}/${definition.metadata.name}`
  for (let look = 0; look < 10; look += 1) {
    const { json } = await world.call('GET', path)
    if (conditionOf(json, 'Established') === 'True') return
    await world.world.run(100)
  }
  throw new Error('not established within a second')
}

function conditionOf(json: Body, type: string): unknown {
  const conditions = Object.values(json['status']?.['conditions'] ?? {})
  return conditions.find((condition) => String(condition['type']) === type)?.['status']
}

function specOf({ json }: TestResponse): unknown {
  return json['spec']
}

void t.test('a CRD is established within a second and served by every replica', async (t) => {
  const world = await started('a2')
  await define(world, testDefinition())
  const made = await world.call('POST', widgets, widget('a', { size: 3, typo: 1 }), { server: 'a2' })
  t.equal(made.status, 201, made.text)
  t.same(specOf(made), { size: 3, color: 'red' }, 'unknown fields are pruned and defaults are applied')
  t.match(made.headers['warning'], /unknown field \\"spec.typo\\"/)
  const groups = await world.call('GET', '/apis', undefined, { server: 'a2' })
  t.match(groups.text, /"name":"example.test"/)
  const list = await world.call('GET', widgets)
  t.same([list.json['kind'], list.json['items']?.['0']?.['metadata']?.['name']], ['WidgetList', 'a'])
  await world.close()
})

void t.test('invalid objects are rejected with the upstream errors', async (t) => {
  const world = await started()
  await define(world, testDefinition())
  const wrong = await world.call('POST', widgets, widget('a', { size: 30 }))
  t.same([wrong.status, wrong.json['reason']], [422, 'Invalid'])
  t.match(
    wrong.json['message'],
    /^Widget\.example\.test "a" is invalid: spec\.size: Invalid value: 30: spec\.size/,
  )
  const strict = await world.call('POST', `${widgets}?fieldValidation=Strict`, widget('a', { size: 1, x: 1 }))
  t.match([strict.status, strict.json['message']], [400, /strict decoding error: unknown field "spec\.x"/])
  await world.call('POST', widgets, widget('a', { size: 1 }))
  const strategic = { headers: { 'content-type': 'application/strategic-merge-patch+json' } }
  t.equal((await world.call('PATCH', `${widgets}/a`, { spec: { size: 2 } }, strategic)).status, 415)
  t.equal(
    (await world.call('PUT', `${widgets}/a`, widget('a', { size: 2 }))).status,
    422,
    'no resourceVersion',
  )
  const bad = await world.call('POST', definitions, testDefinition({ spec: {} }))
  t.match(
    [bad.status, bad.json['message']],
    [422, /spec\.validation\.openAPIV3Schema\.properties\[spec\]\.type: Required/],
  )
  await world.close()
})

void t.test('status and scale are subresources, and generation tracks spec changes', async (t) => {
  const world = await started()
  const scale = {
    specReplicasPath: '.spec.size',
    statusReplicasPath: '.status.size',
    labelSelectorPath: '.status.selector',
  }
  await define(world, testDefinition({ version: { subresources: { status: {}, scale } } }))
  const made = await world.call('POST', widgets, { ...widget('a', { size: 1 }), status: { size: 9 } })
  t.equal(made.json['status'], undefined, 'a new object has no status')
  const status = { size: 1, selector: 'a=b' }
  const labels = { a: 'b' }
  const changed = await world.call(
    'PATCH',
    `${widgets}/a/status`,
    { metadata: { labels }, spec: { size: 5 }, status },
    merge,
  )
  t.same([specOf(changed), changed.json['status']], [{ size: 1, color: 'red' }, status])
  t.match(changed.json['metadata'], { generation: 1 })
  t.equal(changed.json['metadata']?.['labels'], undefined)
  const scaled = await world.call('PATCH', `${widgets}/a/scale`, { spec: { replicas: 4 } }, merge)
  t.match(scaled.json, { kind: 'Scale', spec: { replicas: 4 }, status: { replicas: 1, selector: 'a=b' } })
  t.match((await world.call('GET', `${widgets}/a`)).json, { metadata: { generation: 2 }, spec: { size: 4 } })
  await world.close()
})

void t.test('server-side apply merges lists by key and rejects undeclared fields', async (t) => {
  const world = await started()
  await define(world, testDefinition())
  const ports = (name: string, port: number) => ({ size: 1, ports: [{ name, port }] })
  const as = (manager: string) => `${widgets}/a?fieldManager=${manager}`
  await world.call('PATCH', as('one'), widget('a', ports('http', 80)), apply)
  const both = await world.call('PATCH', as('two'), widget('a', ports('https', 443)), apply)
  const names = Object.values(both.json['spec']?.['ports'] ?? {}).map((port) => String(port['name']))
  t.same(names.sort(), ['http', 'https'])
  const conflict = await world.call('PATCH', as('two'), widget('a', ports('http', 81)), apply)
  t.match([conflict.status, conflict.json['message']], [409, /\.spec\.ports\[name="http"\]\.port/])
  const typo = await world.call('PATCH', as('two'), widget('a', { sise: 1 }), apply)
  t.match([typo.status, typo.json['message']], [400, /\.spec\.sise: field not declared in schema/])
  await world.close()
})

void t.test('an object can be read and written in any served version', async (t) => {
  const world = await started()
  const versions = [
    widgetVersion({ name: 'v1', storage: false, deprecated: true }),
    widgetVersion({ name: 'v2', storage: true }, { weight: { type: 'integer', default: 7 } }),
  ]
  await define(world, testDefinition({ versions }))
  const made = await world.call('POST', widgets, widget('a', { size: 1 }))
  t.match(made.headers['warning'], /example\.test\/v1 Widget is deprecated; use example\.test\/v2 Widget/)
  t.same([made.json['apiVersion'], specOf(made)], ['example.test/v1', { size: 1, color: 'red' }])
  const newer = await world.call('GET', widgets.replace('v1', 'v2'))
  t.match(newer.json['items']?.['0'], { apiVersion: 'example.test/v2', spec: { weight: 7 } })
  const watch = await world.open('GET', `${widgets}?watch=true`)
  const [event] = await readWatchEvents(world, watch, 1)
  t.match(event, { type: 'ADDED', object: { apiVersion: 'example.test/v1' } })
  watch.cancel()
  await world.close()
})

void t.test('a conflicting name is not accepted until the other CRD is deleted', async (t) => {
  const world = await started()
  await define(world, testDefinition())
  const names = { plural: 'gadgets', singular: 'gadget', kind: 'Widget', shortNames: ['gd'] }
  const second = `${definitions}/gadgets.example.test`
  await world.call('POST', definitions, testDefinition({ names }))
  await world.world.run(300)
  const refused = await world.call('GET', second)
  t.same(
    [conditionOf(refused.json, 'NamesAccepted'), conditionOf(refused.json, 'Established')],
    ['False', 'False'],
  )
  t.match(refused.text, /\\"WidgetList\\" is already in use/)
  t.equal((await world.call('GET', '/apis/example.test/v1/gadgets')).status, 404)
  await world.call('DELETE', `${definitions}/widgets.example.test`)
  await world.world.run(1_000)
  t.equal(conditionOf((await world.call('GET', second)).json, 'Established'), 'True')
  await world.close()
})

void t.test('deleting a CRD deletes its instances and waits for their finalizers', async (t) => {
  const world = await started('a2')
  await define(world, testDefinition())
  const held = widget('held', { size: 1 })
  await world.call('POST', widgets, {
    ...held,
    metadata: { name: 'held', finalizers: ['example.test/hold'] },
  })
  await world.call('POST', widgets, widget('free', { size: 1 }))
  const path = `${definitions}/widgets.example.test`
  await world.call('DELETE', path)
  await world.world.run(1_000)
  t.equal((await world.call('GET', `${widgets}/free`)).status, 404)
  t.equal(conditionOf((await world.call('GET', path)).json, 'Terminating'), 'True')
  t.equal((await world.call('POST', widgets, widget('new', { size: 1 }))).status, 403)
  await world.call('PATCH', `${widgets}/held`, { metadata: { finalizers: null } }, merge)
  await world.world.run(1_000)
  t.equal((await world.call('GET', path)).status, 404)
  t.equal((await world.call('GET', widgets)).status, 404)
  await define(world, testDefinition())
  t.same((await world.call('GET', widgets)).json['items'], [], 'a recreated CRD has no instances')
  await world.close()
})

void t.test('OpenAPI includes a CRD as soon as it is established', async (t) => {
  const world = await started()
  const before = (await world.call('GET', '/openapi/v3')).json['paths']
  t.equal(before?.['apis/example.test/v1'], undefined)
  await define(world, testDefinition())
  const after = (await world.call('GET', '/openapi/v3')).json['paths']
  const url = String(after?.['apis/example.test/v1']?.['serverRelativeURL'])
  const document = (await world.call('GET', url)).json
  const schema = document['components']?.['schemas']?.['test.example.v1.Widget']
  t.same(schema?.['x-kubernetes-group-version-kind'], [
    { group: 'example.test', version: 'v1', kind: 'Widget' },
  ])
  t.same(Object.keys(schema?.['properties'] ?? {}).sort(), [
    'apiVersion',
    'kind',
    'metadata',
    'spec',
    'status',
  ])
  const old = (await world.call('GET', '/openapi/v2')).json
  t.ok(old['definitions']?.['test.example.v1.WidgetList'])
  t.ok(old['paths']?.['/apis/example.test/v1/namespaces/{namespace}/widgets/{name}/status'])
  await world.close()
})

void t.test('a CRD cannot shadow or delete a built-in resource', async (t) => {
  const world = await started()
  const services = '/apis/apiregistration.k8s.io/v1/apiservices'
  const service = {
    apiVersion: 'apiregistration.k8s.io/v1',
    kind: 'APIService',
    metadata: { name: 'v1.example.test' },
    spec: { group: 'example.test', version: 'v1', groupPriorityMinimum: 1000, versionPriority: 10 },
  }
  t.equal((await world.call('POST', services, service)).status, 201)
  const base = testDefinition({
    names: { plural: 'apiservices', singular: 'apiservice', kind: 'APIService' },
    more: { group: 'apiregistration.k8s.io', scope: 'Cluster' },
  })
  const name = 'apiservices.apiregistration.k8s.io'
  const annotations = { 'api-approved.kubernetes.io': 'https://example.test/1' }
  const made = await world.call('POST', definitions, { ...base, metadata: { name, annotations } })
  t.equal(made.status, 201, made.text)
  await world.world.run(1_000)
  const { json } = await world.call('GET', `${definitions}/${name}`)
  t.same([conditionOf(json, 'NamesAccepted'), conditionOf(json, 'Established')], ['False', 'False'])
  const isWhole = async () => {
    const found = await world.call('GET', `${services}/v1.example.test`)
    t.match([found.status, found.json['spec']], [200, { groupPriorityMinimum: 1000 }], found.text)
    t.equal((await world.call('POST', services, { ...service, spec: {} })).status, 422)
  }
  await isWhole()
  t.equal((await world.call('DELETE', `${definitions}/${name}`)).status, 200)
  await world.world.run(2_000)
  t.equal((await world.call('GET', `${definitions}/${name}`)).status, 404)
  await isWhole()
  await world.close()
})

void t.test('the metric series of a CRD are removed with it', async (t) => {
  const world = new ServerWorld(11n)
  world.metrics = createNodeMetrics()
  await define(await world.start(), testDefinition())
  await world.call('POST', widgets, widget('a', { size: 3 }))
  await world.call('GET', widgets)
  const lines = async () => (await world.call('GET', '/metrics')).text.split('\n')
  t.ok((await lines()).some((line) => line.includes('example.test')))
  await world.call('DELETE', `${definitions}/widgets.example.test`)
  await world.world.run(5000)
  t.same(
    (await lines()).filter((line) => line.includes('example.test')),
    [],
  )
  t.ok((await lines()).some((line) => /^apiserver_request_total.*customresourcedefinitions/.test(line)))
  await world.close()
})
