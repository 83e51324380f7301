import t from 'tap'
import { nodes } from '../../lib/api/core/node.ts'
import { csiDrivers } from '../../lib/api/storage/csi-driver.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import { csiStorageCapacities } from '../../lib/api/storage/csi-storage-capacity.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import type { CSINode, Node } from '../../lib/api/persisted.ts'
import { persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { testNode } from '../testing/objects.ts'
import { segmentsOf } from './capacity.ts'
import { classOf } from './objects.fixture.ts'

const driver = 'disks.example.com'
const gibibyte = 1024 ** 3

const driverOn = (name: string, topologyKeys: readonly string[]): CSINode => ({
  apiVersion: 'storage.k8s.io/v1',
  kind: 'CSINode',
  metadata: persistedMeta({ name }),
  spec: { drivers: [{ name: driver, nodeID: name, topologyKeys }] },
})

function inZone(name: string, zone: string | undefined): Node {
  const node = testNode(name)
  return zone === undefined ? node : { ...node, metadata: { ...node.metadata, labels: { zone } } }
}

t.test('nodes with the same topology share a segment, and unlabeled nodes are skipped', (t) => {
  const known = [inZone('n1', 'a'), inZone('n2', 'b'), inZone('n3', 'a'), inZone('n4', undefined)]
  const find = (name: string) => known.find(({ metadata }) => metadata.name === name)
  const segments = (keys: readonly string[]) =>
    segmentsOf(
      driver,
      known.map(({ metadata }) => driverOn(metadata.name, keys)),
      find,
    )
  t.same(segments(['zone']), [
    { labels: { zone: 'a' }, nodeName: 'n1' },
    { labels: { zone: 'b' }, nodeName: 'n2' },
  ])
  t.same(segments([]), [{ labels: {}, nodeName: 'n1' }])
  t.end()
})

t.test('capacity is published per zone, refreshed, and deleted with its StorageClass', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['persistentvolume-binder-controller'] })
  let freeInA = 5 * gibibyte
  world.api.intercept = ({ target, body }) => {
    if (target.subresource !== 'storage') return undefined
    const { zone } = (body as { request: { accessibleTopology: { segments: { zone: string } } } }).request
      .accessibleTopology.segments
    // proto3 omits zero values.
    return { type: 'respond', body: zone === 'a' ? { availableCapacity: freeInA } : {} }
  }
  for (const [name, zone] of [
    ['n1', 'a'],
    ['n2', 'b'],
  ] as const) {
    world.api.set(nodes, inZone(name, zone))
    world.api.set(csiNodes, driverOn(name, ['zone']))
  }
  world.api.set(csiDrivers, {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'CSIDriver',
    metadata: { name: driver },
    spec: { storageCapacity: true },
  })
  world.api.set(storageClasses, classOf('disks', { provisioner: driver }))
  const published = () =>
    Object.fromEntries(
      world.api
        .all(csiStorageCapacities)
        .map(({ nodeTopology, capacity }) => [nodeTopology?.matchLabels?.['zone'], capacity]),
    )
  await world.until(() => Object.keys(published()).length === 2, 'both zones to be published')
  t.same(published(), { a: '5Gi', b: '0' })
  freeInA = 2 * gibibyte
  await world.until(() => published()['a'] === '2Gi', 'the next poll')
  world.api.remove(storageClasses, undefined, 'disks')
  await world.until(() => Object.keys(published()).length === 0, 'the capacities to go')
})
