import t from 'tap'
import { replicationControllers } from '../api/core/replication-controller.ts'
import { pods } from '../api/core/pod.ts'
import { forbidden } from '../api/meta/status.ts'
import type { ReplicationController } from '../api/types.ts'
import { ClusterWorld } from './testing/cluster-world.ts'
import { podOf } from './testing/objects.ts'

const labels = { app: 'web' }

function controllerWith(replicas: number): ReplicationController {
  return {
    apiVersion: 'v1',
    kind: 'ReplicationController',
    metadata: { name: 'web', namespace: 'default' },
    spec: {
      replicas,
      selector: labels,
      template: { metadata: { labels }, spec: { containers: [{ name: 'c', image: 'web:1' }] } },
    },
  }
}

const start = () => ClusterWorld.start(1n, { controllers: ['replicationcontroller-controller'] })

t.test('a ReplicationController adopts matching pods, creates the rest, and scales', async (t) => {
  const world = await start()
  const { uid: _, resourceVersion: __, ...metadata } = podOf({ name: 'orphan', labels }).metadata
  world.cluster.set(pods, { ...podOf({ name: 'orphan', labels }), metadata })
  world.cluster.set(replicationControllers, controllerWith(3))
  const found = () => world.cluster.get(replicationControllers, 'default', 'web')
  await world.until(() => found()?.status?.readyReplicas === 3, 'three pods')
  const owners = world.activePods().map((pod) => pod.metadata.ownerReferences?.[0])
  t.same(
    owners.map((owner) => `${owner?.apiVersion} ${owner?.kind}`),
    Array.from({ length: 3 }, () => 'v1 ReplicationController'),
  )
  world.cluster.change(replicationControllers, 'default', 'web', (known) => ({
    ...known,
    spec: { ...known.spec, replicas: 1 },
  }))
  await world.until(() => found()?.status?.replicas === 1, 'one pod')
  t.equal(world.activePods().length, 1)
})

t.test('a rejected create sets the ReplicaFailure condition', async (t) => {
  const world = await start()
  world.cluster.intercept = ({ method, target }) =>
    method === 'POST' && target.kind.resource === 'pods'
      ? { type: 'refuse', error: forbidden(target.kind, '', 'exceeded quota') }
      : undefined
  world.cluster.set(replicationControllers, controllerWith(3))
  const condition = () => world.cluster.get(replicationControllers, 'default', 'web')?.status?.conditions?.[0]
  await world.until(() => condition() !== undefined, 'the condition')
  t.match(condition(), { type: 'ReplicaFailure', status: 'True', reason: 'FailedCreate' })
})
