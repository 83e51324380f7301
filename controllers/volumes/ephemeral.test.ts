import t from 'tap'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { pods } from '../../lib/api/core/pod.ts'
import type { Pod } from '../../lib/api/types.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { testPod } from '../testing/objects.ts'
import { claimOf } from './objects.fixture.ts'

function scratchPod(name: string): Pod {
  const volumeClaimTemplate = {
    metadata: { labels: { kind: 'scratch' } },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  }
  const pod = testPod({ name, spec: { volumes: [{ name: 'tmp', ephemeral: { volumeClaimTemplate } }] } })
  return { ...pod, metadata: { name, namespace: 'default' }, status: { phase: 'Pending' } }
}

t.test('an ephemeral volume gets a PVC that the pod owns, which is recreated if deleted', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['ephemeral-volume-controller'] })
  const find = () => world.api.get(persistentVolumeClaims, 'default', 'web-tmp')
  world.api.set(pods, scratchPod('web'))
  await world.until(() => find() !== undefined, 'the claim')
  t.match(find(), {
    metadata: {
      labels: { kind: 'scratch' },
      ownerReferences: [{ kind: 'Pod', name: 'web', controller: true }],
    },
    spec: { accessModes: ['ReadWriteOnce'] },
  })
  const before = find()?.metadata.uid
  world.api.remove(persistentVolumeClaims, 'default', 'web-tmp')
  await world.until(() => find() !== undefined, 'the claim again')
  t.not(find()?.metadata.uid, before)
})

t.test('an unrelated PVC with the same name is not modified', async (t) => {
  const world = await ClusterWorld.start(2n, { controllers: ['ephemeral-volume-controller'] })
  world.api.set(persistentVolumeClaims, claimOf('web-tmp'))
  world.api.set(pods, scratchPod('web'))
  await world.run(5000)
  t.equal(world.api.get(persistentVolumeClaims, 'default', 'web-tmp')?.metadata.ownerReferences, undefined)
})
