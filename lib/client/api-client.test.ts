import t from 'tap'
import { leases } from '../api/coordination/lease.ts'
import { configMaps } from '../api/core/config-map.ts'
import { events } from '../api/core/event.ts'
import { isConflict, isNotFound, tooManyRequests } from '../api/meta/status.ts'
import type { ConfigMap } from '../api/types.ts'
import { NetworkError } from '../platform/network.ts'
import { sleep } from '../platform/clock.ts'
import { Semaphore } from '../platform/async/semaphore.ts'
import { createEventRecorder } from './event-recorder.ts'
import { TestWorld } from './testing/world.ts'

function map(name: string, data: Record<string, string> = {}): ConfigMap {
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, namespace: 'default' }, data }
}

t.test('create, get, update, patch and delete reach the server and errors keep their reason', async (t) => {
  const world = await new TestWorld(1n).serve()
  const maps = world.client('k').client.resource(configMaps, 'default')
  const created = await world.settle(maps.create(map('a', { x: '1' })))
  t.match(created.metadata, { name: 'a', uid: /^[0-9a-f-]{36}$/ })
  await world.settle(maps.patch('a', { data: { y: '2' } }, { type: 'merge' }))
  const stale = maps.update({ ...created, data: { z: '3' } })
  t.ok(await world.settle(stale.then(() => false, isConflict)), 'a stale update is a conflict')
  t.same((await world.settle(maps.get('a'))).data, { x: '1', y: '2' })
  await world.settle(maps.delete('a'))
  t.ok(await world.settle(maps.get('a').then(() => false, isNotFound)))
})

t.test('a request fails over from a dead server after one attempt', async (t) => {
  const world = await new TestWorld(2n).serve()
  const [first] = world.servers
  if (first) world.kill(first)
  for (const name of ['k1', 'k2', 'k3', 'k4']) {
    const maps = world.client(name).client.resource(configMaps, 'default')
    await world.settle(maps.create(map(`from-${name}`)))
    t.ok((await world.settle(maps.list())).items.length > 0)
  }
  t.ok(world.nowMs < 2000)
})

t.test('a watch returns to the local server, and then survives the loss of the other', async (t) => {
  const world = await new TestWorld(2n).serve()
  const { client } = world.client('k', { isEager: true, localServer: 'http://a2:6443' })
  const maps = client.resource(configMaps, 'default')
  world.network.links.cut('k', 'a2')
  const remote = await world.settle(maps.watch({ resourceVersion: '0' }))
  world.network.links.heal('k', 'a2')
  await t.rejects(world.settle(remote.read()), /returning to the local apiserver/)
  const local = await world.settle(maps.watch({ resourceVersion: '0' }))
  world.network.links.cut('a1', 'k')
  world.api.set(configMaps, map('a'))
  t.match(await world.settle(local.read()), { type: 'ADDED' })
})

t.test('watches leave a silent server before its requests are abandoned', async (t) => {
  const world = await new TestWorld(2n).serve()
  const { client } = world.client('k', { isEager: true, localServer: 'http://a2:6443' })
  const maps = client.resource(configMaps, 'default')
  const watch = await world.settle(maps.watch({ resourceVersion: '0' }))
  world.network.links.cut('a2', 'k')
  const startMs = world.nowMs
  const failedAfterMs = (work: Promise<unknown>) =>
    work.then(
      () => Number.NaN,
      () => Math.round((world.nowMs - startMs) / 100) * 100,
    )
  const failures = [failedAfterMs(watch.read()), failedAfterMs(maps.create(map('a')))]
  t.same(await world.settle(Promise.all(failures)), [800, 1300])
})

t.test('a write whose response was lost is not retried', async (t) => {
  const world = await new TestWorld(3n).serve()
  world.api.intercept = () => ({ type: 'lose-response' })
  const maps = world.client('k').client.resource(configMaps, 'default')
  const error = await world.settle(
    maps.create(map('once')).then(
      () => undefined,
      (reason: unknown) => reason,
    ),
  )
  t.ok(error instanceof NetworkError && error.maybeDelivered)
  t.same(world.api.writes, ['POST configmaps'])
})

t.test('reads fail over to the other server during a partition', async (t) => {
  const world = await new TestWorld(4n).serve()
  const { client: api } = world.client('k')
  world.api.set(configMaps, map('a'))
  for (const server of world.servers) {
    world.network.links.cut('k', server.name)
    const { items } = await world.settle(api.resource(configMaps).list())
    t.equal(items.length, 1)
    world.network.links.heal('k', server.name)
  }
})

t.test('a watch fails within ten seconds of a partition', async (t) => {
  const world = await new TestWorld(5n).serve(1)
  const { client: api } = world.client('k')
  const stream = await world.settle(
    api.resource(configMaps).watch({ resourceVersion: String(world.api.version), timeoutSeconds: 3600 }),
  )
  world.api.set(configMaps, map('a'))
  t.match(await world.settle(stream.read()), { type: 'ADDED', object: { metadata: { name: 'a' } } })
  world.network.links.cut('k', 'a1')
  world.network.links.cut('a1', 'k')
  const sinceMs = world.nowMs
  await t.rejects(world.settle(stream.read()), { name: 'NetworkError' })
  t.ok(world.nowMs - sinceMs <= 10_000, `noticed after ${world.nowMs - sinceMs} ms`)
  t.equal(world.servers.length, 1)
})

t.test('a quiet watch on a healthy link stays open', async (t) => {
  const world = await new TestWorld(6n).serve(1)
  const { client: api } = world.client('k')
  const stream = await world.settle(
    api.resource(configMaps).watch({ resourceVersion: String(world.api.version), timeoutSeconds: 3600 }),
  )
  const reading = stream.read()
  await world.run(300_000)
  world.api.set(configMaps, map('late'))
  t.match(await world.settle(reading), { type: 'ADDED', object: { metadata: { name: 'late' } } })
  stream.cancel()
  t.equal(await world.settle(stream.read()), undefined)
})

t.test('an aborted signal ends a request at once with its reason', async (t) => {
  const world = await new TestWorld(7n).serve(1)
  const { client: api } = world.client('k')
  world.network.links.cut('k', 'a1')
  const controller = new AbortController()
  const listing = api.resource(configMaps).list({ signal: controller.signal })
  const rejected = t.rejects(listing, { message: 'enough' })
  await world.run(100)
  controller.abort(new Error('enough'))
  await world.settle(rejected)
  t.ok(world.nowMs < 1000)
})

t.test('after a 429 a client backs off as a whole, with jitter, but still renews Leases', async (t) => {
  const world = await new TestWorld(8n).serve(1)
  const { client: api } = world.client('k', { inFlightMax: 5 })
  const arrivalsMs: number[] = []
  world.api.intercept = ({ target }) => {
    if (target.kind.resource === 'leases') return undefined
    return arrivalsMs.push(world.nowMs) <= 5 ? { type: 'refuse', error: tooManyRequests(2) } : undefined
  }
  const writes = Array.from({ length: 20 }, (_, n) => api.resource(configMaps).create(map(`m${n}`)))
  await world.settle(
    api
      .resource(leases, 'default')
      .create({ apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { name: 'l' } }),
  )
  await world.run(1_500)
  t.equal(arrivalsMs.length, 5)
  await world.settle(Promise.all(writes))
  t.equal(arrivalsMs.length, 25)
  t.ok(Math.max(...arrivalsMs) - Math.min(...arrivalsMs.slice(5)) > 500, 'retries are spread out')
})

t.test('clients that share a limit wait for each other, except for Leases', async (t) => {
  const world = await new TestWorld(8n).serve(1)
  const sharedInFlight = new Semaphore(2)
  const apis = ['a', 'b', 'c'].map((name) => world.client(name, { sharedInFlight }).client)
  const arrivals: string[] = []
  world.api.intercept = ({ target }) =>
    arrivals.push(target.kind.resource) <= 2 ? { type: 'refuse', error: tooManyRequests(2) } : undefined
  const writes = apis.map((api, n) => api.resource(configMaps).create(map(`m${n}`)))
  await world.run(500)
  const lease = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { name: 'l' } } as const
  await world.settle(Promise.all(apis.slice(2).map((api) => api.resource(leases, 'default').create(lease))))
  t.same(arrivals, ['configmaps', 'configmaps', 'leases'])
  t.equal((await world.settle(Promise.all(writes))).length, 3)
})

t.test('Normal events do not join the queue for a shared limit, and Warnings do', async (t) => {
  const world = await new TestWorld(9n).serve(1)
  const sharedInFlight = new Semaphore(1)
  const { client: api, process } = world.client('k', { sharedInFlight })
  const busy = [1, 2].map(() => sharedInFlight.run(() => sleep(process.platform.clock, 1_000)))
  const recorder = createEventRecorder(process.platform, api, { component: 'k' })
  recorder.event(map('a'), 'Normal', 'Dropped', '')
  recorder.event(map('a'), 'Warning', 'Queued', '')
  await world.settle(Promise.all(busy))
  await world.run(1_000)
  const { items } = await world.settle(api.resource(events, 'default').list())
  t.same(
    items.map(({ reason }) => reason),
    ['Queued'],
  )
})

t.test('after a 429 Normal events are dropped for a while, and Warnings are not', async (t) => {
  const world = await new TestWorld(9n).serve(1)
  const { client: api, process } = world.client('k')
  const recorder = createEventRecorder(process.platform, api, { component: 'k' })
  world.api.intercept = () => (world.nowMs < 200 ? { type: 'refuse', error: tooManyRequests(1) } : undefined)
  recorder.event(map('a'), 'Normal', 'Rejected', '')
  recorder.event(map('a'), 'Warning', 'Retried', '')
  recorder.event(map('a'), 'Normal', 'Dropped', '')
  await world.run(15_000)
  recorder.event(map('a'), 'Normal', 'Later', '')
  await world.run(1_000)
  t.same(
    world.api.all(events).map(({ reason }) => reason),
    ['Retried', 'Later'],
  )
})
