import type { Answer } from 'dns-packet'
import t from 'tap'
import { nodes } from '../../lib/api/core/node.ts'
import { services } from '../../lib/api/core/service.ts'
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { createInformers } from '../../lib/client/index.ts'
import { TestWorld } from '../../lib/client/testing/world.ts'
import type { Metrics } from '../../lib/platform/metrics.ts'
import { createNodeMetrics } from '../../lib/platform/node/metrics.ts'
import type { Address } from '../../lib/platform/network.ts'
import type { SimProcess } from '../../lib/platform/sim/index.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { type Dns, startDns } from './dns.ts'
import { startRelay } from './relay.ts'
import { dnsTestService, dnsTestSlice } from './testing/objects.ts'
import { lookUp, type Question, startUpstreamResolver } from './testing/resolver.ts'

const address: Address = { host: 'n1', port: 53 }
const aliases = [
  ['db.test', '192.0.2.1'],
  ['*.test', 'web.default.svc.cluster.local'],
  ['loop.example', 'loop.example'],
] as const
const stateFile = '/node/names.json'

interface Setup {
  readonly world: TestWorld
  readonly metrics: Metrics
  readonly primary: { readonly process: SimProcess; readonly dns: Dns }
  readonly query: (name: string, more?: Partial<Question>) => ReturnType<typeof lookUp>
  /** Another process of the same node. */
  readonly start: (
    name: string,
    withInformers: boolean,
  ) => { readonly process: SimProcess; readonly dns: Dns }
}

async function setup(seed: bigint, upstreams: readonly Address[] = []): Promise<Setup> {
  const world = await new TestWorld(seed).serve()
  const { process: host } = world.client('n1')
  host.platform.files.makeDirectory('/node')
  const { process: pod } = world.client('pod')
  const metrics = createNodeMetrics()
  const start: Setup['start'] = (name, withInformers) => {
    const process = world.startProcess({ name, machine: host.machine })
    const { client } = world.client(`${name}-client`)
    const tasks = new TaskGroup((error) => process.platform.fatal(error))
    const informers = withInformers ? createInformers(process.platform, client, tasks) : undefined
    const dns = startDns(
      { ...process.platform, metrics },
      {
        address,
        domain: 'cluster.local',
        upstreams,
        stateFile,
        informers,
        aliases,
        servesNodeNames: true,
      },
    )
    informers?.start()
    return { process, dns }
  }
  const primary = start('p1', true)
  const query: Setup['query'] = (name, more = {}) =>
    world.settle(lookUp(pod.platform.network, { server: address, name, ...more }))
  world.api.set(services, dnsTestService('web', { clusterIP: '10.96.3.4' }))
  await world.until(() => primary.dns.isServing(), 'the primary')
  return { world, metrics, primary, query, start }
}

void t.test('records follow the API, and a negative answer has an SOA record', async (t) => {
  const { world, query } = await setup(1n)
  t.same((await query('web.default.svc.cluster.local')).records, ['A 10.96.3.4'])
  t.match(await query('db.default.svc.cluster.local'), { code: 'NXDOMAIN', authorities: ['SOA'] })
  world.api.set(services, dnsTestService('db', { clusterIP: 'None' }))
  world.api.set(endpointSlices, dnsTestSlice('db', [{ ip: '10.244.1.7' }]))
  await world.run(100)
  t.same((await query('db.default.svc.cluster.local')).records, ['A 10.244.1.7'])
  t.same((await query('db.default.svc.cluster.local', { transport: 'tcp' })).records, ['A 10.244.1.7'])
  world.api.remove(services, 'default', 'db')
  await world.run(100)
  t.equal((await query('db.default.svc.cluster.local')).code, 'NXDOMAIN')
  t.same(world.violations, [])
})

void t.test('records are served while the API is unavailable, even after a restart', async (t) => {
  const { world, primary, query, start } = await setup(2n)
  await world.run(1_000)
  for (const server of world.servers) world.kill(server)
  t.same((await query('web.default.svc.cluster.local')).records, ['A 10.96.3.4'])
  world.kill(primary.process)
  const next = start('p1-again', true)
  await world.until(() => next.dns.isServing(), 'the next primary')
  t.same((await query('web.default.svc.cluster.local')).records, ['A 10.96.3.4'])
})

void t.test('the standby takes over when the primary dies, and yields when it returns', async (t) => {
  const { world, primary, query, start } = await setup(3n)
  const standby = start('k1', false)
  await world.run(3_000)
  t.same([primary.dns.isServing(), standby.dns.isServing()], [true, false], 'the primary serves again')
  world.kill(primary.process)
  t.same((await query('web.default.svc.cluster.local')).records, ['A 10.96.3.4'])
  await world.until(() => standby.dns.isServing(), 'the standby over TCP', 2_000)
  t.same((await query('web.default.svc.cluster.local', { transport: 'tcp' })).records, ['A 10.96.3.4'])
  const next = start('p1-again', true)
  await world.until(() => next.dns.isServing() && !standby.dns.isServing(), 'the primary', 3_000)
  t.same(world.violations, [])
})

void t.test('the standby takes over UDP from a hung primary', async (t) => {
  const { world, primary, query, start } = await setup(4n)
  start('k1', false)
  await world.run(3_000)
  world.pause(primary.process)
  await world.run(2_000)
  t.same((await query('web.default.svc.cluster.local')).records, ['A 10.96.3.4'])
})

const outsideRecords: Readonly<Record<string, readonly Answer[]>> = {
  'example.org': [{ type: 'A', name: 'example.org', ttl: 20, data: '192.0.2.1' }],
  'big.example.org': Array.from({ length: 60 }, (_, index) => ({
    type: 'A',
    name: 'big.example.org',
    ttl: 20,
    data: `192.0.2.${index}`,
  })),
}

void t.test('external names are forwarded once, including negative answers', async (t) => {
  const outsideAddress = { host: 'outside', port: 53 }
  const { world, query, metrics } = await setup(5n, [{ host: 'silent', port: 53 }, outsideAddress])
  const { process } = world.client('outside')
  const outside = await startUpstreamResolver(process.platform.network, outsideAddress, outsideRecords)
  t.same((await query('example.org')).records, ['A 192.0.2.1'])
  t.same((await query('EXAMPLE.org')).records, ['A 192.0.2.1'])
  t.same(outside.queries, ['example.org'], 'the answer is cached')
  await world.run(21_000)
  t.same((await query('example.org')).records, ['A 192.0.2.1'])
  t.equal(outside.queries.length, 2, 'the cache entry expires')
  t.equal((await query('nobody.example.org')).code, 'NXDOMAIN')
  t.equal((await query('nobody.default.svc.cluster.local')).code, 'NXDOMAIN')
  t.notOk(
    outside.queries.some((name) => name.endsWith('cluster.local')),
    'cluster names are never forwarded',
  )
  const cache = (await metrics.expose()).match(/^coredns_cache_.*/gm) ?? []
  t.same(cache.map((line) => line.replaceAll(/server="[^"]*",|,?zones="."/g, '')).sort(), [
    'coredns_cache_entries{type="denial"} 1',
    'coredns_cache_entries{type="success"} 1',
    'coredns_cache_hits_total{type="success"} 1',
    'coredns_cache_misses_total{} 3',
    'coredns_cache_requests_total{} 4',
  ])
  const big = await query('big.example.org')
  t.equal(big.isTruncated, true)
  t.equal((await query('big.example.org', { transport: 'tcp' })).records.length, 60)
  world.api.set(services, dnsTestService('far', { type: 'ExternalName', externalName: 'example.org' }))
  await world.run(100)
  t.same((await query('far.default.svc.cluster.local')).records, ['CNAME example.org', 'A 192.0.2.1'])
})

void t.test('without a responding upstream, SERVFAIL arrives before the client times out', async (t) => {
  const { world, query } = await setup(6n, [{ host: 'silent', port: 53 }])
  const startMs = world.nowMs
  t.equal((await query('example.org')).code, 'SERVFAIL')
  t.ok(world.nowMs - startMs < 4_000)
})

void t.test('queries from an upstream are refused, which prevents loops', async (t) => {
  const { query } = await setup(7n, [{ host: 'pod', port: 53 }])
  t.equal((await query('example.org')).code, 'REFUSED')
})

void t.test('resolvers on the host’s loopback are reached through the relay', async (t) => {
  const world = await new TestWorld(8n).serve()
  const { process: host } = world.client('host')
  host.platform.files.makeDirectory('/etc')
  host.platform.files.write('/etc/resolv.conf', 'nameserver 127.0.0.11\n')
  await startUpstreamResolver(host.platform.network, { host: '127.0.0.11', port: 53 }, outsideRecords)
  const relay = startRelay(host.platform, { host: 'bridge', port: 53 })
  const { process: node } = world.client('n1')
  node.platform.files.makeDirectory('/etc')
  node.platform.files.write('/etc/resolv.conf', 'nameserver 127.0.0.11\n')
  const tasks = new TaskGroup((error) => node.platform.fatal(error))
  const informers = createInformers(node.platform, world.client('n1-client').client, tasks)
  const config = { address, domain: 'cluster.local', upstreams: undefined, stateFile: undefined, informers }
  const dns = startDns(node.platform, { ...config, relay: 'bridge' })
  informers.start()
  await world.until(() => dns.isServing(), 'the DNS server')
  await world.run(500)
  const { platform } = world.client('pod').process
  const answer = await world.settle(lookUp(platform.network, { server: address, name: 'example.org' }))
  t.same(answer.records, ['A 192.0.2.1'])
  await world.settle(relay.close())
  t.same(world.violations, [])
})

void t.test('an alias resolves to its address, or through its name', async (t) => {
  const { query } = await setup(9n)
  t.same((await query('DB.test')).records, ['A 192.0.2.1'])
  t.match(await query('db.test', { type: 'AAAA' }), { code: 'NOERROR', records: { length: 0 } })
  t.same((await query('a.b.test')).records, ['CNAME web.default.svc.cluster.local', 'A 10.96.3.4'])
  t.notMatch((await query('loop.example')).records.join(), /\bA /)
})

void t.test("a node's name resolves to its address while the Node exists, on the standby too", async (t) => {
  const { world, primary, query, start } = await setup(4n)
  for (const [index, name] of ['n2', 'n3'].entries()) {
    const addresses = [
      { type: 'Hostname', address: name },
      { type: 'InternalIP', address: `10.64.0.${index + 2}` },
    ]
    world.api.set(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name }, status: { addresses } })
  }
  await world.run(100)
  t.same((await query('N3')).records, ['A 10.64.0.3'])
  t.match(await query('n3', { type: 'AAAA' }), { code: 'NOERROR', records: { length: 0 } })
  world.api.remove(nodes, undefined, 'n3')
  const standby = start('k1', false)
  await world.run(3_000)
  world.kill(primary.process)
  await world.until(() => standby.dns.isServing(), 'the standby')
  t.same((await query('n2')).records, ['A 10.64.0.2'])
  t.same((await query('n3')).records, [])
})
