import t from 'tap'
import type { SideServer } from './config.ts'
import { testDefinition } from './custom-resources/definitions.fixture.ts'
import { startSideServer } from './index.ts'
import { ServerWorld } from './server.fixture.ts'

const configMaps = '/api/v1/namespaces/default/configmaps'

function configMap(name: string, bytes: number) {
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name }, data: { x: 'x'.repeat(bytes) } }
}

/** Starts an API server with a side server, and records the offloaded requests. */
async function started() {
  const world = new ServerWorld(7n)
  const server = startSideServer(world.platformOn('a1'), world.configOf('a1'))
  const received: string[] = []
  const side: SideServer = {
    serve: (request, signal) => {
      received.push(`${request.method} ${request.url}`)
      return server.serve(request, signal)
    },
    close: () => server.close(),
  }
  const running = await world.settle(world.launch('a1', { side }))
  await world.world.runUntil(() => running.isReady(), 10_000)
  return { world, received, close: () => world.settle(Promise.all([world.close(), side.close()])) }
}

void t.test('offloads large requests only, with the same response', async (t) => {
  const { world, received, close } = await started()
  t.equal((await world.call('POST', configMaps, configMap('small', 1_000))).status, 201)
  t.same(received, [])
  const large = await world.call('POST', `${configMaps}?fieldManager=m`, {
    ...configMap('large', 100_000),
    foo: 1,
  })
  t.equal(large.status, 201)
  t.match(large.headers['warning'], /unknown field/)
  t.equal((await world.call('POST', configMaps, configMap('large', 100_000))).json['reason'], 'AlreadyExists')
  const merge = { headers: { 'content-type': 'application/merge-patch+json' } }
  const patched = await world.call('PATCH', `${configMaps}/large`, { data: { y: '1' } }, merge)
  t.same([patched.status, patched.json['data']?.['y']], [200, '1'], 'a small patch of a large object')
  t.equal((await world.call('GET', `${configMaps}/large`)).json['data']?.['y'], '1')
  const yaml = await world.call('GET', `${configMaps}/large`, undefined, {
    headers: { accept: 'application/yaml' },
  })
  t.match(yaml.text, /^apiVersion: v1/)
  const writes = ['POST', 'POST', 'PATCH', 'GET']
  t.same(
    received.map((one) => one.split(' ')[0]),
    writes,
  )
  await close()
})

void t.test('falls back to the main thread for resources that the side server lacks', async (t) => {
  const world = new ServerWorld(7n)
  const side: SideServer = { serve: () => Promise.resolve(undefined), close: () => Promise.resolve() }
  const running = await world.settle(world.launch('a1', { side }))
  await world.world.runUntil(() => running.isReady(), 10_000)
  t.equal((await world.call('POST', configMaps, configMap('large', 100_000))).status, 201)
  await world.close()
})

void t.test('offloads small but expensive bodies: copies, YAML, aliases', async (t) => {
  const { world, received, close } = await started()
  await world.call('POST', configMaps, configMap('a', 10_000))
  const copies = Array.from({ length: 10 }, (_, n) => ({ op: 'copy', from: '/data/x', path: `/data/x${n}` }))
  const as = (type: string) => ({ headers: { 'content-type': `application/${type}` } })
  const rows = [
    ['PATCH', '/a', copies, 'json-patch+json', 1],
    ['POST', '', configMap('b', 20_000), 'yaml', 0],
    ['POST', '', 'metadata: {name: c}', 'yaml', 0],
    ['POST', '', `metadata: {name: d}\ndata: {x: ${'x'.repeat(20_000)}}`, 'yaml', 1],
    ['POST', '', `metadata: {name: e}\ndata: {x: &x ${'x'.repeat(2_000)}, z: *x}`, 'yaml', 1],
  ] as const
  for (const [method, name, body, type, offloaded] of rows) {
    t.ok((await world.call(method, configMaps + name, body, as(type))).status < 300)
    t.equal(received.splice(0).length, offloaded)
  }
  await close()
})

void t.test('offloads a resource after its CEL rule or policy ran long', async (t) => {
  const { world, received, close } = await started()
  const pairs = (list: string) => `${list}.all(a, ${list}.all(b, a == b))`
  const list = { type: 'array', maxItems: 200, items: { type: 'integer' } }
  const properties = {
    byRule: { ...list, 'x-kubernetes-validations': [{ rule: pairs('self') }] },
    byPolicy: { ...list, default: [] },
  }
  await world.call(
    'POST',
    '/apis/apiextensions.k8s.io/v1/customresourcedefinitions',
    testDefinition({ spec: { type: 'object', properties } }),
  )
  const resourceRules = [{ apiGroups: ['*'], apiVersions: ['*'], operations: ['*'], resources: ['widgets'] }]
  const root = '/apis/admissionregistration.k8s.io/v1/validatingadmission'
  const metadata = { name: 'p' }
  await world.call('POST', `${root}policies`, {
    metadata,
    spec: {
      matchConstraints: { resourceRules },
      validations: [{ expression: pairs('object.spec.byPolicy') }],
    },
  })
  await world.call('POST', `${root}policybindings`, {
    metadata,
    spec: { policyName: 'p', validationActions: ['Deny'] },
  })
  await world.world.run(500)
  for (const field of Object.keys(properties)) {
    await world.world.run(601_000) // Let the history of expensive requests expire.
    for (const [length, offloaded] of [
      [10, 0],
      [200, 0],
      [200, 1],
    ] as const) {
      const widget = { metadata: { generateName: 'w' }, spec: { [field]: Array.from({ length }, () => 1) } }
      const { status } = await world.call('POST', '/apis/example.test/v1/namespaces/default/widgets', widget)
      t.same([status, received.splice(0).length], [201, offloaded], `${field}, ${length} items`)
    }
  }
  await close()
})

void t.test('the side server deletes the large objects of a collection, and never lists it', async (t) => {
  const { world, received, close } = await started()
  for (const [name, bytes] of Object.entries({ a: 100_000, b: 10, c: 100_000 }))
    await world.call('POST', configMaps, configMap(name, bytes))
  const remove = async (query: string, body?: object) => {
    received.length = 0
    const { status, json } = await world.call('DELETE', `${configMaps}${query}`, body)
    const left = (await world.call('GET', configMaps)).json['items']
    return [status, ...[json['items'], left].map((items) => Object.keys(items ?? {}).length)]
  }
  t.same(await remove('?dryRun=All'), [200, 3, 3])
  t.same(await remove('', { preconditions: { uid: 'other' } }), [409, 0, 3])
  t.same(await remove(''), [200, 3, 0])
  t.same(received, [`DELETE ${configMaps}/a?`, `DELETE ${configMaps}/c?`])
  await close()
})
