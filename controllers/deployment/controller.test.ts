import assert from 'node:assert/strict'
import t from 'tap'
import { deployments } from '../../lib/api/apps/deployment.ts'
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { controllerOf } from '../../lib/api/meta/owner.ts'
import type { ReplicaSet } from '../../lib/api/persisted.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { deploymentOf, testPod } from '../testing/objects.ts'
import { planDeployment } from './plan.ts'

/** The ReplicaSets of a Deployment whose collision count is 1, at once or before a response can arrive. */
async function setNames(isCacheStale: boolean): Promise<string[]> {
  const world = await ClusterWorld.start(1n, { controllers: ['deployment-controller'] })
  world.createDeployment(deploymentOf('earlier'))
  await world.until(() => world.replicaSetCount() === 1, 'the controller to run')
  const status = { collisionCount: 1 }
  world.createDeployment({ ...deploymentOf('web'), ...(!isCacheStale && { status }) })
  const run = () => {
    world.api.change(deployments, 'default', 'web', (web) => ({ ...web, status }))
  }
  if (isCacheStale) world.loop.schedule({ delayUs: 50, label: 'collision', run })
  await world.until(() => world.replicaSetCount() > 1, 'a ReplicaSet')
  return world.api.all(replicaSets).map(({ metadata }) => metadata.name)
}

t.test('a ReplicaSet is not named after a collision count that only the cache still has', async (t) => {
  t.same(await setNames(true), await setNames(false))
})

t.test('an orphan that the cache has not seen yet is adopted, and is no hash collision', async (t) => {
  const world = await ClusterWorld.start(2n, { controllers: ['deployment-controller'] })
  world.api.intercept = ({ method, target, body }) => {
    if (method === 'POST' && target.kind.resource === 'replicasets' && world.replicaSetCount() === 0) {
      const set = trusted<ReplicaSet>(body)
      world.api.set(replicaSets, { ...set, metadata: { ...set.metadata, ownerReferences: undefined } })
    }
    return undefined
  }
  world.createDeployment(deploymentOf('web'))
  const status = () => world.api.get(deployments, 'default', 'web')?.status
  await world.until(() => world.api.all(replicaSets).some(controllerOf), 'a ReplicaSet with an owner')
  t.equal(world.replicaSetCount(), 1)
  t.equal(status()?.collisionCount, undefined)
})

t.test('an adopted ReplicaSet is not scaled by a cache that lacks its sibling', async (t) => {
  const world = await ClusterWorld.start(3n, { controllers: ['deployment-controller'] })
  const sets = () => world.api.all(replicaSets)
  const total = () => sets().reduce((sum, { spec }) => sum + spec.replicas, 0)
  world.createDeployment(deploymentOf('web', { replicas: 3 }))
  await world.until(() => sets().length === 1, 'the first ReplicaSet')
  const [first] = sets()
  assert(first)
  world.api.remove(deployments, 'default', 'web')
  await world.run(1000)
  world.api.change(replicaSets, 'default', first.metadata.name, (set) => ({
    ...set,
    metadata: { ...set.metadata, ownerReferences: undefined },
  }))
  const totals: number[] = []
  world.api.intercept = ({ method, target }) => {
    const web = world.api.get(deployments, 'default', 'web')
    if (web && method === 'PATCH' && target.kind.resource === 'replicasets' && sets().length === 1) {
      const [create] = planDeployment({
        deployment: web,
        replicaSets: [],
        hasRunningPods: () => false,
        nowMs: 0,
      }).actions
      assert(create?.type === 'create-replica-set')
      world.api.set(replicaSets, create.replicaSet)
    }
    totals.push(total())
    return undefined
  }
  world.createDeployment(deploymentOf('web', { replicas: 4, image: 'web:2' }))
  await world.until(() => sets().length === 2 && total() === 5, 'the surge limit')
  t.equal(Math.max(...totals), 3 + 4)
})

t.test('a Recreate rollout waits for an old pod that the cache lacks', async (t) => {
  const world = await ClusterWorld.start(4n, { controllers: ['deployment-controller'] })
  const recreated = (image: string) => {
    const deployment = deploymentOf('web', { replicas: 1, image })
    assert(deployment.spec)
    return { ...deployment, spec: { ...deployment.spec, strategy: { type: 'Recreate' } } }
  }
  await world.run(5000)
  world.api.silenceWatches(pods)
  world.api.set(deployments, recreated('web:1'))
  await world.until(() => world.replicaSetCount() === 1, 'the old ReplicaSet')
  const [old] = world.api.all(replicaSets)
  assert(old)
  world.api.set(pods, testPod({ name: 'old', owner: { object: old, resource: replicaSets } }))
  world.api.set(deployments, recreated('web:2'))
  await world.run(20_000)
  t.same(
    world.api.all(replicaSets).map(({ spec }) => spec.replicas),
    [0],
  )
  for (const { metadata } of world.api.all(pods)) world.api.remove(pods, 'default', metadata.name)
  await world.until(() => world.replicaSetCount() === 2, 'the new ReplicaSet')
})
