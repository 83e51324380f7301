import t from 'tap'
import { deployments } from '../../api/apps/deployment.ts'
import { replicaSets } from '../../api/apps/replica-set.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { deploymentOf } from '../testing/objects.ts'

/** The ReplicaSets of a Deployment whose collision count is 1, at once or before a response can arrive. */
async function setNames(isCacheStale: boolean): Promise<string[]> {
  const world = await ClusterWorld.start(1n, { controllers: ['deployment-controller'] })
  world.createDeployment(deploymentOf('earlier'))
  await world.until(() => world.replicaSetCount() === 1, 'the controller to run')
  const status = { collisionCount: 1 }
  world.createDeployment({ ...deploymentOf('web'), ...(!isCacheStale && { status }) })
  const run = () => void world.cluster.change(deployments, 'default', 'web', (web) => ({ ...web, status }))
  if (isCacheStale) world.base.world.loop.schedule({ delayUs: 50, label: 'collision', run })
  await world.until(() => world.replicaSetCount() > 1, 'a ReplicaSet')
  return world.cluster.all(replicaSets).map(({ metadata }) => metadata.name)
}

t.test('a ReplicaSet is not named after a collision count that only the cache still has', async (t) => {
  t.same(await setNames(true), await setNames(false))
})
