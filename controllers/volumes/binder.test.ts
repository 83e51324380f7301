import t from 'tap'
import { events } from '../../lib/api/core/event.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { selectedNodeAnnotation, withAnnotation } from '../../lib/api/core/volume-binding.ts'
import { localPathDriver } from '../../lib/api/storage/csi-calls.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { claimOf, defaultClassOf, volumeOf } from './objects.fixture.ts'

const controllers = ['persistentvolume-binder-controller', 'persistentvolume-protection-controller']
const phaseOf = (world: ClusterWorld, name: string) =>
  world.api.get(persistentVolumeClaims, 'default', name)?.status.phase

t.test('a PVC and a PV are bound, whichever is created first', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers })
  world.api.set(persistentVolumeClaims, claimOf('early'))
  world.api.set(persistentVolumes, volumeOf('a', {}, { phase: 'Pending' }))
  await world.until(() => phaseOf(world, 'early') === 'Bound', 'the early claim to be bound')
  world.api.set(persistentVolumes, volumeOf('b', {}, { phase: 'Pending' }))
  world.api.set(persistentVolumeClaims, claimOf('late'))
  await world.until(() => phaseOf(world, 'late') === 'Bound', 'the late claim to be bound')
  t.match(world.api.get(persistentVolumes, undefined, 'a'), {
    spec: { claimRef: { name: 'early' } },
    status: { phase: 'Bound' },
  })
  t.match(world.api.get(persistentVolumeClaims, 'default', 'late'), {
    spec: { volumeName: 'b' },
    status: { capacity: { storage: '1Gi' }, accessModes: ['ReadWriteOnce'] },
  })
})

t.test('a PV that was reserved for a PVC is unbound when the PVC is bound to another', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers })
  world.api.set(persistentVolumeClaims, claimOf('c'))
  const { uid } = world.api.get(persistentVolumeClaims, 'default', 'c')?.metadata ?? {}
  const claimRef = { namespace: 'default', name: 'c', uid }
  // It is too small to be chosen.
  const small = volumeOf('small', { claimRef, capacity: { storage: '1Mi' } }, { phase: 'Bound' })
  world.api.set(persistentVolumes, small)
  await world.run(1000)
  world.api.set(persistentVolumes, volumeOf('other'))
  const phase = () => world.api.get(persistentVolumes, undefined, 'small')?.status.phase
  await world.until(() => phase() === 'Available', 'the reserved volume to be unbound')
  t.equal(world.api.get(persistentVolumeClaims, 'default', 'c')?.spec.volumeName, 'other')
})

t.test('20 PVCs bind to 20 distinct PVs across leader changes', async (t) => {
  const world = await ClusterWorld.start(7n, { controllers, managers: 2 })
  for (let index = 0; index < 20; index += 1) {
    world.api.set(persistentVolumes, volumeOf(`v${index}`, {}, { phase: 'Pending' }))
    world.api.set(persistentVolumeClaims, claimOf(`c${index}`))
    const [leader] = world.managers.filter(({ manager }) => manager.isLeading())
    if (index % 7 === 6 && leader) {
      world.killManager(leader)
      await world.startManager(`again-${index}`)
    }
    await world.run(30)
  }
  const claims = () => world.api.all(persistentVolumeClaims)
  await world.until(() => claims().every(({ status }) => status.phase === 'Bound'), 'all to be bound')
  t.equal(new Set(claims().map(({ spec }) => spec.volumeName)).size, 20)
  for (const { metadata, spec } of claims()) {
    const volume = world.api.get(persistentVolumes, undefined, spec.volumeName ?? '')
    t.equal(volume?.spec.claimRef?.uid, metadata.uid)
  }
})

t.test('a released PV is not rebound, and is retained or deleted according to its policy', async (t) => {
  const world = await ClusterWorld.start(2n, { controllers })
  const policies = ['Retain', 'Recycle', 'Delete']
  for (const policy of policies) {
    const storageClassName = policy.toLowerCase()
    const spec = { storageClassName, persistentVolumeReclaimPolicy: policy }
    world.api.set(persistentVolumes, volumeOf(policy, spec))
    world.api.set(persistentVolumeClaims, claimOf(policy, { storageClassName }))
  }
  await world.until(() => policies.every((name) => phaseOf(world, name) === 'Bound'), 'all to be bound')
  for (const name of policies) world.api.remove(persistentVolumeClaims, 'default', name)
  const phases = () => world.api.all(persistentVolumes).map(({ status }) => status.phase)
  const wanted = ['Failed', 'Failed', 'Released']
  await world.until(() => phases().join() === wanted.join(), 'the phases to follow')
  t.match(world.api.get(persistentVolumes, undefined, 'Recycle')?.status.message, /No recycler plugin/)
})

t.test('a PVC is provisioned on the selected node, and its directory is deleted with it', async (t) => {
  const world = await ClusterWorld.start(3n, { controllers })
  const calls: unknown[] = []
  world.api.intercept = ({ target, body }) => {
    if (target.subresource !== 'storage') return undefined
    calls.push({ node: target.name, ...propertiesOf(body) })
    return { type: 'respond', body: { volume: { volumeId: '/volumes/x' } } }
  }
  const local = { provisioner: localPathDriver, volumeBindingMode: 'WaitForFirstConsumer' }
  world.api.set(storageClasses, defaultClassOf('standard', local))
  world.api.set(persistentVolumeClaims, claimOf('c', { storageClassName: 'standard' }))
  await world.run(5000)
  t.equal(phaseOf(world, 'c'), 'Pending')
  t.same(calls, [], 'nothing is provisioned before the pod is scheduled')
  world.api.change(persistentVolumeClaims, 'default', 'c', (claim) =>
    withAnnotation(claim, selectedNodeAnnotation, 'n2'),
  )
  await world.until(() => phaseOf(world, 'c') === 'Bound', 'the claim to be bound')
  t.match(calls, [{ node: 'n2', driver: localPathDriver, method: 'CreateVolume' }])
  const [volume] = world.api.all(persistentVolumes)
  t.match(volume, {
    metadata: { name: 'pvc-uid-c' },
    spec: {
      local: { path: '/volumes/x' },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ values: ['n2'] }] }] } },
    },
  })
  world.api.remove(persistentVolumeClaims, 'default', 'c')
  await world.until(() => world.api.all(persistentVolumes).length === 0, 'the volume to go')
  t.match(calls[1], { node: 'n2', method: 'DeleteVolume', request: { volumeId: '/volumes/x' } })
})

t.test('after a failed attempt, provisioning waits for the scheduler to select a node again', async (t) => {
  const world = await ClusterWorld.start(3n, { controllers })
  world.api.intercept = ({ target }) =>
    target.subresource === 'storage' ? { type: 'respond', body: {} } : undefined
  const local = { provisioner: localPathDriver, volumeBindingMode: 'WaitForFirstConsumer' }
  world.api.set(storageClasses, defaultClassOf('standard', local))
  const claim = claimOf('c', { storageClassName: 'standard' })
  world.api.set(persistentVolumeClaims, withAnnotation(claim, selectedNodeAnnotation, 'n2'))
  await world.run(10_000)
  const failures = world.api.all(events).filter(({ reason }) => reason === 'ProvisioningFailed')
  t.equal(failures.length, 1)
  t.notMatch(failures[0]?.message, /volumeBindingMode/)
})

t.test('a local-path claim with a data source is refused instead of created empty', async (t) => {
  const world = await ClusterWorld.start(4n, { controllers })
  const local = { provisioner: localPathDriver, volumeBindingMode: 'WaitForFirstConsumer' }
  world.api.set(storageClasses, defaultClassOf('standard', local))
  const dataSource = { kind: 'PersistentVolumeClaim', name: 'original' }
  const claim = claimOf('c', { storageClassName: 'standard', dataSource, dataSourceRef: dataSource })
  world.api.set(persistentVolumeClaims, withAnnotation(claim, selectedNodeAnnotation, 'n2'))
  const failure = () => world.api.all(events).find(({ reason }) => reason === 'ProvisioningFailed')
  await world.until(() => failure() !== undefined, 'a warning')
  t.match(failure()?.message, /dataSource is not supported/)
  t.same(world.api.all(persistentVolumes), [])
})
