import t from 'tap'
import { configMaps } from '../api/core/config-map.ts'
import type { HttpClient } from '../platform/network.ts'
import type { ApiClientConfig } from './api-client.ts'
import { createApiClient } from './create-client.ts'
import { TestWorld } from './testing/world.ts'

/** A client that writes in several loops, and counts the writes by server. */
async function startWriter(config: Partial<ApiClientConfig> = {}) {
  const world = await new TestWorld(2n).serve()
  const { platform } = world.startProcess({ name: 'k' })
  const connection = platform.network.httpClient({ connectTimeoutMs: 5000 })
  const hosts: string[] = []
  const http: HttpClient = {
    ...connection,
    request: (call) => {
      if (call.method !== 'GET') hosts.push(new URL(call.url).hostname)
      return connection.request(call)
    },
  }
  const servers = ['http://a1:6443', 'http://a2:6443']
  const client = createApiClient(platform, { servers, userAgent: 'k', isEager: true, http, ...config })
  let created = 0
  const create = () => {
    created += 1
    const metadata = { name: `m${created}` }
    return client.resource(configMaps, 'default').create({ apiVersion: 'v1', kind: 'ConfigMap', metadata })
  }
  const write = async (loops: number, writesEach: number, send: () => Promise<unknown> = create) => {
    hosts.length = 0
    let failures = 0
    const loop = async () => {
      for (let done = 0; done < writesEach; done += 1)
        await send().catch(() => {
          failures += 1
        })
    }
    await world.settle(Promise.all(Array.from({ length: loops }, loop)))
    const countOf = (name: string) => hosts.filter((host) => host === name).length
    return { a1: countOf('a1'), a2: countOf('a2'), failures }
  }
  return { world, client, write }
}

t.test('a backlog of writes is spread evenly, and a single writer stays with one server', async (t) => {
  const { write } = await startWriter()
  const { a1, a2 } = await write(20, 50)
  t.ok(Math.min(a1, a2) > 450, `${a1} and ${a2} writes`)
  const alone = await write(1, 50)
  t.equal(Math.min(alone.a1, alone.a2), 0)
})

t.test('deletions of a collection stay with the server that the client reads from', async (t) => {
  const { client, write } = await startWriter()
  const deleteAll = () => client.resource(configMaps, 'default').deleteCollection()
  const { a1, a2, failures } = await write(20, 10, deleteAll)
  t.same([Math.min(a1, a2), Math.max(a1, a2)], [0, 200])
  t.equal(failures, 0)
})

t.test('a client with a local server sends it the whole backlog', async (t) => {
  const { write } = await startWriter({ localServer: 'http://a2:6443' })
  t.same(await write(20, 20), { a1: 0, a2: 400, failures: 0 })
})

for (const silent of ['a1', 'a2'] as const)
  t.test(
    `${silent} gets no more of the backlog while it is silent, and its share when it returns`,
    async (t) => {
      const { world, write } = await startWriter()
      await write(20, 10)
      world.network.links.cut(silent, 'k')
      t.ok((await write(20, 10)).failures <= 20, 'only the writes in flight fail')
      await world.run(20_000)
      t.match(await write(20, 50), { [silent]: 0, failures: 0 })
      world.network.links.heal(silent, 'k')
      await world.run(20_000)
      t.ok((await write(20, 50))[silent] > 400)
    },
  )
