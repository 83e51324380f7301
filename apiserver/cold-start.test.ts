/** An apiserver that starts in a large cluster, whose clients all list at once. */
import t from 'tap'
import { ServerWorld } from './server.fixture.ts'
import { keyText } from './storage/keys.ts'

function worldOf(): ServerWorld {
  return new ServerWorld(3n)
}

t.test('startup does not read the ConfigMaps of users', async (t) => {
  const world = worldOf()
  const key = '/registry/configmaps/default/mine'
  world.store.put(key, '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"mine"}}')
  const read: string[] = []
  const range = world.store.range.bind(world.store)
  world.store.range = async (request) => {
    const response = await range(request)
    read.push(...response.kvs.map((kv) => keyText(kv.key)))
    return response
  }
  await world.start()
  t.equal((await world.call('GET', '/readyz')).status, 200)
  t.notOk(read.includes(key))
  await world.close()
})

t.test('while a watch cache loads, two lists scan the store and the others get 429', async (t) => {
  const world = await worldOf().start()
  const store = Promise.withResolvers<void>()
  const range = world.store.range.bind(world.store)
  world.store.range = async (request) => {
    if (keyText(request.key).startsWith('/registry/pods/')) await store.promise
    return range(request)
  }
  world.platformOn('timer').clock.setTimer(4_000, () => store.resolve())
  const http = world.platformOn('node').network.httpClient({
    tls: world.identity('admin', ['system:masters']),
    connectTimeoutMs: 1_000,
  })
  const list = async (query: string) => {
    const url = `https://a1:6443/api/v1/pods?${query}`
    const { status, headers } = await http.request({ method: 'GET', url })
    return `${status} ${headers['retry-after'] ?? ''}`.trim()
  }
  const ofNodes = [1, 2, 3, 4].map((node) => list(`fieldSelector=spec.nodeName%3Dn${node}&limit=500`))
  const [page, ...others] = await world.settle(Promise.all([list('limit=500'), ...ofNodes]))
  t.same(others.sort(), ['200', '200', '429 1', '429 1'])
  t.equal(page, '200', 'a single page is always served')
  t.equal(await world.settle(list('fieldSelector=spec.nodeName%3Dn4')), '200')
  await world.close()
})
