import t from 'tap'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { commonKinds } from '../../lib/api/catalog.ts'
import { nodes } from '../../lib/api/core/node.ts'
import type { ConfigMap, OwnerReference } from '../../lib/api/types.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { untilEvent } from '../testing/events.ts'
import { testNode, testWidgets } from '../testing/objects.ts'
import { collectedKinds } from './live-reads.ts'

// A wall-clock limit for the whole file, allowing for a busy machine.
t.setTimeout(240_000)

const controllers = ['garbage-collector-controller']
const kind = configMaps

function reference(name: string, options: { uid?: string; block?: boolean } = {}): OwnerReference {
  return {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    name,
    uid: options.uid ?? `uid-${name}`,
    blockOwnerDeletion: options.block,
  }
}

function put(
  world: ClusterWorld,
  name: string,
  owners: readonly OwnerReference[] = [],
  uid = `uid-${name}`,
): void {
  const metadata = { name, namespace: 'default', uid, ownerReferences: owners }
  world.api.set(kind, { apiVersion: 'v1', kind: 'ConfigMap', metadata })
}

const find = (world: ClusterWorld, name: string): ConfigMap | undefined =>
  world.api.get(kind, 'default', name)
const names = (world: ClusterWorld) =>
  world.api
    .all(kind)
    .map(({ metadata }) => metadata.name)
    .toSorted()

/** Deletes as a user would. */
function remove(
  world: ClusterWorld,
  name: string,
  propagationPolicy: 'Background' | 'Foreground' | 'Orphan',
): void {
  world.api.delete(configMaps, 'default', name, { propagationPolicy })
}

async function started(seed: bigint): Promise<ClusterWorld> {
  const world = await ClusterWorld.start(seed, { controllers, nodes: 0 })
  await world.until(() => world.managers[0]?.manager.status().running === true, 'the manager to run')
  return world
}

t.test('background deletion cascades through all levels of dependents', async (t) => {
  const world = await started(1n)
  put(world, 'a')
  put(world, 'b', [reference('a')])
  put(world, 'c', [reference('b')])
  put(world, 'free')
  await world.run(1000)
  remove(world, 'a', 'Background')
  await world.until(() => names(world).join() === 'free', 'only the free one')
  t.pass('collected')
})

t.test('an owner that never existed, or has a different uid, counts as deleted', async (t) => {
  const world = await started(5n)
  put(world, 'a')
  put(world, 'absent-owner', [reference('nobody')])
  put(world, 'wrong-uid', [reference('a', { uid: 'uid-of-an-earlier-a' })])
  put(world, 'right', [reference('a')])
  await world.until(() => names(world).join() === 'a,right', 'two to go')
  t.pass('collected')
})

t.test('an owner of an unknown kind is left alone', async (t) => {
  const world = await started(6n)
  put(world, 'a', [{ apiVersion: 'example.com/v1', kind: 'Widget', name: 'w', uid: 'uid-w' }])
  await world.run(20_000)
  t.ok(find(world, 'a'))
})

t.test('custom resources can be owners and dependents, even if their CRD is created later', async (t) => {
  const world = await started(8n)
  const owner = { apiVersion: 'example.com/v1', kind: 'Widget', name: 'w', uid: 'uid-w' }
  const apiVersion = 'example.com/v1'
  put(world, 'early', [owner])
  await world.run(1000)
  world.api.kinds = [...commonKinds, testWidgets]
  const metadata = { name: 'w', namespace: 'default', uid: 'uid-w' }
  world.api.set(testWidgets, { apiVersion, kind: 'Widget', metadata })
  put(world, 'late', [owner])
  const owned = { name: 'owned', namespace: 'default', ownerReferences: [reference('late')] }
  world.api.set(testWidgets, { apiVersion, kind: 'Widget', metadata: owned })
  await world.run(20_000)
  t.same(names(world), ['early', 'late'])
  t.equal(world.api.all(testWidgets).length, 2)
  world.api.remove(testWidgets, 'default', 'w')
  await world.until(() => names(world).length + world.api.all(testWidgets).length === 0, 'all to go')
  put(world, 'orphan', [owner])
  await world.until(() => names(world).length === 0, 'the dependent created after its owner was deleted')
})

for (const seed of [41n, 42n, 43n, 44n, 45n]) {
  t.test(`exactly the objects without an existing owner are deleted, seed ${seed}`, async (t) => {
    const world = await started(seed)
    const random = seededRandom(seed)
    const violations: string[] = []
    world.api.intercept = ({ method, target }) => {
      if (method !== 'DELETE' || target.kind.resource !== 'configmaps') return undefined
      const owners = find(world, target.name ?? '')?.metadata.ownerReferences ?? []
      const existing = owners.filter(({ name, uid }) => {
        const owner = find(world, name)
        return owner?.metadata.uid === uid && owner.metadata.deletionTimestamp === undefined
      })
      if (existing.length > 0)
        violations.push(`${target.name} has ${existing.map(({ name }) => name).join()}`)
      return undefined
    }
    for (let step = 0; step < 60; step += 1) {
      const index = random.int(25)
      const name = `o${index}`
      const owners = Array.from({ length: random.int(3) }, () => random.int(index + 1)).filter(
        (owner) => owner < index,
      )
      if (random.int(3) > 0 && !find(world, name)) {
        const references = [...new Set(owners)].map((owner) => {
          const uid = find(world, `o${owner}`)?.metadata.uid ?? 'uid-of-nobody'
          return reference(`o${owner}`, { uid, block: random.int(2) === 0 })
        })
        put(world, name, references, `uid-${step}-${name}`)
      } else if (find(world, name) && !find(world, name)?.metadata.deletionTimestamp) {
        remove(world, name, random.int(2) === 0 ? 'Foreground' : 'Background')
      }
      await world.run(random.int(500))
    }
    const isSettled = () =>
      names(world).every((name) => {
        const { ownerReferences = [], deletionTimestamp } = find(world, name)?.metadata ?? {}
        if (deletionTimestamp !== undefined) return false
        return ownerReferences.every((owner) => find(world, owner.name)?.metadata.uid === owner.uid)
      })
    await world.until(isSettled, 'every reference to point to an existing owner', 120_000)
    await world.run(2000)
    t.ok(isSettled())
    t.same(violations, [])
  })
}

t.test('every stored collection is watched once, and Events never', (t) => {
  const kinds = collectedKinds(commonKinds)
  const paths = kinds.map(({ storagePath }) => storagePath)
  t.equal(new Set(paths).size, paths.length)
  t.notOk(paths.includes('events'))
  t.ok(paths.includes('pods') && paths.includes('replicasets'))
  t.end()
})

t.test(
  'a reference with the uid of a known object, but another namespace or name, is dangling',
  async (t) => {
    const world = await ClusterWorld.start(1n, { controllers })
    put(world, 'owner')
    put(world, 'valid', [reference('owner')])
    await world.run(5000)
    const ownerReferences = [reference('owner')]
    const metadata = { name: 'elsewhere', namespace: 'kube-system', ownerReferences }
    world.api.set(kind, { apiVersion: 'v1', kind: 'ConfigMap', metadata })
    world.api.set(nodes, { ...testNode('n9'), metadata: { name: 'n9', ownerReferences } })
    put(world, 'misnamed', [reference('other', { uid: 'uid-owner' })])
    for (const namespace of ['kube-system', ''])
      await untilEvent(
        world,
        `Warning OwnerRefInvalidNamespace: ownerRef [v1/ConfigMap, namespace: ${namespace}, `,
      )
    await world.until(() => names(world).length === 2, 'two deletions')
    t.same(names(world), ['owner', 'valid'])
    t.ok(world.api.get(nodes, undefined, 'n9'), 'a cluster-scoped dependent is kept')
  },
)

t.test('a wrong reference that is seen first does not harm the valid dependents', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers })
  await world.run(5000)
  put(world, 'misnamed', [reference('other', { uid: 'uid-owner' })])
  put(world, 'valid', [reference('owner')])
  put(world, 'owner')
  await world.run(5000)
  t.same(names(world), ['owner', 'valid'])
  remove(world, 'owner', 'Background')
  await world.until(() => names(world).length === 0, 'the dependent to be collected')
})

t.test('a cascade does not override an orphan deletion that the cache lacks', async (t) => {
  const world = await started(1n)
  const { metadata } = world.api.set(nodes, testNode('top'))
  put(world, 'middle', [{ ...reference('top', { uid: metadata.uid, block: true }), kind: 'Node' }])
  put(world, 'kept', [reference('middle')])
  await world.run(1000)
  world.api.silenceWatches(kind)
  remove(world, 'middle', 'Orphan')
  world.api.delete(nodes, undefined, 'top', { propagationPolicy: 'Foreground' })
  await world.run(5000)
  t.same(find(world, 'middle')?.metadata.finalizers, ['orphan'])
  world.managers.forEach((manager) => world.killManager(manager))
  await world.startManager('successor')
  await world.until(() => !find(world, 'middle'), 'the end of the orphan deletion')
  t.same(names(world), ['kept'])
})

t.test('a new leader does not repeat an orphaning that ended while it stood by', async (t) => {
  const world = await started(1n)
  const [leader] = world.managers
  const standby = await world.startManager('standby')
  const metadata = { name: 'held', namespace: 'default', uid: 'uid-held', finalizers: ['example.com/hold'] }
  world.api.set(kind, { apiVersion: 'v1', kind: 'ConfigMap', metadata })
  await world.run(5000)
  remove(world, 'held', 'Orphan')
  await world.until(() => find(world, 'held')?.metadata.finalizers?.length === 1, 'the end of the orphaning')
  put(world, 'later', [reference('held')])
  if (leader) world.killManager(leader)
  await world.until(() => standby.manager.status().running, 'the takeover')
  await world.run(5000)
  t.equal(find(world, 'later')?.metadata.ownerReferences?.length, 1)
})
