import t from 'tap'
import { controllerCatalog } from '../../../controllers/index.ts'
import { clusterWorkloads } from '../../workloads/catalog.ts'
import { invariants } from './catalog.ts'

const controllers = controllerCatalog.map(({ name }) => name)

t.test('every controller, the scheduler and the kubelet have a safety invariant', async (t) => {
  const guarded = Object.keys(invariants).filter((name) => invariants[name]?.safety.length)
  t.same(guarded.sort(), [...controllers, 'scheduler', 'kubelet'].sort())
})

t.test('every controller runs in a workload', async (t) => {
  const used = ['node-lifecycle-controller', ...clusterWorkloads.flatMap((workload) => workload.controllers)]
  t.same([...new Set(used)].sort(), controllers.toSorted())
})
