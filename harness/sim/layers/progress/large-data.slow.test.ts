/** Controllers beside data that is large, or that cannot be listed at all. */
import t from 'tap'
import { deployments } from '../../../../lib/api/apps/deployment.ts'
import { pods } from '../../../../lib/api/core/pod.ts'
import { secrets } from '../../../../lib/api/core/secret.ts'
import { ServerWorld } from '../../../../apiserver/server.fixture.ts'
import { listAll } from '../../../../lib/client/index.ts'
import {
  adminIdentity,
  simApiClient,
  startSimControllers,
} from '../../../../cluster/library/simulated/components.ts'
import type { ControllerManager } from '../../../../controllers/index.ts'
import { sleep } from '../../../../lib/platform/clock.ts'
import { type HttpClient, NetworkError } from '../../../../lib/platform/network.ts'
import { SimWorld, simTokenKey } from '../../../../lib/platform/sim/index.ts'

t.setTimeout(600_000)

const apiservers = ['a1']

async function setUp() {
  const world = new SimWorld(1n)
  const servers = await new ServerWorld(world).start()
  const client = simApiClient({ platform: servers.platformOn('user'), apiservers }, adminIdentity, 'user')
  const startManager = (name: string, tap: (inner: HttpClient) => HttpClient['request']) => {
    const base = servers.platformOn(name)
    const httpClient: typeof base.network.httpClient = (options) => {
      const inner = base.network.httpClient(options)
      return { ...inner, request: tap(inner) }
    }
    const platform = { ...base, network: { ...base.network, httpClient } }
    const serviceAccountPrivateKey = simTokenKey('service accounts').privateKey
    return startSimControllers(
      { platform, name, apiservers, leaderElection: {} },
      { serviceAccountPrivateKey },
    )
  }
  const labels = { app: 'web' }
  const template = { metadata: { labels }, spec: { containers: [{ name: 'web', image: 'web' }] } }
  const spec = { selector: { matchLabels: labels }, template }
  const web = { apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name: 'web' }, spec }
  await servers.settle(client.resource(deployments, 'default').create(web))
  const podCount = async () => (await servers.settle(client.resource(pods, 'default').list())).items.length
  return { world, servers, client, startManager, podCount }
}

const breaking =
  (resource: string) =>
  (inner: HttpClient): HttpClient['request'] =>
  (call) =>
    inner.request({ ...call, url: call.url.replace(`/api/v1/${resource}?`, '/api/v1/broken?') })

t.test('large Secrets are listed in small pages, and no controller reads their data', async (t) => {
  const { world, servers, client, startManager, podCount } = await setUp()
  const data = { value: Buffer.alloc(1 << 20).toString('base64') }
  for (let index = 10; index < 36; index += 1) {
    const metadata = { name: `s${index}`, namespace: 'default', uid: `uid-${index}` }
    const value = Buffer.from(
      JSON.stringify({ kind: 'Secret', apiVersion: 'v1', metadata, data, type: 'Opaque' }),
    )
    const key = Buffer.from(`/registry/secrets/default/${metadata.name}`)
    await servers.store.txn({ compare: [], success: [{ type: 'put', key, value }], failure: [] })
  }
  const sizes: number[] = []
  let token: string | undefined
  do {
    const page = await servers.settle(
      client.resource(secrets).list({ limit: 500, continue: token, isMetadataOnly: true }),
    )
    sizes.push(page.items.filter(({ kind }) => kind === 'Secret').length)
    token = page.continue
  } while (token)
  t.same(sizes, [12, 12, 2])
  let receivedBytes = 0
  const manager = await startManager('c1', (inner) => async (call) => {
    const response = await inner.request(call)
    const read = async () => {
      const chunk = await response.body.read()
      receivedBytes += chunk?.length ?? 0
      return chunk
    }
    return { ...response, body: { read, cancel: () => response.body.cancel() } }
  })
  await world.run(2000)
  t.same([manager.status().running, await podCount()], [true, 1])
  t.ok(receivedBytes < 1 << 20, `${receivedBytes} bytes`)
})

t.test('a page that is too large is requested again with fewer objects', async (t) => {
  const all = Array.from({ length: 200 }, (_, index) => index)
  const { items } = await listAll({
    list: async ({ limit = Infinity, continue: start = '0' } = {}) => {
      if (limit > 180)
        throw new NetworkError({ code: 'EMSGSIZE', message: 'too large', maybeDelivered: true })
      const end = Number(start) + limit
      return {
        resourceVersion: '1',
        items: all.slice(Number(start), end),
        continue: end < 200 ? `${end}` : undefined,
      }
    },
  })
  t.same(items, all)
})

t.test('a cache that cannot sync stops only its own controllers, and is reported', async (t) => {
  const { world, startManager, podCount } = await setUp()
  const manager = await startManager('c1', breaking('secrets'))
  await world.run(12_000)
  t.same([manager.isLeading(), await podCount()], [true, 1])
  t.match(
    manager.stall(),
    /^garbage-collector-controller cannot list or watch .*secrets.*; legacy-\S+, serviceaccount-token-controller cannot/,
  )
})

t.test('a leader that cannot list pods gives way to one that can', async (t) => {
  const { world, startManager, podCount } = await setUp()
  const first = await startManager('c1', breaking('pods'))
  await world.run(1000)
  const second = await startManager('c2', (inner) => (call) => inner.request(call))
  await world.run(7000)
  t.same([first.isLeading(), second.isLeading(), await podCount()], [false, true, 1])
  t.match(first.stall(), /cannot list or watch .*pods/)
})

t.test('a leader keeps its Lease while an overloaded apiserver is slow to reopen its watches', async (t) => {
  const { world, servers, startManager } = await setUp()
  const { clock } = servers.platformOn('queue')
  let isOverloaded = false
  const first = await startManager('c1', (inner) => async (call) => {
    if (!isOverloaded || call.url.includes('/leases')) return inner.request(call)
    await sleep(clock, 5000)
    return breaking('pods')(inner)(call)
  })
  await world.run(3000)
  isOverloaded = true
  world.network.resetBetween('c1', 'a1')
  t.notOk(await world.runUntil(() => !first.isLeading(), 20_000))
  t.match(first.stall(), /cannot list or watch/)
  t.ok(await world.runUntil(() => !first.isLeading(), 20_000), 'it resigns if the failures continue')
})

for (const [canCatchUp, claim] of [
  [true, 'a standby takes over without a list, and first sees what its watch has missed'],
  [false, 'a standby lists again if the apiserver cannot catch up a watch'],
] as const)
  t.test(claim, async (t) => {
    const { world, servers, client, startManager, podCount } = await setUp()
    const first = await startManager('c1', (inner) => (call) => inner.request(call))
    await world.run(1000)
    let requests: string[] = []
    const second: ControllerManager = await startManager('c2', (inner) => async (call) => {
      requests.push(`${call.method} ${call.url}`)
      const response = await inner.request({
        ...call,
        url: canCatchUp ? call.url : call.url.replace('CatchUp', 'X'),
      })
      if (!/v1\/pods\?watch=/.test(call.url) || second.isLeading()) return response
      return {
        ...response,
        body: { read: () => new Promise(() => {}), cancel: () => response.body.cancel() },
      }
    })
    await world.run(6000)
    const scale = (replicas: number) =>
      servers.settle(
        client.resource(deployments, 'default').patch('web', { spec: { replicas } }, { type: 'merge' }),
      )
    await scale(3)
    await world.run(1000)
    const count = (pattern: RegExp) => requests.filter((request) => pattern.test(request)).length
    t.same([await podCount(), count(/^(?!GET)/), count(/v1\/pods\?limit/)], [3, 0, 1], 'it only reads')
    requests = []
    await servers.settle(first.close())
    await scale(4)
    await world.run(1000)
    t.same([second.status().running, await podCount(), count(/^POST .*\/pods\?/)], [true, 4, 1])
    t.equal(count(/v1\/pods\?limit/), canCatchUp ? 0 : 1)
    t.equal(count(/v1\/(nodes|replicasets|services)\?/), 0, 'its other watches stay open')
  })
