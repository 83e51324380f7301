import t, { type Test } from 'tap'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import {
  bindCompletedAnnotation,
  claimBoundTo,
  selectedNodeAnnotation,
  volumeBoundTo,
  withAnnotation,
} from '../../lib/api/core/volume-binding.ts'
import type {
  PersistentVolume,
  PersistentVolumeClaim,
  StorageClass,
  Unsaved,
} from '../../lib/api/persisted.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import type { PersistentVolumeSpec } from '../../lib/api/types.ts'
import { configuredCluster } from '../testing/configured-cluster.ts'
import type { SchedulerTestCluster } from '../testing/core-cluster.ts'
import { nodeOfShape, podOfShape } from '../testing/objects.ts'

function clusterOf(t: Test, nodes: number): SchedulerTestCluster {
  const cluster = configuredCluster(t)
  for (let index = 1; index <= nodes; index += 1)
    cluster.setNode(
      nodeOfShape({ name: `n${index}`, labels: { 'topology.kubernetes.io/zone': `z${index}` } }),
    )
  return cluster
}

const using = (name: string, ...claims: readonly string[]) =>
  podOfShape({
    name,
    spec: {
      volumes: claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })),
    },
  })

function claimOf(name: string, spec: Partial<PersistentVolumeClaim['spec']> = {}): PersistentVolumeClaim {
  return persisted<Unsaved<PersistentVolumeClaim>>({
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: persistedMeta({ name, resourceVersion: '', namespace: 'default', uid: `uid-${name}` }),
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } }, ...spec },
    status: { phase: 'Pending' },
  })
}

const onNode = (name: string): PersistentVolumeSpec => ({
  nodeAffinity: {
    required: {
      nodeSelectorTerms: [
        { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: [name] }] },
      ],
    },
  },
})

function volumeOf(
  name: string,
  spec: PersistentVolumeSpec,
  labels?: Record<string, string>,
): PersistentVolume {
  return persisted<Unsaved<PersistentVolume>>({
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: persistedMeta({ name, resourceVersion: '', labels }),
    spec: {
      capacity: { storage: '1Gi' },
      accessModes: ['ReadWriteOnce'],
      csi: { driver: 'a.example', volumeHandle: name },
      ...spec,
    },
    status: { phase: 'Available' },
  })
}

function classOf(name: string, provisioner: string): StorageClass {
  return persisted<Unsaved<StorageClass>>({
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: persistedMeta({ name }),
    provisioner,
    volumeBindingMode: 'WaitForFirstConsumer',
  })
}

/** A claim and its volume, both bound. */
function putBound(
  cluster: SchedulerTestCluster,
  claim: PersistentVolumeClaim,
  volume: PersistentVolume,
): void {
  cluster.api.set(persistentVolumes, volumeBoundTo(volume, claim))
  cluster.api.set(persistentVolumeClaims, claimBoundTo(claim, volume))
}

void t.test(
  'a pod reports a missing, lost or unbound claim, and is scheduled once it is bound',
  async (t) => {
    const cluster = clusterOf(t, 1)
    cluster.setPod(using('web', 'data'))
    await cluster.run(20)
    t.match(
      cluster.messagesOf('web').at(-1),
      /^0\/1 nodes are available: persistentvolumeclaim "data" not found\./,
    )
    cluster.api.set(persistentVolumeClaims, claimOf('data'))
    await cluster.run(2000)
    t.match(cluster.messagesOf('web').at(-1), /pod has unbound immediate PersistentVolumeClaims/)
    const lost = { ...claimOf('data', { volumeName: 'v' }), status: { phase: 'Lost' } }
    cluster.api.set(persistentVolumeClaims, lost)
    await cluster.run(5000)
    t.match(cluster.messagesOf('web').at(-1), /"data" bound to non-existent persistentvolume "v"/)
    t.equal(cluster.nodeOf('web'), undefined)
    putBound(cluster, claimOf('data'), volumeOf('v', {}))
    await cluster.run(10_000)
    t.equal(cluster.nodeOf('web'), 'n1')
  },
)

void t.test('a pod is scheduled to the node or zone that can access its bound volume', async (t) => {
  const cluster = clusterOf(t, 3)
  putBound(cluster, claimOf('local'), volumeOf('v1', onNode('n2')))
  const zoned = volumeOf('v2', {}, { 'topology.kubernetes.io/zone': 'z3' })
  putBound(cluster, claimOf('zoned'), zoned)
  cluster.setPod(using('a', 'local'))
  cluster.setPod(using('b', 'zoned'))
  cluster.setPod(using('c', 'local', 'zoned'))
  await cluster.run(20)
  t.equal(cluster.nodeOf('a'), 'n2')
  t.equal(cluster.nodeOf('b'), 'n3')
  t.match(
    cluster.messagesOf('c').at(-1),
    /1 node\(s\) had no available volume zone, 2 node\(s\) had volume node affinity conflict/,
  )
})

void t.test('consecutive pods get different volumes, and are bound after their volumes', async (t) => {
  const cluster = clusterOf(t, 2)
  const { claims, volumes } = cluster.storage
  cluster.api.set(storageClasses, classOf('local', 'kubernetes.io/no-provisioner'))
  const spec = { storageClassName: 'local' }
  for (const name of ['a', 'b', 'c']) cluster.api.set(persistentVolumeClaims, claimOf(name, spec))
  cluster.api.set(persistentVolumes, volumeOf('v1', { ...spec, ...onNode('n1') }))
  cluster.api.set(persistentVolumes, volumeOf('v2', { ...spec, ...onNode('n2') }))
  for (const name of ['a', 'b', 'c']) cluster.setPod(using(name, name))
  await cluster.run(50)
  const holders = volumes.list().map((volume) => volume.spec.claimRef?.name)
  t.equal(new Set(holders).size, 2)
  t.same(cluster.bindings, [], 'no pod is bound before its volume')
  const left = ['a', 'b', 'c'].find((name) => !holders.includes(name)) ?? ''
  t.match(cluster.messagesOf(left).at(-1), /node\(s\) didn't find available persistent volumes to bind/)
  for (const volume of volumes.list()) {
    const claim = claims.get('default', volume.spec.claimRef?.name ?? '')
    if (claim) cluster.api.set(persistentVolumeClaims, claimBoundTo(claim, volume))
  }
  await cluster.run(1000)
  t.same(
    cluster.bindings.map(({ pod }) => pod).toSorted(),
    holders.map((name) => `default/${name}`).toSorted(),
  )
})

void t.test('a volume is provisioned for the selected node, and a failure causes rescheduling', async (t) => {
  const cluster = clusterOf(t, 1)
  const { claims } = cluster.storage
  cluster.api.set(storageClasses, classOf('made', 'example.com/disks'))
  cluster.api.set(persistentVolumeClaims, claimOf('data', { storageClassName: 'made' }))
  cluster.setPod(using('web', 'data'))
  await cluster.run(50)
  const chosen = claims.get('default', 'data')
  t.equal(chosen?.metadata.annotations?.[selectedNodeAnnotation], 'n1')
  if (chosen)
    cluster.api.set(persistentVolumeClaims, withAnnotation(chosen, selectedNodeAnnotation, undefined))
  await cluster.run(1500)
  t.match(cluster.messagesOf('web').at(-1), /provisioning failed for PVC "data"/)
  await cluster.run(3000)
  const again = claims.get('default', 'data')
  t.equal(again?.metadata.annotations?.[selectedNodeAnnotation], 'n1')
  if (again) putBound(cluster, again, volumeOf('v', { storageClassName: 'made' }))
  await cluster.run(2000)
  t.equal(cluster.nodeOf('web'), 'n1')
})

void t.test('hundreds of pods that wait for provisioning do not block other pods', async (t) => {
  const cluster = clusterOf(t, 1)
  cluster.setNode(nodeOfShape({ name: 'big', cpu: '1000', memory: '1000Gi', pods: 1000 }))
  cluster.api.set(storageClasses, classOf('made', 'example.com/absent'))
  for (let index = 0; index < 300; index += 1) {
    cluster.api.set(persistentVolumeClaims, claimOf(`c${index}`, { storageClassName: 'made' }))
    cluster.setPod(using(`p${index}`, `c${index}`))
  }
  await cluster.run(500)
  cluster.setPod(podOfShape({ name: 'plain' }))
  await cluster.run(100)
  t.ok(cluster.nodeOf('plain'))
})

void t.test('only one pod can use a ReadWriteOncePod claim', async (t) => {
  const cluster = clusterOf(t, 2)
  putBound(cluster, claimOf('own', { accessModes: ['ReadWriteOncePod'] }), volumeOf('v', {}))
  cluster.setPod(using('first', 'own'))
  await cluster.run(20)
  cluster.setPod(using('second', 'own'))
  await cluster.run(20)
  t.match(
    cluster.messagesOf('second').at(-1),
    /2 node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode/,
  )
  cluster.removePod('default', 'first')
  await cluster.run(5000)
  t.ok(cluster.nodeOf('second'))
})

void t.test('the CSI volume limit is enforced, counting shared volumes once', async (t) => {
  const cluster = clusterOf(t, 1)
  const driver = 'csi.example.com'
  cluster.api.set(csiNodes, {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'CSINode',
    metadata: persistedMeta({ name: 'n1' }),
    spec: { drivers: [{ name: driver, nodeID: 'n1', allocatable: { count: 1 } }] },
  })
  for (const name of ['a', 'b']) {
    const claim = claimOf(name)
    putBound(cluster, claim, volumeOf(`v-${name}`, { csi: { driver, volumeHandle: name } }))
  }
  cluster.setPod(using('one', 'a'))
  cluster.setPod(using('same', 'a'))
  await cluster.run(20)
  cluster.setPod(using('other', 'b'))
  await cluster.run(20)
  t.equal(cluster.nodeOf('same'), 'n1')
  t.match(cluster.messagesOf('other').at(-1), /1 node\(s\) exceed max volume count/)
})

void t.test('a claim counts as bound only when the claim itself records the binding', async (t) => {
  const cluster = clusterOf(t, 1)
  const half = claimOf('data', { volumeName: 'v' })
  cluster.api.set(persistentVolumes, volumeOf('v', {}))
  cluster.api.set(persistentVolumeClaims, half)
  cluster.setPod(using('web', 'data'))
  await cluster.run(20)
  t.equal(cluster.nodeOf('web'), undefined)
  const known = cluster.storage.claims.get('default', 'data')
  if (known) cluster.api.set(persistentVolumeClaims, withAnnotation(known, bindCompletedAnnotation, 'yes'))
  await cluster.run(5000)
  t.equal(cluster.nodeOf('web'), 'n1')
})

for (const loss of ['deleted', 'released']) {
  void t.test(`a pod gets another volume if the reserved one is ${loss} before it is bound`, async (t) => {
    const cluster = clusterOf(t, 1)
    const { volumes } = cluster.storage
    const spec = { storageClassName: 'local' }
    cluster.api.set(storageClasses, classOf('local', 'kubernetes.io/no-provisioner'))
    cluster.api.set(persistentVolumeClaims, claimOf('data', spec))
    cluster.api.set(persistentVolumes, volumeOf('v1', spec))
    cluster.setPod(using('web', 'data'))
    await cluster.run(50)
    if (loss === 'deleted') volumes.apply({ type: 'DELETED', object: volumeOf('v1', spec) })
    else cluster.api.set(persistentVolumes, volumeOf('v1', { storageClassName: 'other' }))
    cluster.api.set(persistentVolumes, volumeOf('v2', spec))
    await cluster.run(15_000)
    t.equal(volumes.get(undefined, 'v2')?.spec.claimRef?.name, 'data')
  })
}

void t.test('a pod gets another volume if its claim is replaced before it is bound', async (t) => {
  const cluster = clusterOf(t, 1)
  const spec = { storageClassName: 'local' }
  const claim = claimOf('data', spec)
  cluster.api.set(storageClasses, classOf('local', 'kubernetes.io/no-provisioner'))
  cluster.api.set(persistentVolumeClaims, claim)
  cluster.api.set(persistentVolumes, volumeOf('v1', spec))
  cluster.setPod(using('web', 'data'))
  await cluster.run(50)
  cluster.storage.claims.apply({ type: 'DELETED', object: claim })
  cluster.api.set(persistentVolumeClaims, { ...claim, metadata: { ...claim.metadata, uid: 'second' } })
  cluster.api.set(persistentVolumes, volumeOf('v2', spec))
  await cluster.run(15_000)
  t.equal(cluster.storage.volumes.get(undefined, 'v2')?.spec.claimRef?.uid, 'second')
})

void t.test('a pod follows a volume that was provisioned for another node', async (t) => {
  const cluster = clusterOf(t, 2)
  cluster.api.set(storageClasses, classOf('local', 'a.example'))
  const claim = claimOf('data', { storageClassName: 'local' })
  cluster.api.set(persistentVolumeClaims, claim)
  cluster.setPod(using('web', 'data'))
  await cluster.run(50)
  const annotations = cluster.storage.claims.get('default', 'data')?.metadata.annotations
  const other = annotations?.[selectedNodeAnnotation] === 'n1' ? 'n2' : 'n1'
  putBound(cluster, claim, volumeOf('v', onNode(other)))
  await cluster.run(15_000)
  t.equal(cluster.nodeOf('web'), other)
})
