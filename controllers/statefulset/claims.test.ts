import t from 'tap'
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { pods } from '../../lib/api/core/pod.ts'
import type { PersistentVolumeClaim, StatefulSet, Unsaved } from '../../lib/api/persisted.ts'
import { namespacedMeta, persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import type { StatefulSetPersistentVolumeClaimRetentionPolicy } from '../../lib/api/types.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { testPod } from '../testing/objects.ts'
import { claimOf } from '../volumes/objects.fixture.ts'
import { claimOwners, claimsFor } from './claims.ts'

const policyOf = (whenDeleted: string, whenScaled: string) => ({ whenDeleted, whenScaled })

function setOf(policy: StatefulSetPersistentVolumeClaimRetentionPolicy, replicas = 2): StatefulSet {
  const labels = { app: 'db' }
  return persisted<Unsaved<StatefulSet>>({
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: persistedMeta({ name: 'db', namespace: 'default' }),
    spec: {
      replicas,
      serviceName: 'db',
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers: [{ name: 'c', image: 'web:1' }] } },
      persistentVolumeClaimRetentionPolicy: policy,
      volumeClaimTemplates: [
        {
          apiVersion: 'v1',
          kind: 'PersistentVolumeClaim',
          metadata: { name: 'data' },
          spec: claimOf('data').spec,
        },
      ],
    },
  })
}

t.test('a PVC is owned by nothing, by its StatefulSet, or by a pod that is being scaled down', (t) => {
  const ownersOf = (policy: StatefulSetPersistentVolumeClaimRetentionPolicy, ordinal: number) => {
    const set = { ...setOf(policy), metadata: namespacedMeta({ name: 'db', uid: 'uid-set' }) }
    const [claim] = claimsFor(set, ordinal)
    return (
      claim &&
      claimOwners(
        set,
        testPod({ name: `db-${ordinal}` }),
        persisted<Unsaved<PersistentVolumeClaim>>(claim),
      ).map(({ kind }) => kind)
    )
  }
  t.same(ownersOf(policyOf('Retain', 'Retain'), 5), [])
  t.same(ownersOf(policyOf('Delete', 'Retain'), 5), ['StatefulSet'])
  t.same(ownersOf(policyOf('Delete', 'Delete'), 1), ['StatefulSet'])
  t.same(ownersOf(policyOf('Delete', 'Delete'), 2), ['Pod'])
  t.same(ownersOf(policyOf('Retain', 'Delete'), 1), [])
  t.end()
})

t.test('scale-down applies the retention policy, and a new pod gets a new PVC', async (t) => {
  const world = await ClusterWorld.start(3n, {
    controllers: [
      'statefulset-controller',
      'garbage-collector-controller',
      'persistentvolumeclaim-protection-controller',
    ],
  })
  const names = () =>
    world.api
      .all(persistentVolumeClaims)
      .map(({ metadata }) => metadata.name)
      .toSorted()
  const scale = (replicas: number, policy = policyOf('Retain', 'Delete')) =>
    world.api.set(statefulSets, setOf(policy, replicas))
  scale(2)
  await world.until(() => world.api.all(pods).length === 2, 'two pods')
  t.same(names(), ['data-db-0', 'data-db-1'])
  const before = world.api.get(persistentVolumeClaims, 'default', 'data-db-1')?.metadata.uid
  scale(1)
  await world.until(() => names().length === 1, 'the second claim to go')
  scale(2)
  await world.until(() => world.api.all(pods).length === 2, 'the pod to come again')
  t.not(world.api.get(persistentVolumeClaims, 'default', 'data-db-1')?.metadata.uid, before)
  scale(1, policyOf('Retain', 'Retain'))
  await world.until(() => world.api.all(pods).length === 1, 'the pod to go')
  await world.run(10_000)
  t.same(names(), ['data-db-0', 'data-db-1'])
})

t.test(
  'a pod that has waited long for the deletion of its PVC is created as soon as it is gone',
  async (t) => {
    const world = await ClusterWorld.start(3n, { controllers: ['statefulset-controller'] })
    const { api } = world
    const claim = claimOf('data-db-0')
    const ownerReferences = [{ apiVersion: 'v1', kind: 'Pod', name: 'db-0', uid: 'earlier' }]
    api.set(persistentVolumeClaims, { ...claim, metadata: { ...claim.metadata, ownerReferences } })
    api.set(statefulSets, setOf(policyOf('Retain', 'Delete'), 1))
    await world.run(100_000)
    t.same(api.all(pods), [])
    api.remove(persistentVolumeClaims, 'default', 'data-db-0')
    await world.run(1000)
    t.equal(api.all(pods).length, 1)
  },
)
