import t from 'tap'
import { nodes } from '../api/core/node.ts'
import { services } from '../api/core/service.ts'
import { endpointSlices } from '../api/discovery/endpoint-slice.ts'
import { TestWorld } from '../client/testing/world.ts'
import { createInformers } from '../client/index.ts'
import { TaskGroup } from '../platform/tasks.ts'
import { createFakeKernelRules, type FakeKernelRules } from './kernel-rules.ts'
import { type Proxy, type ProxyConfig, startProxy } from './proxy.ts'
import { serviceOf, sliceOf } from './testing/objects.ts'
import { deferred } from '../platform/deferred.ts'

interface Setup {
  readonly world: TestWorld
  readonly kernel: FakeKernelRules
  readonly proxy: Proxy
}

async function setup(
  seed: bigint,
  config: Partial<ProxyConfig> = {},
  kernel = createFakeKernelRules(),
): Promise<Setup> {
  const world = await new TestWorld(seed).serve()
  world.api.set(nodes, {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name: 'n1' },
    spec: { podCIDR: '10.244.1.0/24' },
  })
  const { process, client } = world.client('p1')
  const tasks = new TaskGroup((error) => process.platform.fatal(error))
  const informers = createInformers(process.platform, client, tasks)
  const proxy = await startProxy(process.platform, {
    nodeName: 'n1',
    informers,
    mode: 'nftables',
    clusterCidr: '10.244.0.0/16',
    kernel,
    ...config,
  })
  informers.start()
  return { world, kernel, proxy }
}

const lastScript = ({ nftScripts }: FakeKernelRules) => nftScripts[nftScripts.length - 1] ?? ''

void t.test(
  'a Service and its endpoints are programmed within half a second, and removed again',
  async (t) => {
    const { world, kernel, proxy } = await setup(1n)
    await world.until(() => proxy.health().isHealthy, 'the first sync')
    world.api.set(services, serviceOf({ name: 'web', nodePort: 30080 }))
    world.api.set(endpointSlices, sliceOf('web', [{ ip: '10.244.1.5' }]))
    await world.until(() => kernel.nftScripts.join().includes('dnat to 10.244.1.5:8080'), 'the endpoint', 500)
    world.api.remove(services, 'default', 'web')
    await world.until(() => /delete chain ip kube-proxy service-/.test(lastScript(kernel)), 'the end', 500)
    t.match(
      kernel.nftScripts.join(),
      /delete element ip kube-proxy service-ips \{ 10\.96\.0\.10 \. tcp \. 80 :/,
    )
    t.same(world.violations, [])
  },
)

void t.test('a burst of changes is applied in one sync', async (t) => {
  const { world, kernel, proxy } = await setup(2n)
  await world.until(() => proxy.health().isHealthy, 'the first sync')
  const before = kernel.nftScripts.length
  for (let index = 1; index <= 50; index += 1) {
    world.api.set(services, serviceOf({ name: `s${index}`, clusterIP: `10.96.1.${index}` }))
  }
  await world.until(() => kernel.nftScripts.join().includes('10.96.1.50'), 'all of them')
  t.ok(kernel.nftScripts.length - before <= 3)
})

void t.test('a failed sync is retried as a full sync', async (t) => {
  const { world, kernel, proxy } = await setup(3n)
  await world.until(() => proxy.health().isHealthy, 'the first sync')
  kernel.failure = new Error('nft: out of memory')
  world.api.set(services, serviceOf({ name: 'web' }))
  await world.run(61_000)
  t.equal(proxy.health().isHealthy, false)
  kernel.failure = undefined
  await world.until(() => lastScript(kernel).includes('10.96.0.10'), 'the repetition')
  t.match(lastScript(kernel), /^add table ip kube-proxy\ndelete table ip kube-proxy\n/)
  await world.until(() => proxy.health().isHealthy, 'health')
  t.ok(true)
})

void t.test('without nftables the proxy falls back to iptables and logs it', async (t) => {
  const kernel = createFakeKernelRules()
  kernel.hasNft = false
  const { world, proxy } = await setup(4n, {}, kernel)
  t.equal(proxy.mode, 'iptables')
  t.match(world.logLines.join('\n'), /nftables does not work on this kernel: using iptables/)
  world.api.set(services, serviceOf({ name: 'web' }))
  world.api.set(endpointSlices, sliceOf('web', [{ ip: '10.244.1.5' }]))
  await world.until(
    () => kernel.iptablesInputs.join().includes('--to-destination 10.244.1.5:8080'),
    'the endpoint',
  )
})

void t.test('without any backend the start fails with advice', async (t) => {
  const kernel = createFakeKernelRules()
  kernel.hasNft = false
  kernel.failure = new Error('iptables-restore: Permission denied')
  await t.rejects(
    setup(5n, {}, kernel),
    /rejects Service rules.*Operation not supported.*Permission denied.*as root/,
  )
})

void t.test('conntrack entries of a removed UDP endpoint are deleted', async (t) => {
  const { world, kernel, proxy } = await setup(6n)
  await world.until(() => proxy.health().isHealthy, 'the first sync')
  world.api.set(services, serviceOf({ name: 'dns', protocol: 'UDP', port: 53 }))
  const slice = (...ips: string[]) =>
    sliceOf(
      'dns',
      ips.map((ip) => ({ ip })),
      { protocol: 'UDP', port: 53 },
    )
  world.api.set(endpointSlices, slice('10.244.1.5', '10.244.1.6'))
  await world.until(() => kernel.nftScripts.join().includes('10.244.1.6:53'), 'both endpoints')
  world.api.set(endpointSlices, slice('10.244.1.5'))
  await world.until(
    () => kernel.deletedFlows.some(({ endpointIp }) => endpointIp === '10.244.1.6'),
    'the end',
  )
  t.notOk(kernel.deletedFlows.some(({ endpointIp }) => endpointIp === '10.244.1.5'))
})

const codesOf = (proxy: Proxy) => [proxy.probe('/healthz').status, proxy.probe('/livez').status]

void t.test('both probes fail once a change has waited for a minute, also while nft hangs', async (t) => {
  const { world, kernel, proxy } = await setup(7n)
  t.equal(proxy.probe('/livez').status, 200)
  await world.until(() => proxy.health().isHealthy, 'the first sync')
  const hung = deferred<void>()
  Object.assign(kernel, { nft: () => hung.promise })
  world.api.set(services, serviceOf({ name: 'web' }))
  await world.run(59_000)
  t.same(codesOf(proxy), [200, 200])
  await world.run(2000)
  t.same(codesOf(proxy), [503, 503])
  t.match(proxy.stall(), /a change has waited for 61 s/)
  hung.resolve()
  await world.run(500)
  t.same([codesOf(proxy), proxy.stall()], [[200, 200], undefined])
})

void t.test('only /healthz fails for a node that is being deleted', async (t) => {
  const { world, proxy } = await setup(7n)
  const taints = [{ key: 'ToBeDeletedByClusterAutoscaler', effect: 'NoSchedule' }]
  const metadata = { name: 'n1', deletionTimestamp: '2026-01-01T00:00:00Z', finalizers: ['example.com/a'] }
  for (const [node, code] of [
    [{ spec: { taints } }, 503],
    [{}, 200],
    [{ metadata }, 503],
  ] as const) {
    world.api.set(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' }, ...node })
    await world.run(500)
    t.same(codesOf(proxy), [code, 200])
  }
})

void t.test('a proxy removes the rules of other modes, and keeps its own', async (t) => {
  t.notOk((await setup(8n)).kernel.nftScripts.join().includes('delete table ip kube-proxy\n'))
  const { kernel } = await setup(8n, { mode: 'ipvs' })
  for (const table of ['ip kube-proxy', 'ip6 kube-proxy'])
    t.ok(kernel.nftScripts.includes(`add table ${table}\ndelete table ${table}\n`), table)
})

void t.test('the health check port reports whether this node has endpoints', async (t) => {
  const { world, kernel } = await setup(9n)
  const spec = { type: 'LoadBalancer', externalTrafficPolicy: 'Local', healthCheckNodePort: 31_000 }
  world.api.set(services, serviceOf({ name: 'web', spec }))
  const { process } = world.client('balancer')
  const http = process.platform.network.httpClient({ connectTimeoutMs: 1000 })
  const responderAt = async () => {
    const { status, headers, body } = await http.request({
      method: 'GET',
      url: 'http://0.0.0.0:31000/healthz',
    })
    body.cancel()
    return [status, headers['x-load-balancing-endpoint-weight']]
  }
  await world.run(500)
  t.same(await world.settle(responderAt()), [503, '0'])
  world.api.set(endpointSlices, sliceOf('web', [{ ip: '10.244.1.5' }, { ip: '10.244.2.6', nodeName: 'n2' }]))
  await world.run(500)
  t.same(await world.settle(responderAt()), [200, '1'])
  kernel.failure = new Error('nft: out of memory')
  await world.run(91_000)
  t.same(await world.settle(responderAt()), [503, '1'], 'the rules are out of date')
  kernel.failure = undefined
  world.api.remove(services, 'default', 'web')
  await world.run(31_000)
  await t.rejects(world.settle(responderAt()), /refused/)
})

void t.test('a dual-stack Service has rules in both families, and IPv6 is set up lazily', async (t) => {
  const { world, kernel, proxy } = await setup(10n)
  await world.until(() => proxy.health().isHealthy, 'the first sync')
  t.notMatch(kernel.nftScripts.join(), /add chain ip6/)
  const clusterIPs = ['10.96.0.10', 'fd00:96::10']
  world.api.set(services, serviceOf({ name: 'web', spec: { clusterIPs, ipFamilies: ['IPv4', 'IPv6'] } }))
  const { metadata, ...slice } = sliceOf('web', [{ ip: 'fd00:244::5' }])
  world.api.set(endpointSlices, sliceOf('web', [{ ip: '10.244.1.5' }]))
  world.api.set(endpointSlices, {
    ...slice,
    metadata: { ...metadata, name: 'web-6' },
    addressType: 'IPv6',
  })
  const recorded = (text: string) => kernel.nftScripts.join().includes(text)
  await world.until(
    () => recorded('dnat to 10.244.1.5:8080') && recorded('dnat to [fd00:244::5]:8080'),
    'both',
    1_000,
  )
  t.ok(recorded('add element ip6 kube-proxy service-ips { fd00:96::10 . tcp . 80 :'))
  t.same(world.violations, [])
})
