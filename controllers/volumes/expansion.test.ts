import t from 'tap'
import { expansionStatus } from '../../lib/api/core/claim-expansion.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { claimBoundTo, provisionedByAnnotation, volumeBoundTo } from '../../lib/api/core/volume-binding.ts'
import { localPathDriver } from '../../lib/api/storage/csi-calls.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { claimOf, volumeOf } from './objects.fixture.ts'

const now = '2026-01-01T00:00:00Z'

t.test("the PVC's status reports the progress of an expansion", (t) => {
  const claim = {
    ...claimOf('c', { storage: '5Gi' }),
    status: { phase: 'Bound', capacity: { storage: '1Gi' } },
  }
  const requested = expansionStatus(claim, { state: 'requested' }, now)
  t.match(requested, {
    capacity: { storage: '1Gi' },
    allocatedResources: { storage: '5Gi' },
    conditions: [{ type: 'Resizing', status: 'True' }],
  })
  const waiting = expansionStatus(
    { ...claim, status: requested },
    { state: 'waits-for-node', storage: '5Gi' },
    now,
  )
  t.same(
    waiting.conditions?.map(({ type }) => type),
    ['FileSystemResizePending'],
  )
  const done = expansionStatus({ ...claim, status: waiting }, { state: 'done', storage: '5Gi' }, now)
  t.same(done, { phase: 'Bound', capacity: { storage: '5Gi' }, allocatedResources: { storage: '5Gi' } })
  t.end()
})

t.test('a local-path PVC and its PV are expanded immediately', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-expander-controller'] })
  const annotations = { [provisionedByAnnotation]: localPathDriver }
  const claim = claimOf('c')
  const volume = volumeBoundTo(volumeOf('v', {}, { annotations }), claim)
  const status = { phase: 'Bound', capacity: { storage: '1Gi' } }
  world.api.set(persistentVolumes, volume)
  world.api.set(persistentVolumeClaims, { ...claimBoundTo(claim, volume), status })
  await world.run(5000)
  world.api.change(persistentVolumeClaims, 'default', 'c', (known) => ({
    ...known,
    spec: { ...known.spec, resources: { requests: { storage: '3Gi' } } },
  }))
  const capacity = () => world.api.get(persistentVolumeClaims, 'default', 'c')?.status.capacity
  await world.until(() => capacity()?.['storage'] === '3Gi', 'the claim to grow')
  t.same(world.api.get(persistentVolumes, undefined, 'v')?.spec.capacity, { storage: '3Gi' })
})
