/** Tests conversion webhooks with a server that converts between `size` (v1) and `length` (v2). */
import t from 'tap'
import type { HttpRequest } from '../../lib/platform/network.ts'
import { readBody } from '../pipeline/read-body.ts'
import { type Body, readWatchEvents, ServerWorld } from '../server.fixture.ts'
import { testDefinition, widgetVersion } from './definitions.fixture.ts'

const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const pathOf = (version: string) => `/apis/example.test/${version}/namespaces/default/widgets`
const merge = { headers: { 'content-type': 'application/merge-patch+json' } }

const specOf = (field: string) => ({ type: 'object', properties: { [field]: { type: 'integer' } } })
const converted = testDefinition({
  versions: [
    widgetVersion({ name: 'v1' }, {}, specOf('size')),
    widgetVersion({ name: 'v2', storage: false }, {}, specOf('length')),
  ],
  more: {
    conversion: {
      strategy: 'Webhook',
      webhook: {
        conversionReviewVersions: ['v1'],
        clientConfig: { url: 'https://hook:8443/convert', caBundle: btoa('cluster-ca') },
      },
    },
  },
})

function widget(version: string, name: string, spec: object) {
  return { apiVersion: `example.test/${version}`, kind: 'Widget', metadata: { name }, spec }
}

type Json = Readonly<Record<string, unknown>>

function convert(object: Body, apiVersion: unknown): Json {
  const { size, length } = object['spec'] ?? {}
  const value = size ?? length
  return {
    ...object,
    apiVersion,
    spec: apiVersion === 'example.test/v2' ? { length: value } : { size: value },
  }
}

/** Starts an API server with the CRD and its webhook. `calls` records the object count of each review. */
async function started(change: (object: Json) => Json = (object) => object) {
  const world = await new ServerWorld(5n).start()
  const calls: number[] = []
  const handler = {
    request: async (http: HttpRequest) => {
      const { request = {} }: Body = JSON.parse(new TextDecoder().decode(await readBody(http.body)))
      const objects: Body[] = Object.values(request['objects'] ?? {})
      calls.push(objects.length)
      const response = {
        uid: request['uid'],
        result: { status: 'Success' },
        convertedObjects: objects.map((object) => change(convert(object, request['desiredAPIVersion']))),
      }
      const body = JSON.stringify({
        kind: 'ConversionReview',
        apiVersion: 'apiextensions.k8s.io/v1',
        response,
      })
      return { status: 200, headers: { 'content-type': 'application/json' }, body }
    },
  }
  const { network } = world.platformOn('hook')
  const address = { host: 'hook', port: 8443 }
  await world.settle(network.listenHttp({ address, tls: world.identity('hook'), handler }))
  t.equal((await world.call('POST', definitions, converted)).status, 201)
  await world.world.run(500)
  return { world, calls }
}

void t.test(
  'objects can be read and written in any version, regardless of the storage version',
  async (t) => {
    const { world, calls } = await started()
    for (const name of ['a', 'b', 'c'])
      await world.call('POST', pathOf('v1'), widget('v1', name, { size: 1 }))
    t.same(calls, [], 'nothing to convert')
    const list = await world.call('GET', pathOf('v2'))
    t.same(
      Object.values(list.json['items'] ?? {}).map((item) => [item['apiVersion'], item['spec']]),
      Array.from({ length: 3 }, () => ['example.test/v2', { length: 1 }]),
    )
    t.same(calls, [3], 'all in one call')
    await world.call('GET', pathOf('v2'))
    t.same(calls, [3], 'and once')
    const made = await world.call('POST', pathOf('v2'), widget('v2', 'd', { length: 7 }))
    t.same([made.status, made.json['spec']], [201, { length: 7 }], made.text)
    t.same((await world.call('GET', `${pathOf('v1')}/d`)).json['spec'], { size: 7 })
    const patched = await world.call('PATCH', `${pathOf('v2')}/d`, { spec: { length: 8 } }, merge)
    t.same([patched.status, patched.json['spec']], [200, { length: 8 }], patched.text)
    t.same((await world.call('GET', `${pathOf('v1')}/d`)).json['spec'], { size: 8 })
    await world.close()
  },
)

void t.test('a watch returns objects in the requested version', async (t) => {
  const { world } = await started()
  const { json } = await world.call('GET', pathOf('v1'))
  const from = String(json['metadata']?.['resourceVersion'])
  await world.call('POST', pathOf('v1'), widget('v1', 'a', { size: 1 }))
  await world.call('DELETE', `${pathOf('v1')}/a`)
  const events = await readWatchEvents(
    world,
    await world.open('GET', `${pathOf('v2')}?watch=1&resourceVersion=${from}`),
    2,
  )
  t.same(
    events.map(({ type, object }) => [type, object?.['apiVersion'], object?.['spec']]),
    ['ADDED', 'DELETED'].map((type) => [type, 'example.test/v2', { length: 1 }]),
  )
  await world.close()
})

void t.test('an invalid conversion is rejected, and the storage version is still served', async (t) => {
  const { world } = await started((object) => ({
    ...object,
    metadata: { name: 'x' },
  }))
  await world.call('POST', pathOf('v1'), widget('v1', 'a', { size: 1 }))
  const read = await world.call('GET', `${pathOf('v2')}/a`)
  t.equal(read.status, 500)
  t.match(
    read.json['message'],
    /conversion webhook for example\.test\/v1, Kind=Widget failed: .*metadata\.name/,
  )
  t.equal((await world.call('GET', `${pathOf('v1')}/a`)).status, 200)
  await world.close()
})

void t.test('a conversion webhook that does not answer is reported with a code', async (t) => {
  const { world } = await started()
  await world.call('POST', pathOf('v1'), widget('v1', 'a', { size: 1 }))
  const path = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.example.test'
  const moved = JSON.stringify((await world.call('GET', path)).json).replace('hook:8443', 'hook:1')
  await world.call('PUT', path, JSON.parse(moved))
  const { headers } = await world.call('GET', `${pathOf('v2')}/a`)
  t.equal(headers['skedia-admission-failure'], '{"code":"webhook-conversion-failed"}')
  await world.close()
})

void t.test('an object keeps its fields when the storage version changes', async (t) => {
  const { world } = await started()
  await world.call('POST', pathOf('v1'), widget('v1', 'a', { size: 1 }))
  const versions = converted.spec.versions.map((version) => ({ ...version, storage: !version['storage'] }))
  await world.call('PATCH', `${definitions}/${converted.metadata.name}`, { spec: { versions } }, merge)
  await world.world.run(500)
  t.same((await world.call('GET', `${pathOf('v1')}/a`)).json['spec'], { size: 1 })
  t.same((await world.call('GET', `${pathOf('v2')}/a`)).json['spec'], { length: 1 })
  await world.close()
})

void t.test('a collection is deleted while a watch reads the same objects in another version', async (t) => {
  const { world } = await started()
  for (const name of ['a', 'b', 'c']) await world.call('POST', pathOf('v1'), widget('v1', name, { size: 1 }))
  const watch = await world.open('GET', `${pathOf('v1')}?watch=1&labelSelector=!x`)
  const deleted = await world.call('DELETE', pathOf('v2'))
  t.match(deleted, { status: 200, json: { items: [{ spec: { length: 1 } }, {}, {}] } })
  t.equal((await readWatchEvents(world, watch, 6)).at(-1)?.['type'], 'DELETED')
  await world.close()
})
