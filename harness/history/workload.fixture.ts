/** A workload on three simulated members whose leader is killed again and again. */
import { simIdentity } from '../../platform/sim/index.ts'
import { createEtcdClient, type StoreClient } from '../../store/client/index.ts'
import { ClusterFixture } from '../../store/cluster.fixture.ts'
import type { History } from './history.ts'
import { Workload, type WorkloadOptions } from './workload.ts'

/** `wrap` stands between the workload and each of its clients. */
export async function recordHistory(
  seed: bigint,
  options: Partial<WorkloadOptions> & {
    readonly kills?: number
    readonly wrap?: (client: StoreClient) => StoreClient
  } = {},
): Promise<History> {
  const { kills = 2, wrap = (client) => client } = options
  const cluster = new ClusterFixture({ seed })
  const { world } = cluster
  await cluster.start()
  const { powers } = world.startProcess({ name: 'clients', machine: world.machine('clients') })
  const workload = new Workload({
    clock: powers.clock,
    random: powers.random,
    members: cluster.members.map(({ name }) => name),
    connect: ({ name, member }) =>
      wrap(
        member === undefined
          ? cluster.client(name)
          : createEtcdClient(powers, {
              endpoints: [{ host: member, port: 2379 }],
              tls: simIdentity('store ca', name),
            }),
      ),
    clients: 6,
    pauseMs: 15,
    compactEveryMs: 300,
    ...options,
  })
  workload.start()
  for (let round = 0; round < kills; round += 1) {
    await world.runUntil(() => false, 700)
    const leader = await cluster.waitForLeader()
    cluster.kill(leader)
    await world.runUntil(() => false, 500)
    await cluster.restart(leader)
  }
  return cluster.settle(workload.finish({ timeoutMs: 20_000 }))
}
