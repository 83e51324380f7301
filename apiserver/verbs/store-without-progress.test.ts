import t from 'tap'
import { MemoryStore } from '../memory-store.fixture.ts'
import { type Body, readWatchEvents, ServerWorld } from '../server.fixture.ts'

const configMaps = '/api/v1/namespaces/default/configmaps'
const secrets = '/api/v1/namespaces/default/secrets'

/** Starts an API server on a store without watch progress requests, like etcd before 3.4.31 and 3.5.13. */
async function started(): Promise<ServerWorld> {
  const store = new MemoryStore()
  store.supportsProgress = false
  const world = await new ServerWorld(11n, store).start()
  await world.call('POST', configMaps, object('ConfigMap', 'a'))
  await world.call('GET', `${configMaps}?resourceVersion=0`)
  // Advance the store's revision without an event for the ConfigMap cache.
  await world.call('POST', secrets, object('Secret', 's'))
  return world
}

const object = (kind: string, name: string) => ({ apiVersion: 'v1', kind, metadata: { name } })
const namesIn = (list: Body) =>
  Object.values(list['items'] ?? {}).map((item) => String(item['metadata']?.['name']))
const versionOf = (of: Body) => Number(of['metadata']?.['resourceVersion'])

void t.test('a list promptly returns all earlier writes at the current revision', async (t) => {
  const world = await started()
  const startMs = world.nowMs
  const list = await world.call('GET', configMaps)
  t.same(namesIn(list.json), ['a'])
  t.equal(versionOf(list.json), world.store.revision)
  t.ok(world.nowMs - startMs < 200, `after ${world.nowMs - startMs} ms`)
  const again = await world.call('GET', `${configMaps}?resourceVersion=${versionOf(list.json)}`)
  t.same([again.status, namesIn(again.json)], [200, ['a']])
  const initial = 'watch=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&timeoutSeconds=1&'
  for (const read of ['?', '/a?', `?${initial}`]) {
    const future = await world.call('GET', `${configMaps}${read}resourceVersion=${world.store.revision + 50}`)
    t.equal(future.status, 504, `${read} at a future version`)
  }
  const one = await world.call('GET', `${configMaps}/a?resourceVersion=${versionOf(list.json)}`)
  t.equal(one.status, 200)
  await world.close()
})

void t.test(
  'a watch with initial events starts from the current state and misses no later change',
  async (t) => {
    const world = await started()
    await world.call('POST', configMaps, object('ConfigMap', 'b'))
    await world.call('POST', secrets, object('Secret', 'later'))
    const now = world.store.revision
    const query =
      'watch=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true'
    const body = await world.open('GET', `${configMaps}?${query}`)
    const initial = await readWatchEvents(world, body, 3)
    t.same(
      initial.map((event) => [event['type'], event['object']?.['metadata']?.['name']]),
      [
        ['ADDED', 'a'],
        ['ADDED', 'b'],
        ['BOOKMARK', undefined],
      ],
    )
    t.equal(versionOf(initial[2]?.['object'] ?? {}), now)
    await world.call('DELETE', `${configMaps}/a`)
    await world.call('POST', configMaps, object('ConfigMap', 'c'))
    const later = await readWatchEvents(world, body, 2)
    t.same(
      later.map((event) => [event['type'], event['object']?.['metadata']?.['name']]),
      [
        ['DELETED', 'a'],
        ['ADDED', 'c'],
      ],
    )
    body.cancel()
    await world.close()
  },
)
