import t from 'tap'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { testPod } from '../testing/objects.ts'
import { claimOf, volumeOf } from './objects.fixture.ts'
import { planProtection, usesClaim } from './protection.ts'

const deletionTimestamp = '2026-01-01T00:00:00Z'

t.test('the finalizer remains until the object is terminating and unused', (t) => {
  const plan = (finalizers: readonly string[], isUsed: boolean, isLeaving: boolean) =>
    planProtection({ finalizers, ...(isLeaving ? { deletionTimestamp } : {}) }, 'f', isUsed)
  t.same(plan(['other'], false, false), ['other', 'f'], 'a missing finalizer is added')
  t.equal(plan(['f'], false, false), undefined)
  t.equal(plan(['f'], true, true), undefined)
  t.same(plan(['other', 'f'], false, true), ['other'])
  t.equal(plan([], false, true), undefined, 'too late to add one')
  t.end()
})

t.test('a terminated pod protects the PVCs that it references, but not its ephemeral ones', (t) => {
  const volumes = [
    { name: 'a', persistentVolumeClaim: { claimName: 'named' } },
    { name: 'b', ephemeral: {} },
  ]
  const pod = testPod({ name: 'p', nodeName: 'n1', spec: { volumes } })
  t.ok(usesClaim(pod, 'p-b'))
  const ended = { ...pod, metadata: { ...pod.metadata, deletionTimestamp, deletionGracePeriodSeconds: 0 } }
  t.notOk(usesClaim(ended, 'p-b'))
  t.ok(usesClaim(ended, 'named'))
  t.notOk(usesClaim(testPod({ name: 'p', spec: { volumes } }), 'named'), 'it has no node yet')
  t.end()
})

t.test('a PVC and its PV are deleted only after their pod', async (t) => {
  const controllers = ['*', '-garbage-collector-controller']
  const world = await ClusterWorld.start(5n, { controllers })
  const gone = { deletionTimestamp }
  const volume = volumeOf('v', {}, { finalizers: ['kubernetes.io/pv-protection'] })
  const claim = claimOf('c', {}, { finalizers: ['kubernetes.io/pvc-protection'] })
  world.api.set(persistentVolumes, volume)
  world.api.set(persistentVolumeClaims, claim)
  const findClaim = () => world.api.get(persistentVolumeClaims, 'default', 'c')
  await world.until(() => findClaim()?.status.phase === 'Bound', 'the claim to be bound')
  const volumes = [{ name: 'd', persistentVolumeClaim: { claimName: 'c' } }]
  const { uid: _, resourceVersion: __, ...metadata } = testPod({ name: 'user' }).metadata
  world.api.set(pods, { ...testPod({ name: 'user', nodeName: 'n1', spec: { volumes } }), metadata })
  const leave = <T extends { readonly metadata: object }>(object: T): T => ({
    ...object,
    metadata: { ...object.metadata, ...gone },
  })
  world.api.change(persistentVolumeClaims, 'default', 'c', leave)
  world.api.change(persistentVolumes, undefined, 'v', leave)
  await world.run(5000)
  t.ok(findClaim(), 'the claim waits for the pod')
  t.ok(world.api.get(persistentVolumes, undefined, 'v'), 'the volume waits for the claim')
  world.api.remove(pods, 'default', 'user')
  await world.until(() => findClaim() === undefined, 'the claim to go')
  await world.until(() => world.api.all(persistentVolumes).length === 0, 'the volume to go')
})
