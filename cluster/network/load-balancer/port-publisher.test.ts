import t from 'tap'
import { events } from '../../../lib/api/core/event.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { services } from '../../../lib/api/core/service.ts'
import { endpointSlices } from '../../../lib/api/discovery/endpoint-slice.ts'
import { networkPolicies } from '../../../lib/api/networking/network-policy.ts'
import { proxyTestSlice } from '../../../addons/proxy/testing/objects.ts'
import type { Node, Pod, Service, Unsaved } from '../../../lib/api/persisted.ts'
import { persisted } from '../../../lib/api/testing/persisted-meta.ts'
import { createEventRecorder, createInformers } from '../../../lib/client/index.ts'
import { TestWorld } from '../../../lib/client/testing/world.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import { startPortPublisher } from './port-publisher.ts'
import { balancersOf, publishedPortName, permits, portClaims } from './published-ports.ts'

const serviceOf = (name: string, nodePort: number, protocol = 'TCP'): Service =>
  persisted<Unsaved<Service>>({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default', uid: `uid-${name}`, resourceVersion: '1' },
    spec: { type: 'NodePort', ports: [{ port: 80, protocol, nodePort }] },
  })

async function setup(seed: bigint) {
  const world = await new TestWorld(seed).serve()
  const { process, client } = world.client('host')
  const { platform } = process
  const informers = createInformers(platform, client, new TaskGroup((error) => platform.fatal(error)))
  for (const name of ['n1', 'n2'])
    world.api.set(nodes, {
      apiVersion: 'v1',
      kind: 'Node',
      metadata: { name },
      status: {
        addresses: [{ type: 'InternalIP', address: name }],
        conditions: [{ type: 'Ready', status: 'True' }],
      },
    })
  const recorder = createEventRecorder(platform, client, { component: 'front' })
  const config = {
    informers,
    events: recorder,
    host: 'localhost',
    stateFile: '/ports.json',
    bridgeAddress: '10.64.0.1',
  }
  const publisher = startPortPublisher(platform, config)
  const restartWithoutApi = async () => {
    await world.settle(publisher.close())
    const unstarted = createInformers(platform, client, new TaskGroup((error) => platform.fatal(error)))
    startPortPublisher(platform, { ...config, informers: unstarted })
    await world.run(100)
  }
  informers.start()
  const ask = async (port: number) => {
    const connection = await platform.network.dialBytes({
      address: { host: 'localhost', port },
      timeoutMs: 1_000,
    })
    const bytes = await connection.read()
    connection.cancel()
    return new TextDecoder().decode(bytes)
  }
  return { world, platform, ask, restartWithoutApi }
}

void t.test('a connection to loopback is forwarded to a node that accepts it', async (t) => {
  const { world, ask } = await setup(1n)
  const { process: n2 } = world.client('n2')
  await n2.platform.network.listenBytes({
    address: { host: 'n2', port: 30080 },
    onConnection: (connection) => {
      void connection.write(new TextEncoder().encode('hello'))
    },
  })
  world.api.set(services, serviceOf('web', 30080))
  await world.run(500)
  t.equal(await world.settle(ask(30080)), 'hello')
  world.api.remove(services, 'default', 'web')
  await world.run(500)
  await t.rejects(world.settle(ask(30080)), /refused/)
  t.same(world.violations, [])
})

void t.test('a busy port causes an event and is retried', async (t) => {
  const { world, platform, ask } = await setup(2n)
  const { process: n1 } = world.client('n1')
  await n1.platform.network.listenBytes({
    address: { host: 'n1', port: 30081 },
    onConnection: (connection) => {
      void connection.write(new TextEncoder().encode('web'))
    },
  })
  const other = await platform.network.listenBytes({
    address: { host: 'localhost', port: 30081 },
    onConnection: () => {},
  })
  world.api.set(services, serviceOf('web', 30081))
  await world.until(() => world.api.all(events).length > 0, 'the event', 2_000)
  t.match(world.api.all(events)[0], { reason: 'NodePortTaken', involvedObject: { name: 'web' } })
  await other.close()
  await world.run(11_000)
  t.equal(await world.settle(ask(30081)), 'web')
  t.equal(world.api.all(events).length, 1)
})

const balancerOf = (name: string, nodePort: number, more: Partial<Service['spec']> = {}): Service => {
  const service = serviceOf(name, nodePort)
  return { ...service, spec: { ...service.spec, type: 'LoadBalancer', ...more } }
}

const podWith = (hostIP: string): Pod =>
  persisted<Unsaved<Pod>>({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'agent', namespace: 'default', uid: 'uid-agent', resourceVersion: '1' },
    spec: {
      nodeName: 'n1',
      containers: [{ name: 'c', ports: [{ containerPort: 9000, hostPort: 81, hostIP }] }],
    },
    status: { podIP: 'pod' },
  })

const portsOf = (host: string, all: readonly Service[], running: readonly Pod[] = []) =>
  portClaims({ host, services: all, pods: running, nodes: [], slices: [] }).map(({ port }) => port)

async function greet(world: TestWorld, host: string, ports: readonly number[]): Promise<void> {
  const { network } = world.client(host).process.platform
  for (const port of ports)
    await network.listenBytes({
      address: { host, port },
      onConnection: (connection) => {
        void connection.write(new TextEncoder().encode(`${host}:${port}`))
      },
    })
}

void t.test(
  'of two load balancers with one port, the second is told its NodePort and takes over',
  async (t) => {
    const { world, ask } = await setup(3n)
    await greet(world, 'n1', [30001, 30002])
    world.api.set(services, balancerOf('a', 30001))
    await world.run(2_000)
    world.api.set(services, balancerOf('b', 30002))
    await world.run(2_000)
    t.equal(await world.settle(ask(80)), 'n1:30001')
    const warnings = world.api.all(events).filter(({ type }) => type === 'Warning')
    t.match(warnings, [
      { involvedObject: { name: 'b' }, message: /Service default\/a has it.*localhost:30002$/ },
    ])
    world.api.remove(services, 'default', 'a')
    await world.run(500)
    t.equal(await world.settle(ask(80)), 'n1:30002')
  },
)

void t.test('a hostPort is served for as long as its pod runs', async (t) => {
  const { world, ask } = await setup(4n)
  await greet(world, 'pod', [9000])
  const published = { ...podWith(''), status: { podIP: 'pod' } }
  world.api.set(pods, published)
  await world.run(500)
  t.equal(await world.settle(ask(81)), 'pod:9000')
  world.api.set(pods, { ...published, status: { ...published.status, phase: 'Succeeded' } })
  await world.run(500)
  await t.rejects(world.settle(ask(81)), /refused/)
})

/** Its address is its name, such as `web-1` for the first revision of the Deployment `web`. */
function revisionOf(name: string, isTerminating = false): Pod {
  const metadata = {
    ...podWith('').metadata,
    name,
    uid: `uid-${name}`,
    labels: { 'pod-template-hash': name.slice(-1) },
    ownerReferences: [{ apiVersion: 'apps/v1', kind: 'ReplicaSet', name, uid: `uid-set-${name}` }],
    ...(isTerminating && { deletionTimestamp: '2030-01-01T00:00:00Z' }),
  }
  return {
    ...podWith(''),
    metadata,
    status: { podIP: name, conditions: [{ type: 'Ready', status: 'True' }] },
  }
}

void t.test("a hostPort passes to its pod's successor, although an older pod waits for it", async (t) => {
  const { world, ask } = await setup(4n)
  for (const name of ['web-1', 'other-1', 'web-2']) {
    await greet(world, name, [9000])
    world.api.set(pods, revisionOf(name))
    await world.run(2_000)
  }
  t.equal(await world.settle(ask(81)), 'web-1:9000')
  world.api.remove(pods, 'default', 'web-1')
  await world.run(500)
  t.equal(await world.settle(ask(81)), 'web-2:9000')
  const warnings = world.api.all(events).filter(({ type }) => type === 'Warning')
  t.same(new Set(warnings.map(({ involvedObject }) => involvedObject.name)), new Set(['other-1']))
})

void t.test(
  'a terminating pod gives up its hostPort, and keeps its open flows during a rollout',
  async (t) => {
    const old = revisionOf('a-1', true)
    const ip = ({ ip }: { readonly ip: string }) => ip
    const beside = (...others: readonly Pod[]) => {
      const [port] = portsOf('127.0.0.1', [], [old, ...others])
      return [port?.targets.map(ip), port?.serving.map(ip)]
    }
    t.same(beside(), [['a-1'], ['a-1']])
    t.same(beside(revisionOf('a-2')), [['a-2'], ['a-2', 'a-1']])
    t.same(beside(revisionOf('b-1')), [['b-1'], ['b-1']])
    t.same(
      beside({ ...revisionOf('a-2'), status: { podIP: 'a-2' } })[0],
      ['a-1'],
      'until its successor is ready',
    )
  },
)

void t.test('SCTP and the load balancers of other classes are not published', async (t) => {
  const others = [serviceOf('b', 30001, 'UDP'), serviceOf('c', 30002, 'SCTP')]
  const all = [balancerOf('a', 30001, { loadBalancerClass: 'example.com/other' }), ...others]
  t.same(portsOf('127.0.0.1', all).map(publishedPortName), ['127.0.0.1:30001/TCP', '127.0.0.1:30001/UDP'])
})

void t.test('on all addresses, source ranges and the address of a hostPort still apply', async (t) => {
  const service = balancerOf('a', 30001, { loadBalancerSourceRanges: ['192.0.2.0/24'] })
  for (const port of portsOf('0.0.0.0', [service]))
    t.same(
      ['192.0.2.7', '198.51.100.7', '127.0.0.1'].map((client) => permits(port, client)),
      [true, false, true],
    )
  t.same(portsOf('0.0.0.0', [], [podWith('127.0.0.1')]).map(publishedPortName), ['127.0.0.1:81/TCP'])
  t.same(portsOf('0.0.0.0', [], [podWith('')]).map(publishedPortName), ['0.0.0.0:81/TCP'])
})

const clusterIP = '10.96.0.7'
const onN1 = { ip: '10.244.1.5' }
const onN2 = { ip: '10.244.2.5', nodeName: 'n2' }
const terminating = { ready: false, serving: true, terminating: true }

void t.test(
  'a load balancer gets rules for its ready endpoints, if its address is in the range',
  async (t) => {
    const service = {
      ...balancerOf('a', 0, { clusterIP }),
      status: { loadBalancer: { ingress: [{ ip: '10.64.128.1' }] } },
    }
    const slices = [proxyTestSlice('a', [onN1, { ...onN2, ready: false }])]
    const view = { host: '127.0.0.1', services: [service], slices, nodes: [], pods: [] }
    for (const found of [portClaims(view)[0]?.port, balancersOf(view, '10.64.128.0/17')[0]])
      t.same(
        found?.targets.map(({ ip, port }) => [ip, port]),
        [[onN1.ip, 8080]],
      )
    t.same(balancersOf(view, '10.65.128.0/17'), [])
  },
)

const nodeOf = (number: number, labels: Record<string, string> = {}): Node =>
  persisted<Unsaved<Node>>({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name: `n${number}`, uid: `uid-n${number}`, resourceVersion: '1', labels },
    status: { addresses: [{ type: 'InternalIP', address: `10.64.0.1${number}` }] },
  })

void t.test("a load balancer's traffic does not enter at an excluded node", async (t) => {
  const label = { 'node.kubernetes.io/exclude-from-external-load-balancers': '' }
  const status = { loadBalancer: { ingress: [{ ip: '10.64.128.1' }] } }
  for (const [externalTrafficPolicy, n2, expected] of [
    ['Local', nodeOf(2), [onN2.ip]],
    ['Cluster', nodeOf(2), [onN1.ip, onN2.ip]],
    ['Cluster', nodeOf(2, label), []],
  ] as const) {
    const service = { ...balancerOf('a', 30001, { clusterIP, externalTrafficPolicy }), status }
    const slices = [proxyTestSlice('a', [onN1, onN2])]
    const view = { host: '127.0.0.1', services: [service], slices, nodes: [nodeOf(1, label), n2], pods: [] }
    const [balancer] = balancersOf(view, '10.64.128.0/17')
    t.same(
      balancer?.targets.map(({ ip }) => ip),
      expected,
    )
    t.equal(balancer?.serving.length, 2, 'open flows stay')
    t.equal(portClaims(view)[0]?.port.targets.length, 2, 'published ports ignore the label')
  }
})

void t.test(
  'traffic enters through another node only if a policy admits that and not the host',
  async (t) => {
    const { world, ask } = await setup(8n)
    for (const number of [1, 2]) world.api.set(nodes, nodeOf(number))
    for (const host of ['10.64.0.11', '10.64.0.12', onN1.ip]) await greet(world, host, [8080, 30001])
    world.api.set(pods, { ...podWith(''), status: { podIP: onN1.ip } })
    world.api.set(endpointSlices, proxyTestSlice('a', [onN1]))
    const direct = `${onN1.ip}:8080`
    for (const [externalTrafficPolicy, cidr, port, expected] of [
      ['Cluster', '10.64.0.0/16', 8080, direct],
      ['Cluster', '10.64.0.8/29', 8080, '10.64.0.12:30001'],
      ['Cluster', '10.64.0.8/29', 9090, direct],
      ['Local', '10.64.0.8/29', 8080, direct],
    ] as const) {
      world.api.set(services, balancerOf('a', 30001, { clusterIP, externalTrafficPolicy }))
      world.api.set(networkPolicies, {
        apiVersion: 'networking.k8s.io/v1',
        kind: 'NetworkPolicy',
        metadata: { name: 'a', namespace: 'default' },
        spec: { podSelector: {}, ingress: [{ from: [{ ipBlock: { cidr } }], ports: [{ port }] }] },
      })
      await world.run(500)
      t.same([await world.settle(ask(80)), await world.settle(ask(80))], [expected, expected])
    }
  },
)

void t.test('a client keeps its pod when another appears, and over a restart without the API', async (t) => {
  const { world, ask, restartWithoutApi } = await setup(7n)
  for (const host of ['n1', 'n2', onN1.ip, onN2.ip]) await greet(world, host, [8080])
  world.api.set(services, balancerOf('a', 30001, { clusterIP, sessionAffinity: 'ClientIP' }))
  for (const step of [
    () => world.api.set(endpointSlices, proxyTestSlice('a', [onN2])),
    () => world.api.set(endpointSlices, proxyTestSlice('a', [onN1, onN2])),
    restartWithoutApi,
  ]) {
    await step()
    await world.run(500)
    for (const port of [80, 80, 30001]) t.equal(await world.settle(ask(port)), `${onN2.ip}:8080`)
  }
})

void t.test('a node that is not Ready gets no connection, although it still accepts them', async (t) => {
  const { world, ask } = await setup(5n)
  for (const node of ['n1', 'n2']) await greet(world, node, [30001])
  world.api.set(services, serviceOf('a', 30001))
  await world.run(500)
  t.equal(await world.settle(ask(30001)), 'n1:30001')
  const conditions = [{ type: 'Ready', status: 'True' }]
  world.api.change(nodes, undefined, 'n2', (node) => ({
    ...node,
    status: { ...node.status, conditions },
  }))
  await world.run(500)
  t.equal(await world.settle(ask(30001)), 'n2:30001')
})

void t.test(
  'a UDP flow stays with a terminating pod, outlasts idle flows, and leaves a silent node',
  async (t) => {
    const { world, platform } = await setup(6n)
    for (const host of ['n1', 'n2', onN1.ip, onN2.ip]) {
      const echo = await world.client(host).process.platform.network.openDatagrams({
        address: { host, port: 8080 },
        onDatagram: (_, from) => echo.send(new TextEncoder().encode(host), from),
      })
    }
    const ask = async (port: number) => {
      let answer = ''
      const onDatagram = (bytes: Uint8Array) => {
        answer = new TextDecoder().decode(bytes)
      }
      const client = await platform.network.openDatagrams({
        address: { host: 'localhost', port },
        onDatagram,
      })
      client.send(new Uint8Array(1), { host: 'localhost', port: 30001 })
      await world.run(40)
      await client.close()
      return answer
    }
    const setEndpoints = (...endpoints: Parameters<typeof proxyTestSlice>[1]) => {
      world.api.set(endpointSlices, proxyTestSlice('a', endpoints, { protocol: 'UDP' }))
      return world.run(500)
    }
    const { spec } = serviceOf('a', 30001, 'UDP')
    world.api.set(services, balancerOf('a', 30001, { ...spec, clusterIP, externalTrafficPolicy: 'Local' }))
    await setEndpoints(onN2)
    t.equal(await ask(4000), onN2.ip)
    await setEndpoints(onN1, { ...onN2, ...terminating })
    const answers = new Set<string>()
    for (let port = 4001; port <= 4300; port += 1) answers.add(`${await ask(port)} ${await ask(4000)}`)
    t.same([...answers], [`${onN1.ip} ${onN2.ip}`])
    await setEndpoints(onN1, onN2)
    world.network.links.cut('host', 'n2')
    await ask(4000)
    await world.run(2_000)
    t.same([await ask(4000), await ask(5000), await ask(5001)], [onN1.ip, onN1.ip, onN1.ip])
    world.network.links.heal('host', 'n2')
    const pods: string[] = []
    for (let second = 0; second < 40; second += 1) {
      await world.run(1_000)
      pods.push(await ask(6000 + second))
    }
    t.ok(pods.indexOf(onN2.ip) > 20, 'a node that returns gets new flows only after a while')
  },
)
