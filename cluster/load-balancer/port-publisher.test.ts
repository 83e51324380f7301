import t from 'tap'
import { events } from '../../api/core/event.ts'
import { nodes } from '../../api/core/node.ts'
import { pods } from '../../api/core/pod.ts'
import { services } from '../../api/core/service.ts'
import type { Pod, Service } from '../../api/persisted.ts'
import { createEventRecorder, createInformers } from '../../client/index.ts'
import { TestWorld } from '../../client/testing/world.ts'
import { TaskGroup } from '../../platform/tasks.ts'
import { startPortPublisher } from './port-publisher.ts'
import { nameOf, permits, publishedPorts } from './published-ports.ts'

const serviceOf = (name: string, nodePort: number, protocol = 'TCP'): Service => ({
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
      status: { addresses: [{ type: 'InternalIP', address: name }] },
    })
  const recorder = createEventRecorder(platform, client, { component: 'front' })
  startPortPublisher(platform, { informers, events: recorder, host: 'localhost' })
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
  return { world, platform, ask }
}

void t.test('a connection to loopback is forwarded to a node that accepts it', async (t) => {
  const { world, ask } = await setup(1n)
  const { process: n2 } = world.client('n2')
  await n2.platform.network.listenBytes({
    address: { host: 'n2', port: 30080 },
    onConnection: (connection) => void connection.write(new TextEncoder().encode('hello')),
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
    onConnection: (connection) => void connection.write(new TextEncoder().encode('web')),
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

const balancerOf = (name: string, nodePort: number, more: Service['spec'] = {}): Service => {
  const service = serviceOf(name, nodePort)
  return { ...service, spec: { ...service.spec, type: 'LoadBalancer', ...more } }
}

const podWith = (hostIP: string): Pod => ({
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
  publishedPorts({ host, services: all, pods: running, nodeAddresses: () => [], slicesOf: () => [] })

async function greet(world: TestWorld, host: string, ports: readonly number[]): Promise<void> {
  const { network } = world.client(host).process.platform
  for (const port of ports)
    await network.listenBytes({
      address: { host, port },
      onConnection: (connection) => void connection.write(new TextEncoder().encode(`${host}:${port}`)),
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

void t.test('SCTP and the load balancers of other classes are not published', async (t) => {
  const others = [serviceOf('b', 30001, 'UDP'), serviceOf('c', 30002, 'SCTP')]
  const all = [balancerOf('a', 30001, { loadBalancerClass: 'example.com/other' }), ...others]
  t.same(portsOf('127.0.0.1', all).map(nameOf), ['127.0.0.1:30001/TCP', '127.0.0.1:30001/UDP'])
})

void t.test('on all addresses, source ranges and the address of a hostPort still apply', async (t) => {
  const service = balancerOf('a', 30001, { loadBalancerSourceRanges: ['192.0.2.0/24'] })
  for (const port of portsOf('0.0.0.0', [service]))
    t.same(
      ['192.0.2.7', '198.51.100.7', '127.0.0.1'].map((client) => permits(port, client)),
      [true, false, true],
    )
  t.same(portsOf('0.0.0.0', [], [podWith('127.0.0.1')]).map(nameOf), ['127.0.0.1:81/TCP'])
  t.same(portsOf('0.0.0.0', [], [podWith('')]).map(nameOf), ['0.0.0.0:81/TCP'])
})

void t.test('a load balancer without NodePorts goes to its ready endpoints', async (t) => {
  const endpoints = [{ addresses: ['10.0.0.1'] }, { addresses: ['10.0.0.2'], conditions: { ready: false } }]
  const [port] = publishedPorts({
    host: '127.0.0.1',
    services: [balancerOf('a', 0)],
    pods: [],
    nodeAddresses: () => ['n1'],
    slicesOf: () => [
      {
        apiVersion: 'discovery.k8s.io/v1',
        kind: 'EndpointSlice',
        metadata: {},
        addressType: 'IPv4',
        ports: [{ port: 8080 }],
        endpoints,
      },
    ],
  })
  t.same(port?.targets(), [{ host: '10.0.0.1', port: 8080 }])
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

void t.test('new UDP clients leave a node that does not reply', async (t) => {
  const { world, platform } = await setup(6n)
  const echo = await world.client('n2').process.platform.network.openDatagrams({
    address: { host: 'n2', port: 30001 },
    onDatagram: (bytes, from) => echo.send(bytes, from),
  })
  world.api.set(services, serviceOf('a', 30001, 'UDP'))
  await world.run(500)
  const answered: number[] = []
  for (const port of [4001, 4002, 4003]) {
    const address = { host: 'localhost', port }
    const client = await platform.network.openDatagrams({ address, onDatagram: () => answered.push(port) })
    client.send(new Uint8Array(1), { host: 'localhost', port: 30001 })
    await world.run(1_000)
  }
  t.same(answered, [4002, 4003])
})
