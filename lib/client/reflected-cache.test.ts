import t from 'tap'
import { configMaps } from '../api/core/config-map.ts'
import { forbidden, pageNotFound } from '../api/meta/status.ts'
import { TaskGroup } from '../platform/async/tasks.ts'
import { createInformers } from './informers.ts'
import { type ApiBackend, clientOfBackend } from './model/api-backend.ts'
import { emptyClient } from './model/discovery.ts'
import { TestWorld } from './testing/world.ts'
import { sleep } from '../platform/clock.ts'

/** Each event and each list takes `link.delayMs` to arrive. */
function setup() {
  const world = new TestWorld(1n)
  const { platform } = world.store
  const link = { delayMs: 10, watches: 0, bookmarks: 0, hasBookmarks: true }
  const late = async <T>(response: Promise<T>): Promise<T> => {
    const value = await response
    await sleep(platform.clock, link.delayMs)
    return value
  }
  const { backend } = world.api
  const slow: ApiBackend = {
    ...backend,
    list: (...request) => late(backend.list(...request)),
    watch: async (...request) => {
      link.watches += 1
      const stream = await backend.watch(...request)
      const requestBookmark = async () => {
        link.bookmarks += 1
        return link.hasBookmarks ? await stream.requestBookmark?.() : undefined
      }
      return { ...stream, read: () => late(stream.read()), requestBookmark }
    },
  }
  const tasks = new TaskGroup((error) => platform.fatal(error))
  const client = clientOfBackend(slow, () => ({ author: 'user', process: 'test' }), emptyClient)
  const informers = createInformers(platform, client, tasks)
  const informer = informers.for(configMaps)
  informers.start()
  const put = (name: string) =>
    world.api.set(configMaps, { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } })
  const count = async () => (await informer.current(tasks.signal)).list().length
  return { world, link, informers, informer, put, count }
}

t.test('a cache that is not loaded is empty only for a reader that accepts that', async (t) => {
  const { world, informer } = setup()
  t.same(informer.orEmpty.list(), [])
  t.throws(() => informer.stale.list(), /before it is loaded/)
  t.throws(() => informer.stale.get('default', 'a'), /before it is loaded/)
  await world.run(100)
  t.same(informer.stale.list(), [])
})

t.test('readers share a request, but never one that began before their call', async (t) => {
  const { world, link, put, count } = setup()
  await world.run(100)
  const first = count()
  await world.run(5)
  put('a')
  t.same(await world.settle(Promise.all([first, count(), count()])), [0, 1, 1])
  t.same([link.watches, link.bookmarks], [1, 2], 'the open watch answers')
})

t.test('a watch that does not deliver its bookmark is opened again', async (t) => {
  const { world, link, put, count } = setup()
  await world.run(100)
  world.api.silenceWatches(configMaps)
  put('a')
  t.equal(await world.settle(count()), 1)
  t.equal(link.watches, 2)
})

t.test('a cache also catches up with an apiserver that sends no bookmark on request', async (t) => {
  const { world, link, put, count } = setup()
  await world.run(100)
  link.hasBookmarks = false
  world.api.silenceWatches(configMaps)
  put('a')
  const startMs = world.nowMs
  t.equal(await world.settle(count()), 1)
  t.ok(world.nowMs - startMs < 100)
})

t.test('a reader waits for a backlog of any length, while the watch advances', async (t) => {
  const { world, link, put, count } = setup()
  await world.run(100)
  link.delayMs = 1500
  for (let index = 0; index < 20; index += 1) put(`map-${index}`)
  t.equal(await world.settle(count()), 20)
  t.equal(link.watches, 1)
})

t.test('a silent watch is reported until it has caught up, and makes no leader resign', async (t) => {
  const { world, link, informers, put, count } = setup()
  await world.run(100)
  link.delayMs = 60_000
  put('a')
  for (let round = 0; round < 6; round += 1) await t.rejects(world.settle(count()))
  t.match(informers.describeStall(), /configmaps: its watch is silent/)
  t.equal(informers.describeStall(undefined, 'broken'), undefined)
  await world.run(121_000)
  t.equal(informers.describeStall(), undefined)
})

t.test('a reader gets an error if the cache cannot catch up, and stale readers go on', async (t) => {
  const { world, link, informer, put, count } = setup()
  await world.run(100)
  link.delayMs = 60_000
  put('a')
  await t.rejects(world.settle(count()), { code: 503, message: /waiting for the watch/ })
  world.api.isDown = true
  await t.rejects(world.settle(count()), { code: 503, message: /the API is down/ })
  t.ok(informer.hasSynced())
  t.same(informer.stale.list(), [])
  world.api.isDown = false
  link.delayMs = 10
  t.equal(await world.settle(count()), 1)
})

t.test('a cache whose version has expired is listed again, however long that takes', async (t) => {
  const { world, link, put, count } = setup()
  await world.run(100)
  world.api.silenceWatches(configMaps)
  put('a')
  world.api.compact()
  link.delayMs = 15_000
  t.equal(await world.settle(count()), 1)
})

for (const [state, error] of [
  ['not served', pageNotFound()],
  ['forbidden', forbidden(configMaps, '', 'no role')],
] as const)
  t.test(
    `a kind that is ${state} is neither empty nor current, and nothing waits for it if it is optional`,
    async (t) => {
      const world = new TestWorld(1n)
      const tasks = new TaskGroup((failure) => world.store.platform.fatal(failure))
      const informers = createInformers(world.store.platform, world.api.client, tasks)
      const informer = informers.for(configMaps, { isOptional: true })
      world.api.readErrors.set('configmaps', error)
      informers.start()
      await world.run(100)
      t.same([informer.state(), informer.hasSynced()], [state, true])
      t.throws(() => informer.stale.list(), { code: 503 })
      await Promise.all([t.rejects(informer.current(tasks.signal)), world.run(100)])
      world.api.readErrors.clear()
      await world.run(40_000)
      t.same([informer.state(), informer.stale.list()], ['loaded', []])
    },
  )
