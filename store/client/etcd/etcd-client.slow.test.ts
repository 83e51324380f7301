import t from 'tap'
import { simIdentity } from '../../../lib/platform/sim/index.ts'
import { simulatedStores } from '../conformance/simulated-store.fixture.ts'
import { storeClientConformance } from '../conformance/store-client.conformance.ts'
import { createEtcdClient } from './etcd-client.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(240_000)

storeClientConformance(
  'etcd client',
  simulatedStores(200n, (cluster, name) => {
    const { platform } = cluster.world.startProcess({ name, machine: cluster.world.machine(name) })
    const endpoints = cluster.members.map((member) => ({ host: member.name, port: 2379 }))
    return createEtcdClient(platform, { endpoints, tls: simIdentity('store ca', name) })
  }),
)
