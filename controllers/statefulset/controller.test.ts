import t from 'tap'
import { statefulSets } from '../../api/apps/stateful-set.ts'
import { pods } from '../../api/core/pod.ts'
import type { StatefulSetSpec } from '../../api/types.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { refuse, untilEvent } from '../testing/events.ts'
import { statefulSetOf } from '../testing/objects.ts'

async function start(more: Partial<StatefulSetSpec> = {}) {
  const world = await ClusterWorld.start(1n, { controllers: ['statefulset-controller'] })
  const set = statefulSetOf('web')
  world.cluster.set(statefulSets, { ...set, spec: set.spec && { ...set.spec, replicas: 2, ...more } })
  const status = () => world.cluster.get(statefulSets, 'default', 'web')?.status
  const untilReady = (count: number) =>
    world.until(() => (status()?.readyReplicas ?? 0) === count, `${count} ready pods`)
  return { world, status, untilReady }
}

t.test('the status follows the pods although their replacements are refused', async (t) => {
  const { world, untilReady } = await start()
  await untilReady(2)
  refuse(world, 'POST pods')
  for (const name of ['web-0', 'web-1']) world.cluster.remove(pods, 'default', name)
  await t.resolves(untilReady(0))
})

t.test('a refused claim is reported in Events, and the status is still written', async (t) => {
  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '5Gi' } } }
  const { world, status } = await start({
    volumeClaimTemplates: [
      { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'd' }, spec },
    ],
  })
  refuse(world, 'POST persistentvolumeclaims')
  await untilEvent(
    world,
    'Warning FailedCreate: create Claim d-web-0 for Pod web-0 in StatefulSet web failed error: ',
  )
  await untilEvent(world, 'Warning FailedCreate: create Pod web-0 in StatefulSet web failed error: ')
  await world.until(() => status()?.observedGeneration === 1, 'the status')
  t.match(status(), { collisionCount: 0, currentRevision: /^web-/, updateRevision: /^web-/ })
  refuse(world, 'nothing')
  await untilEvent(
    world,
    'Normal SuccessfulCreate: create Claim d-web-0 Pod web-0 in StatefulSet web success',
  )
})

t.test('a refused deletion is reported', async (t) => {
  const { world, untilReady } = await start()
  await untilReady(2)
  refuse(world, 'DELETE pods')
  world.cluster.change(statefulSets, 'default', 'web', (set) => ({
    ...set,
    spec: set.spec && { ...set.spec, replicas: 1 },
  }))
  await t.resolves(
    untilEvent(world, 'Warning FailedDelete: delete Pod web-1 in StatefulSet web failed error: '),
  )
})

t.test('a removed pod-name label is restored on the same pod', async (t) => {
  const { world, untilReady } = await start()
  await untilReady(2)
  const metadata = () => world.cluster.get(pods, 'default', 'web-0')?.metadata
  const { uid, labels = {} } = metadata() ?? {}
  const { 'statefulset.kubernetes.io/pod-name': _, ...others } = labels
  world.cluster.change(pods, 'default', 'web-0', (pod) => ({
    ...pod,
    metadata: { ...pod.metadata, labels: others },
  }))
  await untilEvent(world, 'Normal SuccessfulUpdate: update Pod web-0 in StatefulSet web successful')
  t.has(metadata(), { uid, labels, generateName: 'web-' })
})
