import t from 'tap'
import { events } from '../../api/core/event.ts'
import { nodes } from '../../api/core/node.ts'
import { services } from '../../api/core/service.ts'
import type { Service } from '../../api/persisted.ts'
import { createEventRecorder, createInformers } from '../../client/index.ts'
import { testWorld } from '../../client/testing/world.ts'
import { TaskGroup } from '../../platform/tasks.ts'
import { startNodePorts, wantedPorts } from './node-ports.ts'

const serviceOf = (name: string, nodePort: number, protocol = 'TCP'): Service => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name, namespace: 'default', uid: `uid-${name}`, resourceVersion: '1' },
  spec: { type: 'NodePort', ports: [{ port: 80, protocol, nodePort }] },
})

async function setup(seed: bigint) {
  const world = await testWorld(seed)
  const { process, client } = world.client('host')
  const { platform } = process
  const informers = createInformers(platform, client, new TaskGroup((error) => platform.fatal(error)))
  for (const name of ['n1', 'n2'])
    world.cluster.set(nodes, {
      apiVersion: 'v1',
      kind: 'Node',
      metadata: { name },
      status: { addresses: [{ type: 'InternalIP', address: name }] },
    })
  const recorder = createEventRecorder(platform, client, { component: 'front' })
  startNodePorts(platform, { informers, events: recorder, host: 'localhost' })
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
  world.cluster.set(services, serviceOf('web', 30080))
  await world.world.run(500)
  t.equal(await world.settle(ask(30080)), 'hello')
  world.cluster.remove(services, 'default', 'web')
  await world.world.run(500)
  await t.rejects(world.settle(ask(30080)), /refused/)
  t.same(world.world.violations, [])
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
  world.cluster.set(services, serviceOf('web', 30081))
  await world.until(() => world.cluster.all(events).length > 0, 'the event', 2_000)
  t.match(world.cluster.all(events)[0], { reason: 'NodePortTaken', involvedObject: { name: 'web' } })
  await other.close()
  await world.world.run(11_000)
  t.equal(await world.settle(ask(30081)), 'web')
  t.equal(world.cluster.all(events).length, 1)
})

void t.test('TCP and UDP ports are forwarded, but SCTP is not', async (t) => {
  const all = [serviceOf('a', 30001), serviceOf('b', 30001, 'UDP'), serviceOf('c', 30002, 'SCTP')]
  t.same([...wantedPorts(all).keys()], ['TCP/30001', 'UDP/30001'])
})
