import t from 'tap'
import { defined } from '../../../platform/assert.ts'
import { simIdentity } from '../../../platform/sim/index.ts'
import { ClusterFixture } from '../../cluster.fixture.ts'
import { storeClientConformance } from '../conformance/store-client.conformance.ts'
import type { StoreUnderTest } from '../conformance/store-under-test.fixture.ts'
import { createEtcdClient } from './etcd-client.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(240_000)

let seed = 200n

async function simulated(): Promise<StoreUnderTest> {
  seed += 1n
  const cluster = new ClusterFixture({ seed })
  await cluster.start()
  await cluster.waitForLeader()
  await cluster.waitUntilFormed()
  let clients = 0
  const connect = () => {
    clients += 1
    const name = `client-${clients}`
    const { platform } = cluster.world.startProcess({ name, machine: cluster.world.machine(name) })
    const endpoints = cluster.members.map((member) => ({ host: member.name, port: 2379 }))
    return createEtcdClient(platform, { endpoints, tls: simIdentity('store ca', name) })
  }
  const client = connect()
  const memberAt = (index: number) => defined(cluster.members[index], `member ${index}`)
  const { platform } = cluster.world.startProcess({ name: 'test', machine: cluster.world.machine('test') })
  return {
    client,
    connect,
    clock: platform.clock,
    prefix: '/test/',
    settle: (promise) => cluster.settle(promise, 300_000),
    members: cluster.members.length,
    kill: async (index) => cluster.kill(memberAt(index)),
    restart: (index) => cluster.restart(memberAt(index)),
    close: async () => {
      await cluster.settle(client.close())
      if (cluster.world.violations.length > 0) throw new Error(JSON.stringify(cluster.world.violations))
    },
  }
}

storeClientConformance('etcd client', simulated)
