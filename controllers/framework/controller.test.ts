import t from 'tap'
import { deployments } from '../../lib/api/apps/deployment.ts'
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { jobs } from '../../lib/api/batch/job.ts'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { serviceAccounts } from '../../lib/api/core/service-account.ts'
import type { Kind } from '../../lib/api/kind.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { deploymentOf, testPod, statefulSetOf } from '../testing/objects.ts'
import { claimOf } from '../volumes/objects.fixture.ts'

const volumeClaimTemplate = { spec: { ...claimOf('tmp').spec } }
const scratchPod = testPod({
  name: 'web',
  spec: { volumes: [{ name: 'tmp', ephemeral: { volumeClaimTemplate } }] },
})

const cases: readonly [controller: string, created: Kind, setUp?: (world: ClusterWorld) => unknown][] = [
  ['serviceaccount-controller', anyKind(serviceAccounts)],
  ['root-ca-certificate-publisher-controller', anyKind(configMaps)],
  ['ephemeral-volume-controller', anyKind(persistentVolumeClaims), ({ api }) => api.set(pods, scratchPod)],
  ['statefulset-controller', anyKind(pods), ({ api }) => api.set(statefulSets, statefulSetOf('web'))],
  ['deployment-controller', anyKind(replicaSets), ({ api }) => api.set(deployments, deploymentOf('web'))],
]

for (const [controller, kind, setUp] of cases) {
  t.test(
    `${controller} creates a ${kind.kind} again whose creation and deletion no watch has shown`,
    async (t) => {
      const world = await ClusterWorld.start(1n, { controllers: [controller], managers: 0 })
      const { api } = world
      const created = () => api.all(kind).filter(({ metadata }) => metadata.namespace === 'default')
      setUp?.(world)
      api.intercept = ({ method, target, body }) =>
        method === 'POST' && target.kind.kind === kind.kind ? { type: 'respond', body } : undefined
      await world.startManager('c1')
      await world.run(10_000)
      t.same(created(), [])
      api.intercept = () => undefined
      await world.until(() => created().length > 0, `a new ${kind.kind}`)
      t.equal(created().length, 1)
    },
  )
}

t.test(
  'the garbage collector notices the deletion of an owner that only a live read has shown',
  async (t) => {
    const world = await ClusterWorld.start(1n, { controllers: ['garbage-collector-controller'], managers: 0 })
    const owner = {
      apiVersion: 'batch/v1',
      kind: 'Job',
      metadata: { name: 'unseen', uid: 'u1', resourceVersion: '1' },
    }
    world.api.set(pods, testPod({ name: 'p', owner: { object: owner, resource: jobs } }))
    world.api.serve = (path) => (path.endsWith('/jobs/unseen') ? owner : undefined)
    await world.startManager('c1')
    await world.run(10_000)
    t.equal(world.activePods().length, 1)
    world.api.serve = () => undefined
    await world.run(10_000)
    t.equal(world.activePods().length, 0)
  },
)
