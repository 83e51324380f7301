import t from 'tap'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { resourceQuotas } from '../../lib/api/core/resource-quota.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import type { ResourceQuota } from '../../lib/api/types.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { deploymentOf, testPod } from '../testing/objects.ts'

const quota: ResourceQuota = {
  apiVersion: 'v1',
  kind: 'ResourceQuota',
  metadata: { name: 'q', namespace: 'default' },
  spec: { hard: { pods: '5', configmaps: '9', 'count/widgets.example.com': '1' } },
}

t.test('the status tracks creations and deletions, and an unused charge is refunded', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['resourcequota-controller'] })
  const { api } = world
  const add = (name: string) => {
    const { uid: _, resourceVersion: __, ...metadata } = testPod({ name }).metadata
    api.set(pods, { ...testPod({ name }), metadata })
  }
  add('a')
  add('b')
  api.set(resourceQuotas, quota)
  const used = () => api.get(resourceQuotas, 'default', 'q')?.status.used ?? {}
  await world.until(() => used()['pods'] === '2', 'the first count')
  t.same(used(), { pods: '2', configmaps: '0' })
  api.remove(pods, 'default', 'a')
  await world.until(() => used()['pods'] === '1', 'one pod fewer', 2000)
  api.change(resourceQuotas, 'default', 'q', (known) => ({
    ...known,
    status: { ...known.status, used: { ...known.status?.used, configmaps: '1' } },
  }))
  await world.run(20_000)
  t.equal(used()['configmaps'], '1', 'its write may be in flight')
  t.equal(api.all(configMaps).length, 0)
  await world.until(() => used()['configmaps'] === '0', 'the recount', 90_000)
})

t.test('a create that a quota has refused is repeated as soon as that quota changes', async (t) => {
  const world = await ClusterWorld.start(1n, {
    controllers: ['deployment-controller', 'replicaset-controller'],
  })
  const { api } = world
  api.set(resourceQuotas, quota)
  api.intercept = ({ method, target }) =>
    method === 'POST' && target.kind.kind === 'Pod'
      ? { type: 'refuse', error: forbidden(pods, '', 'exceeded quota') }
      : undefined
  world.createDeployment(deploymentOf('web'))
  await world.run(100_000)
  api.intercept = () => undefined
  api.set(resourceQuotas, { ...quota, status: { used: { pods: '0' } } })
  await world.run(500)
  t.not(world.activePods().length, 0)
})
