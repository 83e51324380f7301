import t from 'tap'
import { simulatedStores } from './conformance/simulated-store.fixture.ts'
import { storeClientConformance } from './conformance/store-client.conformance.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(240_000)

storeClientConformance(
  'native client',
  simulatedStores(100n, (cluster, name) => cluster.client(name)),
)
