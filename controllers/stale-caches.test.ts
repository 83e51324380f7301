/** In each case one watch is silently behind while a user makes an ordinary change. */
import t from 'tap'
import { controllerRevisions } from '../lib/api/apps/controller-revision.ts'
import { daemonSets } from '../lib/api/apps/daemon-set.ts'
import { replicaSets } from '../lib/api/apps/replica-set.ts'
import { statefulSets } from '../lib/api/apps/stateful-set.ts'
import { cronJobs } from '../lib/api/batch/cron-job.ts'
import { jobs } from '../lib/api/batch/job.ts'
import { leases } from '../lib/api/coordination/lease.ts'
import { configMaps } from '../lib/api/core/config-map.ts'
import { nodes } from '../lib/api/core/node.ts'
import { persistentVolumeClaims } from '../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../lib/api/core/persistent-volume.ts'
import { isPodReady } from '../lib/api/core/pod-conditions.ts'
import { pods } from '../lib/api/core/pod.ts'
import { secrets } from '../lib/api/core/secret.ts'
import { provisionedByAnnotation } from '../lib/api/core/volume-binding.ts'
import type { Kind } from '../lib/api/kind.ts'
import { withValueAt } from '../lib/api/meta/json.ts'
import { ownerReferenceFor } from '../lib/api/meta/owner.ts'
import { serviceUnavailable } from '../lib/api/meta/status.ts'
import type { ConfigMap } from '../lib/api/persisted.ts'
import { localPathDriver } from '../lib/api/storage/csi-calls.ts'
import type { ApiObject } from '../lib/client/index.ts'
import { ClusterWorld } from './testing/cluster-world.ts'
import { testPod, statefulSetOf } from './testing/objects.ts'
import { claimOf, volumeOf } from './volumes/objects.fixture.ts'

const labels = { app: 'web' }
const template = { metadata: { labels }, spec: { containers: [{ name: 'web', image: 'web:1' }] } }
const workload = <S>(kind: string, spec?: S) => ({
  apiVersion: 'apps/v1',
  kind,
  metadata: { name: 'web' },
  spec: { selector: { matchLabels: labels }, template, ...spec },
})

async function setUp(...controllers: string[]) {
  const world = await ClusterWorld.start(1n, { controllers })
  const { api } = world
  await world.until(() => world.managers[0]?.manager.status().running === true, 'the controllers')
  const edit = <T extends ApiObject>(kind: Kind<T>, name: string, path: string, value: unknown) =>
    api.change(kind, kind.namespaced ? 'default' : undefined, name, (object) =>
      withValueAt(object, path.split('.'), value),
    )
  const running = (count: number) =>
    world.until(() => world.activePods().filter(isPodReady).length === count, `${count} ready pods`)
  const uids = () => world.activePods().map(({ metadata }) => metadata.uid)
  return { world, api, edit, running, uids }
}

t.test('a ReplicaSet does not delete a pod that was taken out of it', async (t) => {
  const { world, api, edit, running, uids } = await setUp('replicaset-controller')
  api.set(replicaSets, workload('ReplicaSet', { replicas: 1 }))
  await running(1)
  await world.run(1000)
  const before = uids()
  api.silenceWatches(pods)
  const name = world.activePods()[0]?.metadata.name ?? ''
  edit(pods, name, 'metadata.labels', { app: 'debug' })
  edit(pods, name, 'metadata.ownerReferences', [])
  edit(replicaSets, 'web', 'spec.replicas', 0)
  await world.run(5000)
  t.same(uids(), before)
})

t.test('a DaemonSet keeps its pods on nodes that were labelled before it selected the label', async (t) => {
  const { world, api, edit, running } = await setUp('daemonset-controller')
  const set = api.set(daemonSets, workload('DaemonSet', { updateStrategy: { type: 'OnDelete' } }))
  for (const nodeName of ['n1', 'n2'])
    api.set(pods, testPod({ name: nodeName, nodeName, labels, owner: { object: set, resource: daemonSets } }))
  await running(2)
  api.silenceWatches(nodes)
  for (const name of ['n1', 'n2']) edit(nodes, name, 'metadata.labels', { tier: 'a' })
  edit(daemonSets, 'web', 'spec.template.spec.nodeSelector', { tier: 'a' })
  await world.run(5000)
  t.same(
    world.activePods().map(({ metadata }) => metadata.name),
    ['n1', 'n2'],
  )
})

t.test('a StatefulSet keeps the revision of the pods below its partition', async (t) => {
  const { world, api, edit, running } = await setUp('statefulset-controller')
  api.silenceWatches(controllerRevisions)
  const { spec, ...set } = statefulSetOf('web')
  api.set(statefulSets, {
    ...set,
    spec: spec && { ...spec, updateStrategy: { rollingUpdate: { partition: 1 } } },
  })
  await running(1)
  const status = () => api.get(statefulSets, 'default', 'web')?.status
  const first = status()?.currentRevision
  edit(statefulSets, 'web', 'spec.template.spec.containers', [{ name: 'web', image: 'web:2' }])
  await world.until(() => status()?.updateRevision !== first, 'a second revision')
  t.equal(status()?.currentRevision, first)
})

t.test('a StatefulSet whose policy becomes Retain releases the claims of pods that are gone', async (t) => {
  const { world, api, edit, running } = await setUp('statefulset-controller')
  const { spec, ...set } = statefulSetOf('web')
  const volumeClaimTemplates = [{ ...claimOf('data'), metadata: { name: 'data' } }]
  const persistentVolumeClaimRetentionPolicy = { whenDeleted: 'Delete' }
  api.set(statefulSets, {
    ...set,
    spec: spec && { ...spec, replicas: 3, volumeClaimTemplates, persistentVolumeClaimRetentionPolicy },
  })
  await running(3)
  edit(statefulSets, 'web', 'spec.replicas', 1)
  await world.until(() => api.all(pods).length === 1, 'one pod')
  const owners = () =>
    api.all(persistentVolumeClaims).map(({ metadata }) => metadata.ownerReferences?.length ?? 0)
  t.same(owners(), [1, 1, 1])
  edit(statefulSets, 'web', 'spec.persistentVolumeClaimRetentionPolicy.whenDeleted', 'Retain')
  await world.run(1000)
  t.same(owners(), [0, 0, 0])
})

t.test('a Job whose pod has succeeded does not run again', async (t) => {
  const { world, api, edit } = await setUp('job-controller')
  world.outcomeOf = () => 'Succeeded'
  api.silenceWatches(pods)
  api.set(jobs, { ...workload('Job', { completions: 1, parallelism: 1 }), apiVersion: 'batch/v1' })
  await world.run(400_000)
  edit(jobs, 'web', 'metadata.labels', { touched: 'yes' })
  await world.until(() => api.get(jobs, 'default', 'web')?.status.succeeded === 1, 'the count')
  t.equal(api.all(pods).length, 1)
})

t.test('a CronJob does not delete a Job that it no longer owns', async (t) => {
  const { world, api, edit } = await setUp('cronjob-controller')
  const spec = { schedule: '@yearly', suspend: true, jobTemplate: { spec: { template } } }
  const cron = api.set(cronJobs, {
    apiVersion: 'batch/v1',
    kind: 'CronJob',
    metadata: { name: 'cron' },
    spec,
  })
  const metadata = { name: 'kept', ownerReferences: [ownerReferenceFor(cron, cronJobs)] }
  const status = { conditions: [{ type: 'Complete', status: 'True' }] }
  api.set(jobs, { apiVersion: 'batch/v1', kind: 'Job', metadata, spec: { template }, status })
  await world.run(1000)
  api.silenceWatches(jobs)
  edit(jobs, 'kept', 'metadata.ownerReferences', [])
  edit(cronJobs, 'cron', 'spec.successfulJobsHistoryLimit', 0)
  await world.run(5000)
  t.ok(api.get(jobs, 'default', 'kept'))
})

t.test('a pod is evicted for a taint only if that was not removed in time', async (t) => {
  const { world, api, edit } = await setUp('taint-eviction-controller')
  const tolerations = [{ key: 'repair', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 4 }]
  for (const nodeName of ['n1', 'n2']) {
    api.set(pods, testPod({ name: nodeName, nodeName, spec: { tolerations } }))
    edit(nodes, nodeName, 'spec.taints', [{ key: 'repair', effect: 'NoExecute' }])
  }
  await world.run(1000)
  api.silenceWatches(nodes)
  edit(nodes, 'n1', 'spec.taints', undefined)
  await world.run(10_000)
  t.same(
    world.activePods().map(({ metadata }) => metadata.name),
    ['n1'],
  )
})

t.test('a node that renews its Lease is not marked unhealthy', async (t) => {
  const { world, api } = await setUp('node-lifecycle-controller')
  api.set(pods, testPod({ name: 'a', nodeName: 'n1' }))
  await world.run(10_000)
  const changeCount = () => api.objects.changesOf(nodes).length + api.objects.changesOf(pods).length
  const before = changeCount()
  world.deadNodes.add('n2')
  api.remove(nodes, undefined, 'n2')
  // The manager's own watch of its Lease is silenced too, which costs it nothing while it renews.
  api.silenceWatches(leases)
  await world.run(120_000)
  t.equal(changeCount(), before + 1)
})

t.test('a terminating pod is not force-deleted from a node that is back in service', async (t) => {
  const { world, api, edit } = await setUp('pod-garbage-collector-controller')
  world.deadNodes.add('n1')
  edit(nodes, 'n1', 'status.conditions', [{ type: 'Ready', status: 'Unknown' }])
  edit(nodes, 'n1', 'spec.taints', [{ key: 'node.kubernetes.io/out-of-service', effect: 'NoExecute' }])
  await world.run(1000)
  api.silenceWatches(nodes)
  edit(nodes, 'n1', 'spec.taints', undefined)
  api.set(pods, testPod({ name: 'a', nodeName: 'n1', deleted: true }))
  await world.run(45_000)
  t.equal(api.get(pods, 'default', 'a')?.status.phase, 'Running')
})

t.test('a volume that was rescued with Retain is not deleted by a retry', async (t) => {
  const { world, api, edit } = await setUp('persistentvolume-binder-controller')
  let callCount = 0
  api.intercept = ({ target }) => {
    if (target.subresource !== 'storage') return undefined
    callCount += 1
    return { type: 'refuse', error: serviceUnavailable('the kubelet is down') }
  }
  const hostname = { key: 'kubernetes.io/hostname', operator: 'In', values: ['n1'] }
  const spec = {
    persistentVolumeReclaimPolicy: 'Delete',
    claimRef: { namespace: 'default', name: 'gone', uid: 'gone' },
    local: { path: '/data' },
    nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [hostname] }] } },
  }
  api.set(
    persistentVolumes,
    volumeOf('v', spec, { annotations: { [provisionedByAnnotation]: localPathDriver } }),
  )
  await world.run(4000)
  const failedCount = callCount
  t.ok(failedCount > 1)
  api.silenceWatches(persistentVolumes)
  edit(persistentVolumes, 'v', 'spec.persistentVolumeReclaimPolicy', 'Retain')
  await world.run(120_000)
  t.equal(callCount, failedCount)
})

t.test('a foreground deletion waits for a dependent of a dependent', async (t) => {
  const { world, api } = await setUp('garbage-collector-controller')
  const objectOf = (kind: string, name: string, owner?: ConfigMap) => ({
    apiVersion: 'v1',
    kind,
    metadata: {
      name,
      ownerReferences: owner && [ownerReferenceFor(owner, configMaps)],
      finalizers: kind === 'Secret' ? ['example.com/held'] : [],
    },
  })
  const top = api.set(configMaps, objectOf('ConfigMap', 'top'))
  const middle = api.set(configMaps, objectOf('ConfigMap', 'middle', top))
  await world.run(1000)
  api.silenceWatches(secrets)
  api.set(secrets, objectOf('Secret', 'bottom', middle))
  api.change(configMaps, 'default', 'top', ({ metadata, ...map }) => ({
    ...map,
    metadata: { ...metadata, deletionTimestamp: '2026-01-01T00:00:00Z', finalizers: ['foregroundDeletion'] },
  }))
  await world.until(
    () => Boolean(api.get(secrets, 'default', 'bottom')?.metadata.deletionTimestamp),
    'the cascade',
  )
  t.ok(api.get(configMaps, 'default', 'middle') && api.get(configMaps, 'default', 'top'))
})
