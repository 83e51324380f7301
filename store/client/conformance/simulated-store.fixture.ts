/** Runs the conformance tests on three simulated members. */
import { defined } from '../../../lib/platform/assert.ts'
import { ClusterFixture } from '../../cluster.fixture.ts'
import type { StoreClient } from '../store-client.ts'
import type { CreateStore } from './store-under-test.fixture.ts'

/** Each test gets a new cluster with the next seed after `seed`. */
export function simulatedStores(
  seed: bigint,
  createClient: (cluster: ClusterFixture, name: string) => StoreClient,
): CreateStore {
  let clusters = 0n
  return async () => {
    clusters += 1n
    const cluster = new ClusterFixture({ seed: seed + clusters })
    await cluster.start()
    await cluster.waitForLeader()
    await cluster.waitUntilFormed()
    let clients = 0
    const connect = () => {
      clients += 1
      return createClient(cluster, `client-${clients}`)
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
}
