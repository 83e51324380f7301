import t from 'tap'
import { controllerRevisions } from '../../lib/api/apps/controller-revision.ts'
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { withValueAt } from '../../lib/api/meta/json.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'

t.test('a StatefulSet keeps its revisions while its pods are being orphaned', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['statefulset-controller'] })
  const { api } = world
  const labels = { app: 'db' }
  // Each revision gets a pod. The second one is neither the current revision nor the newest.
  for (const replicas of [1, 2, 3]) {
    const template = { metadata: { labels }, spec: { containers: [{ name: 'db', image: `db:${replicas}` }] } }
    const history = { revisionHistoryLimit: 0, updateStrategy: { type: 'OnDelete' } }
    const spec = {
      replicas,
      podManagementPolicy: 'Parallel',
      selector: { matchLabels: labels },
      template,
      ...history,
    }
    const status = api.get(statefulSets, 'default', 'db')?.status
    api.set(statefulSets, {
      apiVersion: 'apps/v1',
      kind: 'StatefulSet',
      metadata: { name: 'db' },
      spec,
      status,
    })
    await world.run(5000)
  }
  t.same([api.all(pods).length, api.all(controllerRevisions).length], [3, 3])
  api.delete(statefulSets, 'default', 'db', { propagationPolicy: 'Orphan' })
  for (const pod of api.all(pods)) api.set(pods, withValueAt(pod, ['metadata', 'ownerReferences'], []))
  await world.run(5000)
  t.equal(api.all(controllerRevisions).length, 3)
})
