import t from 'tap'
import { keyText } from '../storage/keys.ts'
import { ServerWorld } from '../server.fixture.ts'

const collection = '/api/v1/namespaces/default/configmaps'
const path = `${collection}/a`
const merge = { headers: { 'content-type': 'application/merge-patch+json' } }
const jsonPatch = { headers: { 'content-type': 'application/json-patch+json' } }

/** The watch cache holds `a` with `{ v: '1' }`, and receives no later change. */
async function withStalledCache() {
  const world = await new ServerWorld(9n).start()
  const object = { metadata: { name: 'a', finalizers: ['example.test/x'] }, data: { v: '1' } }
  const { json: cached } = await world.call('POST', collection, object)
  await world.call('GET', collection)
  world.store.areWatchesStalled = true
  return { world, cached }
}

void t.test('an update of a cached object does not read the store', async (t) => {
  const { world } = await withStalledCache()
  const read = t.capture(world.store, 'range', world.store.range)
  t.equal((await world.call('PATCH', path, { data: { v: '2' } }, merge)).status, 200)
  t.same(
    read().filter(({ args: [{ key }] }) => keyText(key).includes('/configmaps/default/')),
    [],
  )
})

void t.test(
  'a patch applies to the current object, even if it changes nothing in the cached one',
  async (t) => {
    const { world } = await withStalledCache()
    await world.call('PATCH', path, { data: { v: '2' } }, merge)
    t.same((await world.call('PATCH', path, { data: { w: '1' } }, merge)).json['data'], { v: '2', w: '1' })
    t.same((await world.call('PATCH', path, { data: { v: '1' } }, merge)).json['data'], { v: '1', w: '1' })
  },
)

void t.test('preconditions are checked against the current object', async (t) => {
  const { world, cached } = await withStalledCache()
  const { json: current } = await world.call('PATCH', path, { data: { v: '2' } }, merge)
  t.equal((await world.call('PUT', path, cached)).status, 409, 'a no-op on the cached version')
  t.equal((await world.call('PUT', path, { ...cached, data: { v: '3' } })).status, 409)
  t.equal((await world.call('PUT', path, { ...current, data: { v: '3' } })).status, 200)
  const test = (value: string) =>
    world.call('PATCH', path, [{ op: 'test', path: '/data/v', value }], jsonPatch)
  t.equal((await test('3')).status, 200)
  t.equal((await test('1')).status, 422)
})

void t.test('a deleted object that is still cached is not found', async (t) => {
  const { world } = await withStalledCache()
  world.store.remove('/registry/configmaps/default/a')
  for (const v of ['1', '2']) t.equal((await world.call('PATCH', path, { data: { v } }, merge)).status, 404)
})

void t.test('after a lost response, an earlier identical write is not taken for this one', async (t) => {
  const { world } = await withStalledCache()
  const append = [{ op: 'add', path: '/metadata/finalizers/-', value: 'example.test/y' }]
  await world.call('PATCH', path, append, jsonPatch)
  world.store.faults.push('lose-after')
  const { json } = await world.call('PATCH', path, append, jsonPatch)
  t.same(json['metadata']?.['finalizers'], ['example.test/x', 'example.test/y', 'example.test/y'])
})

void t.test(
  'removing the last finalizer of an object that is gone fails, even after a lost response',
  async (t) => {
    const { world } = await withStalledCache()
    const secrets = '/api/v1/namespaces/default/secrets'
    await world.call('POST', secrets, { metadata: { name: 'a', finalizers: ['example.test/x'] } })
    await world.call('DELETE', `${secrets}/a`)
    await world.call('GET', secrets)
    world.store.remove('/registry/secrets/default/a')
    world.store.faults.push('lose-before')
    t.equal(
      (await world.call('PATCH', `${secrets}/a`, { metadata: { finalizers: null } }, merge)).status,
      404,
    )
  },
)
