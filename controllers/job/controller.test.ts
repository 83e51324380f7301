import t from 'tap'
import { pods } from '../../api/core/pod.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { podOf } from '../testing/objects.ts'

void t.test('a pod without a Job loses the tracking finalizer as often as it gets it', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['job-controller'] })
  const { cluster } = world
  cluster.set(pods, { ...podOf({ name: 'a' }), metadata: { name: 'a', namespace: 'default' } })
  const finalizers = ['batch.kubernetes.io/job-tracking']
  // In some rounds the watch shows the removal before the patch is answered.
  for (let round = 0; round < 20; round += 1) {
    cluster.change(pods, 'default', 'a', (pod) => ({ ...pod, metadata: { ...pod.metadata, finalizers } }))
    await world.base.world.run(2_000)
    t.same(cluster.get(pods, 'default', 'a')?.metadata.finalizers ?? [], [])
  }
})
