import t from 'tap'
import { nodes } from '../../lib/api/core/node.ts'
import { services } from '../../lib/api/core/service.ts'
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { TestWorld } from '../../lib/client/testing/world.ts'
import { createInformers, type Informers } from '../../lib/client/index.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { createFakeKernelRules, type FakeKernelRules } from './kernel-rules.fixture.ts'
import { type Proxy, type ProxyConfig, startProxy } from './proxy.ts'
import { proxyTestService, proxyTestSlice } from './testing/objects.ts'

interface Setup {
  readonly world: TestWorld
  readonly kernel: FakeKernelRules
  readonly proxy: Proxy
  /** Starts another proxy, and returns its informers, which have not been started. */
  readonly restart: () => Promise<Informers>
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
  const start = (informers: Informers) =>
    startProxy(process.platform, {
      nodeName: 'n1',
      informers,
      mode: 'nftables',
      clusterCidr: '10.244.0.0/16',
      kernel,
      ...config,
    })
  const proxy = await start(informers)
  informers.start()
  const restart = async () => {
    const next = createInformers(process.platform, client, tasks)
    await start(next)
    return next
  }
  return { world, kernel, proxy, restart }
}

const lastScript = ({ nftScripts }: FakeKernelRules) => nftScripts[nftScripts.length - 1] ?? ''

void t.test(
  'a Service and its endpoints are programmed within half a second, and removed again',
  async (t) => {
    const { world, kernel, proxy } = await setup(1n)
    await world.until(() => proxy.health().isHealthy, 'the first sync')
    world.api.set(services, proxyTestService({ name: 'web', nodePort: 30080 }))
    world.api.set(endpointSlices, proxyTestSlice('web', [{ ip: '10.244.1.5' }]))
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

void t.test('the endpoints of an annotated Service lag, and those of other Services do not', async (t) => {
  const { world, kernel, proxy } = await setup(1n)
  await world.until(() => proxy.health().isHealthy, 'the first sync')
  const slow = proxyTestService({ name: 'slow' })
  const annotations = { 'skedia.dev/endpoint-lag': '2s' }
  world.api.set(services, { ...slow, metadata: { ...slow.metadata, annotations } })
  world.api.set(services, proxyTestService({ name: 'fast', clusterIP: '10.96.0.11' }))
  const has = (text: string) => kernel.nftScripts.join().includes(text)
  await world.until(() => has('10.96.0.11'), 'the Services')
  world.api.set(endpointSlices, proxyTestSlice('slow', [{ ip: '10.244.1.5' }]))
  world.api.set(endpointSlices, proxyTestSlice('fast', [{ ip: '10.244.1.6' }]))
  await world.until(() => has('10.244.1.6'), 'the fast endpoint', 500)
  await world.run(1000)
  world.api.set(endpointSlices, proxyTestSlice('slow', [{ ip: '10.244.1.7' }]))
  t.notOk(has('10.244.1.5'))
  await world.until(() => has('10.244.1.5'), 'the first change', 1200)
  t.notOk(has('10.244.1.7'), 'each change has its own delay')
  await world.until(() => has('10.244.1.7'), 'the second change', 1200)
})

void t.test('a burst of changes is applied in one sync', async (t) => {
  const { world, kernel, proxy } = await setup(2n)
  await world.until(() => proxy.health().isHealthy, 'the first sync')
  const before = kernel.nftScripts.length
  for (let index = 1; index <= 50; index += 1) {
    world.api.set(services, proxyTestService({ name: `s${index}`, clusterIP: `10.96.1.${index}` }))
  }
  await world.until(() => kernel.nftScripts.join().includes('10.96.1.50'), 'all of them')
  t.ok(kernel.nftScripts.length - before <= 3)
})

void t.test('a failed sync is retried as a full sync', async (t) => {
  const { world, kernel, proxy } = await setup(3n)
  await world.until(() => proxy.health().isHealthy, 'the first sync')
  kernel.failure = new Error('nft: out of memory')
  world.api.set(services, proxyTestService({ name: 'web' }))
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
  world.api.set(services, proxyTestService({ name: 'web' }))
  world.api.set(endpointSlices, proxyTestSlice('web', [{ ip: '10.244.1.5' }]))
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

void t.test('a UDP flow stays for as long as its endpoint serves', async (t) => {
  const { world, kernel } = await setup(6n)
  const service = { ip: '10.96.0.10', port: 53 }
  const nodePort = { ip: '10.64.0.11', port: 30053 }
  const flows = {
    first: { original: service, actual: { ip: '10.244.1.5', port: 53 } },
    second: { original: nodePort, actual: { ip: '10.244.1.6', port: 53 } },
    formerPort: { original: service, actual: { ip: '10.244.1.5', port: 5353 } },
    untranslated: { original: service, actual: service },
    unrelated: { original: { ...service, port: 54 }, actual: { ...service, port: 54 } },
  }
  for (const flow of Object.values(flows)) kernel.flows.add(flow)
  const left = async () => {
    await world.run(1_000)
    return Object.entries(flows)
      .filter(([, flow]) => kernel.flows.has(flow))
      .map(([name]) => name)
  }
  const setEndpoints = (...others: Parameters<typeof proxyTestSlice>[1]) =>
    world.api.set(
      endpointSlices,
      proxyTestSlice('dns', [{ ip: '10.244.1.5' }, ...others], { protocol: 'UDP', port: 53 }),
    )
  setEndpoints({ ip: '10.244.1.6', ready: false, serving: true, terminating: true })
  world.api.set(
    services,
    proxyTestService({ name: 'dns', protocol: 'UDP', port: 53, nodePort: nodePort.port }),
  )
  t.same(await left(), ['first', 'second', 'unrelated'])
  setEndpoints()
  t.same(await left(), ['first', 'unrelated'])
  world.api.remove(services, 'default', 'dns')
  t.same(await left(), ['unrelated'])
})

void t.test('conntrack is scanned only if flows can be stale, and after the changes that wait', async (t) => {
  const { world, kernel } = await setup(13n)
  const setEndpoints = (...numbers: number[]) => {
    const endpoints = numbers.map((number) => ({ ip: `10.244.1.${number}` }))
    world.api.set(endpointSlices, proxyTestSlice('dns', endpoints, { protocol: 'UDP', port: 53 }))
    return world.run(500)
  }
  world.api.set(services, proxyTestService({ name: 'dns', protocol: 'UDP', port: 53 }))
  await setEndpoints(5)
  const scans = t.capture(kernel, 'listFlows', async () => [])
  await setEndpoints(5, 6, 7)
  t.equal(scans().length, 0)
  const slow = Promise.withResolvers<void>()
  Object.assign(kernel, { nft: () => slow.promise })
  await setEndpoints(5, 6)
  await setEndpoints(5)
  slow.resolve()
  await world.run(500)
  t.equal(scans().length, 1)
})

void t.test('IPv6 rules do not wait for the IPv4 conntrack entries', async (t) => {
  const { world, kernel } = await setup(14n)
  Object.assign(kernel, { listFlows: () => Promise.withResolvers<never>().promise })
  const spec = { clusterIPs: ['10.96.0.10', 'fd00:96::10'] }
  world.api.set(services, proxyTestService({ name: 'dns', protocol: 'UDP', spec }))
  await world.run(500)
  t.match(kernel.nftScripts.join(), 'fd00:96::10')
})

void t.test('a reported flush is repaired without waiting for the period', async (t) => {
  const { world, kernel, proxy } = await setup(21n)
  world.api.set(services, proxyTestService({ name: 'web' }))
  await world.run(5_000)
  const before = kernel.nftScripts.length
  proxy.verifyNow()
  await world.run(200)
  t.match(kernel.nftScripts.slice(before).join(), 'add chain ip kube-proxy nat-prerouting')
})

void t.test('changes do not postpone the verification of the rules', async (t) => {
  const { world, kernel } = await setup(11n)
  for (let index = 1; index <= 13; index += 1) {
    world.api.set(services, proxyTestService({ name: `s${index}`, clusterIP: `10.96.1.${index}` }))
    await world.run(5_000)
  }
  // The fake kernel never has the table.
  t.equal(kernel.nftScripts.filter((script) => script.includes('delete table ip kube-proxy\n')).length, 3)
})

void t.test(
  'a proxy that cannot reach the API restores the rules and sysctls of its predecessor',
  async (t) => {
    const { world, kernel, proxy, restart } = await setup(12n, { statePrefix: '/p1' })
    world.api.set(services, proxyTestService({ name: 'web' }))
    world.api.set(endpointSlices, proxyTestSlice('web', [{ ip: '10.244.1.5' }]))
    await world.run(1_000)
    await world.settle(proxy.close())
    const before = kernel.nftScripts.length
    const forwardings = t.capture(kernel, 'forwardPackets', async () => true)
    await restart()
    await world.run(36_000)
    t.equal(
      kernel.nftScripts.slice(before).filter((script) => script.includes('dnat to 10.244.1.5')).length,
      2,
    )
    t.equal(forwardings().length, 2)
  },
)

const codesOf = (proxy: Proxy) => [proxy.probe('/healthz').status, proxy.probe('/livez').status]

void t.test('both probes fail once a change has waited for a minute, also while nft hangs', async (t) => {
  const { world, kernel, proxy } = await setup(7n)
  t.equal(proxy.probe('/livez').status, 200)
  await world.until(() => proxy.health().isHealthy, 'the first sync')
  const hung = Promise.withResolvers<void>()
  Object.assign(kernel, { nft: () => hung.promise })
  world.api.set(services, proxyTestService({ name: 'web' }))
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
  t.notMatch((await setup(8n)).kernel.nftScripts.join(), /delete table ip6? kube-proxy\n/)
  const { kernel } = await setup(8n, { mode: 'ipvs' })
  for (const table of ['ip kube-proxy', 'ip6 kube-proxy'])
    t.ok(kernel.nftScripts.includes(`add table ${table}\ndelete table ${table}\n`), table)
})

void t.test('the health check port reports whether this node has endpoints', async (t) => {
  const { world, kernel, proxy, restart } = await setup(9n, { statePrefix: '/p1' })
  const spec = { type: 'LoadBalancer', externalTrafficPolicy: 'Local', healthCheckNodePort: 31_000 }
  world.api.set(services, proxyTestService({ name: 'web', spec }))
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
  world.api.set(
    endpointSlices,
    proxyTestSlice('web', [{ ip: '10.244.1.5' }, { ip: '10.244.2.6', nodeName: 'n2' }]),
  )
  await world.run(500)
  t.same(await world.settle(responderAt()), [200, '1'])
  await world.settle(proxy.close())
  const informers = await restart()
  await world.run(500)
  t.same(await world.settle(responderAt()), [200, '1'], 'a new process, before it has reached the API')
  informers.start()
  await world.run(500)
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
  world.api.set(
    services,
    proxyTestService({ name: 'web', spec: { clusterIPs, ipFamilies: ['IPv4', 'IPv6'] } }),
  )
  const { metadata, ...slice } = proxyTestSlice('web', [{ ip: 'fd00:244::5' }])
  world.api.set(endpointSlices, proxyTestSlice('web', [{ ip: '10.244.1.5' }]))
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
