import t from 'tap'
import { bookmarksPath } from '../../lib/api/bookmark-request.ts'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { secrets } from '../../lib/api/core/secret.ts'
import { createApiClient, createInformers } from '../../lib/client/index.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { HttpClient } from '../../lib/platform/network.ts'
import { MemoryStore } from '../memory-store.fixture.ts'
import { ServerWorld } from '../server.fixture.ts'

/** Two informers of a real client, and the paths that it has requested since they synced. */
async function setUp(store = new MemoryStore()) {
  const world = await new ServerWorld(5n, store).start()
  const platform = world.platformOn('manager')
  const http = platform.network.httpClient({
    tls: world.identity('admin', ['system:masters']),
    connectTimeoutMs: 1000,
  })
  const paths: string[] = []
  const request: HttpClient['request'] = (call) => {
    const url = new URL(call.url)
    if (url.pathname !== '/livez') paths.push(url.searchParams.has('watch') ? 'watch' : url.pathname)
    return http.request(call)
  }
  const config = { servers: ['https://a1:6443'], http: { ...http, request }, userAgent: 'test' }
  const tasks = new TaskGroup((error) => platform.fatal(error))
  const informers = createInformers(platform, createApiClient(platform, config), tasks)
  const caches = [configMaps, secrets].map((kind) => informers.for(kind, { namespace: 'default' }))
  informers.start()
  await world.world.run(2000)
  paths.length = 0
  const catchUp = () => world.settle(Promise.all(caches.map((cache) => cache.current(tasks.signal))))
  const create = (namespace: string, name: string) =>
    world.call('POST', `/api/v1/namespaces/${namespace}/configmaps`, { metadata: { name } })
  return { world, paths, catchUp, create }
}

t.test('two open watches reach the revision of the store with one request', async (t) => {
  const { world, paths, catchUp, create } = await setUp()
  await create('default', 'seen')
  await create('kube-public', 'unseen')
  const { revision } = world.store
  const caches = await catchUp()
  t.same(paths, [bookmarksPath])
  t.ok(caches.every((cache) => Number(cache.resourceVersion()) >= revision))
  t.ok(caches[0]?.get('default', 'seen'))
})

t.test('a watch whose store reports no progress is listed again', async (t) => {
  const store = new MemoryStore()
  store.supportsProgress = false
  const { paths, catchUp, create } = await setUp(store)
  await create('kube-public', 'unseen')
  await catchUp()
  t.ok(paths.includes('/api/v1/namespaces/default/secrets'))
})

t.test('any authenticated user may ask, and gets no promise about an unknown watch', async (t) => {
  const { world } = await setUp()
  const path = `${bookmarksPath}?watches=unknown,`
  const { status, json } = await world.call('GET', path, undefined, { user: 'jane', groups: [] })
  t.same([status, json], [200, { revision: world.store.revision, watches: [] }])
})
